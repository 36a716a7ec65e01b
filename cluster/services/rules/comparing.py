"""Finds who gains and who loses something at an application when its rules or its permitted groups change.

Both policies decide each kind of user with the functions that decide sign-ins: from each range of IP addresses, at each
time of the week, and after each `until`.
"""

from collections import defaultdict
from collections.abc import Generator, Hashable, Iterator
from enum import IntFlag, auto
from functools import reduce
from itertools import pairwise, product
from operator import and_
from typing import Final, NamedTuple

from cluster.services.rules import population
from cluster.services.rules.applications import Application
from cluster.services.rules.population import Population, Side, Users
from cluster.state.apply import State
from cluster.state.rules import enforcement, permitted, requirements
from cluster.state.rules.deciding import RuleIndex, UserFacts, Verdict, decide
from cluster.state.rules.records import Action, Rule
from cluster.state.rules.requirements import Outcome
from cluster.state.rules.revisions import edges_of
from cluster.state.rules.worst_case import results_of

UNKNOWN: Final = b""  # as an address


class Grant(IntFlag):
    """What a user has at an application. AccessChange describes them, by their names in lowercase."""

    ACCESS = auto()
    METHOD = auto()
    EXEMPTION = auto()
    ENROLL = auto()
    REMEMBER = auto()


_NOTHING: Final = Grant(0)


class Change(NamedTuple):
    """The fields are as in AccessChange."""

    from_ms: int
    grant: Grant
    is_gain: bool
    is_partial: bool
    is_unconfirmed: bool


class Overruling(NamedTuple):
    """The place of a new rule that denies, and that of the earlier rule which decides instead."""

    denial: int
    earlier: int
    is_unconfirmed: bool


class Stranding(NamedTuple):
    """A rule of the new list ends at this moment, and leaves the user without a usable method."""

    at_ms: int


Finding = Change | Overruling | Stranding


class _Situation(NamedTuple):
    address: bytes
    is_exempt: bool
    hours_before: int
    hours_after: int


class _Case(NamedTuple):
    """The numbers of the deciding rules, now and after each `until`. `as_member`: of the groups that are unread."""

    as_member: bool
    is_exempt: bool
    rules: tuple[tuple[int, int], ...]


def differences(before: Grant, after: Grant) -> tuple[Grant, Grant]:
    """What a user gains and loses in one situation, without what follows from another difference."""
    if Grant.ACCESS not in after:
        return _NOTHING, before & Grant.ACCESS
    if Grant.ACCESS not in before:
        return after & (Grant.ACCESS | Grant.EXEMPTION | Grant.ENROLL), _NOTHING
    gained, lost = after & ~before, before & ~after
    if Grant.EXEMPTION in after:
        return gained & Grant.EXEMPTION, _NOTHING
    return gained, lost & ~Grant.REMEMBER if Grant.METHOD in lost else lost


