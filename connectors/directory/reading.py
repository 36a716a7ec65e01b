"""Reads the users that the items select from the directory: all of them, or those that changed since a mark."""

import json
import re
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Protocol

from msgspec.structs import replace

from connectors.directory import account_marks, active_directory
from connectors.directory.account_marks import is_enabled, ldap_time, marks_of_others
from connectors.directory.configuration import Configuration
from connectors.directory.connection import Connection
from connectors.directory.domain_groups import Nesting, filters_for, nested_groups, read_nesting
from connectors.directory.groups import BY_NUMBER, BY_UID, GROUPS, Members, all_groups, digest, members_of
from connectors.directory.options import ItemOptions, Options
from connectors.directory.users import Entry, PackedValues, Problem, Trouble
from connectors.errors import DirectoryRefused
from connectors.ldap import InvalidFilter, Scope, parsed_filter
from connectors.ldap_entries import LdapEntry, canonical_name, domain_of, escape_for_filter

LDAP_ID = "entryUUID"
GROUP_NAMES = ("cn", "sAMAccountName")
LDAP_USERS = "(objectClass=person)"
# Searches for changes overlap by this much, because clocks differ and replication takes time.
OVERLAP_S = 300
# Servers compute these attributes from groups and roles, so they change without a change of the user's entry.
OF_GROUPS = re.compile(
    r"\((?:(?:is)?memberOf|nsRole|groupMembership|ibm-allGroups|msds-memberOfTransitive)\b", re.IGNORECASE
)
SCOPES = {"subtree": Scope.SUBTREE, "one-level": Scope.ONE_LEVEL}

Selection = list[tuple[ItemOptions, list[Entry]]]
"""The entries that each item selects."""


@dataclass(frozen=True, slots=True)
class ChangedEntries:
    """`found`: the changed entries that items select. `examined`: the ids of all changed entries."""

    found: Selection
    examined: frozenset[str]


@dataclass(frozen=True, slots=True)
class GroupMembers:
    """The users that were found in a group. `problems` say why there may be others.

    `resolved`: how many members of another domain's group are of this domain, and have no members from a third.
    `listed`: a digest of the groups' own lists. While it is the same, only changed accounts can have joined or left.
    """

    entries: list[Entry]
    problems: tuple[Problem, ...] = ()
    resolved: int = 0
    listed: str = ""

    @property
    def has_hidden(self) -> bool:
        return any(each.trouble is Trouble.HIDDEN_MEMBERS for each in self.problems)


class Reader(Protocol):
    """Reads one kind of directory over one connection.

    `problems` has what was found wrong apart from individual entries. `possible` has the entries that each item may
    select through a group whose members are hidden. `missing` has the items' groups that were not found.
    """

    options: Options
    missing: frozenset[str]
    problems: list[Problem]
    possible: dict[ItemOptions, list[Entry]]

    async def top(self) -> str:
        """The base of all that the account can search."""
        ...

    async def bases(self, *further: str) -> list[str]:
        """The bases below which the directory has users, and `further`, without those that lie below another."""
        ...

    async def select_entries(self, item: ItemOptions, newer: str = "") -> list[Entry]:
        """The entries that an item selects. Here and below, the filter `newer` leaves out the unchanged ones."""
        ...

    async def find_groups(self, filter_text: str, attributes: Sequence[str]) -> list[LdapEntry]:
        """The groups that match the filter; all if it is empty."""
        ...

    async def members(self, group: str, newer: str = "") -> GroupMembers | None:
        """The users in the group with this distinguished name, or in a nested one. None if there is no such group."""
        ...

    async def read(self, name: str, attributes: Sequence[str]) -> LdapEntry | None:
        """The entry with this distinguished name, if there is one."""
        ...

    async def foreign_members(self, members: Sequence[str], newer: str = "") -> GroupMembers:
        """Find this domain's users among the members of another domain's group, by SID or distinguished name."""
        ...

    async def mark(self) -> str:
        """Return the current position in the directory's history, from which later changes can be found."""
        ...

    async def all_entries(self) -> Selection:
        """All entries that the items select. Raises DirectoryRefused if a base or a group does not exist."""
        ...

    async def newer(self, mark: str) -> str | None:
        """A filter for the entries that changed since a mark; None if unchanged users may be affected too."""
        ...

    async def read_changed_entries(self, newer: str) -> ChangedEntries:
        """The entries that this filter finds."""
        ...


