"""Rebuilds the journal after damage to its segments, with a power cut at every step."""

import os
from collections.abc import Callable

import pytest

from datastore.errors import Damaged, JournalLost
from datastore.journal import Journal, JournalEntry
from datastore.segment import segment_name
from tests.datastore.damaged_journals import cut, delete, flip, paths, written
from tests.datastore.journal_history import DIRECTORY, Death, History

ASIDE = ".damaged-20261125T022750Z"
Damage = Callable[[History, str], None]


def log_of(journal: Journal) -> tuple[list[JournalEntry], int, str | None]:
    return journal.entries(journal.first_index, 1 << 30), journal.current_term, journal.voted_for


@pytest.mark.parametrize("which", [0, 1, -1], ids=["oldest", "closed", "active"])
@pytest.mark.parametrize("damage", [flip, delete, cut])
def test_after_a_power_cut_at_any_step_the_log_is_damaged_as_before_or_complete(damage: Damage, which: int) -> None:
    """The log is complete from the moment at which the new segment gets its name."""
    finished = 0
    for operations in range(40):
        history = written()
        damage(history, paths(history)[which])
        after, expected = 35, history.journal.entries(36, 1 << 30)
        hard_state = history.journal.current_term, history.journal.voted_for
        history.journal.rebuild(after, ASIDE)
        finished = cut_power_after(history, operations)
        try:
            again = history.open()
        except Damaged, JournalLost:
            assert not finished, "a rebuilt log is complete"
            continue
        whole = again.base_index == after
        assert whole or not finished
        if whole:
            assert log_of(again) == (expected, *hard_state)
        again.close()
        if finished:
            break
    assert finished, "the rebuild finishes"
    assert operations > 5


def cut_power_after(history: History, operations: int) -> bool:
    """Returns whether the sync finished before the power cut."""
    left = operations

    def before(_operation: str, _path: str) -> None:
        nonlocal left
        left -= 1
        if left < 0:
            raise Death

    history.files.before = before
    try:
        history.journal.sync()
    except Death:
        finished = False
    else:
        finished = True
    history.files.crash()
    return finished


def test_damaged_segments_are_set_aside_and_the_log_continues() -> None:
    history = written()
    before, damaged = paths(history), paths(history)[1]
    flip(history, damaged)
    history.journal.close()
    with pytest.raises(Damaged):
        history.open()
    history = written()
    flip(history, damaged)
    contents = history.files.contents(damaged)
    history.journal.append(JournalEntry(b"not yet synced", 41, 3))
    history.journal.rebuild(38, ASIDE)
    history.journal.append(JournalEntry(b"after it", 42, 3))
    history.journal.sync()
    assert history.journal.synced_index == 42
    names = history.files.list(DIRECTORY)
    assert [name for name in names if name.endswith(ASIDE)] == [os.path.basename(path) + ASIDE for path in before]
    assert history.files.contents(damaged + ASIDE) == contents
    (segment,) = history.journal.expected_segments().segments
    assert (segment.index, segment.records) == (38, 1 + 4)
    expected = history.journal.entries(39, 1 << 30)
    history.files.crash()
    again = history.open()
    assert (again.base_index, again.entries(39, 1 << 30)) == (38, expected)
    assert [name for name in history.files.list(DIRECTORY) if name.endswith(ASIDE)], "a start does not remove them"


def test_a_log_longer_than_a_segment_is_rebuilt_in_one() -> None:
    """With two segments, a crash between them would lose the end of the log."""
    history = written()
    history.journal.rebuild(10, ASIDE)
    history.journal.sync()
    (segment,) = history.journal.expected_segments().segments
    assert segment.records == 31
    assert len(history.files.contents(os.path.join(DIRECTORY, segment_name(segment.sequence)))) > 2_000


def test_a_rebuild_after_an_entry_that_is_not_held_is_refused() -> None:
    history = written()
    history.journal.compact(20)
    for index in (19, 41):
        with pytest.raises(AssertionError, match="rebuilt after"):
            history.journal.rebuild(index, ASIDE)


def test_old_segments_are_removed_although_one_is_missing() -> None:
    history = written()
    delete(history, paths(history)[0])
    history.journal.compact(35)
    history.journal.remove_segments(35)
    assert len(history.journal.expected_segments().segments) < 4
    history.journal.append(JournalEntry(b"goes on", 41, 3))
    history.journal.sync()
    history.files.kill()
    assert history.open().last_index == 41
