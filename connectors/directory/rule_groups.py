"""Follows the directory groups that are in use, with the groups nested in them.

The cluster stores these memberships apart from its users, so the items need not select the groups.

Reading each member's entry takes long in a large directory. So a run of changes first reads only the groups' own lists
and the changed accounts. If these agree with what is stored, it reads no more. Otherwise it reads all, and stores only
that. An account that is deleted without a change of any list therefore keeps its groups until the next full run.
"""

import asyncio
from collections import deque
from collections.abc import Collection, Iterable, Mapping
from collections.abc import Set as AbstractSet
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.rules.records import GROUP_CHARACTERS_MAX, MISSES_UNTIL_GONE, TOO_MANY_FOREIGN
from cluster.state.users.fields import FOREIGN, POSSIBLY
from connectors.directory import group_entries
from connectors.directory.cluster import all_known, list_known_users_among, memberships_among, stored_memberships
from connectors.directory.configuration import Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.groups import digest
from connectors.directory.options import AttributeOptions, ItemOptions
from connectors.directory.reading import GroupMembers, Reader, reader_of
from connectors.directory.users import NAME_BYTES_MAX, Trouble
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from connectors.pace import Pace
from watchword.client import Client
from watchword.names import is_visible, normalised_name
from watchword.v1.groups_pb2 import BoundGroup
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.rules_pb2 import GetWantedGroupsResponse, RuleGroup

NAMES_ASKED_MAX: Final = 5_000  # for more, a list of all users needs fewer calls
PROBLEM_CHARACTERS_MAX: Final = 200
PROBLEMS_MAX: Final = 20  # that are reported in full, so that the report fits into one request
# The members from other domains that are passed to those domains' connectors: of one group, and of all.
FOREIGN_BYTES_MAX: Final = 32_000
ALL_FOREIGN_BYTES_MAX: Final = 256_000
# Why a group may have members that were not found.
INCOMPLETE: Final = {
    Trouble.HIDDEN_MEMBERS: "the directory hides members; let the account read all members and nested groups",
    Trouble.OTHER_DOMAIN: "it has too many members from other domains; name one group from each domain",
    Trouble.WELL_KNOWN: "a member such as Authenticated Users counts as nobody; add Domain Users instead",
}

Found = GroupMembers | str | None
"""A group's members; or why it can't be read; or None if the directory has no such group."""


@dataclass(slots=True)
class _Read:
    """`bound` has the bindings of the groups that were looked up. `missing` are those that were not found.

    `position` is the directory's mark from before, if one connection has read everything. With the filter `newer`,
    `found` has only members that have changed, and `changed` has the names of all changed accounts.
    """

    found: dict[str, Found] = field(default_factory=dict)
    bound: dict[str, BoundGroup] = field(default_factory=dict)
    missing: list[BoundGroup] = field(default_factory=list)
    position: str | None = None
    newer: str = ""
    changed: set[str] = field(default_factory=set)


class Followed(NamedTuple):
    """`missing`: the groups that the directory no longer has, and that are not gone yet, for `count_misses`.

    `mark`: the next run's `since`. It is empty if that run must read all members.
    """

    missing: list[BoundGroup]
    mark: str


