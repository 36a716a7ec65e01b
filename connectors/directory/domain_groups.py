"""Checks what searches by `memberOf` miss in Active Directory, by comparing them with the groups' own lists.

A domain controller gives no error for an attribute that the account may not read. It only finds fewer entries.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from connectors.directory import active_directory
from connectors.directory.connection import Connection
from connectors.directory.users import Problem, Trouble
from connectors.ldap import Scope
from connectors.ldap_entries import LdapEntry, canonical_name, domain_of, escaped

NAMES_PER_SEARCH = 100


@dataclass(frozen=True, slots=True)
class Missed:
    """`names`: members whose entries can be read, except for `memberOf`. `problems`: about all other missed members."""

    names: tuple[str, ...]
    problems: tuple[Problem, ...]


async def missed_members(
    connection: Connection, base: str, groups: Sequence[LdapEntry], domains: Collection[str]
) -> Missed:
    """Find the missed direct members of `groups`. `base` is their domain, and `domains` are all that are searched."""

    async def search(attribute: str, names: Sequence[str], condition: str = "") -> list[str]:
        return [
            entry.name
            for any_of in filters_for(attribute, names)
            for entry in await connection.search(base, Scope.SUBTREE, f"(&{condition}{any_of})", ["objectClass"])
        ]

    listed = [(group.name, member) for group in groups for member in await _members(connection, group.name)]
    names = [group.name for group in groups]
    found = {*names, *await search("memberOf", names)}
    missed = [
        (group, member) for group, member in listed if member not in found and domain_of(member) == domain_of(base)
    ]
    # A missed group was not followed, so its own members are unknown.
    no_group = f"(objectCategory=*)(objectClass=top)(!{active_directory.GROUPS})"
    readable = await search("distinguishedName", sorted({member for _, member in missed}), no_group)
    explained = {*map(canonical_name, readable)}
    hidden = {group for group, member in missed if canonical_name(member) not in explained}
    hidden |= {group.name for group in groups if not group.value(active_directory.GROUP_TYPE)}
    problems = [Problem(group, Trouble.HIDDEN_MEMBERS) for group in sorted(hidden)]
    only_own = {group.name for group in groups if active_directory.is_global(group)}
    for group, member in listed:
        if group not in only_own and (who := active_directory.stranger(member, domains)):
            problems.append(Problem(who, Trouble.OTHER_DOMAIN, group))
    return Missed(tuple(readable), tuple(problems))


def filters_for(attribute: str, names: Sequence[str]) -> Iterator[str]:
    """Yield filters that together match the entries with one of these values."""
    for start in range(0, len(names), NAMES_PER_SEARCH):
        yield f"(|{''.join(f'({attribute}={escaped(name)})' for name in names[start : start + NAMES_PER_SEARCH])})"


async def _members(connection: Connection, group: str) -> list[str]:
    """The direct members of a group. Active Directory returns a long list in ranges."""
    members: list[str] = []
    while entry := await connection.read(group, [f"member;range={len(members)}-*"]):
        name, values = next(iter(entry.texts().items()), ("", ()))
        members += values
        if not values or not name[-1].isdecimal():
            break
    return members
