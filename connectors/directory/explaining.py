"""Finds out why a user is or isn't synchronized, with the searches and the comparison of a real run."""

from dataclasses import dataclass
from functools import partial

from msgspec.structs import replace

from connectors.directory.cluster import list_known_users_among
from connectors.directory.configuration import USER_NAMES, Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.hidden_members import possible_ids
from connectors.directory.options import ItemOptions
from connectors.directory.plan import Change, KnownUser
from connectors.directory.reading import LDAP_USERS, Reader, reader_of_items
from connectors.directory.run import Comparison, plan_full_run
from connectors.directory.run_state import unpack_memory
from connectors.directory.users import NAME_BYTES_MAX, Entry, Problem, Trouble
from connectors.errors import DirectoryRefused
from connectors.ldap_entries import escape_for_filter
from watchword.client import Client
from watchword.errors import InvalidArgument
from watchword.names import normalised_name

ACCOUNTS_MAX = 10
Results = list[tuple[str, str]]
"""Each item's name, and whether it selects an entry or else its first condition that fails."""


@dataclass(frozen=True, slots=True)
class Account:
    """A directory entry with the name in question. `change` is what the next full run would do."""

    entry: Entry
    user_id: str
    results: Results
    known: KnownUser | None
    change: Change | None
    problems: list[Problem]


@dataclass(frozen=True, slots=True)
class Explanation:
    """`error` says why a run would change nothing at all."""

    accounts: list[Account]
    needs_approval: bool = False
    error: str = ""


async def explain(client: Client, configuration: Configuration, name: str) -> Explanation:
    """Raises InvalidArgument, DirectoryUnavailable or DirectoryRefused."""
    options = configuration.options
    name = name.rpartition("\\")[2].strip()
    if not name.isprintable() or not 0 < len(name.encode()) <= NAME_BYTES_MAX:
        raise InvalidArgument(f"a name is printable text of 1 to {NAME_BYTES_MAX} bytes", advice="correct it")
    found = await read_from_any(configuration.access, partial(_find, configuration, name))
    if not found:
        return Explanation([])
    try:
        compared = await plan_full_run(client, configuration)
        error = ""
    except DirectoryRefused as refusal:
        compared = Comparison((), (), 0, 0, full=True)
        error = str(refusal)
    ids = [entry.id for entry, _ in found]
    known = {each.id: each async for page in list_known_users_among(client, options.lease, ids, ()) for each in page}
    changes = {each.id: each for each in compared.changes}
    # Only a real run learns which changes the cluster refuses.
    connector = await client.get_connector(options.lease)
    told = unpack_memory(connector.memory if connector else b"").told
    refused = [Problem(each.who, Trouble.REFUSED, each.where) for each in told if each.trouble == Trouble.REFUSED]
    accounts = []
    for entry, results in found:
        user_id = normalised_name(entry.first(options.attributes.user_name).strip())
        problems = [each for each in (*compared.problems, *refused) if each.who in {user_id, entry.id, entry.name}]
        accounts.append(Account(entry, user_id, results, known.get(entry.id), changes.get(entry.id), problems))
    return Explanation(accounts, compared.waiting is not None and not compared.put_off, error)


async def has_account(configuration: Configuration, name: str) -> bool:
    """Whether any account has this name, even a disabled one, or one that no item selects. Raises as `explain` does."""
    return bool(await read_from_any(configuration.access, partial(_find, configuration, name.rpartition("\\")[2])))


async def _find(configuration: Configuration, name: str, connection: Connection) -> list[tuple[Entry, Results]]:
    reader = await reader_of_items(connection, configuration)
    mapping = configuration.options.attributes
    attributes = dict.fromkeys((*mapping.user_name, *USER_NAMES[reader.options.directory.kind], *mapping.mail))
    named = f"(|{''.join(f'({each}={escape_for_filter(name)})' for each in attributes)})"
    bases = dict.fromkeys((await reader.top(), *(item.base for item in reader.options.items)))
    entries = {
        each.name: each
        for base in bases
        for each in await reader.select_entries(ItemOptions(name, base=base, filter=named))
    }
    return [
        (entry, [(item.name, await _result(reader, item, entry, named)) for item in reader.options.items])
        for entry in [*entries.values()][:ACCOUNTS_MAX]
    ]


async def _result(reader: Reader, item: ItemOptions, entry: Entry, named: str) -> str:
    """Add the item's conditions one by one, until the entry is no longer found."""
    whole = replace(item, filter=f"(&{named}{item.filter or LDAP_USERS})")
    steps = {
        "outside_base": replace(item, groups=(), filter=named),
        "filter": replace(whole, groups=()),
        "groups": whole,
    }
    reader.possible.clear()
    for failure, step in steps.items():
        if all(each.name != entry.name for each in await reader.select_entries(step)):
            return "hidden" if entry.id in possible_ids(reader.possible) else failure
    return "selected" if item.enabled else "selected_disabled"
