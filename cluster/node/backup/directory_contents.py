"""What the directory of archives and backups holds, and where the archive continues from there. Pure."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from cluster.node.backup.log_positions import LogPoint
from datastore.backups.retention import DatedBackup


@dataclass(frozen=True, slots=True)
class DirectoryContents:
    """The files of this incarnation, as one listing of the directory found them.

    `tip` is the last entry in any archive file; 0 if there is none. `newest` is the backup with the highest log index.
    That backup and the archive files after it lead to the entry `covered`; None without a backup. If all nodes were
    lost, the entries after `covered` would be lost too. `ends` says where the files end that the journal may still be
    compared with. `other_writers` names the other incarnations of this cluster that have recently added files.
    """

    tip: int = 0
    newest: DatedBackup | None = None
    covered: int | None = None
    oldest: int | None = None  # the lowest log index of a backup: earlier archive files may be pruned
    oldest_useful: int | None = None  # the lowest log index of a backup at or after the journal's base
    suspect: tuple[str, ...] = ()  # one problem for each archive file whose contents differ from its name
    ends: frozenset[LogPoint] = frozenset()
    other_writers: tuple[str, ...] = ()
    scheduled: DatedBackup | None = None  # the latest backup that is not a manual one

    def with_entries(self, first_index: int, last_index: int) -> DirectoryContents:
        """Return the contents after adding an archive file with these entries."""
        covered = self.covered
        if covered is not None and first_index <= covered + 1:
            covered = max(covered, last_index)
        return replace(self, tip=max(self.tip, last_index), covered=covered)

    def with_backup(self, backup: DatedBackup) -> DirectoryContents:
        """Return the contents after adding a backup. The next listing finds the archive files that follow it."""
        return replace(self, newest=backup, scheduled=backup, covered=max(self.covered or 0, backup.index))

    @property
    def reaches_tip(self) -> bool:
        """Whether the newest backup and the archive files after it reach the last archived entry."""
        return self.covered is not None and self.covered >= self.tip


def find_archive_start(contents: DirectoryContents, begun: int | None, base_index: int) -> int | None:
    """The index after which this node continues the archive. None if its journal begins too late for that.

    The journal holds the entries after `base_index`. `begun` is the index after which this node has started the
    archive over before. If entries are missing in between, a full backup bridges the gap.
    """
    if contents.tip and contents.tip >= base_index:
        return contents.tip  # also if the first backup has overtaken the archive
    oldest = contents.oldest or 0
    if oldest >= base_index:
        return oldest
    starts = [index for index in (contents.oldest_useful, begun) if index is not None and index >= base_index]
    return min(starts, default=None)


def seconds_behind(index: int, applied_index: int, now_ms: int, stamp_after: Callable[[int], int | None]) -> float:
    """The age of the oldest applied entry after `index`; 0 if there is none.

    `stamp_after(index)` is the stamp of the first stamped entry after `index` that the journal holds, if there is one.
    """
    if index >= applied_index:
        return 0.0
    stamp_ms = stamp_after(index)
    return 0.0 if stamp_ms is None else max(0, now_ms - stamp_ms) / 1000
