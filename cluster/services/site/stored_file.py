"""Gives the site file that is in force, and says what the cluster doesn't enforce of the stored one.

Stored by 0.11.0 and earlier releases: a file that the node couldn't read, and took for an empty one. Usually it has
TOML 1.1, which only Python 3.15 read. The node then dropped the permitted groups and the other facts of the file.
"""

import asyncio
from functools import lru_cache

from cluster.services.errors import CallError, ErrorKind
from cluster.services.owned.site_options import owners_in
from cluster.services.site.file_facts import facts_of, plugin_origins_in, programs_in, tables_in
from cluster.state.core.context import Reads
from cluster.state.core.parts import content_of
from cluster.state.site import lost_facts, permitted_option, upgrades
from cluster.state.site.records import REVISIONS, FactsWithOwners
from watchword.stored_texts import check_toml_1_0
from watchword.text_files import UnusableFile


def site_file(reads: Reads) -> bytes:
    """The latest revision that can be read; empty if there is none. Machines keep running such a revision, too."""
    revisions = (reads.read(REVISIONS, key) for key in reversed(reads.keys(REVISIONS)))
    files = (content_of(reads, revision.parts) for revision in revisions if revision)
    return next(filter(is_readable, files), b"")


def is_readable(file: bytes) -> bool:
    return explain_unreadable(file) is None


@lru_cache(maxsize=4)
def explain_unreadable(file: bytes) -> str | None:
    try:
        tables_in(file)
    except UnusableFile as error:
        return str(error)
    return None


def find_lost_facts(reads: Reads) -> FactsWithOwners | None:
    """The facts of the site file that the state lacks, or None."""
    facts = read_facts(site_file(reads))
    return facts and lost_facts.find_lost(reads, facts)


@lru_cache(maxsize=1)
def read_facts(file: bytes) -> FactsWithOwners | None:
    """What a node would store with this readable file. None if it would refuse the file, as every agent does."""
    facts = facts_of(file, file)
    try:
        permitted = dict(permitted_option.groups_in(tables_in(file)))
        users_max = owners_in(file)
    except permitted_option.WrongOption, CallError:
        return None
    return FactsWithOwners(
        console_url=facts.console_url,
        groups=facts.groups,
        permitted=permitted,
        origins=plugin_origins_in(file),
        programs=programs_in(file),
        users_max=users_max,
    )


async def check_read_by_all(reads: Reads, file: bytes) -> None:
    """Raises CallError (CLUSTER_VERSION) if a machine may be unable to read this valid site file or rule file."""
    if upgrades.oldest_in_use(reads) is None:
        return
    try:
        await asyncio.to_thread(check_toml_1_0, file)
    except UnusableFile as error:
        raise CallError(ErrorKind.CLUSTER_VERSION, str(error), advice=error.advice) from None
