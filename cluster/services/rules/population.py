"""Sorts the enabled users into kinds, which two policies can't tell apart. A review decides once for each kind.

A kind is an integer. Its lowest bits number the user's devices. The others say, for each policy, which rules and which
lists of permitted groups match the user. So a mask drops what an application doesn't depend on, and few kinds remain.
"""

from collections import defaultdict
from collections.abc import Collection, Generator, Hashable, Iterable, Sequence
from functools import reduce
from itertools import chain, islice
from operator import or_
from typing import Final, NamedTuple

from cluster.services.rules import traits
from cluster.services.rules.policies import Policy
from cluster.services.site.file_facts import applications_in, applications_with_portal
from cluster.state.apply import State
from cluster.state.core.names import fold_name
from cluster.state.core.rule_index import RuleIndex, UserFacts
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules import known_groups, unknown_applications
from cluster.state.rules.known_groups import Account, KnownGroups
from cluster.state.rules.permitted import groups_in
from cluster.state.rules.records import CONSOLE, MEMBERSHIPS, OWN_APPLICATIONS, PORTAL, Rule
from cluster.state.staff.records import STAFF
from cluster.state.users import named_users, protected_users, resolver
from cluster.state.users.records import USERS

_DEVICE_BITS: Final = 32
_DEVICES: Final = (1 << _DEVICE_BITS) - 1
_KINDS_A_STEP: Final = 500
_NO_GROUP: Final = "\0"
_NO_NAMES: Final = frozenset[str]()

Users = list[Sequence[bytes]]  # the keys of users, in lists that are shared and never changed


class Side:
    """One policy, and the place of its bits in a kind: those of the rules, then one for each list of permitted groups.

    `watched` are rules that matter even to the users for whom an earlier rule decides.
    """

    def __init__(self, policy: Policy, shift: int, watched: int = 0) -> None:
        self.policy = policy
        self.state = policy.state
        self.applications = applications_with_portal(policy.site_file) | applications_in(policy.other_tables)
        own = (PORTAL, CONSOLE)
        self.of_site = {*self.applications, *chain(*policy.services.values()), *policy.services.keys() & own}
        self.index = index = policy.index
        self.permitted = policy.permitted
        self.watched = watched
        self.lists = list(dict.fromkeys(filter(None, policy.permitted.values())))
        self._limits = {each: 1 << place for place, each in enumerate(self.lists, len(index.rules))}
        self._shift = shift
        self.width = len(index.rules) + len(self.lists)
        self._all = (1 << self.width) - 1
        self._of_lists = sum(self._limits.values())
        self.end = shift + 2 * self.width
        self._always = (
            watched | self._of_lists | index.rules_for_application(PORTAL) | index.rules_for_application(CONSOLE)
        )
        self._final = index.rules_for_application("") & sum(
            (not (rule.networks or rule.schedule or rule.until_ms or rule.report_only or rule.continues)) << place
            for place, rule in enumerate(index.rules)
        )
        lists = (*(rule.groups for rule in index.rules), *(_as_in_rule(policy.known, each) for each in self.lists))
        self.conditions = RuleIndex([Rule("", groups=each) for each in lists])  # only the groups, for each bit

    @property
    def known_names(self) -> set[str]:
        """The applications that front ends may name while `is_restricted`."""
        return {*self.of_site, *OWN_APPLICATIONS, *self.index.applications.named}

    def is_restricted(self, now_ms: int) -> bool:
        """Whether sign-ins to unknown applications are rejected."""
        limited = (name for name, groups in self.permitted.items() if groups)
        return unknown_applications.has_restriction(self.index, limited, now_ms)

    def rejects(self, application: str, now_ms: int) -> bool:
        """Whether every sign-in to this application is rejected, because it is unknown."""
        return application not in self.known_names and self.is_restricted(now_ms)

    def conditions_holding(self, account: Account) -> int:
        """The conditions that hold for an account's groups, and after them those that may hold."""
        certain, possible = self.policy.known.rules_of(self.conditions, account)
        return (certain | possible << self.width) << self._shift

    def conditions_naming(self, groups: Collection[SourcedGroup]) -> int:
        """The rules and lists of permitted groups that name one of these groups."""
        named = self.conditions.groups.named.items() if groups else ()
        return reduce(or_, (bits for text, bits in named if self.policy.known.parse_rule_group(text) in groups), 0)

    def groups(self) -> set[SourcedGroup]:
        return set(map(self.policy.known.parse_rule_group, self.conditions.groups.named.keys() - {_NO_GROUP}))

    def bits(self, user_id: str, holding: int) -> int:
        """Rules are left out if an earlier one decides all sign-ins of this user."""
        groups = holding >> self._shift & self._all
        unknown_groups = holding >> self._shift + self.width & self._all & ~groups
        users, groups, unknown_groups = named_users.with_groups(self.state, self.index, user_id, groups, unknown_groups)
        users |= self._of_lists
        if final := users & groups & self._final:
            users &= (final ^ (final - 1)) | self._always
        return (users & groups | (users & unknown_groups) << self.width) << self._shift

    def bits_of(self, key: bytes) -> int:
        """The same for the stored groups of a name, which need not be a user's."""
        return self.bits(key.decode(), self.conditions_holding(known_groups.account_of(self.state, key)))

    def limit(self, application: str) -> int:
        """The bit of the application's permitted groups; 0 if everyone may enter."""
        return self._limits.get(self.permitted.get(application, ()), 0)

    def mask(self, application: str) -> int:
        own = self.index.rules_for_application(application) | self.limit(application)
        return (own | own << self.width) << self._shift

    def facts(self, kind: int) -> UserFacts:
        certain = kind >> self._shift & self._all
        unknown = kind >> self._shift + self.width & self._all
        return UserFacts(certain | unknown, certain, unknown)


