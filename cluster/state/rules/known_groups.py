"""What the cluster knows about the groups in use. `KnownGroups.membership` alone says whether a user is in one."""

from collections.abc import Iterator, Mapping
from enum import Enum, IntEnum, auto
from functools import lru_cache
from typing import Final, NamedTuple

from cluster.state.clients.records import LEASES
from cluster.state.core import features
from cluster.state.core.context import Reads
from cluster.state.core.names import SERVICE, fold_name
from cluster.state.core.rule_index import NO_RULES, RuleIndex
from cluster.state.core.sourced_groups import BARE, LOCAL, SourcedGroup
from cluster.state.core.store import IDENTITY, SINGLE
from cluster.state.rules.records import (
    BOUND_GROUPS,
    BOUND_NAMES,
    DIRECTORY_REPORTS,
    MEMBERSHIPS,
    MISSES_UNTIL_GONE,
    SILENT_MS,
    TOO_MANY_FOREIGN,
    BoundGroup,
    BoundName,
    GroupReport,
)
from cluster.state.settings.records import SETTINGS
from cluster.state.site.records import NEEDS
from cluster.state.users.fields import FOREIGN, POSSIBLY
from cluster.state.users.records import FORMER_TIES, LOCAL_USERS, NOBODY, USER_DETAILS, group_term
from cluster.state.users.resolver import is_local

DIRECTORY: Final = "directory"  # the service, and the beginning of the leases of the site's directories
_ACCOUNTS_CACHED: Final = 4_096


class Membership(IntEnum):
    """A possible member gets nothing that the group grants, and is subject to its restrictions and its protection."""

    NO = 0
    POSSIBLY = 1
    YES = 2


class Purpose(Enum):
    """Why a membership is asked for."""

    ACCESS = auto()  # rules and permitted groups: a group that its directory doesn't have has no members
    HELPDESK = auto()  # such a group may be misspelled, so all the directory's users are possible members
    CLAIM = auto()  # likewise; but a user must be synchronized, and a group that is gone has no members


class GroupState(IntEnum):
    """The numbers match the gRPC API."""

    READY = 1
    UNREAD = 2  # a directory has not looked it up yet
    MISSING = 3  # it exists nowhere
    EMPTY = 4  # a local group that has lost its last member
    GONE = 5  # its directory no longer has its permanent ID
    AMBIGUOUS = 6  # several groups had this bare name when it was first read


class Account(NamedTuple):
    """All that the memberships of a user depend on."""

    local_groups: frozenset[str] = frozenset()
    directory: str = ""  # empty if none manages the user, who is then matched by name with the accounts of all
    stored: tuple[tuple[str, tuple[str, ...]], ...] = ()  # as in MEMBERSHIPS
    is_local: bool = False
    former_groups: frozenset[str] = frozenset()  # local ones from before a deletion: see `former_ties`


ACCOUNT_TABLES: Final = frozenset({USER_DETAILS.name, LOCAL_USERS.name, MEMBERSHIPS.name, FORMER_TIES.name})


def account_of(reads: Reads, key: bytes) -> Account:
    """Of the user's own records, it reads those in ACCOUNT_TABLES, whose changes can disconnect the user."""
    details = reads.read(USER_DETAILS, key) or NOBODY
    local = frozenset(map(fold_name, details.groups))
    if is_local(reads, key):
        return Account(local, is_local=True)
    directory = details.source if reads.read_packed(DIRECTORY_REPORTS, details.source.encode()) is not None else ""
    stored = reads.read(MEMBERSHIPS, key) or ()
    former = frozenset(map(fold_name, ties.groups)) if (ties := reads.read(FORMER_TIES, key)) else frozenset()
    own = tuple(each for each in stored if directory in ("", each[0]))
    return Account(local, directory, own, former_groups=former)


def foreign_name(group: SourcedGroup) -> str:
    """The name under which another directory stores and reports the members that it has in this group."""
    return f"{FOREIGN}{fold_name(group.source)}:{group.name}"


