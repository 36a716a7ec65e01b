"""Finds who gains and who loses something at an application when one policy replaces another.

Both policies decide each kind of user with the functions that decide sign-ins: from each range of IP addresses, at each
time of the week, and after each `until`.
"""

from collections import defaultdict
from collections.abc import Generator, Hashable, Iterator
from enum import IntFlag, auto
from functools import lru_cache
from itertools import pairwise, product
from typing import Final, NamedTuple

from cluster.services.rules import at_gateways, population
from cluster.services.rules.applications import Application, methods_for, predict
from cluster.services.rules.overlaps import Overlap, Overlaps
from cluster.services.rules.population import Population, Users
from cluster.services.rules.rule_file import METHODS
from cluster.state.apply import State
from cluster.state.core.rule_index import UserFacts, Verdict
from cluster.state.rules import devices as device_rules
from cluster.state.rules import enforcement, requirements
from cluster.state.rules.deciding import decide
from cluster.state.rules.records import NO_MEMBER, Rule
from cluster.state.rules.requirements import Outcome
from cluster.state.rules.revisions import edges_of
from cluster.state.rules.worst_case import results_of
from cluster.state.sessions.records import Proof
from watchword.gateway_exemptions import NO_EXEMPTIONS, REMEMBER_CALL_S, REQUIRE_USER_MATCH

UNKNOWN: Final = b""  # as an address
_BEFORE = 0
_AFTER = 1


class Grant(IntFlag):
    """What a user has at an application. AccessChange describes them, by their names in lowercase."""

    ACCESS = auto()
    METHOD = auto()
    EXEMPTION = auto()
    ENROLL = auto()
    REMEMBER = auto()
    REMEMBER_LONGER = auto()  # only a difference has this and the next one
    WEAKER_METHODS = auto()


_NOTHING: Final = Grant(0)
_BY_STRENGTH: Final = tuple(METHODS.values())  # the strongest comes first


class _Terms(NamedTuple):
    """How a user gets in. `accepted` are the `allowed` methods that neither the application nor a device rules out."""

    grant: Grant = _NOTHING
    allowed: frozenset[Proof] = frozenset()
    accepted: frozenset[Proof] = frozenset()
    remember_ms: int = 0


class _Difference(NamedTuple):
    gained: Grant
    lost: Grant
    weaker: frozenset[Proof] = frozenset()


class Change(NamedTuple):
    """The fields are as in AccessChange."""

    from_ms: int
    grant: Grant
    is_gain: bool
    is_partial: bool
    is_unconfirmed: bool
    methods: tuple[Proof, ...] = ()


class Stranding(NamedTuple):
    """A rule of the new list ends at this moment, and leaves the user without a usable method."""

    at_ms: int


class Opening(NamedTuple):
    """An option of a gateway applies to sign-ins that a rule has decided until now. `from_ms` is as in Change."""

    option: str
    from_ms: int


Finding = Change | Overlap | Stranding | Opening
Applications = tuple[Application | None, Application | None]  # before and after; None if only the other site has it


class _Situation(NamedTuple):
    address: bytes
    are_exempt: tuple[bool, ...]  # by the `exempt_networks` of each side
    hours_before: int
    hours_after: int


class _Case(NamedTuple):
    """The numbers of the deciding rules, now and after each `until`. Supposition 0: the user is in no unread group."""

    supposition: int
    are_exempt: tuple[bool, ...]
    rules: tuple[tuple[int, int], ...]


def differences(before: Grant, after: Grant) -> tuple[Grant, Grant]:
    """What a user gains and loses in one situation, without what follows from another difference."""
    if Grant.ACCESS not in after:
        return _NOTHING, before & Grant.ACCESS
    if Grant.ACCESS not in before:
        return after & (Grant.ACCESS | Grant.EXEMPTION | Grant.ENROLL), _NOTHING
    gained = after & ~before
    lost = before & ~after
    if Grant.EXEMPTION in after:
        return gained & Grant.EXEMPTION, _NOTHING
    return gained, lost & ~Grant.REMEMBER if Grant.METHOD in lost else lost


