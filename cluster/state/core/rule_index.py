"""The access rules in the form in which each handler gets them, and the input and the result of `rules.deciding`.

A set of rules is an integer, in which bit N stands for rule N.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from cluster.state.rules.records import OWN_APPLICATIONS, Action, Rule

CONDITIONS: Final = ("applications", "groups", "users", "networks", "until", "hours")


def _bits(flags: Iterable[bool]) -> int:
    return sum(flag << place for place, flag in enumerate(flags))


def each_bit(bits: int) -> Iterator[int]:
    """Yield each rule of a set as a set of its own, in the order of the list."""
    while bits:
        yield (lowest := bits & -bits)
        bits ^= lowest


class _Names:
    """One condition that lists names. `free` are the rules that don't have this condition."""

    __slots__ = ("free", "named")

    def __init__(self, lists: Iterable[tuple[str, ...]]) -> None:
        self.free = 0
        self.named: dict[str, int] = {}
        for place, names in enumerate(lists):
            self.free |= (not names) << place
            for name in names:
                self.named[name] = self.named.get(name, 0) | 1 << place

    def rules_with(self, names: Iterable[str]) -> int:
        found = self.free
        for name in names:
            found |= self.named.get(name, 0)
        return found


class RuleIndex:
    """A revision of the rule list, prepared for `decide`. It never changes."""

    __slots__ = (
        "_ends",
        "_in_force",
        "_networks",
        "_schedules",
        "_without_networks",
        "_without_schedule",
        "applications",
        "continuing",
        "denying",
        "groups",
        "reporting",
        "revision",
        "rules",
        "skipping",
        "users",
        "with_networks",
    )

    def __init__(self, rules: Sequence[Rule] = (), revision: int = 0) -> None:
        self.rules = tuple(rules)
        self.revision = revision
        self.applications = _Names(rule.applications for rule in rules)
        self.groups = _Names(rule.groups for rule in rules)
        self.users = _Names(rule.users for rule in rules)
        self.reporting = _bits(rule.report_only for rule in rules)
        self.continuing = _bits(rule.continues for rule in rules)
        self._without_networks = _bits(not rule.networks for rule in rules)
        self.with_networks = _bits(bool(rule.networks) for rule in rules)
        self.denying = _bits(rule.action is Action.DENY for rule in rules)
        self.skipping = _bits(rule.action is Action.SKIP for rule in rules)
        self._without_schedule = _bits(rule.schedule is None for rule in rules)
        self._schedules = [(1 << place, rule.schedule) for place, rule in enumerate(rules) if rule.schedule]
        # By the length of an address, then by the number of bits after the prefix, then by the prefix.
        self._networks: dict[int, dict[int, dict[int, int]]] = {4: {}, 16: {}}
        for place, rule in enumerate(rules):
            for first, length in rule.networks:
                rest = 8 * len(first) - length
                prefixes = self._networks[len(first)].setdefault(rest, {})
                prefix = int.from_bytes(first, "big") >> rest
                prefixes[prefix] = prefixes.get(prefix, 0) | 1 << place
        self._ends = sorted({rule.until_ms for rule in rules} - {0})
        self._in_force = [_bits(not 0 < rule.until_ms <= end for rule in rules) for end in (0, *self._ends)]

    def rules_for_application(self, application: str) -> int:
        """The rules that cover the application. The portal and the console are covered only by rules that name them."""
        named = self.applications.named.get(application, 0)
        return named if application in OWN_APPLICATIONS else named | self.applications.free

    def rules_for_groups(self, groups: Iterable[str]) -> int:
        return self.groups.rules_with(groups)

    def rules_for_users(self, entries: Iterable[str]) -> int:
        """`entries` are as the rules write them. For a user, call `named_users.rules_for`."""
        return self.users.rules_with(entries)

    def rules_for_address(self, address: bytes) -> int:
        """The rules that are sure to cover the address, which is empty if it is unknown."""
        if not address:
            return self._without_networks
        found = self._without_networks
        number = int.from_bytes(address, "big")
        for rest, prefixes in self._networks[len(address)].items():
            found |= prefixes.get(number >> rest, 0)
        return found

    def rules_unexpired_at(self, now_ms: int) -> int:
        """The rules that have not expired at this time."""
        return self._in_force[bisect_right(self._ends, now_ms)]

    def rules_scheduled_at(self, at_ms: int) -> int:
        """The rules whose schedule includes this time, and those without a schedule."""
        found = self._without_schedule
        for bit, schedule in self._schedules:
            if schedule.includes(at_ms):
                found |= bit
        return found

    def ends_after(self, now_ms: int) -> list[int]:
        """The later moments at which a rule ends, in order."""
        return self._ends[bisect_right(self._ends, now_ms) :]

    def rules_of(self, bits: int) -> Iterator[Rule]:
        """The rules of a set, in the order of the list."""
        return (self.rules[bit.bit_length() - 1] for bit in each_bit(bits))


NO_RULES: Final = RuleIndex()


class UserFacts(NamedTuple):
    """The rules whose `users` hold for a user, those whose `groups` hold, and those whose `groups` may hold."""

    users: int
    groups: int
    unknown_groups: int = 0

    @property
    def possible(self) -> int:
        """The rules that may apply to the user."""
        return self.users & (self.groups | self.unknown_groups)


class Verdict(NamedTuple):
    """The result of `decide`. `rule` is the one that decides, or None if none matches.

    If rules continue or a fact is unknown, several rules may be `applied`, and `rule` combines their results.
    `reported` has what each of the first matching report-only rules would decide, under its name. `holds` has the rules
    for which each of CONDITIONS holds, or is assumed to.
    """

    rule: Rule | None = None
    revision: int = 0
    reported: tuple[Rule, ...] = ()
    holds: tuple[int, ...] = ()
    applied: int = 0

    def missed_conditions(self, place: int) -> list[str]:
        """The conditions of the rule at this place that don't hold. The rule matches if there are none."""
        return [name for name, bits in zip(CONDITIONS, self.holds, strict=True) if not bits >> place & 1]


NO_VERDICT: Final = Verdict()