def asked_attributes(options: Options) -> tuple[str, ...]:
    """The attributes to read: those in the configuration, and those that this kind of directory needs."""
    mapping = options.attributes
    if options.directory.kind == "active-directory":
        own = [*active_directory.ATTRIBUTES, active_directory.CHANGED, active_directory.OWN_POLICY]
    else:
        own = [LDAP_ID, "uid", BY_UID, BY_NUMBER, *account_marks.ATTRIBUTES]
    names = [*own, *(name for listed in mapping.list_attributes_by_option().values() for name in listed)]
    return tuple(dict.fromkeys(names))


def can_read_changes(options: Options) -> bool:
    """Whether reading only the directory's changes detects every change in which users are selected."""
    return not any(OF_GROUPS.search(item.filter) for item in options.items)


def hides_changes(options: Options, found: Selection) -> bool:
    """Whether the account can't see when some users change, or needs a right whose arrival it could not see."""
    return options.directory.kind == "active-directory" and any(
        each.enabled is None or not each.first([active_directory.CHANGED]) for _, entries in found for each in entries
    )


def reader_of(connection: Connection, options: Options, missing: frozenset[str] = frozenset()) -> Reader:
    """A reader for items whose groups have distinguished names."""
    kind = ActiveDirectory if options.directory.kind == "active-directory" else Ldap
    return kind(connection, options, missing)


async def reader_of_items(connection: Connection, configuration: Configuration, *, have_worked: bool = False) -> Reader:
    """A reader for the configuration's items. Their groups may have short names.

    If the items `have_worked`, a group that is not found is no typo. It may be deleted, renamed or hidden, so it is
    treated like one with hidden members.

    Raises:
        DirectoryRefused: a filter is malformed, no group has a short name, or several have it.
    """
    options = configuration.options
    for item in options.items:
        try:
            parsed_filter(f"(&{LDAP_USERS}{item.filter})")
        except InvalidFilter as error:
            raise DirectoryRefused(
                f"items {item.name}: the filter is not valid ({error})", advice="write it like (department=Sales)"
            ) from None
    reader = reader_of(connection, options)
    groups = {group for item in options.items for group in item.groups if have_worked}
    missing = frozenset([each for each in groups if not await groups_named(reader, each, ["objectClass"])])
    items = []
    for item in options.items:
        names = [each if each in missing else await _distinguished_name(reader, item, each) for each in item.groups]
        items.append(replace(item, groups=tuple(names)))
    return reader_of(connection, replace(options, items=tuple(items)), missing)


async def groups_named(reader: Reader, name: str, attributes: Sequence[str]) -> list[LdapEntry]:
    """The groups with this short or distinguished name."""
    if "=" not in name:
        return await reader.find_groups(name_filter(name), attributes)
    return [entry] if (entry := await reader.read(name, attributes)) else []


def id_filter(kind: str, entry_id: str) -> str:
    """A filter for the entry with this permanent ID. It is empty if that kind of directory has no such IDs."""
    return (
        active_directory.with_id(entry_id)
        if kind == "active-directory"
        else f"({LDAP_ID}={escape_for_filter(entry_id)})"
    )


def name_filter(name: str) -> str:
    return f"(|{''.join(f'({attribute}={escape_for_filter(name)})' for attribute in GROUP_NAMES)})"


async def _distinguished_name(reader: Reader, item: ItemOptions, group: str) -> str:
    if "=" in group:
        return group
    found = [each.name for each in await reader.find_groups(name_filter(group), ["cn"])]
    if not found:
        raise DirectoryRefused(
            f"items {item.name}: there is no group {group}",
            advice="`watchword directory groups` lists the groups; or let the account read it",
        )
    if len(found) > 1:
        one = json.dumps(min(found), ensure_ascii=False)
        raise DirectoryRefused(
            f"items {item.name}: {len(found)} groups have the name {group}",
            advice=f"write the distinguished name of the right one, such as {one}",
        )
    return found[0]