class _PackedDirectoryRecords(NamedTuple):
    """The records of a directory, packed, since they are too long to decode at each sign-in."""

    lease: str
    report: bytes
    bound: bytes | None
    is_running: bool  # it has reported within SILENT_MS
    counts_for_all: bool  # what it has not read is unknown for the users whom no directory manages
    counts_for_own: bool


class KnownGroups:
    """An immutable view of the directories' reports and of the bindings. `current_view` returns the current one."""

    def __init__(
        self,
        directories: tuple[_PackedDirectoryRecords, ...],
        names: bytes | None,
        identity: bytes,
        settings: bytes,
        needs: bool,
    ) -> None:
        self.directories = {each.lease: each for each in directories}
        self.reports: Mapping[SourcedGroup, GroupReport] = {
            SourcedGroup(each.lease, group.name): group
            for each in directories
            for group in DIRECTORY_REPORTS.decode(each.report).groups
        }
        self._known = {
            SourcedGroup(each.lease, name) for each in directories for name in _summary(each.report).known_names
        }
        self.bound: Mapping[SourcedGroup, BoundGroup] = {
            SourcedGroup(each.lease, group.name): group
            for each in directories
            for group in (BOUND_GROUPS.decode(each.bound) if each.bound else ())
        }
        self.names: Mapping[SourcedGroup, BoundName] = {
            SourcedGroup(each.source, each.name): each for each in (BOUND_NAMES.decode(names) if names else ())
        }
        self.command_version = IDENTITY.decode(identity).command_version
        self.is_strict = not SETTINGS.decode(settings).lenient_directory
        self._expects_first = needs and not directories  # the site's connector has not run yet
        self._none_runs = needs and not any(each.is_running for each in directories)
        self._sources = (LOCAL, *self.directories, *([DIRECTORY] if self._expects_first else []))

    # Names

    def parse_rule_group(self, text: str) -> SourcedGroup:
        """Parse a group of a rule. Earlier releases had no sources there, so a colon may be part of a bare name."""
        bare = SourcedGroup(BARE, text)
        if self.command_version < features.GROUP_IDENTITIES:
            return bare
        if (bound := self.names.get(bare)) and (bound.sources or (bound.is_inherited and not self.is_strict)):
            return bare
        return self.with_source(text)

    def with_source(self, text: str) -> SourcedGroup:
        """Parse a folded text, in which only `local` and a directory can be the source."""
        group = SourcedGroup.parse(text)
        source = next((each for each in self._sources if fold_name(each) == group.source), "")
        is_source = source or group.source.partition("-")[0] == DIRECTORY
        return (
            SourcedGroup(source or group.source, group.name) if is_source and group.name else SourcedGroup(BARE, text)
        )

    def groups_meant_by(self, group: SourcedGroup) -> list[SourcedGroup]:
        """The groups to which a name is bound; none if it is bare and not bound yet."""
        sources = (group.source,) if group.source else bound.sources if (bound := self.names.get(group)) else ()
        return [SourcedGroup(each, group.name) for each in sources]

    def groups_followed_for(self, group: SourcedGroup) -> list[SourcedGroup]:
        """The groups whose members must be known. Namesakes matter until a name is bound, or if it is inherited."""
        meant = self.groups_meant_by(group)
        if group.source or (meant and not self.names[group].is_inherited):
            return meant
        return [SourcedGroup(each, group.name) for each in self._sources]

    def candidates(self, reads: Reads, name: str, *, is_inherited: bool = False) -> tuple[str, ...]:
        """The sources that are known to have a group of this name. For new names, removed directories don't count."""
        having = (
            lease
            for lease, each in self.directories.items()
            if (report := self.reports.get(group := SourcedGroup(lease, name))) and report.exists
            if is_inherited or (each.counts_for_own and not self.is_gone(group))
        )
        return (LOCAL, *having) if reads.has(USER_DETAILS, group_term(name)) else tuple(having)

    def is_ambiguous(self, reads: Reads, group: SourcedGroup) -> bool:
        """Whether this is a bare name that can't be bound, because several groups have it."""
        bound = self.names.get(group)
        if group.source or (bound and (bound.sources or bound.is_inherited)):
            return bound is not None and bound.is_ambiguous
        return self.is_strict and len(self.candidates(reads, group.name)) > 1

    # States

    def is_unread(self, group: SourcedGroup) -> bool:
        """Whether a directory that may have the group has not looked it up yet."""
        return any(
            self.directories[source].counts_for_own if source in self.directories else self._expects_first
            for source in self._silent_about(group)
        )

    def is_awaited(self, group: SourcedGroup) -> bool:
        """Whether a change that names the group should wait. It doesn't for a directory that has long been silent."""
        if self._none_runs:
            return any(each.source != LOCAL for each in self.groups_followed_for(group))
        return any(self.directories[each].is_running for each in self._silent_about(group) if each in self.directories)

    def _silent_about(self, group: SourcedGroup) -> list[str]:
        return [
            each.source for each in self.groups_followed_for(group) if each.source != LOCAL and each not in self._known
        ]

    def is_gone(self, group: SourcedGroup) -> bool:
        """A group that was already missing at the upgrade has no ID, and keeps its members until `is_strict`."""
        bound = self.bound.get(group)
        return bound is not None and bound.misses >= MISSES_UNTIL_GONE and bool(bound.id or self.is_strict)

    def has_vanished(self, group: SourcedGroup) -> bool:
        """Whether a connector has found the group to be gone. One that a revert has just bound only counts as gone."""
        return self.is_gone(group) and group in self.reports

    def is_read(self, group: SourcedGroup) -> bool:
        """Whether a directory has stored the group's members. One that has become unreadable keeps its last ones."""
        return group in self._known and self.reports[group].exists

    def state_of(self, reads: Reads, group: SourcedGroup) -> GroupState:
        """For a name that means several groups, this is the state of the best one."""
        if group.source == LOCAL:
            if reads.has(USER_DETAILS, group_term(group.name)):
                return GroupState.READY
            return GroupState.EMPTY if self._had_members(group.name) else GroupState.MISSING
        if self.is_ambiguous(reads, group):
            return GroupState.AMBIGUOUS
        if not group.source and (meant := self.groups_meant_by(group)):
            return min(self.state_of(reads, each) for each in meant)
        if self.has_vanished(group):
            return GroupState.GONE
        if self.is_read(group):
            return GroupState.READY
        if self.is_unread(group):
            return GroupState.UNREAD
        return GroupState.READY if not group.source and self.candidates(reads, group.name) else GroupState.MISSING

    def _had_members(self, name: str) -> bool:
        bound = (self.names.get(SourcedGroup(source, name)) for source in (LOCAL, BARE))
        return any(each and LOCAL in each.sources for each in bound)

    # Members

    def membership(self, group: SourcedGroup, account: Account, purpose: Purpose = Purpose.ACCESS) -> Membership:
        if group.source:
            return self._membership_in(group, account, purpose, must_exist=purpose is not Purpose.ACCESS)
        meant = self.groups_meant_by(group)
        # Members are stored before their directory first reports.
        unreported = () if meant else (SourcedGroup(lease, group.name) for lease, _ in account.stored)
        found = Membership.NO
        for followed in (*self.groups_followed_for(group), *unreported):
            answer = self._membership_in(followed, account, purpose)
            if meant and (followed not in meant or self.names[group].is_ambiguous):
                answer = Membership.NO if purpose is Purpose.CLAIM else min(answer, Membership.POSSIBLY)
            found = max(found, answer)
        return found

    def _membership_in(
        self, group: SourcedGroup, account: Account, purpose: Purpose, *, must_exist: bool = False
    ) -> Membership:
        if group.source == LOCAL:
            if group.name in account.local_groups:
                return Membership.YES
            is_former = group.name in account.former_groups and purpose is not Purpose.CLAIM
            return Membership.POSSIBLY if is_former else Membership.NO
        if account.is_local or (purpose is Purpose.CLAIM and self.is_gone(group)):
            return Membership.NO
        directory = self.directories.get(group.source)
        if directory is None:  # it may be a misspelling of the user's directory
            return (
                Membership.POSSIBLY if must_exist else _stored_membership(group, account, is_unread=self._expects_first)
            )
        found = self._as_foreigner(group, account, purpose)
        if purpose is not Purpose.CLAIM and account.directory in self.list_possible_foreigners(group):
            found = max(found, Membership.POSSIBLY)
        if _may_have(group.source, account, purpose):
            if must_exist and not self.is_read(group):
                return Membership.POSSIBLY
            counts = directory.counts_for_own if account.directory else directory.counts_for_all
            found = max(found, _stored_membership(group, account, is_unread=counts and group not in self._known))
        return min(found, Membership.POSSIBLY) if self.is_gone(group) else found

    def _as_foreigner(self, group: SourcedGroup, account: Account, purpose: Purpose) -> Membership:
        """The membership through an account or a group of another domain, which that domain's connector resolves."""
        found = Membership.NO
        bound = self.bound.get(group)
        for lease, directory in self.directories.items() if self.is_strict and bound and bound.foreign else ():
            if lease != group.source and _may_have(lease, account, purpose):
                part = SourcedGroup(lease, foreign_name(group))
                is_unresolved = directory.counts_for_own and part in self.reports and part not in self._known
                found = max(found, _stored_membership(part, account, is_unread=is_unresolved))
        return found

    def list_foreign_reports(self, group: SourcedGroup) -> dict[str, GroupReport]:
        """What the other directories have resolved of a group's members from outside, by their leases."""
        parts = (SourcedGroup(lease, foreign_name(group)) for lease in self.directories if lease != group.source)
        return {part.source: self.reports[part] for part in parts if part in self.reports}

    def has_unresolved_members(self, group: SourcedGroup) -> bool:
        """Whether the group lists members from other domains for which no directory has accounted."""
        bound = self.bound.get(group)
        if bound is None or not bound.foreign:
            return False
        return sum(report.members for report in self.list_foreign_reports(group).values()) < len(bound.foreign)

    def list_possible_foreigners(self, group: SourcedGroup) -> list[str]:
        """The directories whose users may all be a group's unresolved members. "" stands for the users without one.

        A directory that has looked for these members rules its users out, unless the members are too many to be
        passed on, or one is a group that leads to a further domain, which its directory reports as a problem.
        """
        if self.command_version < features.FOREIGN_MEMBERS or not self.has_unresolved_members(group):
            return []
        reports = self.list_foreign_reports(group)
        is_incomplete = TOO_MANY_FOREIGN in self.bound[group].foreign
        leading_on = {lease for lease, report in reports.items() if report.problem}
        others = (lease for lease, each in self.directories.items() if lease != group.source and each.counts_for_own)
        return ["", *(lease for lease in others if is_incomplete or lease not in reports or leading_on - {lease})]

    def rules_of(self, index: RuleIndex, account: Account) -> tuple[int, int]:
        """The rules whose `groups` hold for the account, and the others whose `groups` may hold."""
        return _rule_groups(self, index).rules_of(account)


