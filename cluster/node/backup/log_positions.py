"""What a backup or an archive file proves about the log that it came from, and whether two such logs are the same.

Entry numbers alone can't tell. After all nodes were reverted to snapshots, or in a running copy of the cluster, the
same incarnation gives the same numbers to other entries.
"""

from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

import msgspec

from cluster.raft.entries import stamp_of
from cluster.raft.errors import FrameRefused
from cluster.state.members.records import ORIGINS, Origin
from datastore.archive import read_archive
from datastore.backups.listing import ArchiveFile
from datastore.datafile import Pause, iterate_with_pauses, no_pause, read_data_file
from datastore.errors import Damaged, ForeignFile, InsecurePermissions, NewerFormat, StorageFailed, WrongKey
from datastore.files import Files
from datastore.header import Identity
from datastore.segment import JournalEntry
from datastore.wrapping import KeyUnwrapper

ENTRIES_AT_EACH_END: Final = 16  # of an archive file; these become its points
# The errors of a single file that exists.
UNREADABLE: Final = (Damaged, ForeignFile, InsecurePermissions, NewerFormat, StorageFailed, WrongKey)
_index_of: Final = attrgetter("index")


@dataclass(frozen=True, slots=True)
class LogPoint:
    """What is known about a log after one entry. The stamp is that of the last entry that has one."""

    index: int
    term: int
    stamp_ms: int | None
    digest: bytes | None = None

    def contradicts(self, other: LogPoint) -> bool:
        """Whether no log can have both points. In one log, terms and stamps never go back."""
        first, second = (self, other) if self.index <= other.index else (other, self)
        gap_ms = 0 if first.stamp_ms is None or second.stamp_ms is None else second.stamp_ms - first.stamp_ms
        if first.index < second.index:
            return first.term > second.term or gap_ms < 0
        digests_differ = None not in (first.digest, second.digest) and first.digest != second.digest
        return digests_differ or first.term != second.term or gap_ms != 0


@dataclass(frozen=True, slots=True)
class LogFile:
    """An authentic backup or archive file. `points` are in the order of the log, and the last one has a digest."""

    path: str
    points: tuple[LogPoint, ...]
    is_backup: bool

    @property
    def end(self) -> LogPoint:
        return self.points[-1]


def read_backup_points(files: Files, path: str, keys: KeyUnwrapper, identity: Identity | None) -> LogFile:
    """Read where a backup ends in the log, from the beginning of the file alone. Raises DatastoreError."""
    with read_data_file(files, path, keys, identity) as reader:
        position = reader.position
    return LogFile(
        path, (LogPoint(position.index, position.term, position.stamp_ms, position.running_digest),), is_backup=True
    )


def read_archive_points(
    files: Files, archive: ArchiveFile, keys: KeyUnwrapper, identity: Identity | None, pause: Pause = no_pause
) -> LogFile:
    """Read a whole archive file, and return the points at both of its ends.

    Raises DatastoreError, also if the file is not what its name says.
    """
    with read_archive(files, archive.path, keys, identity) as reader:
        if (reader.first_index, reader.last_index) != (archive.first_index, archive.last_index):
            raise Damaged(archive.path, 0, "its name and its contents state different entries")
        first: list[JournalEntry] = []
        last: deque[JournalEntry] = deque(maxlen=ENTRIES_AT_EACH_END)
        for entry in iterate_with_pauses(reader.entries(), pause):
            if len(first) < ENTRIES_AT_EACH_END:
                first.append(entry)
            else:
                last.append(entry)
        digest = reader.summary.running_digest
    *points, end = points_of([*first, *last])
    return LogFile(archive.path, (*points, LogPoint(end.index, end.term, end.stamp_ms, digest)), is_backup=False)


def read_origins(files: Files, backup_paths: Iterable[str], keys: KeyUnwrapper) -> dict[int, Origin]:
    """The restores and failovers that the first intact backup records. Stored by 0.4.0: it records none."""
    for path in backup_paths:
        with suppress(*UNREADABLE, msgspec.DecodeError), read_data_file(files, path, keys, None) as reader:
            origins = ((key, packed) for table, key, packed in reader.records() if table == ORIGINS.name)
            return {int.from_bytes(key, "big"): ORIGINS.decode(packed) for key, packed in origins}
    return {}


def points_of(entries: Iterable[JournalEntry]) -> list[LogPoint]:
    """A point for each entry. A leader's first entry has no stamp, and keeps that of the entry right before it."""
    points: list[LogPoint] = []
    for entry in entries:
        try:
            stamp_ms = stamp_of(entry.data)
            if stamp_ms is None and points and points[-1].index == entry.index - 1:
                stamp_ms = points[-1].stamp_ms
        except FrameRefused:  # a later release has written it
            stamp_ms = None
        points.append(LogPoint(entry.index, entry.term, stamp_ms))
    return points


class ConsistentPoints:
    """Points that don't contradict each other."""

    def __init__(self) -> None:
        self._points: list[LogPoint] = []

    def admits(self, point: LogPoint) -> bool:
        """Whether the point agrees with all others. They are in order, so its neighbors are enough to compare."""
        first = bisect_left(self._points, point.index, key=_index_of)
        last = bisect_right(self._points, point.index, key=_index_of)
        return not any(point.contradicts(each) for each in self._points[max(0, first - 1) : last + 1])

    def add(self, piece: LogFile) -> bool:
        """Add the file's points, unless one of them contradicts those here. Returns whether they were added."""
        if not all(map(self.admits, piece.points)):
            return False
        for point in piece.points:
            self._points.insert(bisect_right(self._points, point.index, key=_index_of), point)
        return True
