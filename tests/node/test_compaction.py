"""Which log entries are removed from memory, and which stay."""

from pathlib import Path

import pytest

from cluster.node.consensus.compaction import ENTRIES_AT_ONCE, FILLING_BYTES, compact_one_step, compaction_index
from datastore.files import RealFiles
from datastore.header import Identity
from datastore.journal import Journal, JournalEntry
from datastore.keys import KeyRing, new_kek


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    """A journal with entries 2 to 11, 100 bytes each."""
    identity = Identity("1" * 32, 1, "2" * 32)
    keys = KeyRing.generate(new_kek(bytes), bytes)
    made = Journal.create(RealFiles(), str(tmp_path / "journal"), identity, "3" * 32, keys, bytes, 1, 0)
    for index in range(2, 12):
        made.append(JournalEntry(bytes(100), index, 1))
    return made


def test_a_tail_stays_for_followers_that_lag(journal: Journal) -> None:
    assert compaction_index(journal, 11, 300, None, 0) == 8
    assert compaction_index(journal, 11, 0, None, 0) == 11
    assert compaction_index(journal, 11, 1_000, None, 0) == 1


def test_entries_after_the_data_file_stay(journal: Journal) -> None:
    assert compaction_index(journal, 5, 0, None, 0) == 5


def test_entries_that_a_follower_needs_after_its_snapshot_stay(journal: Journal) -> None:
    assert compaction_index(journal, 11, 0, 6, 10_000) == 6
    assert compaction_index(journal, 11, 0, 20, 10_000) == 11


def test_entries_for_a_follower_stay_up_to_a_limit(journal: Journal) -> None:
    assert compaction_index(journal, 11, 0, 2, 400) == 7


def test_the_earliest_needed_entry_counts(journal: Journal) -> None:
    compact_one_step(journal, 11, 0, (9, None, 5))
    assert journal.base_index == 5
    compact_one_step(journal, 11, 0, (None, None))
    assert journal.base_index == 11


def test_entries_for_the_archive_stay_up_to_a_limit(journal: Journal) -> None:
    for index in range(12, 12 + FILLING_BYTES // (4 << 20) + 2):
        journal.append(JournalEntry(bytes(4 << 20), index, 1))
    compact_one_step(journal, journal.last_index, 1_000, (3,))
    assert journal.base_index > 3
    assert FILLING_BYTES - (4 << 20) <= journal.tail_bytes <= FILLING_BYTES + 1_000


def test_many_entries_are_removed_in_several_steps(journal: Journal) -> None:
    for index in range(12, 12 + 2 * ENTRIES_AT_ONCE):
        journal.append(JournalEntry(b"x", index, 1))
    parts = []
    for more in (True, True, False):
        before = journal.base_index
        assert compact_one_step(journal, journal.last_index, 0, (None,)) is more
        parts.append(journal.base_index - before)
    assert parts == [ENTRIES_AT_ONCE, ENTRIES_AT_ONCE, 10]
