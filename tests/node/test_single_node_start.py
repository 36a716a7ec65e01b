"""The last time in a single node's data, with which its clock is compared at the start."""

import os
from pathlib import Path

import pytest

from cluster.node.clock import check_lone_start
from cluster.node.errors import ClockError, DataRefusedError
from cluster.node.storage.opened_node import OpenedNode, last_stamp_ms
from cluster.raft import entries
from datastore.journal import JournalEntry
from tests.support.node.directories import NOW, append, close, make_cluster, opened


def add(node: OpenedNode, data: bytes) -> None:
    node.journal.append(JournalEntry(data, node.journal.last_index + 1, max(1, node.journal.last_term)))
    node.journal.sync()


def test_the_last_time_is_that_of_the_journal_not_of_the_data_file(tmp_path: Path) -> None:
    """With an earlier clock than the journal's last entry, a used code could be used again."""
    node = opened(make_cluster(tmp_path, 1)[0])
    assert last_stamp_ms(node) == NOW, "the journal has no entries after the data file"
    add(node, entries.pack_groups(NOW + 3_600_000, []))
    assert last_stamp_ms(node) == NOW + 3_600_000
    add(node, entries.NO_OP)
    assert last_stamp_ms(node) == NOW + 3_600_000, "the first entry of a term has no time"
    with pytest.raises(ClockError, match="3540 s behind the last entry"):
        check_lone_start(last_stamp_ms(node), NOW + 60_000, accepted=False)
    close(node)


def test_without_times_in_the_journal_that_of_the_data_file_counts(tmp_path: Path) -> None:
    node = opened(make_cluster(tmp_path, 1)[0])
    for _ in range(3):
        add(node, entries.NO_OP)
    assert last_stamp_ms(node) == NOW
    close(node)


def test_an_unknown_entry_is_refused(tmp_path: Path) -> None:
    node = opened(make_cluster(tmp_path, 1)[0])
    append(node, 1)
    add(node, b"\x07" + os.urandom(20))
    with pytest.raises(DataRefusedError, match=r"entry 3 of the journal"):
        last_stamp_ms(node)
    close(node)
