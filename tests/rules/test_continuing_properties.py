"""Under random rules, `continue` does what the manual says, and opens nothing."""

from collections import Counter
from itertools import product
from random import Random
from typing import Any

import pytest
import tomli_w
from msgspec.structs import replace

from cluster.services.rules.rule_file import DAY_MS, METHODS, UNENROLLED, rules_in
from cluster.state.core.records import NO_ACCESS, PageAccess
from cluster.state.core.rule_index import RuleIndex, UserFacts
from cluster.state.rules import enforcement
from cluster.state.rules.deciding import decide, packed_address
from cluster.state.rules.records import Action, Rule
from cluster.state.rules.requirements import FrontEnd, Outcome, requirement_of
from cluster.state.sessions.records import Proof
from cluster.state.tokens.records import TOKENS
from tests.rules.random_lists import ADDRESSES, GROUPS, random_rules, some_continuing
from tests.support.long import long_except
from tests.support.rules.examples import BY_PHONE
from tests.support.rules.organization import Organization

FRONT_ENDS = {
    "vpn": FrontEnd("vpn", password=True, can_forward=True, without_passkeys=True),
    "wiki": FrontEnd("wiki", password=True, can_enroll=True),
    "entra": FrontEnd("entra", password=True, can_enroll=True, needs_factor=True),
}
LISTED = ["passkey", "code", "text", "bypass"]
OF_APPLICATIONS = [(Proof.PASSKEY,), (Proof.PASSKEY, Proof.BYPASS), (Proof.CODE, Proof.PASSKEY)]
# A user who is accepted with the password has more than any offer gives. The numbers are days of remembering.
IMPLIED = {
    Outcome.ACCEPT: ["ACCEPT", "ENROLL", "EMAIL_LINK", 1, 2],
    Outcome.ENROLL: ["ENROLL", "EMAIL_LINK"],
    Outcome.EMAIL_LINK: ["EMAIL_LINK"],
    Outcome.FORWARD: ["FORWARD"],
}


def index_of(rules: list[dict[str, Any]]) -> RuleIndex:
    return RuleIndex(rules_in(tomli_w.dumps({"rules": rules}).encode()))


def admitted(org: Organization, rule: Rule | None, asks: FrontEnd) -> set[object]:
    """All methods, passkeys, exemptions and offers that a rule lets through."""
    state, found = org.node.state, set[object]({"a gateway's own exemptions"} if rule is None else ())
    found |= {each.name for each in METHODS.values() if not enforcement.refusal(rule, each)}
    token = state.read(TOKENS, state.keys(TOKENS)[0])
    for added_with, flag in product([(), (Proof.CODE,), (Proof.BYPASS,)], ("syncable", "unvouched", "phishable")):
        if "PASSKEY" in found and enforcement.counts_for(rule, replace(token, added_with=added_with, **{flag: True})):
            found.add((added_with, flag))
    for user in ("anna", "new"):
        required = requirement_of(state, rule, user, asks, org.node.now_ms)
        days = range(1, required.remember_ms // DAY_MS + 1)
        found |= {(user, each) for each in (*IMPLIED.get(required.outcome, ()), *days)}
    return found


@pytest.mark.timeout(900)
@pytest.mark.parametrize("lists", long_except([150, 6_000], 150))
async def test_adding_a_rule_that_only_lists_methods_admits_nothing_new(org: Organization, lists: int) -> None:
    await org.open_phones()
    await org.add("anna", **BY_PHONE)
    await org.add("new", token=False, mail="new@example.org")
    random, seen = Random(lists), Counter[object]()
    for _ in range(lists):
        rules = some_continuing(random, random_rules(random, 0))[: random.randint(0, 5)]
        conditions = random.choice([{}, random_rules(random, 0)[0]])
        added = {key: each for key, each in conditions.items() if key in {"applications", "groups", "networks"}}
        added |= {"name": "Added", "continue": True, "methods": random.sample(LISTED, random.randint(1, 4))}
        indexes = [index_of(rules), *(index_of([*rules[:at], added, *rules[at:]]) for at in range(len(rules) + 1))]
        for application, asks in FRONT_ENDS.items():
            member, maybe = random.sample([*GROUPS, "other"], 2)
            address, lenient = packed_address(random.choice([*ADDRESSES, *[""] * 4])), random.random() < 0.2
            access = random.choice([NO_ACCESS, PageAccess(methods=random.choice(OF_APPLICATIONS))])
            found = []
            for index in indexes:
                groups = index.rules_for_groups([member])
                user = UserFacts(index.users.free, groups, index.rules_for_groups([maybe]) & ~groups)
                verdict = decide(index, application, user, address, org.node.now_ms, lenient=lenient)
                found.append(admitted(org, enforcement.narrow_verdict(verdict, access).rule, asks))
            case = (rules, added, application, member, maybe, address, lenient, getattr(access, "methods", None))
            for position, after in enumerate(found[1:]):
                assert after <= found[0], (after - found[0], position, case)
                seen.update([*after, *["restricted"] * (after < found[0])])
    assert {"restricted", ("anna", 2), *(("new", e) for e in ("ACCEPT", "ENROLL", "FORWARD"))} <= seen.keys(), seen


def as_the_manual_says(matching: list[dict[str, Any]]) -> tuple[object, ...]:
    """The action, methods, days to remember and `unenrolled` of these rules, of which the first continues."""
    end = next((place for place, each in enumerate(matching) if not each.get("continue")), len(matching))
    rules = matching[: end + 1]
    methods = set(METHODS).intersection(*(each["methods"] for each in rules if "methods" in each))
    if rules[-1]["action"] == "deny" or not methods:
        return (Action.DENY,)
    remember = next((each["remember"] for each in rules if "remember" in each), "never")
    unenrolled = next((each["unenrolled"] for each in rules if "unenrolled" in each), "email-link")
    return Action.REQUIRE, methods, {"never": 0, "1d": 1, "2d": 2}[remember], UNENROLLED[unenrolled]


def test_rules_that_continue_decide_as_the_manual_says() -> None:
    random, seen = Random(0), Counter[object]()
    for _ in range(400):
        written = some_continuing(random, random_rules(random, 0))
        rules = [{key: each[key] for key in each.keys() - {"applications", "groups", "networks"}} for each in written]
        matching = [each for each in rules if not each.get("report_only")]
        if matching and matching[0].get("continue"):
            rule = decide(index_of(rules), "vpn", UserFacts(-1, -1), b"", 0).rule
            methods = {name for name, each in METHODS.items() if rule.allows(each)}
            found = (rule.action, methods, rule.remember_ms // DAY_MS, rule.unenrolled)
            assert found[: 1 if rule.action is Action.DENY else 4] == as_the_manual_says(matching), rules
            seen[rule.action] += 1
    assert min(seen[Action.DENY], seen[Action.REQUIRE]) > 10