def _may_have(lease: str, account: Account, purpose: Purpose) -> bool:
    """Whether the user may be an account of this directory. Sharing a name with one is not enough for a claim."""
    return account.directory == lease or (not account.directory and purpose is not Purpose.CLAIM)


def _stored_membership(group: SourcedGroup, account: Account, *, is_unread: bool) -> Membership:
    names = dict(account.stored).get(group.source, ())
    if group.name in names:
        return Membership.YES
    return Membership.POSSIBLY if is_unread or POSSIBLY + group.name in names else Membership.NO


class _RuleGroups:
    """Asks `membership` about the groups of a rule list, without going through all of them for each user.

    A user has the same answer as one without any groups, except for groups with the names that the user has.
    """

    def __init__(self, known: KnownGroups, index: RuleIndex) -> None:
        self._known = known
        self._free = index.groups.free
        self._by_name: dict[str, list[tuple[SourcedGroup, int]]] = {}
        for text, rules in index.groups.named.items():
            group = known.parse_rule_group(text)
            self._by_name.setdefault(group.name, []).append((group, rules))
        self._without_groups: dict[Account, int] = {}
        self._cached: dict[Account, tuple[int, int]] = {}

    def rules_of(self, account: Account) -> tuple[int, int]:
        if (found := self._cached.get(account)) is None:
            plain = Account(directory=account.directory, is_local=account.is_local)
            if plain not in self._without_groups:
                self._without_groups[plain] = self._rules_for_names(plain, iter(self._by_name))[1]
            certain, possible = self._rules_for_names(account, _names_of(account))
            if len(self._cached) >= _ACCOUNTS_CACHED:
                self._cached.clear()
            found = self._cached[account] = certain, (possible | self._without_groups[plain]) & ~certain
        return found

    def _rules_for_names(self, account: Account, names: Iterator[str]) -> tuple[int, int]:
        found = {Membership.NO: 0, Membership.POSSIBLY: 0, Membership.YES: self._free}
        for name in names:
            for group, rules in self._by_name.get(name, ()):
                found[self._known.membership(group, account)] |= rules
        return found[Membership.YES], found[Membership.POSSIBLY]


