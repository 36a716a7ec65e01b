"""Removes log entries from memory once a data file includes them."""

from collections.abc import Iterable
from typing import Final

from datastore.journal import Journal

ENTRIES_AT_ONCE: Final = 1_000
"""Removing 100,000 entries in one step would block the loop for a quarter of a second."""
FILLING_BYTES: Final = 64 * 1024 * 1024
"""How many bytes beyond the tail are kept for a follower that is receiving a snapshot."""


def compaction_index(
    journal: Journal, written_index: int, tail_bytes: int, needed_index: int | None, filling_bytes: int
) -> int:
    """The last index that may be removed from memory in this step; the journal's base index if none may.

    - `written_index`: the data file includes the entries up to this one.
    - `tail_bytes`: this much of the log stays for followers that lag.
    - `needed_index`: a connected follower needs the entries after this one. They stay, up to `filling_bytes` more.
      Otherwise a follower that has installed a snapshot would find the following entries gone and need another
      snapshot, again and again while the cluster is busy.
    """
    excess = journal.tail_bytes - tail_bytes
    index = journal.base_index
    end = min(written_index, index + ENTRIES_AT_ONCE)
    while excess > 0 and index < end:
        if needed_index is not None and index >= needed_index and excess <= filling_bytes:
            break
        index += 1
        entry = journal.entry(index)
        assert entry is not None, "entries above the base are in memory"
        excess -= len(entry.data)
    return index


def compact_one_step(journal: Journal, written_index: int, tail_bytes: int, needed: Iterable[int | None]) -> bool:
    """Run one compaction step. Returns True if more can be removed: call again after other work has run.

    `needed`: the indexes after which a follower and the archive still need the entries.
    """
    needed_index = min((index for index in needed if index is not None), default=None)
    index = compaction_index(journal, written_index, tail_bytes, needed_index, FILLING_BYTES)
    before = journal.base_index
    if index > before:
        journal.compact(index)
    return index - before == ENTRIES_AT_ONCE