async def follow_groups(
    client: Client,
    configuration: Configuration,
    lease: HeldLease,
    new_users: Collection[str] = (),
    *,
    by_names: bool = False,
    reassigned: Collection[str] = (),
    full: bool = False,
    since: str = "",
) -> Followed:
    """Store the members of each group in use. A group that can't be read keeps its last members.

    `new_users` are about to be added. The last members say nothing about them, so they are possibly in such a group.
    Members are compared with the users by ID if their groups have changed, or their names were `reassigned`. In a
    `full` run, that is then done for all members.
    """
    wanted = await client.get_wanted_groups(lease.name)
    before = {each.name: each for each in wanted.reported}
    was_bound = {each.name: each for each in wanted.bound}
    last_digest, _, position = since.partition("/")
    pace = Pace(client)
    read = await _read(configuration, wanted, position, pace, by_names=by_names)
    if read.newer:
        mark = await _mark_of(client, lease, read, wanted.reported)
        is_bound = all(each == was_bound.get(name, BoundGroup(name=name)) for name, each in read.bound.items())
        if is_bound and mark.startswith(f"{last_digest}/") and await _are_stored(client, configuration, lease, read):
            await client.report_groups(lease.name, lease.epoch, wanted.reported)
            return Followed([], mark)
        read = await _read(configuration, wanted, "", pace, by_names=by_names)
    found = read.found
    bound = read.bound
    missing = [each for each in read.missing if each.id or before.get(each.name, RuleGroup()).exists]
    for name in {each.name for each in missing} & {name for name, each in before.items() if each.exists}:
        found[name] = "it was deleted, or the account may no longer read it"
    # Members are stored only under a binding, or a namesake could get them after a crash. But the last members of a
    # group that was gone must be replaced before it counts again.
    changed = [each for name, each in bound.items() if each != was_bound.get(name, BoundGroup(name=name))]
    await client.bind_groups(lease, [each for each in changed if each.name not in was_bound])
    if found or before:
        gone = {each.name for each in missing if each.id and each.misses >= MISSES_UNTIL_GONE}
        unread = {name for name, each in before.items() if each.exists and _is_unread(found.get(name))} - gone
        possible = dict.fromkeys(new_users if unread else (), unread)
        await _store_members(client, configuration, lease, found, possible, reassigned, full=full)
    await client.bind_groups(lease, [each for each in changed if each.name in was_bound])
    await client.report_groups(lease.name, lease.epoch, report := _report(found, before))
    mark = "" if missing else await _mark_of(client, lease, read, report)
    return Followed([each for each in missing if each.misses < MISSES_UNTIL_GONE], mark)


async def _mark_of(client: Client, lease: HeldLease, read: _Read, report: Iterable[RuleGroup]) -> str:
    """Return "DIGEST/POSITION". The digest covers the groups' member lists and the memberships in the cluster."""
    if not read.position or any(map(_is_unread, read.found.values())):
        return ""
    lists = [(name, isinstance(each, GroupMembers) and each.listed) for name, each in read.found.items()]
    groups = [(each.name, each.known, each.exists, each.members, each.problem) for each in report]
    stored = await client.get_membership_digests(lease.name)
    return f"{digest(repr(each).encode() for each in (*lists, *groups, stored))}/{read.position}" if stored else ""


async def _are_stored(client: Client, configuration: Configuration, lease: HeldLease, read: _Read) -> bool:
    """Whether the cluster has the present groups of all changed accounts."""
    present = await asyncio.to_thread(memberships_of, read.found, {}, configuration.options.attributes.user_name, {})
    names = read.changed.union(present)
    stored = await memberships_among(client, lease.name, names)
    return all(present.get(name) == stored.get(name) for name in names)


async def count_misses(client: Client, lease: HeldLease, missing: Iterable[BoundGroup]) -> None:
    """Call this after a complete run with a full comparison, which shows that the account can still read at all."""
    counted = [_copy_with_misses(each, misses=each.misses + 1) for each in missing]
    await client.bind_groups(lease, counted)


def _copy_with_misses(bound: BoundGroup, *, misses: int) -> BoundGroup:
    """A copy, without the operator's request to look the group up again."""
    return BoundGroup(
        name=bound.name, id=bound.id, entry=bound.entry, new_name=bound.new_name, misses=misses, foreign=bound.foreign
    )


async def _store_members(
    client: Client,
    configuration: Configuration,
    lease: HeldLease,
    found: Mapping[str, Found],
    possible: Mapping[str, set[str]],
    reassigned: Collection[str],
    *,
    full: bool,
) -> None:
    attribute = configuration.options.attributes.user_name
    # Long steps run in a thread, so that the lease can be renewed meanwhile.
    desired = await asyncio.to_thread(memberships_of, found, {}, attribute, {})
    stored = await stored_memberships(client, lease.name, desired)
    if any(map(_is_unread, found.values())):
        desired = await asyncio.to_thread(memberships_of, found, stored, attribute, {})
    if names := {name for name, _ in desired.items() ^ stored.items()}.union(reassigned):
        if full or len(names) > NAMES_ASKED_MAX:
            pages = all_known(client, lease.name)
        else:
            pages = list_known_users_among(
                client, lease.name, await asyncio.to_thread(_ids_of, names, found, attribute), names
            )
        users = {each.id: each.user_id async for page in pages for each in page}
        desired = await asyncio.to_thread(memberships_of, found, stored, attribute, users)
    for name, groups in possible.items():
        desired[name] = _drop_redundant_memberships({*desired.get(name, ()), *(POSSIBLY + each for each in groups)})
    changed = {name: desired.get(name, ()) for name in {*stored, *desired} if stored.get(name) != desired.get(name)}
    await client.put_memberships(lease.name, lease.epoch, changed)


