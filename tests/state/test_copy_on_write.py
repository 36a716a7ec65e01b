"""CopyOnWriteDict: its copies, and sorting with pauses in which other threads can run."""

import hashlib
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.state.core.copy_on_write import (
    RECORDS_PER_PIECE,
    SORTED_AT_ONCE,
    CopyOnWriteDict,
    _sorted_parts,
    no_pause,
    sorted_digests,
    sorted_items,
)

RECORDS = 20_000


def keys() -> list[bytes]:
    return [hashlib.sha256(b"%d" % number).digest()[:15] for number in range(RECORDS)]


@given(st.dictionaries(st.binary(min_size=1, max_size=8), st.binary(max_size=4)))
def test_they_come_in_order(records: dict[bytes, bytes]) -> None:
    shards = CopyOnWriteDict()
    for key, value in records.items():
        shards.put(key, value)
    assert list(sorted_items(shards.freeze())) == sorted(records.items())
    assert list(sorted_digests(records)) == sorted(records)


def test_pauses_come_before_the_first_record() -> None:
    shards = CopyOnWriteDict()
    for key in keys():
        shards.put(key, b"")
    breaths: list[None] = []
    next(sorted_items(shards.freeze(), lambda: breaths.append(None)))
    assert len(breaths) >= RECORDS // (SORTED_AT_ONCE + 4 * RECORDS_PER_PIECE)


@pytest.mark.parametrize("stored", [sorted, list])
def test_no_part_takes_long_to_sort(stored: Callable[[list[bytes]], list[bytes]]) -> None:
    """The event loop waits meanwhile. Keys that come from a data file are in order in each piece."""
    loaded = CopyOnWriteDict.from_columns(stored(keys()), keys())
    assert max(len(list(part)) for part in _sorted_parts(loaded.freeze(), no_pause)) < 20 * RECORDS_PER_PIECE


def test_pauses_come_while_digests_are_sorted() -> None:
    breaths: list[None] = []
    assert list(sorted_digests(keys(), lambda: breaths.append(None))) == sorted(keys())
    assert len(breaths) >= RECORDS // (SORTED_AT_ONCE + RECORDS_PER_PIECE)


def test_no_piece_grows_with_the_table(monkeypatch: pytest.MonkeyPatch) -> None:
    """A piece is copied as a whole when it is written to after a snapshot."""
    monkeypatch.setattr("cluster.state.core.copy_on_write.PIECES_MIN", 4)
    shards = CopyOnWriteDict()
    for key in keys():
        shards.put(key, b"")
        shards.put(key, b"again")
    assert len(shards) == RECORDS
    assert max(map(len, shards.freeze())) < 4 * RECORDS_PER_PIECE
    assert all(shards.get(key) == b"again" for key in keys())