class _Items(ABC):
    """What both kinds of readers have in common."""

    def __init__(self, connection: Connection, options: Options, missing: frozenset[str]) -> None:
        self._connection = connection
        self.options = options
        self.missing = missing
        self._attributes = asked_attributes(options)
        self.problems: list[Problem] = []
        self.possible: dict[ItemOptions, list[Entry]] = {}
        self._all_groups = sorted({group for item in options.items for group in item.groups} - missing)
        self._entries: dict[str, Entry] = {}  # by distinguished name

    @abstractmethod
    def _entry_of(self, entry: LdapEntry, now_s: float) -> Entry: ...

    @abstractmethod
    async def select_entries(self, item: ItemOptions, newer: str = "") -> list[Entry]: ...

    async def all_entries(self) -> Selection:
        return [(item, await self._certain(item)) for item in self.options.items]

    async def _certain(self, item: ItemOptions) -> list[Entry]:
        """The entries that an item selects through its remaining groups. Without any, it selects nobody."""
        rest = replace(item, groups=tuple(each for each in item.groups if each not in self.missing))
        if rest == item:
            return await self.select_entries(item)
        self._note(Problem(each, Trouble.MISSING_GROUP, item.name) for each in item.groups if each in self.missing)
        found = await self.select_entries(rest) if rest.groups else []
        self.possible.pop(rest, None)
        self.possible[item] = await self.select_entries(replace(item, groups=()))
        return found

    async def base(self) -> str:
        """The base for searches that have none of their own."""
        if self.options.directory.base:
            return self.options.directory.base
        names = ("defaultNamingContext", "namingContexts")
        root = await self._connection.read("", names)
        found = next((text for name in names if root and (text := root.text(name))), "")
        if not found:
            raise DirectoryRefused(f"{self._connection.server} reports no base", advice="set directory.base")
        return found

    async def read(self, name: str, attributes: Sequence[str]) -> LdapEntry | None:
        return await self._connection.read(name, attributes)

    async def bases(self, *further: str) -> list[str]:
        bases = {
            canonical_name(base): base
            for base in (await self.base(), *further, *(item.base for item in self.options.items))
            if base
        }
        return [base for form, base in bases.items() if not any(form.endswith(f",{other}") for other in bases)]

    async def _checked_base(self, item: ItemOptions) -> str:
        """Return the item's base, after checking that it and the groups exist. A search would just find no users."""
        base = item.base or await self.base()
        for name in (base, *item.groups):
            if await self._connection.read(name, ["objectClass"]) is None:
                advice = "type its no-break spaces again" if "\u00a0" in name else "correct the item"
                listed = "" if name == base else " (`watchword directory groups` lists the groups)"
                raise DirectoryRefused(
                    f"items {item.name}: there is no {name}", advice=f"{advice}{listed}, or let the account read it"
                )
        return base

    def _note(self, problems: Iterable[Problem]) -> None:
        self.problems = [*dict.fromkeys((*self.problems, *problems))]

    async def _search(
        self, item: ItemOptions, base: str, filter_text: str, keep: Callable[[LdapEntry], bool] = lambda _: True
    ) -> list[Entry]:
        def convert(page: list[LdapEntry]) -> list[Entry]:
            now_s = time.time()
            return [self._once(self._entry_of(each, now_s)) for each in page if keep(each)]

        return await self._connection.search_and_convert(
            base, SCOPES[item.scope], filter_text, self._attributes, convert
        )

    def _once(self, entry: Entry) -> Entry:
        """The packed entry. One that several items or groups have is in memory only once."""
        if (kept := self._entries.get(entry.name)) is None or kept != entry:
            kept = Entry(entry.id, PackedValues(entry.values), entry.enabled, entry.name, entry.marks)
            self._entries[kept.name] = kept
        return kept

    async def _has_any_entry(self, base: str, filter_text: str) -> bool:
        return bool(await self._connection.search(base, Scope.SUBTREE, filter_text, ["objectClass"]))


