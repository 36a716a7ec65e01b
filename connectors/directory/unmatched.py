"""Looks up the accounts that have the names of unmatched users, so that the cluster can disable those who have left.

The whole directory is searched, whatever the items select: disabled accounts are often moved elsewhere.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from connectors.directory.configuration import USER_NAMES, Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.domain_groups import filters_for
from connectors.directory.options import ItemOptions, Options
from connectors.directory.reading import reader_of
from connectors.directory.users import Entry, Problem, Trouble
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from connectors.ldap_entries import domain_of
from watchword.client import Client
from watchword.errors import FailedPrecondition
from watchword.identity_calls import CLUSTER_VERSION
from watchword.names import normalised_name
from watchword.v1 import identities_pb2 as identities
from watchword.v1.people_pb2 import HeldLease

BATCH: Final = 100  # the cluster's limit for one report


async def watch_accounts(client: Client, configuration: Configuration, lease: HeldLease) -> list[Problem]:
    """Report the accounts of all unmatched users. If the directory can't be searched, that is only a problem."""
    try:
        return await _watch(client, configuration, lease)
    except (DirectoryRefused, DirectoryUnavailable) as error:
        return [Problem("unmatched users", Trouble.UNWATCHED, error.message)]
    except FailedPrecondition as error:
        if error.reason != CLUSTER_VERSION:
            raise
        return []


async def _watch(client: Client, configuration: Configuration, lease: HeldLease) -> list[Problem]:
    if not (names := await client.select_users(identities.USER_SELECTION_UNMATCHED)):
        return []
    entries = await read_from_any(configuration.access, partial(_read, configuration.options, names))
    found = states_of(names, entries, _name_attributes(configuration.options))
    for start in range(0, len(names), BATCH):
        await client.report_accounts(
            lease.name, lease.epoch, {name: found[name] for name in names[start : start + BATCH]}
        )
    return [
        Problem(name, Trouble.HIDDEN_STATE) for name in names if found[name] == identities.ACCOUNT_STATE_UNSPECIFIED
    ]


def _name_attributes(options: Options) -> tuple[str, ...]:
    """An email address counts only if it is the user name, since users can often edit their own."""
    return tuple(dict.fromkeys((*options.attributes.user_name, *USER_NAMES[options.directory.kind])))


async def _read(options: Options, names: Sequence[str], connection: Connection) -> list[Entry]:
    attributes = _name_attributes(options)
    reader = reader_of(connection, replace(options, attributes=replace(options.attributes, user_name=attributes)))
    values = sorted({*names, *(name.rpartition("\\")[2].partition("@")[0] for name in names)} - {""})
    any_of = [f"(|{''.join(each)})" for each in zip(*(filters_for(name, values) for name in attributes), strict=True)]
    found: dict[str, Entry] = {}
    for base in await reader.bases(await reader.top()):
        for named in any_of:
            found |= {each.name: each for each in await reader.selected(ItemOptions(base, base=base, filter=named))}
    return [*found.values()]


def states_of(
    names: Iterable[str], entries: Iterable[Entry], attributes: Sequence[str]
) -> Mapping[str, identities.AccountState.ValueType]:
    """What the entries say about each name. One enabled account is enough, since it may be the user's."""
    states: dict[str, set[bool | None]] = {name: set() for name in names}
    for entry in entries:
        for name in _names_of(entry, attributes) & states.keys():
            states[name].add(entry.enabled)
    return {name: _state(found) for name, found in states.items()}


def _state(enabled: set[bool | None]) -> identities.AccountState.ValueType:
    if True in enabled:
        return identities.ACCOUNT_STATE_ENABLED
    if None in enabled:
        return identities.ACCOUNT_STATE_UNSPECIFIED
    return identities.ACCOUNT_STATE_DISABLED if enabled else identities.ACCOUNT_STATE_MISSING


def _names_of(entry: Entry, attributes: Sequence[str]) -> set[str]:
    r"""An entry's names, and each short one with the entry's own domain: `anna@corp.example` and `corp\anna`."""
    own = {text.strip() for attribute in attributes for text in entry.values.get(attribute.lower(), ())}
    domain = domain_of(entry.name)
    forms = (f"{{}}@{domain}", f"{domain}\\{{}}", f"{domain.partition('.')[0]}\\{{}}")
    return {
        *map(normalised_name, (*own, *(form.replace("{}", name) for name in own if "@" not in name for form in forms)))
    }