def _names_of(account: Account) -> Iterator[str]:
    yield from account.local_groups
    yield from account.former_groups
    for _, names in account.stored:
        for name in (each.removeprefix(POSSIBLY) for each in names):
            yield name.partition(":")[2] if name.startswith(FOREIGN) else name


class _Summary(NamedTuple):
    at_ms: int
    known_names: frozenset[str]


@lru_cache(maxsize=32)
def _summary(packed: bytes) -> _Summary:
    report = DIRECTORY_REPORTS.decode(packed)
    return _Summary(report.at_ms, frozenset(each.name for each in report.groups if each.is_known))


_known_groups: Final = lru_cache(maxsize=8)(KnownGroups)
_rule_groups: Final = lru_cache(maxsize=8)(_RuleGroups)


def current_view(reads: Reads, now_ms: int, index: RuleIndex = NO_RULES) -> KnownGroups:
    """The current view. It is cached, so this takes a few microseconds. Pass the rules if they are to be decided."""
    reports = {
        key: packed for key in reads.keys(DIRECTORY_REPORTS) if (packed := reads.read_packed(DIRECTORY_REPORTS, key))
    }
    running = counting = [key for key, packed in reports.items() if now_ms < _summary(packed).at_ms + SILENT_MS]
    needs = reads.read_packed(NEEDS, DIRECTORY.encode()) is not None
    if needs and reports and not running:  # the site's connector is down, and its last report counts
        counting = [max(reports, key=lambda key: _recency(reports[key], index))]
    directories = tuple(
        _PackedDirectoryRecords(
            key.decode(),
            packed,
            reads.read_packed(BOUND_GROUPS, key),
            key in running,
            key in counting,
            key in counting or (_summary(packed).at_ms > 0 and _is_of_site(reads, key)),
        )
        for key, packed in reports.items()
    )
    identity = reads.read_packed(IDENTITY, SINGLE)
    settings = reads.read_packed(SETTINGS, SINGLE)
    assert identity is not None, "every state has an identity"
    assert settings is not None, "every state has settings"
    return _known_groups(directories, reads.read_packed(BOUND_NAMES, SINGLE), identity, settings, needs)


def _recency(report: bytes, index: RuleIndex) -> tuple[int, int]:
    """Of two reports with the same time, release 0.4.0 has chosen by the rules that they leave open."""
    at_ms, known = _summary(report)
    return at_ms, index.rules_for_groups(index.groups.named.keys() - known)


def _is_of_site(reads: Reads, key: bytes) -> bool:
    """Whether a silent connector is still in the site file."""
    lease = reads.read(LEASES, key)
    return lease is not None and lease.holder.startswith(SERVICE)


def membership(
    reads: Reads, group: SourcedGroup, user_id: str, now_ms: int, purpose: Purpose = Purpose.ACCESS
) -> Membership:
    """A shorthand for one group and one user."""
    return current_view(reads, now_ms).membership(group, account_of(reads, user_id.encode()), purpose)