class Sides(NamedTuple):
    before: Side
    after: Side


def sides_of(before: Policy, after: Policy) -> Sides:
    """Prepare a comparison. It reads no state, and may take long for large lists."""
    present = set(before.index.rules)
    index = after.index
    new = sum((rule not in present) << place for place, rule in enumerate(index.rules))
    old = Side(before, _DEVICE_BITS)
    return Sides(old, Side(after, old.end, watched=new & ~index.reporting))


def _as_in_rule(known: KnownGroups, texts: tuple[str, ...]) -> tuple[str, ...]:
    """A group that no rule can name has a source that doesn't exist, and so has no members."""
    return tuple(
        text if known.parse_rule_group(text := fold_name(str(each))) == each else _NO_GROUP for each in groups_in(texts)
    )


class Population(NamedTuple):
    """`typical` has a user for each number of devices, and `staff` are the numbers of staff."""

    before: Side
    after: Side
    kinds: dict[int, list[bytes]]
    typical: list[str]
    staff: set[int]

    def mask(self, application: str) -> int:
        return _DEVICES | self.before.mask(application) | self.after.mask(application)

    def kinds_at(self, application: str) -> Generator[None, None, dict[int, Users]]:
        """The kinds that differ at one application, with their users. Only staff use the console."""
        mask = self.mask(application)
        found = defaultdict[int, Users](list)
        kinds = iter(self.kinds.items())
        for _ in range(0, len(self.kinds), _KINDS_A_STEP):
            for kind, keys in islice(kinds, _KINDS_A_STEP):
                found[kind & mask].append(keys)
            yield
        if application == CONSOLE:
            return {kind: each for kind, each in found.items() if devices_of(kind) in self.staff}
        return found


def devices_of(kind: int) -> int:
    return kind & _DEVICES


def without_devices(kind: int) -> int:
    return kind & ~_DEVICES


def count(users: Iterable[Sequence[bytes]]) -> int:
    return sum(map(len, users))


class _Groups:
    """Finds the conditions that hold for a user's groups, and those that may hold, in their places in a kind.

    A further group can only add to both. So the cluster's function is asked once for each group, not for each user.
    """

    def __init__(self, sides: Sides) -> None:
        self._state = sides.before.state
        self._sides = sides
        self._local: dict[Hashable, int] = {}
        self._stored: dict[Hashable, int] = {}
        self._single: dict[Hashable, int] = {}

    def conditions_of(self, alike: traits.Traits, key: bytes) -> int:
        local = self._local.get(alike.local_groups)
        stored = self._stored.get(alike.directory_groups)
        if local is not None and stored is not None:
            return local | stored
        account = known_groups.account_of(self._state, key)
        if local is None:
            local = 0
            for name in account.local_groups:
                local |= self._conditions_of_fields((frozenset({name}), "", (), True))
        if stored is None:
            stored = self._conditions_of_fields((_NO_NAMES, account.directory, (), account.is_local))
            for lease, names in account.stored:
                for name in names:
                    stored |= self._conditions_of_fields((_NO_NAMES, account.directory, ((lease, (name,)),), False))
        self._local[alike.local_groups] = local
        self._stored[alike.directory_groups] = stored
        return local | stored

    def _conditions_of_fields(
        self, fields: tuple[frozenset[str], str, tuple[tuple[str, tuple[str, ...]], ...], bool]
    ) -> int:
        """`fields` are those of an Account, which would take longer to make than to look up."""
        if (found := self._single.get(fields)) is None:
            found = self._single[fields] = sum(side.conditions_holding(Account(*fields)) for side in self._sides)
        return found


def sort_into_kinds(sides: Sides, samples: traits.Samples) -> Generator[None, None, Population]:
    """The users and their devices are those of the first side."""
    found = Population(*sides, defaultdict(list), [], set())
    (before, after) = sides
    groups = _Groups(sides)
    kinds = found.kinds
    moved = after.state.previewed_keys(MEMBERSHIPS)
    numbers: dict[Hashable, int | None] = {}
    known: dict[int, int] = {}  # the bits of the users whom no rule names, by their groups
    for batch in samples:
        for key, alike in batch:
            if alike is None or (devices := numbers.get(alike.devices, -1)) == -1:
                devices, is_typical = _number_devices(before.state, found, key)
                if alike is not None and is_typical:
                    numbers[alike.devices] = devices
                yield
            if devices is None:
                continue
            if alike is None or key in moved:
                bits = before.bits_of(key) | after.bits_of(key)
                yield
            elif (bits := known.get(holding := groups.conditions_of(alike, key), -1)) == -1:
                bits = known[holding] = before.bits(key.decode(), holding) | after.bits(key.decode(), holding)
                yield
            kinds[bits | devices].append(key)
        yield
    return found


def _number_devices(state: State, population: Population, key: bytes) -> tuple[int | None, bool]:
    """A new number for the user's devices, or None if the user is disabled; and whether it can stand for others.

    A user with a namesake, or with an operator's name, gets less while unenrolled.
    """
    user = state.read(USERS, key)
    name = key.decode()
    number = len(population.typical)
    if user is None or not user.enabled:
        return None, user is not None
    population.typical.append(name)
    if state.read_packed(STAFF, key) is not None:
        population.staff.add(number)
    return number, not resolver.namesakes(state, name) and not protected_users.is_protected(state, name)
