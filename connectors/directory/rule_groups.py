"""Follows the directory groups that access rules name, with the groups nested in them.

The cluster stores these memberships apart from its users, so the items need not select the groups.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from cluster.state.core import features
from cluster.state.users.fields import POSSIBLY
from connectors.directory.cluster import known_users
from connectors.directory.configuration import Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.reading import GroupMembers, Reader, groups_named, reader_of
from connectors.directory.users import NAME_BYTES_MAX, Trouble
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from watchword.client import Client
from watchword.errors import FailedPrecondition
from watchword.names import is_visible, normalised_name
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.rules_pb2 import GetWantedGroupsResponse, RuleGroup

PROBLEM_CHARACTERS_MAX: Final = 200
PROBLEMS_MAX: Final = 20  # that are reported in full, so that the report fits into one request
# Why a group may have members that were not found.
INCOMPLETE: Final = {
    Trouble.HIDDEN_MEMBERS: "the directory hides members; let the account read all members and nested groups",
    Trouble.OTHER_DOMAIN: "its members from other domains don't count; name one group from each domain",
}

Found = GroupMembers | str | None
"""A group's members; or why it can't be read; or None if the directory has no such group."""


async def wanted_groups(client: Client, lease: str) -> GetWantedGroupsResponse | None:
    """The groups that the rules name. None if the cluster is too old to have rules."""
    try:
        return await client.get_wanted_groups(lease)
    except FailedPrecondition as error:
        if error.reason != "CLUSTER_VERSION":
            raise
        return None


async def follow_groups(
    client: Client, configuration: Configuration, lease: HeldLease, new_users: Collection[str] = ()
) -> None:
    """Store the members of each group that a rule names. A group that can't be read keeps its last members.

    `new_users` are about to be added. The last members say nothing about them, so they are possibly in such a group.
    """
    wanted = await wanted_groups(client, lease.name)
    if wanted is None:
        return
    before = {each.name: each for each in wanted.reported}
    found = await _read(configuration, wanted.names) if wanted.names else {}
    for name, members in found.items():
        if members is None and name in before and before[name].exists:
            found[name] = "it was renamed or deleted, or the account may no longer read it"
    if found or before:
        stored = await client.list_memberships(lease.name)
        attribute = configuration.options.attributes.user_name
        desired = memberships_of(found, stored, attribute, {})
        if desired != stored:
            users = {each.id: each.user_id for each in await known_users(client, lease.name)}
            desired = memberships_of(found, stored, attribute, users)
        unread = {name for name, each in before.items() if each.exists and _is_unread(found.get(name))}
        for name in new_users if unread else ():
            desired[name] = _settled({*desired.get(name, ()), *(POSSIBLY + each for each in unread)})
        if desired != stored and (await client.get_status()).command_version < features.POSSIBLE_MEMBERSHIPS:
            desired = {name: own.intersection(found) for name, own in desired.items()}
        changed = {name: desired.get(name, ()) for name in {*stored, *desired} if stored.get(name) != desired.get(name)}
        await client.put_memberships(lease.name, lease.epoch, changed)
    await client.report_groups(lease.name, lease.epoch, _report(found, before))


def memberships_of(
    found: Mapping[str, Found], stored: Mapping[str, frozenset[str]], attribute: Iterable[str], users: Mapping[str, str]
) -> dict[str, frozenset[str]]:
    """The groups of each account. `users` has the names of the synchronized users, by the ids of their entries.

    An entry that only has the same name as a user gives that user no group. But it may be the user's account with a
    new id, so a user who was in its group possibly still is.
    """
    unread = {mark + name for name, members in found.items() if _is_unread(members) for mark in ("", POSSIBLY)}
    groups = {account: set(own & unread) for account, own in stored.items()}
    owners = {name: entry_id for entry_id, name in users.items()}
    for group, members in found.items():
        for entry in members.entries if isinstance(members, GroupMembers) else ():
            # A renamed user has the former name until the rename is applied.
            for name in {normalised_name(entry.first(attribute).strip()), users.get(entry.id, "")}:
                if owners.get(name, entry.id) != entry.id:
                    if {group, POSSIBLY + group}.intersection(stored.get(name, ())):
                        groups[name].add(POSSIBLY + group)
                elif 0 < len(name.encode()) <= NAME_BYTES_MAX and is_visible(name):
                    groups.setdefault(name, set()).add(group)
    return {account: _settled(own) for account, own in groups.items() if own}


def _settled(groups: set[str]) -> frozenset[str]:
    """Drop the possible memberships that are also certain."""
    return frozenset(groups - {POSSIBLY + each for each in groups})


def _is_unread(members: Found) -> bool:
    """Whether an account that was not found may be a member all the same."""
    return members.has_hidden if isinstance(members, GroupMembers) else members is not None


async def _read(configuration: Configuration, names: Sequence[str]) -> dict[str, Found]:
    async def read(connection: Connection) -> dict[str, Found]:
        reader = reader_of(connection, configuration.options)
        return {name: await _members(reader, name) for name in names}

    try:
        return await read_from_any(configuration.access, read)
    except (DirectoryRefused, DirectoryUnavailable) as error:
        return dict.fromkeys(names, error.message)


async def _members(reader: Reader, name: str) -> Found:
    try:
        groups = [name] if "=" in name else await groups_named(reader, name)
        if len(groups) > 1:
            return f"{len(groups)} groups have this name; write the distinguished name of one in the rule"
        return await reader.members(groups[0]) if groups else None
    except DirectoryRefused as error:
        return error.message


def _report(found: Mapping[str, Found], before: Mapping[str, RuleGroup]) -> list[RuleGroup]:
    report, problems = [], 0
    for name, members in found.items():
        group, problem = RuleGroup(name=name, known=True), members if isinstance(members, str) else ""
        if isinstance(members, GroupMembers):
            group.exists, group.members = True, len(members.entries)
            problem = next((INCOMPLETE[each.trouble] for each in members.problems), "")
        if _is_unread(members):
            last = before.get(name, RuleGroup())
            is_new = group.exists and not last.exists  # it has no last members to keep
            group.known, group.exists, group.members = last.known and not is_new, last.exists, last.members
        if problem:
            text, problems = problem.encode("ascii", "replace").decode()[:PROBLEM_CHARACTERS_MAX], problems + 1
            group.problem = text if problems <= PROBLEMS_MAX and text.isprintable() else "failed"
        report.append(group)
    return report
