"""Decides when the state is written to a new data file: by the journal's growth, or by the age of the last one."""

from typing import Final

from cluster.node.configuration.options import SnapshotOptions
from datastore.journal import Journal

RESERVE_BYTES: Final = 4 << 20  # stays free for the journal: a node that can't write its journal must stop


class SnapshotPolicy:
    """Counts the bytes in the journal after the current data file. `options` may be replaced while the node runs."""

    def __init__(self, journal: Journal, options: SnapshotOptions, data_file_index: int) -> None:
        self._journal = journal
        self.options = options
        # The entries after `_from` up to `_to` are counted.
        self._from = data_file_index
        self._to = data_file_index
        self._bytes = 0

    def count(self, data_file_index: int) -> None:
        """Counts the entries that were synced since the last call. The current data file ends at `data_file_index`."""
        if data_file_index > self._from:
            self._from = data_file_index
            self._to = data_file_index
            self._bytes = 0
        for index in range(max(self._to, self._journal.base_index) + 1, self._journal.synced_index + 1):
            entry = self._journal.entry(index)
            assert entry is not None, "entries above the base are held"
            self._bytes += len(entry.data)
            self._to = index

    def is_due(self, age_ms: int) -> bool:
        """Whether a new data file is due. `age_ms` is the current one's age. Never true while nothing has changed."""
        if self._to == self._from:
            return False
        return self._bytes >= self.options.journal_bytes or age_ms >= self.options.age_s * 1000


def disk_space_problem(free_bytes: int, data_file_bytes: int) -> str | None:
    """Return the problem for `status` if a new data file would fill the disk, or None if there is enough space."""
    wanted = RESERVE_BYTES + data_file_bytes * 5 // 4
    if free_bytes >= wanted:
        return None
    return (
        f"{free_bytes >> 20} MiB are free, and a data file needs {wanted >> 20} MiB: no data file is written, and the"
        " journal grows until the disk is full, which stops this node; free space on this disk"
    )