class ActiveDirectory(_Items):
    """Reads Active Directory.

    A mark has three parts. The first and the last are the domain controller's invocation id and its update sequence
    number, since each controller has its own counter. Between them is a digest of the items' groups and the groups
    nested in them, since most accounts can't see deletions.
    """

    def __init__(self, connection: Connection, options: Options, missing: frozenset[str]) -> None:
        super().__init__(connection, options, missing)
        self._of_items: set[bytes] | None = None
        self._nestings: dict[tuple[tuple[str, ...], str], Nesting] = {}

    async def mark(self) -> str:
        root = await self._connection.read("", ["dsServiceName", "highestCommittedUSN"])
        service = root and await self._connection.read(root.text("dsServiceName"), ["invocationId"])
        if not root or not service or not service.values.get("invocationid"):
            return ""
        groups = digest(await self._groups_of_items())
        return f"{service.values['invocationid'][0].hex()}:{groups}:{root.text('highestCommittedUSN')}"

    async def top(self) -> str:
        """Return the whole domain. `directory.base` may contain only users, while groups are elsewhere."""
        root = await self._connection.read("", ["defaultNamingContext"])
        return (root and root.text("defaultNamingContext")) or await self.base()

    async def find_groups(self, filter_text: str, attributes: Sequence[str]) -> list[LdapEntry]:
        all_of = f"(&{active_directory.GROUPS}{filter_text})"
        return await self._connection.search(await self.top(), Scope.SUBTREE, all_of, attributes)

    async def _groups_of_items(self) -> set[bytes]:
        """The IDs of the items' groups and of all groups nested in them. The result of the first call is cached."""
        if self._of_items is None:
            groups = await nested_groups(self._connection, await self.top(), self._all_groups)
            self._of_items = {each.value(active_directory.ID) for each in groups}
        return self._of_items

    async def members(self, group: str, newer: str = "") -> GroupMembers | None:
        if await self._connection.read(group, ["objectClass"]) is None:
            return None
        found = [await self._users(ItemOptions(group, (group,), base), newer) for base in await self.bases()]
        entries = {entry.id: entry for entries in found for entry in entries}
        nesting = await self._get_nesting((group,), newer)
        return GroupMembers([*entries.values()], nesting.problems, listed=nesting.listed)

    async def foreign_members(self, members: Sequence[str], newer: str = "") -> GroupMembers:
        """A member that is not found counts as resolved: the SIDs of deleted accounts stay in other forests' groups."""
        top = await self.top()
        domain = await self._connection.read(top, [active_directory.SID])
        own = active_directory.sid_text(domain) if domain else None
        sids = [each for each in members if each.rpartition("-")[0] == own]
        names = [each for each in members if "=" in each and domain_of(each) == domain_of(top)]
        entries = list[Entry]()
        groups = list[GroupMembers]()
        for any_of in (*filters_for(active_directory.SID, sids), *filters_for("distinguishedName", names)):
            for base in await self.bases():
                entries += await self._users(ItemOptions(base, base=base, filter=any_of), newer)
            for group in await self.find_groups(any_of, ["objectClass"]):
                groups += filter(None, [await self.members(group.name, newer)])
        beyond = sum(any(each.trouble is Trouble.OTHER_DOMAIN for each in group.problems) for group in groups)
        return GroupMembers(
            entries + [entry for group in groups for entry in group.entries],
            tuple(problem for group in groups for problem in group.problems),
            len(sids) + len(names) - beyond,
            digest(map(str.encode, (*members, *(each.listed for each in groups)))),
        )

    async def _get_nesting(self, groups: tuple[str, ...], newer: str) -> Nesting:
        """The result of the first call is cached."""
        if groups and (groups, newer) not in self._nestings:
            top = await self.top()
            bases = (top, *(item.base or self.options.directory.base for item in self.options.items))
            domains = {*map(domain_of, bases)}
            self._nestings[groups, newer] = await read_nesting(self._connection, top, groups, domains, newer)
        return self._nestings.get((groups, newer), Nesting())

    async def newer(self, mark: str) -> str | None:
        before, _, since = mark.rpartition(":")
        now, _, number = (await self.mark()).rpartition(":")
        if not now or before != now or int(number) < int(since):
            return None
        newer = active_directory.newer(int(since))
        # These changes can affect users whose own entries have not changed.
        if await self._has_any_entry(await self.top(), f"(&{newer}{active_directory.CONTAINERS})"):
            return None
        groups = await self.find_groups(newer, [active_directory.ID]) if self._all_groups else []
        if (await self._groups_of_items()).intersection(each.value(active_directory.ID) for each in groups):
            return None
        return newer

    async def read_changed_entries(self, newer: str) -> ChangedEntries:
        users = f"(&{active_directory.USERS}{newer})"
        ids = await self._connection.search(await self.top(), Scope.SUBTREE, users, [active_directory.ID])
        if not ids:
            return ChangedEntries([], frozenset())
        found = [(item, await self.select_entries(item, newer)) for item in self.options.items]
        return ChangedEntries(found, frozenset(map(active_directory.id_of, ids)))

    async def select_entries(self, item: ItemOptions, newer: str = "") -> list[Entry]:
        found = GroupMembers(await self._users(item, newer), (await self._get_nesting(item.groups, newer)).problems)
        self._note(found.problems)
        if found.has_hidden:
            self.possible[item] = await self._users(replace(item, groups=()), newer)
        return found.entries

    async def _users(self, item: ItemOptions, newer: str) -> list[Entry]:
        base = await self._checked_base(item)
        nesting = await self._get_nesting(item.groups, newer)
        further = f"{item.filter}{newer}"
        members = [*filters_for("memberOf", nesting.parents), *filters_for("distinguishedName", nesting.missed)]
        found: list[Entry] = []
        for any_of in members if item.groups else [""]:
            found += await self._search(item, base, f"(&{active_directory.USERS}{any_of}{further})")
        sids = {sid for group in nesting.groups if (sid := group.value(active_directory.SID))}
        if sids:
            others = f"(&{active_directory.USERS}{active_directory.with_primary(sids)}{further})"
            found += await self._search(item, base, others, lambda each: active_directory.primary_group(each) in sids)
        return [*{each.name: each for each in found}.values()]

    def _entry_of(self, entry: LdapEntry, now_s: float) -> Entry:
        return active_directory.entry_of(entry, now_s, is_catalog=self._connection.is_catalog)


