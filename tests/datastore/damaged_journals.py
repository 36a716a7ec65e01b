"""A journal of several segments, and the kinds of damage to it."""

import os

from datastore.segment import segment_name
from tests.datastore.journal_history import DIRECTORY, History


def flip(history: History, path: str) -> None:
    data = bytearray(history.files.contents(path))
    data[len(data) // 2] ^= 1
    history.files.overwrite(path, bytes(data))


def delete(history: History, path: str) -> None:
    history.files.remove(path)
    history.files.sync_directory(DIRECTORY)


def cut(history: History, path: str) -> None:
    """An older copy with fewer records. For the active segment, a start would not notice the missing ones."""
    history.files.overwrite(path, history.files.contents(path)[:600])


def written(seed: int = 5) -> History:
    """Entries 11 to 40 in several segments, all synced."""
    history = History(seed)
    for _ in range(30):
        history.append(200)
        if history.state.last_index % 3 == 0:
            history.begin()
            history.run_and_end()
    history.set_term(2, True)
    history.begin()
    history.run_and_end()
    assert len(history.journal.expected_segments().segments) > 3
    return history


def paths(history: History) -> list[str]:
    names = (segment_name(segment.sequence) for segment in history.journal.expected_segments().segments)
    return [os.path.join(DIRECTORY, name) for name in names]