@lru_cache(maxsize=4_096)
def _difference(before: _Terms, after: _Terms) -> _Difference:
    """A newly accepted method is weaker unless it is stronger than all that were allowed. A passkey never is."""
    gained, lost = differences(before.grant, after.grant)
    if not all(Grant.ACCESS in each.grant and Grant.EXEMPTION not in each.grant for each in (before, after)):
        return _Difference(gained, lost)
    strongest = min(map(_BY_STRENGTH.index, before.allowed), default=0)
    weaker = (after.accepted - before.accepted).intersection(_BY_STRENGTH[strongest + 1 :])
    gained |= Grant.WEAKER_METHODS if weaker else _NOTHING
    gained |= Grant.REMEMBER_LONGER if 0 < before.remember_ms < after.remember_ms else _NOTHING
    return _Difference(gained, lost, weaker)


class Comparison:
    """Compares two policies at one application. `unread` are the new one's bits whose groups have not been read yet."""

    def __init__(self, users: Population, name: str, applications: Applications, unread: int, now_ms: int):
        self._users = users
        self._name = name
        self._applications = applications
        self._before = users.before.index
        self._after = users.after.index
        self._overlaps = Overlaps(self._before, self._after, applications[_AFTER])
        self._unread = unread
        self._now_ms = now_ms
        self._sides = users.before, users.after
        self._exemptions = [each.exemptions if each else NO_EXEMPTIONS for each in applications]
        self._lenient = [enforcement.is_lenient(each.state) for each in self._sides]
        self._own = [
            rule for index in (self._before, self._after) for rule in index.rules_of(index.rules_for_application(name))
        ]
        self._moments = [now_ms, *sorted({rule.until_ms for rule in self._own if rule.until_ms > now_ms})]
        self._numbers: dict[Hashable, int] = {}
        self._rules: list[Rule | None] = []  # by their numbers; rules that demand the same have one
        self._terms: dict[tuple[int, int, int, bool], _Terms] = {}

    def findings(self, kinds: dict[int, Users]) -> Generator[None, None, dict[Finding, Users]]:
        situations = yield from self._situations()
        decided: dict[int, tuple[frozenset[_Case], list[Overlap]]] = {}
        known: dict[tuple[frozenset[_Case], int], list[Finding]] = {}
        found: dict[Finding, Users] = defaultdict(list)
        for kind, users in kinds.items():
            if (rules := population.without_devices(kind)) not in decided:
                decided[rules] = yield from self._decide_situations(rules, situations)
            (cases, overlaps) = decided[rules]
            devices = population.devices_of(kind)
            if (cases, devices) not in known:
                known[cases, devices] = [*self._changes(cases, devices), *self._strandings(cases, devices)]
            for finding in (*known[cases, devices], *overlaps):
                found[finding] += users
            yield
        if self._exemptions[_AFTER].remember_call_s:
            for cases, _ in decided.values():
                found |= {each: [] for each in self._openings(REMEMBER_CALL_S, cases)}
                yield
        if not self._exemptions[_AFTER].require_user_match:
            for kind in (yield from self._strangers()):
                cases, _ = yield from self._decide_situations(kind, situations)
                found |= {each: [] for each in self._openings(REQUIRE_USER_MATCH, cases)}
        return found

    def _strangers(self) -> Generator[None, None, set[int]]:
        """The kinds of the accounts that are no user's."""
        kinds = set[int]()
        mask = self._users.mask(self._name)
        for name in (yield from at_gateways.strangers(self._users.before.state, self._before, self._after)):
            kinds.add(sum(side.bits_of(name.encode()) for side in self._sides) & mask)
            yield
        return kinds

    def _openings(self, option: str, cases: frozenset[_Case]) -> Iterator[Opening]:
        """The first moment at which no rule matches any longer in one of these cases."""
        for moment, at_ms in enumerate(self._moments):
            numbers = (each.rules[moment] for each in cases)
            if any(self._rules[old] is not None and self._rules[new] is None for old, new in numbers):
                yield Opening(option, at_ms if moment else 0)
                return

    def _situations(self) -> Generator[None, None, list[_Situation]]:
        """One of each set of situations that neither policy can tell apart."""
        before = self._before
        after = self._after
        own_before = before.rules_for_application(self._name)
        own_after = after.rules_for_application(self._name)
        edges = edges_of([*self._own, *map(at_gateways.as_rule, self._exemptions)])
        has_address = any(one and one.has_address for one in self._applications)
        addresses: dict[Hashable, tuple[bytes, tuple[bool, ...]]] = {}
        for address in (
            filter(any, edges) if has_address or any(one.exempt_networks for one in self._exemptions) else ()
        ):
            are_exempt = tuple(one.covers(address) for one in self._exemptions)
            matching = (
                before.rules_for_address(address) & own_before,
                after.rules_for_address(address) & own_after,
                are_exempt,
            )
            addresses.setdefault(matching, (address, are_exempt))
            yield
        if not addresses or any(rule.networks for rule in self._own):
            addresses[UNKNOWN] = UNKNOWN, (False, False)
        schedules = {rule.schedule for rule in self._own if rule.schedule}
        hours = set[tuple[int, int]]()
        for each_ms in {self._now_ms, *(edge for each in schedules for edge in each.edges_after(self._now_ms))}:
            hours.add((before.rules_scheduled_at(each_ms) & own_before, after.rules_scheduled_at(each_ms) & own_after))
            yield
        return [_Situation(*place, *time) for place, time in product(addresses.values(), hours)]

    def _decide_situations(
        self, kind: int, situations: list[_Situation]
    ) -> Generator[None, None, tuple[frozenset[_Case], list[Overlap]]]:
        before = self._users.before.facts(kind)
        supposed = self._list_possible_facts(self._users.after.facts(kind))
        cases = set[_Case]()
        overlaps = [set[Overlap]() for _ in supposed]
        for (supposition, user), situation in product(enumerate(supposed), situations):
            rules = []
            for at_ms in self._moments:
                old = self._verdict(_BEFORE, before, situation.address, at_ms, situation.hours_before)
                new = self._verdict(_AFTER, user, situation.address, at_ms, situation.hours_after)
                rules.append((self._number(old), self._number(new)))
                if at_ms == self._now_ms and (watched := self._users.after.watched & user.groups):
                    overlaps[supposition].update(self._overlaps.find(new, watched))
                yield
            cases.add(_Case(supposition, situation.are_exempt, tuple(rules)))
        certain = set.intersection(*overlaps)
        return frozenset(cases), [each._replace(is_unconfirmed=each not in certain) for each in set().union(*overlaps)]

    def _list_possible_facts(self, user: UserFacts) -> list[UserFacts]:
        """The user in none of the unread groups, in all, and in those of one rule, which another may not outweigh."""
        if not (unread := user.unknown_groups & self._unread):
            return [user]
        read = user._replace(unknown_groups=user.unknown_groups & ~unread)
        limit = unread & self._users.after.limit(self._name)
        single = (unread & 1 << place | limit for place in range(unread.bit_length()))
        return [read._replace(groups=read.groups | each) for each in dict.fromkeys((0, unread, *single))]

    def _address_as_seen(self, number: int, address: bytes) -> bytes:
        """The address as the application knows it on one side."""
        return address if (application := self._applications[number]) and application.has_address else UNKNOWN

    def _verdict(self, number: int, user: UserFacts, address: bytes, at_ms: int, hours: int) -> Verdict:
        side = self._sides[number]
        address = self._address_as_seen(number, address)
        if self._applications[number] is None or side.limit(self._name) & ~user.groups:
            return Verdict(NO_MEMBER)
        lenient = self._lenient[number] and not address
        return decide(side.index, self._name, user, address, at_ms, lenient=lenient, hours=hours)

    def _number(self, verdict: Verdict) -> int:
        rule = verdict.rule
        number = self._numbers.setdefault(rule and (results_of(rule), bool(rule.applications)), len(self._rules))
        if number == len(self._rules):
            self._rules.append(rule)
        return number

    def _terms_of(self, side: int, case: _Case, moment: int, devices: int) -> _Terms:
        key = side, case.rules[moment][side], devices, case.are_exempt[side]
        if (found := self._terms.get(key)) is None:
            state = self._sides[side].state
            application = self._applications[side]
            rule = self._rules[key[1]]
            user_id = self._users.typical[devices]
            found = _Terms()
            if application is not None:
                grant = compute_grant(state, application, rule, user_id, self._now_ms, is_exempt=case.are_exempt[side])
                rule = enforcement.narrow_verdict(Verdict(rule), application.access).rule or Rule("")
                allowed = frozenset(filter(rule.allows, _BY_STRENGTH))
                offered = methods_for(state, application, user_id.encode())
                accepted = (allowed & offered) - device_rules.refused_methods(state, rule, user_id.encode())
                found = _Terms(grant, allowed, accepted, rule.remember_ms if Grant.REMEMBER in grant else 0)
            self._terms[key] = found
        return found

    def _changes(self, cases: frozenset[_Case], devices: int) -> Iterator[Change]:
        """Each gain and loss, and each weaker method, once: from the first moment at which it occurs."""
        seen = set[tuple[Grant, bool]]()
        seen_methods = set[Proof]()
        for moment, at_ms in enumerate(self._moments):
            found: dict[int, list[_Difference]] = defaultdict(list)
            for case in cases:
                old, new = (self._terms_of(side, case, moment, devices) for side in (_BEFORE, _AFTER))
                found[case.supposition].append(_difference(old, new))
            if not any(map(any, (one for own in found.values() for one in own))):
                continue
            if weaker := {method for own in found.values() for one in own for method in one.weaker} - seen_methods:
                seen.discard((Grant.WEAKER_METHODS, True))
                seen_methods |= weaker
            for grant, is_gain in product(Grant, (True, False)):
                occurs = [[grant in (one.gained if is_gain else one.lost) for one in own] for own in found.values()]
                if any(map(any, occurs)) and (grant, is_gain) not in seen:
                    seen.add((grant, is_gain))
                    is_partial = not all(map(all, filter(any, occurs)))
                    is_unconfirmed = not all(map(any, occurs))
                    methods = tuple(filter(weaker.__contains__, _BY_STRENGTH)) if grant is Grant.WEAKER_METHODS else ()
                    yield Change(at_ms if moment else 0, grant, is_gain, is_partial, is_unconfirmed, methods)

    def _strandings(self, cases: frozenset[_Case], devices: int) -> set[Stranding]:
        found = set()
        for case in cases:
            grants = (self._terms_of(_AFTER, case, moment, devices).grant for moment in range(len(self._moments)))
            for at_ms, (earlier, later) in zip(self._moments[1:], pairwise(grants), strict=True):
                if not case.supposition and Grant.METHOD in differences(earlier, later)[1]:
                    found.add(Stranding(at_ms))
        return found


def compute_grant(
    state: State, application: Application, rule: Rule | None, user_id: str, now_ms: int, *, is_exempt: bool = False
) -> Grant:
    """What a user has under the deciding rule, after a correct password. `is_exempt`: see `exempt_networks`."""
    required = predict(state, application, rule, user_id, now_ms)
    if required.outcome is Outcome.DENY:
        return _NOTHING
    is_excepted = rule is None and at_gateways.admitting_option(
        state, application.exemptions, user_id, now_ms, in_exempt_network=is_exempt
    )
    if is_excepted or required.outcome in {Outcome.ACCEPT, Outcome.FORWARD}:
        return Grant.ACCESS | Grant.METHOD | Grant.EXEMPTION
    if required.outcome in requirements.WITHOUT_METHOD:
        return Grant.ACCESS | (Grant.ENROLL if required.outcome is Outcome.ENROLL else _NOTHING)
    return (
        Grant.ACCESS | Grant.METHOD | (Grant.REMEMBER if required.remember_ms and application.remembers else _NOTHING)
    )
