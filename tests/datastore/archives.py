"""Creates archive files for tests."""

from collections.abc import Sequence

from datastore.archive import ArchiveSummary, archive_name, write_archive
from datastore.header import Identity
from datastore.keys import KeyRing
from datastore.segment import JournalEntry
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.datastore.sample import IDENTITY, Random

DIRECTORY = "/node"


def entries(first: int, last: int, term: int = 3) -> list[JournalEntry]:
    """Consecutive entries. The data of each names its index."""
    return [JournalEntry(f"entry {index}".encode(), index, term) for index in range(first, last + 1)]


def digest_of(index: int) -> bytes:
    return index.to_bytes(32, "big")


def path_of(first: int, last: int, identity: Identity = IDENTITY) -> str:
    return f"{DIRECTORY}/{archive_name(identity, first, last)}"


def write_entries(
    files: MemoryFiles,
    keys: KeyRing,
    randbytes: Random,
    held: Sequence[JournalEntry],
    identity: Identity = IDENTITY,
) -> ArchiveSummary:
    """Writes the entries to an archive file with the right name."""
    first, last = held[0].index, held[-1].index
    path = path_of(first, last, identity)
    return write_archive(files, path, identity, keys, randbytes, 99, held, digest_of(last))
