"""Stores the names of all groups in the cluster, so that staff can pick one that nothing names yet.

They are read with each full comparison, and in between only if a group was created. Only changed parts are sent.
"""

import asyncio
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from itertools import accumulate

from cluster.state.rules.group_lists import LIST_PART_BYTES_MAX, LIST_PARTS, digest_of, part_of
from cluster.state.rules.records import GROUP_CHARACTERS_MAX
from connectors.directory.account_marks import ldap_time
from connectors.directory.configuration import Configuration
from connectors.directory.connection import Connection, read_from_any
from connectors.directory.group_entries import names_of
from connectors.directory.reading import GROUP_NAMES, OVERLAP_S, reader_of
from connectors.errors import DirectoryRefused, DirectoryUnavailable
from connectors.ldap_entries import LdapEntry
from connectors.pace import Pace
from watchword.client import Client
from watchword.names import is_visible, normalised_name
from watchword.v1.people_pb2 import HeldLease


async def publish_names(client: Client, configuration: Configuration, lease: HeldLease, since_ms: int = 0) -> None:
    """With `since_ms`, nothing is listed unless a group was created after that time."""
    wanted = await client.get_wanted_groups(lease.name)

    async def read(connection: Connection) -> list[LdapEntry] | None:
        reader = reader_of(connection, configuration.options)
        if since_ms and wanted.has_names:
            created = ldap_time(since_ms / 1000 - OVERLAP_S)
            is_domain = configuration.options.directory.kind == "active-directory"
            condition = (
                f"(whenCreated>={created.replace('Z', '.0Z')})" if is_domain else f"(createTimestamp>={created})"
            )
            if not await reader.find_groups(condition, ["objectClass"]):
                return None
        return await reader.find_groups("", GROUP_NAMES)

    with suppress(DirectoryUnavailable):
        try:
            entries = await read_from_any(configuration.access, read, Pace(client))
        except DirectoryRefused:  # such as by a size limit: the stored names stay, but prove nothing
            await client.put_group_names(lease, {}, is_complete=False)
            return
        if entries is not None:
            parts, is_complete = await asyncio.to_thread(build_group_list_parts, entries)
            stored = (await client.get_wanted_groups(lease.name, with_digests=True)).name_digests
            nothing = digest_of("")
            changed = {n: part for n, part in enumerate(parts) if digest_of(part) != stored.get(n, nothing)}
            await client.put_group_names(lease, changed, is_complete=is_complete)


def build_group_list_parts(entries: Iterable[LdapEntry]) -> tuple[list[str], bool]:
    """The parts of the list, and whether they have all names that can be typed."""
    by_name: dict[str, dict[str, str]] = defaultdict(dict)
    for entry in entries:
        for name in filter(_can_be_typed, map(str.strip, names_of(entry))):
            by_name[normalised_name(name)].setdefault(entry.name, name)
    lines: list[list[str]] = [[] for _ in range(LIST_PARTS)]
    for key, groups in by_name.items():
        if len(groups) == 1:
            lines[part_of(key)] += groups.values()
        else:
            lines[part_of(key)] += [f"{name}\t{place}" for place, name in groups.items() if _can_be_typed(place)]
    kept = [_take_fitting_lines(sorted(each)) for each in lines]
    return ["\n".join(each) for each in kept], sum(map(len, kept)) == sum(map(len, lines))


def _can_be_typed(name: str) -> bool:
    return 0 < len(name) <= GROUP_CHARACTERS_MAX and is_visible(name)


def _take_fitting_lines(lines: list[str]) -> list[str]:
    sizes = accumulate(len(each.encode()) + 1 for each in lines)
    return [line for line, size in zip(lines, sizes, strict=True) if size <= LIST_PART_BYTES_MAX]
