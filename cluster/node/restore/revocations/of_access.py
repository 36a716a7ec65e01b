"""Finds and repeats the changes of who may enter: the rules, the permitted groups, and the directories' groups."""

from collections.abc import Collection, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from cluster.node.restore.revocations.matching import UserMatcher
from cluster.node.restore.revocations.model import Kind, Revocation, Target, caller_of
from cluster.services.errors import CallError
from cluster.services.site import permitted_groups
from cluster.state.apply import State
from cluster.state.clients.records import LEASES
from cluster.state.core.context import Context, Reads
from cluster.state.core.parts import content_of
from cluster.state.core.results import Code, Refused
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import group_uses, known_groups, permitted
from cluster.state.rules import revisions as rule_revisions
from cluster.state.rules.records import (
    ACCESS_CHANGED,
    ACTIVE,
    BOUND_GROUPS,
    BOUND_NAMES,
    DELETED,
    DIRECTORY_REPORTS,
    MEMBERSHIPS,
    RULE_LISTS,
    Action,
    BoundGroup,
    BoundName,
    GroupReport,
    Rule,
    RuleList,
)
from cluster.state.site import contents, permitting, revisions, writing
from cluster.state.site.commands import PermitGroups
from cluster.state.site.records import PERMISSIONS, Permission
from cluster.state.users import named_users
from cluster.state.users.fields import FOREIGN, POSSIBLY

_MOVING: Final = "\n"  # begins a temporary name. No user's name has a line break.

Groups = frozenset[SourcedGroup]

# Rules


def compare_rules(matcher: UserMatcher, later: Reads) -> Iterator[Revocation]:
    """Take the later rules, unless they can only admit more. A waiting list refuses nobody yet."""
    own = matcher.restored.read(RULE_LISTS, ACTIVE)
    other = later.read(RULE_LISTS, ACTIVE)
    if other is None or (own and (own.rules == other.rules or own.at_ms > other.at_ms)):
        return
    rules = rule_revisions.index_of(later, other).rules
    if _only_loosens(matcher.restored.access_rules.rules, rules):
        return
    holders = {}
    present_names = named_users.current_names(later, other.revision)
    for entry in {name for rule in rules for name in rule.users}:
        name = present_names.get(entry, entry)
        match = matcher.match(later, name)
        holders[entry] = match.name if match else name
    texts = (content_of(later, other.file), content_of(later, other.rules))
    yield Revocation(
        Target(Kind.RULES_CHANGED, "rules"),
        partial(_write_rules, other, *texts, holders),
        version=other.rules,
        at_ms=other.at_ms,
        caller=caller_of(other.by),
        needs_review=True,
    )


def _only_loosens(before: Collection[Rule], after: Collection[Rule]) -> bool:
    """Whether the change has only removed rules that deny, and added rules that skip the second factor."""
    kept = [rule for rule in before if not rule.report_only and (rule.action is not Action.DENY or rule in after)]
    found = [rule for rule in after if not rule.report_only and (rule.action is not Action.SKIP or rule in before)]
    return kept == found


def _write_rules(
    other: RuleList, file: bytes, rules: bytes, holders: Mapping[str, str], transaction: Transaction, context: Context
) -> None:
    """Put a list into effect at once. `holders` has the restored name of the user whom each entry in `users` means."""
    revision = rule_revisions.latest(transaction).revision + 1
    for key in transaction.keys(RULE_LISTS):
        transaction.delete(RULE_LISTS, key)
    parts = (contents.store(transaction, file), contents.store(transaction, rules))
    transaction.write(RULE_LISTS, ACTIVE, RuleList(revision, *parts, min(other.at_ms, context.now_ms), other.by))
    named_users.tidy(transaction)
    moved = {entry: name for entry, name in sorted(holders.items()) if entry != name}
    for entry in moved:  # in two steps, since users may have swapped names
        named_users.follow_rename(transaction, entry, _MOVING + entry)
    for entry, name in moved.items():
        if name.startswith(DELETED):
            named_users.follow_deletion(transaction, _MOVING + entry)
        named_users.follow_rename(transaction, _MOVING + entry, name.removeprefix(DELETED))
    contents.tidy(transaction, (), context)


# Permitted groups


def compare_permitted_groups(restored: State, later: Reads) -> Iterator[Revocation]:
    """Find the applications that the later data closes to somebody."""
    for name, other in permitted.permissions_by_application(later).items():
        own = permitted.permission_of(restored, name)
        is_tighter = other.written and not (own.written and set(own.written) <= set(other.written))
        if is_tighter and permitted.is_of_site(restored, name):
            yield Revocation(
                Target(Kind.GROUPS_CHANGED, name),
                partial(_permit_groups, name, other),
                version=other.written,
                at_ms=later.read(ACCESS_CHANGED, SINGLE) or 0,
                needs_review=True,
            )


def _permit_groups(name: str, other: Permission, transaction: Transaction, context: Context) -> None:
    revision = revisions.head_of(transaction).revision
    try:
        place = permitted_groups.place_in(writing.present_file(transaction, revision), name, other.written)
    except CallError:
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed") from None
    command = PermitGroups(replaces=revision, name=name, groups=other.written)
    permitting.permit_groups(transaction, command, replace(context, generated=msgspec.msgpack.encode(place)))
    own = permitted.permission_of(transaction, name)
    if own.active != own.written and other.active:  # it waits for a directory, so take what was in effect
        permissions = {**permitted.permissions_by_application(transaction), name: replace(own, active=other.active)}
        transaction.write(PERMISSIONS, SINGLE, permissions)