def _ids_of(names: AbstractSet[str], found: Mapping[str, Found], attribute: Iterable[str]) -> set[str]:
    """The IDs of the members with these names."""
    entries = (each for members in found.values() if isinstance(members, GroupMembers) for each in members.entries)
    return {each.id for each in entries if normalised_name(each.first(attribute).strip()) in names}


def memberships_of(
    found: Mapping[str, Found], stored: Mapping[str, frozenset[str]], attribute: Iterable[str], users: Mapping[str, str]
) -> dict[str, frozenset[str]]:
    """The groups of each account. `users` has the names of the synchronized users, by the ids of their entries.

    An entry that only has the same name as a user gives that user no group. But it may be the user's account with a
    new id, unless it is another user's. So a user who was in its group possibly still is.
    """
    unread = {mark + name for name, members in found.items() if _is_unread(members) for mark in ("", POSSIBLY)}
    groups = {account: set(own & unread) for account, own in stored.items()}
    owners = {name: entry_id for entry_id, name in users.items()}
    for group, members in found.items():
        for entry in members.entries if isinstance(members, GroupMembers) else ():
            # A renamed user has the former name until the rename is applied.
            for name in {normalised_name(entry.first(attribute).strip()), users.get(entry.id, "")}:
                if owners.get(name, entry.id) != entry.id:
                    if entry.id not in users and {group, POSSIBLY + group}.intersection(stored.get(name, ())):
                        groups[name].add(POSSIBLY + group)
                elif 0 < len(name.encode()) <= NAME_BYTES_MAX and is_visible(name):
                    groups.setdefault(name, set()).add(group)
    shared = cache(_drop_redundant_memberships)  # many accounts have the same groups
    return {account: shared(frozenset(own)) for account, own in groups.items() if own}


def _drop_redundant_memberships(groups: AbstractSet[str]) -> frozenset[str]:
    """Drop the possible memberships that are also certain."""
    return frozenset(groups - {POSSIBLY + each for each in groups})


def _is_unread(members: Found) -> bool:
    """Whether an account that was not found may be a member all the same."""
    return members.has_hidden if isinstance(members, GroupMembers) else members is not None


async def _read(
    configuration: Configuration, wanted: GetWantedGroupsResponse, since: str, pace: Pace, *, by_names: bool
) -> _Read:
    """Read each group from the first server that answers for it. A group that none does costs only its own members.

    A group that can't be read is not missing, and its binding doesn't change. `since` is an earlier `position`.
    """
    stored = {each.name: each for each in wanted.bound}
    foreign = {each.name: each.foreign for each in wanted.foreign}
    result = _Read()
    waiting = deque([*wanted.names, *foreign])
    servers = configuration.access.servers
    stopped: list[str] = []  # the servers that have answered at first, but not for the first waiting group
    attribute = configuration.options.attributes.user_name
    only_names = AttributeOptions(attribute, (), (), (), (), (), ())
    items = tuple(replace(each, groups=()) for each in configuration.options.items)

    async def read(connection: Connection) -> None:
        reader = reader_of(connection, replace(configuration.options, attributes=only_names, items=items))
        top = await reader.top()  # a server that doesn't even answer this would fail for every group
        result.position = await reader.mark() if result.position is None else ""
        with suppress(DirectoryRefused):  # such as for too many changes
            if since and result.position and (newer := await reader.newer(since)):
                changed = await reader.select_entries(ItemOptions(top, base=top, filter="(objectClass=*)"), newer)
                result.changed = {normalised_name(each.first(attribute).strip()) for each in changed}
                result.newer = newer
        while waiting:
            name = waiting[0]
            stopped.append(connection.server)
            try:
                if name in foreign:
                    result.found[name] = await reader.foreign_members(foreign[name], result.newer)
                else:
                    await _read_group(reader, stored.get(name) or BoundGroup(name=name), result, by_names=by_names)
            except DirectoryRefused as error:
                result.found[name] = error.message
            stopped.clear()
            waiting.popleft()

    while waiting:
        try:
            await read_from_any(configuration.access, read, pace)
        except (DirectoryRefused, DirectoryUnavailable) as error:
            if not stopped or isinstance(error, DirectoryRefused):
                result.found.update(dict.fromkeys(waiting, error.message))
                break
            problem = servers.problems.get(stopped[0], "no answer")
            result.found[waiting.popleft()] = (
                f"the search for its members has failed ({problem}), so the last ones stay"
            )
            while stopped:  # a server that has really failed does so again with the next connection
                servers.record_answer(stopped.pop())
    _pass_on_foreign(result)
    return result


