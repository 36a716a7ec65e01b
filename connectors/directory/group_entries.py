"""Finds the entry that a group in use stands for: by its name at first, and from then on by its permanent ID."""

from dataclasses import dataclass

from connectors.directory import active_directory
from connectors.directory.reading import GROUP_NAMES, LDAP_ID, Reader, groups_named, id_filter
from connectors.ldap_entries import LdapEntry, canonical_name
from watchword.names import normalised_name
from watchword.v1.groups_pb2 import BoundGroup

ATTRIBUTES = (*GROUP_NAMES, LDAP_ID, active_directory.ID)


@dataclass(frozen=True, slots=True)
class Namesakes:
    count: int


async def entry_of(reader: Reader, bound: BoundGroup, *, by_names: bool) -> LdapEntry | Namesakes | None:
    """`by_names`: the directory was migrated, so a group whose ID is gone is the one with its name."""
    own = await _find_group_by_id(reader, bound) if bound.id else None
    if bound.is_released or (own is None and (by_names or not bound.id)):
        named = await groups_named(reader, bound.name, ATTRIBUTES)
        if len(named) == 1:
            return named[0]
        if named and not bound.id:
            return Namesakes(len(named))
    return own


def id_of(entry: LdapEntry) -> str:
    """It is empty if the account may not read it. Such a group is followed by its name."""
    return active_directory.id_of(entry) or entry.text(LDAP_ID)


def new_name_of(entry: LdapEntry, name: str) -> str:
    """The entry's present name, unless it still has this one."""
    if "=" in name:
        return "" if canonical_name(name) == canonical_name(entry.name) else entry.name
    return "" if normalised_name(name) in map(normalised_name, names_of(entry)) else entry.text("cn") or entry.name


def names_of(entry: LdapEntry) -> list[str]:
    texts = entry.texts()
    return [name for attribute in GROUP_NAMES for name in texts.get(attribute.lower(), ())]


async def _find_group_by_id(reader: Reader, bound: BoundGroup) -> LdapEntry | None:
    """The last place is tried first, since a group that is named in full may lie outside of the base."""
    if bound.entry and (entry := await reader.read(bound.entry, ATTRIBUTES)) and id_of(entry) == bound.id:
        return entry
    condition = id_filter(reader.options.directory.kind, bound.id)
    found = await reader.find_groups(condition, ATTRIBUTES) if condition else []
    return next((each for each in found if id_of(each) == bound.id), None)
