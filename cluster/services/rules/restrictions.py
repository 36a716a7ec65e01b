"""Refuses a restriction that names an unknown application, user or group, because those who were meant would get in.

Only new entries are checked, so that a deleted user or group doesn't prevent other changes.
"""

import asyncio
from collections.abc import Collection, Generator, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from cluster.services.core.slices import run_in_slices
from cluster.services.errors import CallError, ErrorKind
from cluster.services.rules import group_checks
from cluster.services.site.file_facts import display_names_in
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.core.names import fold_name
from cluster.state.core.rule_index import RuleIndex
from cluster.state.rules import known_groups, revisions, unknown_applications
from cluster.state.rules.group_uses import Use
from cluster.state.rules.known_groups import GroupState
from cluster.state.rules.records import DELETED, REMEMBER, RULE_LISTS, UNENROLLED, WAITING, Action, Rule, Unenrolled
from cluster.state.sign_in import tallies
from cluster.state.users import named_users
from cluster.state.users.records import USERS

_ADMITTING: Final = frozenset({Unenrolled.ALLOW, Unenrolled.ENROLL, Unenrolled.FORWARD})


def list_restricting(rules: Sequence[Rule], now_ms: int) -> Iterator[Rule]:
    """Yield the enforced rules that restrict, which are all that are not known only to grant something.

    Even a rule without results restricts: it requires a second factor where a later rule or the gateway would exempt.
    For the same reason, one that grants less than `skip` restricts if a later rule may grant more.
    """
    enforced = [rule for rule in rules if not rule.report_only and not 0 < rule.until_ms <= now_ms]
    last_granting = max((place for place, rule in enumerate(enforced) if _grants(rule)), default=-1)
    for place, rule in enumerate(enforced):
        may_hide_a_grant = rule.action is not Action.SKIP and place < last_granting
        if not _grants(rule) or _has_other_results(rule) or may_hide_a_grant:
            yield rule


def _grants(rule: Rule) -> bool:
    return rule.action is Action.SKIP or rule.remember_ms > 0 or rule.unenrolled in _ADMITTING


def _has_other_results(rule: Rule) -> bool:
    """Whether anything is left of a rule without its conditions and its grants, such as a field that is added later."""
    rest = replace(rule, name="", applications=(), groups=(), users=(), networks=(), until_ms=0, schedule=None)
    rest = replace(rest, remember_ms=0, continues=False, stated=tuple(set(rule.stated) - {REMEMBER, UNENROLLED}))
    if rule.action is Action.SKIP:
        rest = replace(rest, action=Action.REQUIRE)
    if rule.unenrolled in _ADMITTING:
        rest = replace(rest, unenrolled=Unenrolled.EMAIL_LINK)
    return rest != Rule("")


async def check_new_entries(state: State, index: RuleIndex) -> None:
    """Check a list that is to replace the stored one. Raises CallError (INVALID_FIELD)."""
    applications = await run_in_slices(_check_users_and_groups(state, index))
    if not applications:
        return
    # Sign-ins are counted under an application's display name, which no rule matches.
    display_names = await asyncio.to_thread(display_names_in, site_file(state))
    seen = await run_in_slices(list_recent_applications(state, state.position.stamp_ms))
    seen -= set(map(fold_name, display_names.values()))
    for application, rule in applications.items():
        if application not in seen:
            raise _refusal(
                rule,
                f'the application "{application}", which is in neither the site file, a stored rule nor a sign-in of'
                " the last two days",
                "use a name from `watchword application list`; for another front end, first store the rule with"
                " report_only = true",
            )


def list_recent_applications(state: State, now_ms: int) -> Generator[None, None, set[str]]:
    """The names under which sign-ins were counted in the last two days, whether they were accepted or not."""
    names = set[str]()
    for hour_ms in tallies.hours_kept(now_ms, tallies.RECENT_HOURS):
        names.update(fold_name(each.application) for each in tallies.list_for_hour(state, hour_ms))
        yield
    return names


def _check_users_and_groups(state: State, index: RuleIndex) -> Generator[None, None, dict[str, Rule]]:
    """Returns the applications that only a recent sign-in can make known, each with a rule that names it."""
    now_ms = state.position.stamp_ms
    stored_lists = (state.access_rules, revisions.index_of(state, state.read(RULE_LISTS, WAITING)))
    groups_before, users_before = yield from _list_stored_entries(state, stored_lists, index)
    missing_groups = _find_missing_groups(state, index.groups.named)
    applications: dict[str, Rule] = {}
    for rule in list_restricting(index.rules, now_ms):
        for group in rule.groups:
            if group in missing_groups and not _was_there(groups_before, rule, group):
                advice = "correct the name, or first synchronize its directory, or add a member to a new local group"
                raise _refusal(rule, f'the group "{group}", which does not exist', advice)
        for position, user_id in enumerate(rule.users, 1):
            if state.read_packed(USERS, user_id.encode()) is None and not _was_there(users_before, rule, user_id):
                advice = "correct the name, or first add the user; `watchword rules show` has renamed users' new names"
                raise _refusal(rule, f"the user at position {position} of `users`, who does not exist", advice)
        for application in rule.applications:
            if not any(unknown_applications.is_known(state, stored, application) for stored in stored_lists):
                applications.setdefault(application, rule)
        yield
    return applications


type _Entries = set[tuple[str, str]]  # a rule's name and an entry; the name is empty if the new list lacks that rule


def _list_stored_entries(
    state: State, stored_lists: Sequence[RuleIndex], new: RuleIndex
) -> Generator[None, None, tuple[_Entries, _Entries]]:
    """The groups and the users of the stored restrictions."""
    new_names = {rule.name for rule in new.rules}
    groups: _Entries = set()
    users: _Entries = set()
    for stored in stored_lists:
        current_names = named_users.current_names(state, stored.revision)
        for rule in list_restricting(stored.rules, state.position.stamp_ms):
            name = rule.name if rule.name in new_names else ""
            groups.update((name, group) for group in rule.groups)
            for written in rule.users:
                current = current_names.get(written, written)
                users.add((name, current))
                if current.startswith(DELETED):  # whereas a renamed user's former name would let that user go
                    users.add((name, written))
            yield
    return groups, users


def _was_there(entries: _Entries, rule: Rule, entry: str) -> bool:
    """Whether the stored rule of this name has the entry, or one that may have been renamed to it."""
    return (rule.name, entry) in entries or ("", entry) in entries


def _find_missing_groups(state: State, texts: Collection[str]) -> set[str]:
    known = known_groups.current_view(state, state.position.stamp_ms)
    findings = group_checks.findings(state, [Use.RULES], texts)
    missing = {each.group for each in findings if each.state in {GroupState.MISSING, GroupState.GONE}}
    return {text for text in texts if known.parse_rule_group(text) in missing}


def _refusal(rule: Rule, unknown: str, advice: str) -> CallError:
    problem = f'the rule "{rule.name}" would restrict no one through {unknown}'
    return CallError(ErrorKind.INVALID_FIELD, "file", problem, advice=advice)