# Directory groups


class FollowedGroups(NamedTuple):
    """The directory groups that a later state follows. The restored state knows the `shared` ones, and not the `new`.

    A group that the later state no longer uses is in neither, because its members were dropped.
    """

    shared: Groups
    new: Groups


def find_followed_groups(restored: State, later: State) -> FollowedGroups:
    own = known_groups.current_view(restored, restored.position.stamp_ms)
    other = known_groups.current_view(later, later.position.stamp_ms)
    in_use = group_uses.groups_in_use(later, later.position.stamp_ms)
    wanted = {lease: group_uses.names_wanted_from(other, in_use, lease) for lease in own.directories}
    shared = set()
    new = set()
    for group, report in other.reports.items():
        is_wanted = group.source in wanted and (group.name in wanted[group.source] or group.name.startswith(FOREIGN))
        if not is_wanted or not report.is_known:
            continue
        ids = {view.bound[group].id for view in (own, other) if group in view.bound} - {""}
        if group in own.reports and own.reports[group].is_known and len(ids) <= 1:
            shared.add(group)
        else:
            new.add(group)
    return FollowedGroups(frozenset(shared), frozenset(new))


def _read_memberships(reads: Reads, name: str, groups: Groups) -> Groups:
    """An account's memberships in these groups, as they are stored: those that are only possible have a mark."""
    stored = reads.read(MEMBERSHIPS, name.encode()) or ()
    return frozenset(
        SourcedGroup(lease, group)
        for lease, names in stored
        for group in names
        if SourcedGroup(lease, group.removeprefix(POSSIBLY)) in groups
    )


def _write_memberships(name: str, groups: Groups, memberships: Groups, transaction: Transaction, _: Context) -> None:
    """Replace an account's memberships in these groups."""
    stored = transaction.read(MEMBERSHIPS, name.encode()) or ()
    present = {SourcedGroup(lease, group) for lease, names in stored for group in names}
    after = sorted((present - _read_memberships(transaction, name, groups)) | memberships)
    leases = dict.fromkeys(group.source for group in after)
    record = tuple((lease, tuple(group.name for group in after if group.source == lease)) for lease in leases)
    if record:
        transaction.write(MEMBERSHIPS, name.encode(), record)
    elif stored:
        transaction.delete(MEMBERSHIPS, name.encode())


def compare_memberships(
    restored: State, later: State, later_names: Mapping[str, str], groups: Groups
) -> Iterator[Revocation]:
    """Compare the memberships of accounts. `later_names` has the later name for each restored one."""
    for name, later_name in later_names.items():
        own = _read_memberships(restored, name, groups)
        other = _read_memberships(later, later_name, groups)
        for lease in sorted({group.source for group in own ^ other}):
            of_lease = frozenset(group for group in groups if group.source == lease)
            memberships = frozenset(group for group in other if group.source == lease)
            held = later.read(LEASES, lease.encode())
            yield Revocation(
                Target(Kind.DIRECTORY_GROUPS_CHANGED, name, lease),
                partial(_write_memberships, name, of_lease, memberships),
                user=name,
                version=memberships,
                at_ms=later.position.stamp_ms,
                caller=caller_of(held.holder if held else ""),  # only the holder of the lease reports members
            )


class NewGroups(NamedTuple):
    """What a later state knows about the groups that the restored one has not read. `members` are by restored name."""

    reports: Mapping[SourcedGroup, GroupReport]
    bound: Mapping[SourcedGroup, BoundGroup]
    names: Mapping[SourcedGroup, BoundName]
    members: Mapping[str, Groups]

    def write(self, transaction: Transaction, context: Context) -> None:
        """Store all this, so that later rules and permitted groups needn't wait for the directory."""
        for lease in sorted({group.source for group in self.reports}):
            key = lease.encode()
            report = transaction.read(DIRECTORY_REPORTS, key)
            assert report is not None, "only the restored state's directories are compared"
            reports = {each.name: each for each in report.groups}
            reports |= {group.name: each for group, each in self.reports.items() if group.source == lease}
            transaction.write(DIRECTORY_REPORTS, key, replace(report, groups=tuple(reports.values())))
            bound = {each.name: each for each in transaction.read(BOUND_GROUPS, key) or ()}
            bound |= {group.name: each for group, each in self.bound.items() if group.source == lease}
            transaction.write(BOUND_GROUPS, key, tuple(bound[name] for name in sorted(bound)))
        names = {**known_groups.current_view(transaction, context.now_ms).names, **self.names}
        if names:
            transaction.write(BOUND_NAMES, SINGLE, tuple(names[group] for group in sorted(names)))
        groups = frozenset(self.reports)
        for name, memberships in self.members.items():
            _write_memberships(name, groups, memberships, transaction, context)


def read_new_groups(restored: State, later: State, later_names: Mapping[str, str], groups: Groups) -> NewGroups:
    known = known_groups.current_view(later, later.position.stamp_ms)
    members = {}
    for name, later_name in later_names.items() if groups else ():
        memberships = _read_memberships(later, later_name, groups)
        if memberships != _read_memberships(restored, name, groups):
            members[name] = memberships
    return NewGroups(
        {group: known.reports[group] for group in sorted(groups)},
        {group: known.bound[group] for group in groups if group in known.bound},
        {group: bound for group, bound in known.names.items() if bound.sources},
        members,
    )
