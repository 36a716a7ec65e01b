"""Follows nested groups in Active Directory by `memberOf`, and checks the result against the groups' own lists.

A domain controller could follow them itself, with the matching rule IN_CHAIN, but that costs it seconds for each group
in a large domain. It gives no error for an attribute that the account may not read. It only finds fewer entries.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from connectors.directory import active_directory
from connectors.directory.connection import Connection
from connectors.directory.groups import digest
from connectors.directory.users import Problem, Trouble
from connectors.ldap import Scope
from connectors.ldap_entries import LdapEntry, canonical_name, domain_of, escape_for_filter

NAMES_PER_SEARCH = 100
NAMED_MEMBERS_MAX = 500
_ATTRIBUTES = ("objectClass", active_directory.ID, active_directory.SID, active_directory.GROUP_TYPE)
# The classes whose members have them in `memberOf`. Windows uses only the first for permissions.
_WITH_MEMBERS = frozenset({b"group", b"groupofnames"})
_ONLY_WITH_MEMBERS = f"(|{active_directory.GROUPS}(objectClass=groupOfNames))"


@dataclass(frozen=True, slots=True)
class Nesting:
    """Some groups, and all that are nested in them.

    `parents`: each member has one of these in `memberOf`, except for the `missed` ones, whose entries can be read apart
    from that attribute. `problems` are about all other members that don't count. `listed` is a digest of the groups and
    their own lists.
    """

    groups: tuple[LdapEntry, ...] = ()
    parents: tuple[str, ...] = ()
    missed: tuple[str, ...] = ()
    problems: tuple[Problem, ...] = ()
    listed: str = ""


async def nested_groups(connection: Connection, top: str, names: Sequence[str]) -> list[LdapEntry]:
    """These groups and those nested in them. Unlike `read_nesting`, this reads no other members."""
    base = _base_of(connection, top)
    level = await _search(connection, base, "distinguishedName", names, active_directory.GROUPS)
    found = {each.name: each for each in level}
    while level:
        below = await _search(connection, base, "memberOf", [each.name for each in level], _ONLY_WITH_MEMBERS)
        level = [each for each in below if each.name not in found]
        found |= {each.name: each for each in level}
    return [*found.values()]


async def read_nesting(
    connection: Connection, top: str, names: Sequence[str], domains: Collection[str], newer: str = ""
) -> Nesting:
    """Follow these groups, level by level. `top` is the server's domain, and `domains` are all that are searched.

    With `newer`, a filter for changed entries, the entries of unchanged users are neither read nor missed.
    """
    base = _base_of(connection, top)
    domain = domain_of(top)
    # In a global catalog, the unchanged users of other domains would be taken for groups.
    only = f"(|{_ONLY_WITH_MEMBERS}{newer})" if newer and not connection.is_catalog else ""
    level = await _search(connection, base, "distinguishedName", names, active_directory.GROUPS)
    groups = [*level]
    found = {each.name for each in level}
    parents = list[str]()
    listed = list[tuple[LdapEntry, str]]()
    waiting = [each.name for each in level] if len(level) == len(names) else [*names]
    while waiting:
        parents += waiting
        lists = {group.name: await _members(connection, group.name) for group in level}
        members = [(group, member) for group in level for member in lists[group.name]]
        below = [each for each in await _entries_in(connection, base, waiting, lists, only) if each.name not in found]
        found.update(each.name for each in below)
        # A controller that also has the global catalog knows which of its users are in another domain's group.
        outside = {member for _, member in members if member not in found and domain_of(member) != domain}
        found |= outside
        waiting = [*(each.name for each in below if _WITH_MEMBERS & _classes(each)), *sorted(outside)]
        level = [each for each in below if b"group" in _classes(each)]
        groups += level
        listed += members
    unseen = [(group, member) for group, member in listed if member not in found]
    if only:
        changed = {each.name for each in await connection.search(base, Scope.SUBTREE, newer, ["objectClass"])}
        unseen = [(group, member) for group, member in unseen if member in changed]
    # A missed group was not followed, so its own members are unknown.
    no_group = f"(objectCategory=*)(objectClass=top)(!{active_directory.GROUPS})"
    entries = await _search(connection, base, "distinguishedName", sorted({each for _, each in unseen}), no_group)
    readable = [each.name for each in entries]
    explained = {*map(canonical_name, readable)}
    hidden = {group.name for group, member in unseen if canonical_name(member) not in explained}
    hidden |= {group.name for group in groups if not group.value(active_directory.GROUP_TYPE)}
    problems = [Problem(group, Trouble.HIDDEN_MEMBERS) for group in sorted(hidden)]
    problems += _not_counted(listed, domains)
    lists_digest = digest(f"{group.name}\n{member}".encode() for group, member in listed)
    groups_digest = digest((*map(str.encode, parents), *(each.value(active_directory.SID) for each in groups)))
    return Nesting(tuple(groups), tuple(parents), tuple(readable), tuple(problems), lists_digest + groups_digest)


async def _entries_in(
    connection: Connection, base: str, parents: Sequence[str], lists: Mapping[str, Sequence[str]], condition: str
) -> list[LdapEntry]:
    """The entries that have one of `parents` in `memberOf`, and meet the condition.

    Samba has no index for that attribute, and would look at every entry. So the search also names the members, if the
    parents' own `lists` are short. An empty list may be a hidden one.
    """
    names = sorted({name for each in lists.values() for name in each})
    if len(parents) <= NAMES_PER_SEARCH and len(names) <= NAMED_MEMBERS_MAX and all(map(lists.get, parents)):
        condition += next(filters_for("memberOf", parents))
        return await _search(connection, base, "distinguishedName", names, condition)
    return await _search(connection, base, "memberOf", parents, condition)


def _not_counted(listed: Sequence[tuple[LdapEntry, str]], domains: Collection[str]) -> Iterator[Problem]:
    """Yield the problems about members that are no entries of these domains. A global group can have none."""
    others = [(group.name, member) for group, member in listed if not active_directory.is_global(group)]
    for group, member in others:
        if who := active_directory.stranger(member, domains):
            yield Problem(who, Trouble.OTHER_DOMAIN, group)
    for group in sorted({group for group, member in others if active_directory.is_well_known(member)}):
        yield Problem(group, Trouble.WELL_KNOWN)


def _base_of(connection: Connection, top: str) -> str:
    """In a global catalog, an empty base is the whole forest, where groups may be nested through any domain."""
    return "" if connection.is_catalog else top


def _classes(entry: LdapEntry) -> set[bytes]:
    return {each.lower() for each in entry.values.get("objectclass", ())}


async def _search(
    connection: Connection, base: str, attribute: str, names: Sequence[str], condition: str = ""
) -> list[LdapEntry]:
    """The entries that have one of these values, each once."""
    found = {
        entry.name: entry
        for any_of in filters_for(attribute, names)
        for entry in await connection.search(base, Scope.SUBTREE, f"(&{condition}{any_of})", _ATTRIBUTES)
    }
    return [*found.values()]


def filters_for(attribute: str, names: Sequence[str]) -> Iterator[str]:
    """Yield filters that together match the entries with one of these values."""
    for start in range(0, len(names), NAMES_PER_SEARCH):
        terms = (f"({attribute}={escape_for_filter(name)})" for name in names[start : start + NAMES_PER_SEARCH])
        yield f"(|{''.join(terms)})"


async def _members(connection: Connection, group: str) -> list[str]:
    """The direct members of a group. Active Directory returns a long list in ranges."""
    members: list[str] = []
    while entry := await connection.read(group, [f"member;range={len(members)}-*"]):
        name, values = next(iter(entry.texts().items()), ("", ()))
        members += values
        if not values or not name[-1].isdecimal():
            break
    return members
