"""Finds the access rule that decides a sign-in. `decide` is the only function that does so, and it is pure.

Each condition gives a set of rules as an integer, in which bit N stands for rule N. So a decision takes a few lookups,
however long the list is, and the same integers explain why each rule matched or not.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from ipaddress import IPv6Address, ip_address
from typing import Final, NamedTuple

from cluster.state.rules.records import OWN_APPLICATIONS, Action, Rule

CONDITIONS: Final = ("applications", "groups", "users", "networks", "until")
_LOWER: Final = {letter: letter | 0x20 for letter in range(ord("A"), ord("Z") + 1)}


def folded(name: str) -> str:
    """The name of an application or a group as it is compared. Only ASCII is folded: Unicode tables differ."""
    return name.lower() if name.isascii() else name.translate(_LOWER)


def packed_address(text: str) -> bytes:
    """An IP address as 4 or 16 bytes. It is empty if the text is no address, or a placeholder such as 0.0.0.0."""
    try:
        address = ip_address(text)
    except ValueError:
        return b""
    packed = (address.ipv4_mapped or address).packed if isinstance(address, IPv6Address) else address.packed
    return packed if any(packed) else b""


def _bits(flags: Iterable[bool]) -> int:
    return sum(flag << place for place, flag in enumerate(flags))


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


class RuleIndex:
    """A revision of the rule list, prepared for `decide`. It never changes."""

    __slots__ = (
        "_ends",
        "_in_force",
        "_networks",
        "_of_unknown_address",
        "_without_networks",
        "applications",
        "groups",
        "reporting",
        "revision",
        "rules",
        "users",
    )

    def __init__(self, rules: Sequence[Rule] = (), revision: int = 0) -> None:
        self.rules = tuple(rules)
        self.revision = revision
        self.applications = _Names(rule.applications for rule in rules)
        self.groups = _Names(rule.groups for rule in rules)
        self.users = _Names(rule.users for rule in rules)
        self.reporting = _bits(rule.report_only for rule in rules)
        self._without_networks = _bits(not rule.networks for rule in rules)
        self._of_unknown_address = self._without_networks | _bits(rule.action is Action.DENY for rule in rules)
        # By the length of an address, then by the number of bits after the prefix, then by the prefix.
        self._networks: dict[int, dict[int, dict[int, int]]] = {4: {}, 16: {}}
        for place, rule in enumerate(rules):
            for first, length in rule.networks:
                rest = 8 * len(first) - length
                prefixes, prefix = self._networks[len(first)].setdefault(rest, {}), int.from_bytes(first, "big") >> rest
                prefixes[prefix] = prefixes.get(prefix, 0) | 1 << place
        self._ends = sorted({rule.until_ms for rule in rules} - {0})
        self._in_force = [_bits(not 0 < rule.until_ms <= end for rule in rules) for end in (0, *self._ends)]

    def for_application(self, application: str) -> int:
        """The portal and the console are covered only by rules that name them."""
        named = self.applications.named.get(application, 0)
        return named if application in OWN_APPLICATIONS else named | self.applications.free

    def for_groups(self, groups: Iterable[str]) -> int:
        found, named = self.groups.free, self.groups.named
        for group in groups:
            found |= named.get(group, 0)
        return found

    def for_user(self, user_id: str) -> int:
        return self.users.free | self.users.named.get(user_id, 0)

    def for_address(self, address: bytes) -> int:
        """An unknown address, which is empty, may be in any network that a rule denies, and is in no other."""
        if not address:
            return self._of_unknown_address
        found, number = self._without_networks, int.from_bytes(address, "big")
        for rest, prefixes in self._networks[len(address)].items():
            found |= prefixes.get(number >> rest, 0)
        return found

    def for_time(self, now_ms: int) -> int:
        return self._in_force[bisect_right(self._ends, now_ms)]

    def ends_after(self, now_ms: int) -> list[int]:
        """The later moments at which a rule ends, in order."""
        return self._ends[bisect_right(self._ends, now_ms) :]

    def rules_of(self, bits: int) -> Iterator[Rule]:
        """The rules of a set, in the order of the list."""
        while bits:
            lowest = bits & -bits
            yield self.rules[lowest.bit_length() - 1]
            bits ^= lowest


NO_RULES: Final = RuleIndex()


class Verdict(NamedTuple):
    """The result of `decide`. `rule` is the one that decides, or None if none matches.

    `reported` are the matching report-only rules before it. `holds` has the rules for which each of CONDITIONS holds.
    """

    rule: Rule | None = None
    revision: int = 0
    reported: tuple[Rule, ...] = ()
    holds: tuple[int, ...] = ()

    def missed(self, place: int) -> list[str]:
        """The conditions of the rule at this place that don't hold. The rule matches if there are none."""
        return [name for name, bits in zip(CONDITIONS, self.holds, strict=True) if not bits >> place & 1]


NO_VERDICT: Final = Verdict()


def decide(
    index: RuleIndex, application: str, user_id: str, groups: Iterable[str], address: bytes, now_ms: int
) -> Verdict:
    """Find the first rule whose conditions all hold. `application` and `groups` are folded; `address` is packed."""
    holds = (
        index.for_application(application),
        index.for_groups(groups),
        index.for_user(user_id),
        index.for_address(address),
        index.for_time(now_ms),
    )
    matching = holds[0] & holds[1] & holds[2] & holds[3] & holds[4]
    deciding = matching & ~index.reporting
    first = deciding & -deciding
    reported = matching & index.reporting & first - 1  # without a deciding rule, -1 has all bits
    rule = index.rules[first.bit_length() - 1] if first else None
    return Verdict(rule, index.revision, tuple(index.rules_of(reported)) if reported else (), holds)
