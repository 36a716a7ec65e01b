"""Finds the applications for which a user has no method once the exposed secrets are retired. It is pure."""

from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import Final

from cluster.services.break_in import remaining
from cluster.services.rules.applications import Application, Offer, Options, application_of, methods_for
from cluster.state.apply import State
from cluster.state.break_in.exposure import Item
from cluster.state.challenges.records import PROOF_OF
from cluster.state.core.fates import Kind
from cluster.state.core.records import AccessContext
from cluster.state.core.rule_index import Verdict
from cluster.state.rules import enforcement, permitted, requirements
from cluster.state.rules.records import CONSOLE, Action, Rule
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import working_factors
from cluster.state.staff.records import STAFF
from cluster.state.tokens.records import TOKENS

UNNAMED: Final = ""  # stands for the front ends that the site file doesn't describe


def applications_of(state: State, tables: Mapping[str, Options]) -> dict[str, Application]:
    """If the site file has no applications, they are configured by hand, and may be unable to take a passkey."""
    found = {name: application_of(state, name, each) for name, each in {**tables, CONSOLE: {}, UNNAMED: {}}.items()}
    if not tables:
        found[UNNAMED] = found[UNNAMED]._replace(offer=Offer(found[UNNAMED].offer.methods - {Proof.PASSKEY}))
    return found


def find_unusable_applications(
    state: State, applications: Mapping[str, Application], user_id: str, retired: Sequence[Item]
) -> list[str]:
    """The applications at which the user has a method now, and has none afterward, from some network or at some time.

    Recovery codes and bypasses run out, so they don't count as a method that remains. Neither do exposed tokens that
    stay for now, nor passkeys and phones that await their review, since the intruder may have them.
    """
    if all(each.kind is Kind.PINS for each in retired):
        return []
    key = user_id.encode()
    now_ms = state.position.stamp_ms
    draft = state.begin_draft()
    left = remaining.list_user_items(state, key)
    for item in left:
        draft.delete(TOKENS, item.name.encode())
    working = working_factors.working_methods(draft, key, now_ms, slack_ms=working_factors.SET_UP_MS)
    lasting = {Proof.PASSKEY, *(PROOF_OF[each] for each in working)}
    if any(each.kind is Kind.PHONES for each in left):
        lasting -= {Proof.PHONE_CALL, Proof.TEXT_MESSAGE}

    @cache
    def is_lost(rule: Rule | None, offered: frozenset[Proof]) -> bool:
        had = requirements.usable_methods(state, rule, key, now_ms) & offered - {Proof.BYPASS}
        return bool(had) and not requirements.usable_methods(draft, rule, key, now_ms) & offered & lasting

    found = []
    for name, application in applications.items():
        if permitted.exclusion_of(state, name, user_id, now_ms) or (
            name == CONSOLE and not state.read_packed(STAFF, key)
        ):
            continue
        offered = methods_for(state, application, key)
        rules = [None] if name == UNNAMED else []
        asking = (each for each in _rules(state, name, user_id) if each is None or each.action is Action.REQUIRE)
        if any(
            is_lost(enforcement.narrow_verdict(Verdict(candidate), application.access).rule, offered)
            for candidate in (*rules, *asking)
        ):
            found.append(name)
    return found


def _rules(state: State, application: str, user_id: str) -> Iterator[Rule | None]:
    """The rules that may decide a sign-in of this user. None stands for a sign-in that no rule matches."""
    index = state.access_rules
    now_ms = state.position.stamp_ms
    yield enforcement.verdict_at(state, index, AccessContext(application), user_id, now_ms).rule
    facts = enforcement.facts_of(state, index, user_id, now_ms)
    possible = (
        index.rules_for_application(application) & facts.possible & index.rules_unexpired_at(now_ms) & ~index.reporting
    )
    certain = {each.name for each in index.rules_of(possible & facts.groups)}
    for rule in index.rules_of(possible):
        yield rule
        if rule.name in certain and not (rule.networks or rule.schedule or rule.until_ms or rule.continues):
            return
    yield None
