"""Read-only previews for operators: the users that each item selects, and the directory's groups."""

from dataclasses import dataclass

from connectors.directory.attributes import missing_attributes
from connectors.directory.configuration import Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.reading import Selection, check_ids, name_filter, reader_of, reader_of_items
from connectors.directory.users import DirectoryUser, Problem, desired_users
from connectors.ldap_entries import LdapEntry, escape_for_filter

SAMPLE = 3


@dataclass(frozen=True, slots=True)
class ItemPreview:
    """The result for one item. `people` excludes the users of earlier items, and `sample` has the first few users."""

    name: str
    entries: int
    people: int
    sample: tuple[DirectoryUser, ...]


@dataclass(frozen=True, slots=True)
class Preview:
    """What a run would find. `server` is the server that answered."""

    server: str
    items: tuple[ItemPreview, ...]
    problems: tuple[Problem, ...]
    failed_servers: tuple[tuple[str, str], ...] = ()  # each with its problem


async def check(configuration: Configuration) -> Preview:
    """Connect, log in and read the directory, as a run would."""
    options = configuration.options

    async def read(connection: Connection) -> tuple[str, Selection, list[Problem]]:
        reader = await reader_of_items(connection, configuration)
        return connection.server, await reader.all_entries(), reader.problems

    server, found, problems = await read_from_any(configuration.access, read)
    check_ids(found)
    desired = desired_users(found, options.attributes, {})
    items = []
    taken: set[str] = set()
    for item, entries in found:
        users = [desired.people[each.id] for each in entries if each.id in desired.people and each.id not in taken]
        taken.update(each.id for each in entries)
        items.append(ItemPreview(item.name, len(entries), len(users), tuple(users[:SAMPLE])))
    problems = [*problems, *missing_attributes(found, options.attributes), *desired.problems]
    return Preview(server, tuple(items), tuple(problems), tuple(configuration.access.servers.problems.items()))


async def has_group(configuration: Configuration, name: str) -> bool:
    """Whether a group has exactly this short name."""

    async def read(connection: Connection) -> bool:
        return bool(await reader_of(connection, configuration.options).find_groups(name_filter(name), ["cn"]))

    return await read_from_any(configuration.access, read)


async def groups(configuration: Configuration, part: str) -> list[tuple[str, str]]:
    """The distinguished name and description of each group whose name contains `part`."""
    named = f"(cn=*{escape_for_filter(part)}*)" if part else ""

    async def read(connection: Connection) -> list[LdapEntry]:
        return await reader_of(connection, configuration.options).find_groups(named, ["description"])

    found = await read_from_any(configuration.access, read)
    return sorted((each.name, each.text("description")) for each in found)
