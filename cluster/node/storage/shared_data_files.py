"""Open handles to the data files that lagging peers are downloading.

They stay readable after the files are renamed or deleted.
"""

from collections.abc import Callable

from cluster.raft.snapshot_transfer import SnapshotMeta
from datastore.files import File

OPEN_MAX = 6  # the current file, the one before it, and one for each peer that can be downloading at a time


class SharedDataFiles:
    """The current data file, the one before it, and older ones for as long as a peer asks for parts of them.

    Without the older ones, a peer that takes longer for a file than this node takes to write the next would start again
    with each new file, and never finish. An older file is closed when a new one is published and no peer has asked for
    a part of it since the last publication. `close` may wait for the reads that were requested before.
    """

    def __init__(self, file: File, meta: SnapshotMeta, close: Callable[[File], None]) -> None:
        self._close = close
        self._files = [(file, meta)]  # oldest first
        self._requested: set[str] = set()  # names, since the last publication

    @property
    def meta(self) -> SnapshotMeta:
        """The description of the current file."""
        return self._files[-1][1]

    def publish(self, file: File, meta: SnapshotMeta) -> None:
        """Make `file` the current one, and close the older files that are no longer needed."""
        *older, previous = self._files
        requested = [(old_file, old_meta) for old_file, old_meta in older if old_meta.name in self._requested]
        kept = requested[2 - OPEN_MAX :]  # the newest, leaving room for the previous file and the new one
        for old_file, old_meta in older:
            if (old_file, old_meta) not in kept:
                self._close(old_file)
        self._files = [*kept, previous, (file, meta)]
        self._requested.clear()

    def find(self, meta: SnapshotMeta) -> File | None:
        """The file that was announced with `meta`, if it is still open."""
        for file, known in self._files:
            if known.name == meta.name:
                self._requested.add(meta.name)
                return file
        return None

    def close_all(self) -> None:
        """Closes the files at once, without waiting for reads."""
        for file, _ in self._files:
            file.close()
