"""Under random rules, neither a hidden fact nor a change of names gains a user anything."""

from collections import Counter
from itertools import product
from random import Random
from typing import Any

import pytest
import tomli_w

from cluster.state.core.records import AccessContext
from cluster.state.invariants import find_violations
from cluster.state.rules import enforcement
from cluster.state.rules.records import METHODS
from cluster.state.rules.requirements import FrontEnd, Outcome, requirement_of
from tests.rules.random_lists import ADDRESSES, GROUPS, NAMES, random_rules, some_continuing
from tests.support.rules.directory import Connector
from tests.support.rules.organization import DAY_MS, Organization
from tests.support.state.fixtures import reloaded

FRONT_ENDS = [
    FrontEnd("vpn", can_forward=True),
    FrontEnd("vpn", password=True, can_forward=True),
    FrontEnd("wiki", password=True, can_enroll=True),
    FrontEnd("entra", password=True, can_enroll=True, needs_factor=True),
]
REMEMBERED = {1: "remembered for a day", 2: "remembered for two days"}
ROUNDS = [30, pytest.param(600, marks=pytest.mark.long)]


def grants(org: Organization, user: str, address: str) -> set[tuple[int, str]]:
    """Everything with which the user gets in, at each front end."""
    state, now_ms, found = org.node.state, org.node.now_ms, set()
    for number, asks in enumerate(FRONT_ENDS):
        place = AccessContext(asks.application, address, asks.password)
        rule = enforcement.verdict_at(state, state.access_rules, place, user, now_ms).rule
        required = requirement_of(state, rule, user, asks, now_ms)
        own = {each.name for each in METHODS if not enforcement.refusal(rule, each)}
        is_accepted = required.outcome is Outcome.ACCEPT
        own |= {text for days, text in REMEMBERED.items() if is_accepted or days * DAY_MS <= required.remember_ms}
        own |= {"ACCEPT", "ENROLL"} if is_accepted else {required.outcome.name} & {"FORWARD", "ENROLL"}
        found |= {(number, each) for each in own}
    return found


@pytest.mark.timeout(900)
@pytest.mark.parametrize("rounds", ROUNDS)
async def test_what_passes_with_a_hidden_fact_passes_with_every_value(org: Organization, rounds: int) -> None:
    random, connector, seen = Random(rounds), await Connector.of(org), Counter[str]()
    users = NAMES[:2]
    for name in users:
        await org.add(name, token=name == "anna")
    for number in range(rounds):
        rules = random_rules(random, 0.15)
        rules = some_continuing(Random(number), rules) if number % 2 else rules
        await org.apply_unchecked(tomli_w.dumps({"rules": rules}), at_once=True)
        hidden, shown = random.sample(GROUPS, 2)
        own, found = [shown] * random.randint(0, 1), {}
        for is_member in (None, False, True):
            known = [shown] if is_member is None else GROUPS
            await connector.store_groups(dict.fromkeys(users, own + [hidden] * bool(is_member)), known)
            found |= {(user, is_member, at): grants(org, user, at) for user, at in product(users, ("", *ADDRESSES))}
        for (user, is_member, address), granted in found.items():
            values = product((False, True) if is_member is None else [is_member], [address] if address else ADDRESSES)
            for value in values:
                assert granted <= found[user, *value], (user, hidden, is_member, address, value, rules)
            if is_member is None or not address:
                seen.update(each for _, each in granted)
    assert {"ACCEPT", "FORWARD", "ENROLL", "CODE", *REMEMBERED.values()} <= seen.keys(), seen


class Model:
    """Tracks for each entry of `users` which person it means. People are directory IDs."""

    def __init__(self, rules: list[dict[str, Any]], people: dict[str, str]) -> None:
        self._rules, self._people = rules, people
        self._holders = {name: people[name] for name in NAMES if name in people}
        self._waiting = {name: name for name in NAMES if name not in people}  # entries, and the names they wait for
        self._lapsed: set[str] = set()

    def arrive(self, name: str, person: str) -> None:
        self._people[name] = person
        for entry in [entry for entry, awaited in self._waiting.items() if awaited == name]:
            self._holders[entry] = person
            del self._waiting[entry]

    def delete(self, name: str) -> None:
        person = self._people.pop(name)
        for entry in [entry for entry, holder in self._holders.items() if holder == person]:
            self._waiting[entry] = name
            self._lapsed.add(entry)

    def rules_for(self, name: str) -> int:
        held = {entry for entry, holder in self._holders.items() if holder == self._people[name]}
        return sum(
            1 << place
            for place, rule in enumerate(self._rules)
            if "users" not in rule or set(rule["users"]) & (held if rule["action"] == "deny" else held - self._lapsed)
        )


@pytest.mark.timeout(900)
@pytest.mark.parametrize("rounds", ROUNDS)
async def test_rules_follow_users_through_renames_and_end_with_them(org: Organization, rounds: int) -> None:
    random, connector, people = Random(rounds), await Connector.of(org), dict[str, str]()
    for step in range(rounds * 4):
        if step % 20 == 0:
            model = Model(rules := random_rules(random, 0.8), people)
            await org.apply_unchecked(tomli_w.dumps({"rules": rules}), at_once=True)
        free = [each for each in NAMES if each not in people]
        kind = random.choice(["add"] * 2 * (len(people) < 4) + ["rename", "rename", "delete", "show"] * bool(people))
        name, unmentioned = random.choice(free if kind == "add" else sorted(people)), f"user-{step}"
        if kind == "add":
            assert not await connector.put(name, str(step))
            await connector.store_groups({name: random.sample(GROUPS, 1)}, random.choice([GROUPS, GROUPS[:1]]))
            model.arrive(name, str(step))
        elif kind == "rename":
            new, address = random.choice([unmentioned, *free[:1]]), random.choice(["", *ADDRESSES])
            before = grants(org, name, address)
            assert not await connector.put(new, people[name], name)
            assert new != unmentioned or grants(org, new, address) == before, (step, rules)
            model.arrive(new, people.pop(name))
        elif kind == "delete":
            await org.operator.delete_user(name)
            model.delete(name)
        else:
            await org.apply((await org.operator.get_rules()).file.decode(), at_once=True)
        state = org.node.state
        for each in people:
            assert enforcement.facts_of(state, state.access_rules, each, 0).users == model.rules_for(each), (step, kind)
    assert not list(find_violations(reloaded(org.node.state)))