class Comparison:
    """Compares two policies at one application. `unread` are the new one's bits whose groups have not been read yet."""

    def __init__(self, state: State, users: Population, name: str, application: Application, unread: int, now_ms: int):
        self._state, self._users, self._name, self._application = state, users, name, application
        self._before, self._after = users.before.index, users.after.index
        self._unread, self._now_ms = unread, now_ms
        self._lenient = enforcement.is_lenient(state)
        self._own = [
            rule for index in (self._before, self._after) for rule in index.rules_of(index.for_application(name))
        ]
        self._moments = [now_ms, *sorted({rule.until_ms for rule in self._own if rule.until_ms > now_ms})]
        self._numbers: dict[Hashable, int] = {}
        self._rules: list[Rule | None] = []  # by their numbers; rules that demand the same have one
        self._grants: dict[tuple[int, int, bool], Grant] = {}

    def findings(self, kinds: dict[int, Users]) -> Generator[None, None, dict[Finding, Users]]:
        situations = yield from self._situations()
        decided: dict[int, tuple[frozenset[_Case], list[Overruling]]] = {}
        known: dict[tuple[frozenset[_Case], int], list[Finding]] = {}
        found: dict[Finding, Users] = defaultdict(list)
        for kind, users in kinds.items():
            if (rules := population.without_devices(kind)) not in decided:
                decided[rules] = yield from self._decided(rules, situations)
            (cases, overrulings), devices = decided[rules], population.devices_of(kind)
            if (cases, devices) not in known:
                known[cases, devices] = [*self._changes(cases, devices), *self._strandings(cases, devices)]
            for each in (*known[cases, devices], *overrulings):
                found[each] += users
            yield
        return found

    def _situations(self) -> Generator[None, None, list[_Situation]]:
        """One of each set of situations that neither policy can tell apart."""
        before, after, application = self._before, self._after, self._application
        own_before, own_after = before.for_application(self._name), after.for_application(self._name)
        exempting = RuleIndex([Rule("", networks=application.exempt_networks)] * bool(application.exempt_networks))
        addresses: dict[Hashable, tuple[bytes, bool]] = {}
        for each in filter(any, edges_of([*self._own, *exempting.rules])) if application.has_address else ():
            is_exempt = bool(exempting.for_address(each))
            matching = before.for_address(each) & own_before, after.for_address(each) & own_after, is_exempt
            addresses.setdefault(matching, (each, is_exempt))
            yield
        if not addresses or any(rule.networks for rule in self._own):
            addresses[UNKNOWN] = UNKNOWN, False
        schedules, hours = {rule.schedule for rule in self._own if rule.schedule}, set[tuple[int, int]]()
        for each_ms in {self._now_ms, *(edge for each in schedules for edge in each.edges_after(self._now_ms))}:
            hours.add((before.for_hours(each_ms) & own_before, after.for_hours(each_ms) & own_after))
            yield
        return [_Situation(*place, *time) for place, time in product(addresses.values(), hours)]

    def _decided(
        self, kind: int, situations: list[_Situation]
    ) -> Generator[None, None, tuple[frozenset[_Case], list[Overruling]]]:
        before, after = self._users.before.facts(kind), self._users.after.facts(kind)
        unread = after.unknown_groups & self._unread
        read = after._replace(unknown_groups=after.unknown_groups & ~unread)
        supposed = [read, read._replace(groups=read.groups | unread)] if unread else [read]
        cases, overruled = set[_Case](), [set[tuple[int, int]]() for _ in supposed]
        for (as_member, user), each in product(enumerate(supposed), situations):
            rules = []
            for at_ms in self._moments:
                old = self._verdict(self._users.before, before, each.address, at_ms, each.hours_before)
                new = self._verdict(self._users.after, user, each.address, at_ms, each.hours_after)
                rules.append((self._number(old), self._number(new)))
                if at_ms == self._now_ms:
                    overruled[as_member].update(self._overruled(user, new))
                yield
            cases.add(_Case(bool(as_member), each.is_exempt, tuple(rules)))
        certain = set.intersection(*overruled)
        return frozenset(cases), [Overruling(*each, each not in certain) for each in set().union(*overruled)]

    def _verdict(self, side: Side, user: UserFacts, address: bytes, at_ms: int, hours: int) -> Verdict:
        if side.limit(self._name) & ~user.groups:
            return Verdict(permitted.NO_MEMBER)
        lenient = self._lenient and not address
        return decide(side.index, self._name, user, address, at_ms, lenient=lenient, hours=hours)

    def _overruled(self, user: UserFacts, verdict: Verdict) -> Iterator[tuple[int, int]]:
        matching = reduce(and_, verdict.holds, self._users.after.watched & user.groups)
        if matching and verdict.rule is not None and verdict.rule.action is not Action.DENY:
            places = (place for place in range(matching.bit_length()) if matching >> place & 1)
            pairs = ((place, verdict.applied.bit_length() - 1) for place in places)
            yield from (pair for pair in pairs if not self._is_intended(*pair))

    def _is_intended(self, denial_place: int, earlier_place: int) -> bool:
        """Whether the two rules come together, and say "these users, and nobody else"."""
        denial, earlier = self._after.rules[denial_place], self._after.rules[earlier_place]
        is_for_the_rest = not (denial.groups or denial.users or denial.networks or denial.schedule)
        is_exception = bool(earlier.applications) or not denial.applications
        return is_for_the_rest and is_exception and all(each.name != earlier.name for each in self._before.rules)

    def _number(self, verdict: Verdict) -> int:
        rule = verdict.rule
        number = self._numbers.setdefault(rule and (results_of(rule), bool(rule.applications)), len(self._rules))
        if number == len(self._rules):
            self._rules.append(rule)
        return number

    def _granted(self, number: int, devices: int, *, is_exempt: bool) -> Grant:
        if (found := self._grants.get(key := (number, devices, is_exempt))) is None:
            rule, user_id = self._rules[number], self._users.typical[devices]
            found = granted(self._state, self._application, rule, user_id, self._now_ms, is_exempt=is_exempt)
            self._grants[key] = found
        return found

    def _changes(self, cases: frozenset[_Case], devices: int) -> Iterator[Change]:
        """Each gain and loss once, from the first moment at which it occurs."""
        seen: set[tuple[Grant, bool]] = set()
        for moment, at_ms in enumerate(self._moments):
            found: dict[bool, list[tuple[Grant, Grant]]] = defaultdict(list)
            for each in cases:
                old, new = (self._granted(rule, devices, is_exempt=each.is_exempt) for rule in each.rules[moment])
                found[each.as_member].append(differences(old, new))
            if not any(map(any, (pair for pairs in found.values() for pair in pairs))):
                continue
            for grant, is_gain in product(Grant, (True, False)):
                occurs = [[grant in pair[not is_gain] for pair in pairs] for pairs in found.values()]
                if any(map(any, occurs)) and (grant, is_gain) not in seen:
                    seen.add((grant, is_gain))
                    is_partial = not all(map(all, filter(any, occurs)))
                    yield Change(at_ms if moment else 0, grant, is_gain, is_partial, not all(map(any, occurs)))

    def _strandings(self, cases: frozenset[_Case], devices: int) -> set[Stranding]:
        found = set()
        for each in cases:
            grants = (self._granted(rule, devices, is_exempt=each.is_exempt) for _, rule in each.rules)
            for at_ms, (earlier, later) in zip(self._moments[1:], pairwise(grants), strict=True):
                if not each.as_member and Grant.METHOD in differences(earlier, later)[1]:
                    found.add(Stranding(at_ms))
        return found


def granted(
    state: State, application: Application, rule: Rule | None, user_id: str, now_ms: int, *, is_exempt: bool = False
) -> Grant:
    """What a user has under the deciding rule, after a correct password. `is_exempt`: see `exempt_networks`."""
    narrowed = enforcement.narrowed(Verdict(rule), application.access).rule
    required = requirements.requirement_of(state, narrowed, user_id, application.asks, now_ms)
    if required.outcome is Outcome.DENY:
        return _NOTHING
    is_excepted = rule is None and (
        is_exempt or (application.exempts_unenrolled and requirements.is_unenrolled(state, user_id.encode(), now_ms))
    )
    if is_excepted or required.outcome in {Outcome.ACCEPT, Outcome.FORWARD}:
        return Grant.ACCESS | Grant.METHOD | Grant.EXEMPTION
    if required.outcome in requirements.WITHOUT_METHOD:
        return Grant.ACCESS | (Grant.ENROLL if required.outcome is Outcome.ENROLL else _NOTHING)
    return (
        Grant.ACCESS | Grant.METHOD | (Grant.REMEMBER if required.remember_ms and application.remembers else _NOTHING)
    )
