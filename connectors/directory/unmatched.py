"""Looks up the accounts that have the names of unmatched users, so that the cluster can disable those who have left.

The whole directory is searched, whatever the items select: disabled accounts are often moved elsewhere.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from connectors.directory.account_marks import seconds_in
from connectors.directory.configuration import USER_NAMES, Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.domain_groups import filters_for
from connectors.directory.options import ItemOptions, Options
from connectors.directory.reading import reader_of
from connectors.directory.users import Entry, Problem, Trouble
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from connectors.ldap_entries import domain_of
from connectors.pace import Pace
from watchword.client import Client
from watchword.names import normalised_name
from watchword.v1 import identities_pb2 as identities
from watchword.v1.people_pb2 import HeldLease

BATCH: Final = 25  # so that even the longest names and IDs fit into one call
ACCOUNTS_OF_NAME_MAX: Final = 4  # the cluster's limit
_CREATED: Final = ("whenCreated", "createTimestamp")


async def watch_accounts(
    client: Client, configuration: Configuration, lease: HeldLease, *, by_names: bool = False
) -> list[Problem]:
    """Report the accounts of all unmatched users. If the directory can't be searched, that is only a problem."""
    try:
        return await _watch(client, configuration, lease, by_names=by_names)
    except (DirectoryRefused, DirectoryUnavailable) as error:
        return [Problem("unmatched users", Trouble.UNWATCHED, error.message)]


async def _watch(client: Client, configuration: Configuration, lease: HeldLease, *, by_names: bool) -> list[Problem]:
    if not (names := await client.select_users(identities.USER_SELECTION_UNMATCHED)):
        return []
    entries = await read_from_any(configuration.access, partial(_read, configuration.options, names), Pace(client))
    named = entries_by_name(names, entries, _name_attributes(configuration.options))
    found = {name: state_of(own) for name, own in named.items()}
    for start in range(0, len(names), BATCH):
        states = {name: found[name] for name in names[start : start + BATCH]}
        accounts = [each for name in states for each in _accounts(name, named[name])]
        await client.report_accounts(lease.name, lease.epoch, states, accounts, same_people=by_names)
    return [
        Problem(name, Trouble.HIDDEN_STATE) for name in names if found[name] == identities.ACCOUNT_STATE_UNSPECIFIED
    ]


def _name_attributes(options: Options) -> tuple[str, ...]:
    """An email address counts only if it is the user name, since users can often edit their own."""
    return tuple(dict.fromkeys((*options.attributes.user_name, *USER_NAMES[options.directory.kind])))


async def _read(options: Options, names: Sequence[str], connection: Connection) -> list[Entry]:
    attributes = _name_attributes(options)
    asked = replace(options.attributes, user_name=(*attributes, *_CREATED))
    reader = reader_of(connection, replace(options, attributes=asked))
    values = sorted({*names, *(name.rpartition("\\")[2].partition("@")[0] for name in names)} - {""})
    any_of = [f"(|{''.join(each)})" for each in zip(*(filters_for(name, values) for name in attributes), strict=True)]
    found: dict[str, Entry] = {}
    for base in await reader.bases(await reader.top()):
        for named in any_of:
            found |= {
                each.name: each for each in await reader.select_entries(ItemOptions(base, base=base, filter=named))
            }
    return [*found.values()]


def entries_by_name(
    names: Iterable[str], entries: Iterable[Entry], attributes: Sequence[str]
) -> Mapping[str, list[Entry]]:
    named: dict[str, list[Entry]] = {name: [] for name in names}
    for entry in entries:
        for name in _names_of(entry, attributes) & named.keys():
            named[name].append(entry)
    return named


def _accounts(name: str, entries: Iterable[Entry]) -> list[identities.NamedAccount]:
    """The oldest entries that have an ID."""
    accounts = (
        identities.NamedAccount(
            user_id=name, id=each.id, state=state_of([each]), created_ms=1000 * (seconds_in(each.first(_CREATED)) or 0)
        )
        for each in entries
        if each.id
    )
    return sorted(accounts, key=lambda each: (each.created_ms, each.id))[:ACCOUNTS_OF_NAME_MAX]


def state_of(entries: Iterable[Entry]) -> identities.AccountState.ValueType:
    """What the entries say about their name. One enabled account is enough, since it may be the user's."""
    enabled = {each.enabled for each in entries}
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