async def _read_group(reader: Reader, before: BoundGroup, result: _Read, *, by_names: bool) -> None:
    name = before.name
    entry = await group_entries.entry_of(reader, before, by_names=by_names)
    if isinstance(entry, group_entries.Namesakes):
        result.found[name] = f"{entry.count} groups have this name; write the distinguished name of one"
        return
    result.found[name] = members = await reader.members(entry.name, result.newer) if entry else None
    if entry is None or members is None:
        result.bound[name] = _copy_with_misses(before, misses=before.misses)
        result.missing.append(result.bound[name])
    elif members.has_hidden and before.id not in ("", group_entries.id_of(entry)):
        # The last members are not those of this entry.
        result.bound[name] = _copy_with_misses(before, misses=before.misses)
        result.found[name] = INCOMPLETE[Trouble.HIDDEN_MEMBERS]
    else:
        place, new_name = (_name_if_displayable(each) for each in (entry.name, group_entries.new_name_of(entry, name)))
        result.bound[name] = BoundGroup(name=name, id=group_entries.id_of(entry), entry=place, new_name=new_name)
        if members.has_hidden:  # so its last members from other domains stay too
            result.bound[name].foreign.extend(before.foreign)


def _name_if_displayable(name: str) -> str:
    return name if len(name) <= GROUP_CHARACTERS_MAX and is_visible(name) else ""


def _pass_on_foreign(result: _Read) -> None:
    """Move the members from other domains from each group's problems into its binding, as far as they fit."""
    left = ALL_FOREIGN_BYTES_MAX
    for name, bound in result.bound.items():
        if isinstance(members := result.found[name], GroupMembers):
            others = tuple(each for each in members.problems if each.trouble is not Trouble.OTHER_DOMAIN)
            foreign = {*bound.foreign, *(each.who for each in members.problems if each.trouble is Trouble.OTHER_DOMAIN)}
            size = sum(len(each.encode()) + 3 for each in foreign)
            if size <= min(left, FOREIGN_BYTES_MAX) and all(map(_name_if_displayable, foreign)):
                bound.foreign[:] = sorted(foreign)
                left -= size
                result.found[name] = GroupMembers(members.entries, others, listed=members.listed)
            else:
                bound.foreign[:] = [TOO_MANY_FOREIGN]


def _report(found: Mapping[str, Found], before: Mapping[str, RuleGroup]) -> list[RuleGroup]:
    report = []
    problems = 0
    for name, members in found.items():
        if name.startswith(FOREIGN):
            report += _foreign_report(name, members, before)
            continue
        group = RuleGroup(name=name, known=True)
        problem = members if isinstance(members, str) else ""
        if isinstance(members, GroupMembers):
            group.exists = True
            group.members = len(members.entries)
            problem = next((INCOMPLETE[each.trouble] for each in members.problems), "")
        if _is_unread(members):
            last = before.get(name, RuleGroup())
            is_new = group.exists and not last.exists  # it has no last members to keep
            group.known = last.known and not is_new
            group.exists = last.exists
            group.members = last.members
        if problem:
            text = problem.encode("ascii", "replace").decode()[:PROBLEM_CHARACTERS_MAX]
            problems = problems + 1
            group.problem = text if problems <= PROBLEMS_MAX and text.isprintable() else "failed"
        report.append(group)
    return report


def _foreign_report(name: str, members: Found, before: Mapping[str, RuleGroup]) -> list[RuleGroup]:
    """Only a group with hidden members is reported as unknown, which makes all users possible members."""
    if isinstance(members, GroupMembers):
        leads_on = any(each.trouble is Trouble.OTHER_DOMAIN for each in members.problems)
        problem = "nested in a third domain" if leads_on else ""
        return [RuleGroup(name=name, known=not members.has_hidden, members=members.resolved, problem=problem)]
    return [before[name]] if name in before else []