class Ldap(_Items):
    """Reads other LDAP directories. A mark consists of a digest of the items' member lists and a timestamp."""

    def __init__(self, connection: Connection, options: Options, missing: frozenset[str]) -> None:
        super().__init__(connection, options, missing)
        self._existing: frozenset[str] | None = None
        self._listed: dict[tuple[str, ...], Members] = {}
        self._everyone: dict[str, list[tuple[Entry, str]]] = {}  # by `newer`, each with its canonical name

    async def mark(self) -> str:
        lists = [
            f"{item.name} {(await self._get_group_members(item)).compute_digest()}"
            for item in self.options.items
            if item.groups
        ]
        return f"{digest(map(str.encode, lists))}:{ldap_time(time.time() - OVERLAP_S)}"

    async def _get_group_members(self, item: ItemOptions) -> Members:
        """Return the members of an item's groups. They are cached, so that the mark and the selection agree."""
        if (groups := tuple(each for each in item.groups if each not in self.missing)) not in self._listed:
            self._listed[groups] = await members_of(self._connection, await self._groups(), groups)
        return self._listed[groups]

    async def find_groups(self, filter_text: str, attributes: Sequence[str]) -> list[LdapEntry]:
        return await self._connection.search(await self.base(), Scope.SUBTREE, f"(&{GROUPS}{filter_text})", attributes)

    async def _groups(self) -> frozenset[str]:
        """Return all groups. The result of the first call is cached."""
        if self._existing is None:
            self._existing = await all_groups(self._connection, await self.base())
        return self._existing

    async def newer(self, mark: str) -> str | None:
        before, _, since = mark.rpartition(":")
        if before != (await self.mark()).rpartition(":")[0]:
            return None
        newer = f"(modifyTimestamp>={since})"
        if await self._has_any_entry(await self.top(), f"(&{newer}(objectClass=organizationalUnit))"):
            return None
        return newer

    async def read_changed_entries(self, newer: str) -> ChangedEntries:
        ids = await self._connection.search(await self.top(), Scope.SUBTREE, newer, [LDAP_ID])
        if not ids:
            return ChangedEntries([], frozenset())
        found = [(item, await self.select_entries(item, newer)) for item in self.options.items]
        return ChangedEntries(found, frozenset(each.text(LDAP_ID) for each in ids))

    async def members(self, group: str, newer: str = "") -> GroupMembers | None:
        if await self._connection.read(group, ["objectClass"]) is None:
            return None
        if newer not in self._everyone:
            users = f"(&(|{LDAP_USERS}{''.join(item.filter for item in self.options.items)}){newer})"
            found = [await self._search(ItemOptions(group), base, users) for base in await self.bases()]
            self._everyone[newer] = [(entry, canonical_name(entry.name)) for entries in found for entry in entries]
        members = await members_of(self._connection, await self._groups(), [group], run_searches=True)
        entries = [entry for entry, form in self._everyone[newer] if members.has(entry, form)]
        return GroupMembers(entries, _problems_of(members), listed=members.compute_digest())

    async def foreign_members(
        self,
        members: Sequence[str],  # noqa: ARG002 - the protocol Reader requires it
        newer: str = "",  # noqa: ARG002 - the protocol Reader requires it
    ) -> GroupMembers:
        """Only Active Directory domains have members in each other's groups."""
        return GroupMembers([])

    async def top(self) -> str:
        """Return the root of the tree, if the account may read it: former users are often moved out of the base."""
        base = await self.base()
        root = await self._connection.read("", ["namingContexts"])
        for top in root.texts().get("namingcontexts", ()) if root else ():
            is_above = top and canonical_name(base).endswith(f",{canonical_name(top)}")
            if is_above and await self._connection.read(top, ["objectClass"]):
                return top
        return base

    async def select_entries(self, item: ItemOptions, newer: str = "") -> list[Entry]:
        base = await self._checked_base(item)
        found = await self._search(item, base, f"(&{item.filter or LDAP_USERS}{newer})")
        if item.groups and found:
            members = await self._get_group_members(item)
            self._note(_problems_of(members))
            if members.hidden:
                self.possible[item] = found
            found = [each for each in found if members.has(each)]
            if not newer and not item.filter:
                await self._note_others(item, base, members)
        return found

    def _entry_of(self, entry: LdapEntry, now_s: float) -> Entry:
        enabled = is_enabled(entry, now_s)
        marks = marks_of_others(entry, now_s)
        return Entry(entry.text(LDAP_ID), entry.texts(), enabled, entry.name, marks)

    async def _note_others(self, item: ItemOptions, base: str, members: Members) -> None:
        """Add a problem for each member entry that is not a person."""
        with suppress(DirectoryRefused):  # their number may exceed the account's size limit
            others = await self._search(item, base, f"(&(uid=*)(!{LDAP_USERS}))")
            self._note(Problem(each.text("uid"), Trouble.NO_DETAILS) for each in others if members.has(each))


def _problems_of(members: Members) -> tuple[Problem, ...]:
    hidden = (Problem(name, Trouble.HIDDEN_MEMBERS) for name in members.hidden)
    return (*hidden, *(Problem(name, Trouble.NO_MEMBERS) for name in members.unlisted))


def check_ids(found: Selection) -> None:
    """Raises DirectoryRefused if no entry has an id: probably this account may not read it."""
    entries = [entry for _, entries in found for entry in entries]
    if entries and not any(entry.id for entry in entries):
        raise DirectoryRefused(
            f"no entry has an {LDAP_ID} or {active_directory.ID}, which identifies it",
            advice="let the account read this attribute",
        )
