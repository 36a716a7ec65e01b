"""Finds the members of groups on LDAP servers. These can't search nested groups, so they are followed here."""

import hashlib
import re
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import unquote

from connectors.directory.connection import Connection
from connectors.directory.users import Entry
from connectors.errors import DirectoryRefused
from connectors.ldap import Scope
from connectors.ldap_entries import LdapEntry, canonical_name

GROUPS = (
    "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup)(objectClass=groupOfURLs))"
)
BY_NAME = ("member", "uniqueMember")
BY_UID = "memberUid"  # RFC 2307
BY_NUMBER = "gidNumber"  # a user's primary group, which doesn't have to list the user
BY_SEARCH = "memberURL"  # a dynamic group; the server may list the search results as members
_BY_CLASS = {
    "groupofnames": "member",
    "groupofuniquenames": "uniqueMember",
    "posixgroup": BY_UID,
    "groupofurls": BY_SEARCH,
}
NESTED_MAX = 10_000
_UNIQUE = re.compile(r"#'[01]*'B$")  # what may follow a name in uniqueMember (RFC 4517, section 3.3.21)
# An LDAP URL without a host or extensions (RFC 4516): its base, scope and filter.
_SEARCH = re.compile(r"ldap:///([^?]*)(?:\?[^?]*(?:\?(base|one|sub|)(?:\?([^?]*))?)?)?", re.IGNORECASE | re.ASCII)
_SCOPES = {"": Scope.BASE, "base": Scope.BASE, "one": Scope.ONE_LEVEL, "sub": Scope.SUBTREE}


@dataclass(frozen=True, slots=True)
class Members:
    """Members of groups, by canonical name, uid or primary group. `unlisted` names dynamic groups without members."""

    names: frozenset[str]
    uids: frozenset[str]
    unlisted: tuple[str, ...] = ()
    numbers: frozenset[str] = frozenset()
    hidden: tuple[str, ...] = ()  # the groups whose members the account may not read

    def has(self, entry: Entry, form: str = "") -> bool:
        """`form` is the entry's canonical name, if the caller has it."""
        return (
            (form or canonical_name(entry.name)) in self.names
            or (bool(self.uids) and entry.text("uid") in self.uids)
            or (bool(self.numbers) and entry.text(BY_NUMBER) in self.numbers)
        )

    def compute_digest(self) -> str:
        """A digest of what the groups list."""
        return "".join(digest(map(str.encode, each)) for each in (self.names, self.uids, self.numbers, self.unlisted))


def digest(parts: Iterable[bytes]) -> str:
    """A short digest of a set."""
    return hashlib.sha256(b"\0".join(sorted(parts))).hexdigest()[:16]


async def all_groups(connection: Connection, base: str) -> frozenset[str]:
    """The canonical names of all groups."""
    found = await connection.search(base, Scope.SUBTREE, GROUPS, ["objectClass"])
    return frozenset(canonical_name(each.name) for each in found)


async def members_of(
    connection: Connection, existing: frozenset[str], groups: Iterable[str], *, run_searches: bool = False
) -> Members:
    """The members of these groups and of all groups nested in them, which may contain each other.

    `existing`: the names of all groups. `run_searches`: find the members of dynamic groups, even if they are unlisted.
    """
    names: set[str] = set()
    uids: set[str] = set()
    numbers: set[str] = set()
    unlisted = []
    hidden = []
    waiting = list(groups)
    followed: set[str] = set()
    while waiting:
        name = waiting.pop()
        if canonical_name(name) in followed:
            continue
        followed.add(canonical_name(name))
        if len(followed) > NESTED_MAX:
            raise DirectoryRefused(
                f"there are more than {NESTED_MAX} nested groups", advice="name smaller groups in the items"
            )
        group = await connection.read(name, [*BY_NAME, BY_UID, BY_NUMBER, BY_SEARCH, "objectClass"])
        if group is None:
            continue  # deleted since the search, with its members
        texts = group.texts()
        uids.update(texts.get(BY_UID.lower(), ()))
        if canonical_name(name) in existing:  # an item may mistakenly name a user, who also has a gidNumber
            numbers.update(texts.get(BY_NUMBER.lower(), ()))
        members = [_UNIQUE.sub("", each) for attribute in BY_NAME for each in texts.get(attribute.lower(), ())]
        lists_members = any(map(group.value, (*BY_NAME, BY_UID)))
        if run_searches and group.value(BY_SEARCH):
            results = [await _run_dynamic_search(connection, url) for url in texts.get(BY_SEARCH.lower(), ())]
            members += [each for found in results for each in found or ()]
            if None in results and not lists_members:
                hidden.append(name)
        elif not lists_members:
            if group.value(BY_SEARCH):
                unlisted.append(name)
            elif not await _is_empty(connection, group):
                hidden.append(name)
        for member in members:
            form = canonical_name(member)
            names.add(form)
            if form in existing:
                waiting.append(member)
    return Members(frozenset(names), frozenset(uids), tuple(unlisted), frozenset(numbers), tuple(hidden))


async def _run_dynamic_search(connection: Connection, url: str) -> list[str] | None:
    """The names of the entries that a dynamic group's search finds; None if this server can't run it."""
    if not (parts := _SEARCH.fullmatch(url)):
        return None
    base, scope, condition = map(unquote, parts.groups(""))
    try:
        found = await connection.search(base, _SCOPES[scope.lower()], condition or "(objectClass=*)", ["objectClass"])
    except DirectoryRefused:
        return None
    return [each.name for each in found]


async def _is_empty(connection: Connection, group: LdapEntry) -> bool:
    """Whether the server confirms that a group has no members. It confirms nothing about a hidden attribute."""
    classes = {each.lower() for each in group.texts().get("objectclass", ())}
    absent = "".join(f"(!({attribute}=*))" for kind, attribute in _BY_CLASS.items() if kind in classes)
    return not absent or bool(await connection.search(group.name, Scope.BASE, f"(&{absent})", ["objectClass"]))
