"""The file with the position of the last event that the syslog server has received."""

from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import msgspec

from watchword.event_follower import EventPosition


def load_checkpoint(path: Path) -> EventPosition | None:
    """Read a checkpoint. Returns None if there is no file. Raises ValueError or OSError if it can't be used."""
    try:
        return EventPosition(**msgspec.json.decode(path.read_bytes(), type=dict[str, int]))
    except FileNotFoundError:
        return None
    except TypeError as error:
        raise ValueError("fields are missing, or unknown") from error


def store_checkpoint(path: Path, position: EventPosition) -> None:
    """Save a position atomically. Raises OSError."""
    beside = path.with_name(f".{path.name}")
    beside.write_bytes(msgspec.json.encode(position))
    beside.replace(path)


class CheckpointWriter:
    """Stores positions in a thread, one at a time, so that events are sent even while this machine's disk hangs."""

    def __init__(self, path: Path, stored: EventPosition) -> None:
        self._path = path
        self._stored = stored
        self._thread = ThreadPoolExecutor(1, "checkpoint")
        self._writing: Future[None] | None = None

    def update(self, position: EventPosition) -> None:
        """Begin to store a new position, unless a write is in progress. Raises the OSError of the previous write."""
        if (writing := self._writing) is not None:
            if not writing.done():
                return
            self._writing = None
            writing.result()
        if position != self._stored:
            self._writing = self._thread.submit(self._store, position)

    def _store(self, position: EventPosition) -> None:
        store_checkpoint(self._path, position)
        self._stored = position
