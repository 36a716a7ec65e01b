"""Lists a directory of archive files and backups by incarnation, finds gaps, and reads the archived entries.

Archive files may overlap, since a replaced leader finishes the file that it is writing. Entries that two files hold
must be equal. Listing reads names and headers only, which needs no key and authenticates nothing.

A file is ours if it has an automatic name, or if it ends in `.backup` and begins like a Watchword file. Any other file
is merely not recognized, and fails nothing.
"""

import os
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from datastore.archive import ArchiveReader, parse_archive_name, read_archive
from datastore.backups.names import parse_backup_name
from datastore.backups.reading_again import reads_again_if_stale
from datastore.errors import (
    ArchiveGap,
    ArchivesDiffer,
    Damaged,
    DatastoreError,
    InsecurePermissions,
    NewerFormat,
    NotFound,
    StorageFailed,
)
from datastore.files import Files, read_file
from datastore.generations import parse_data_file_place
from datastore.header import MAGIC, Identity, header_of, incarnation_name
from datastore.segment import JournalEntry
from datastore.wrapping import KeyUnwrapper

BACKUP_SUFFIX = ".backup"


@dataclass(frozen=True, slots=True, order=True)
class ArchiveFile:
    """An archive file, as described by its name."""

    first_index: int
    last_index: int
    path: str


@dataclass(frozen=True, slots=True, order=True)
class BackupFile:
    """A backup, as described by its header."""

    index: int
    path: str
    key_ids: tuple[str, ...] = field(default=(), compare=False)


@dataclass(frozen=True, slots=True, order=True)
class Gap:
    """A range of entries that no archive file holds."""

    first_index: int
    last_index: int


@dataclass(frozen=True, slots=True)
class IncarnationFiles:
    """The files of one incarnation, in the order of the log. `prefix` is the beginning of the incarnation's id."""

    incarnation_counter: int
    prefix: str
    archives: tuple[ArchiveFile, ...] = ()
    backups: tuple[BackupFile, ...] = ()

    @property
    def name(self) -> str:
        return incarnation_name(self.incarnation_counter, self.prefix)

    def is_of(self, identity: Identity) -> bool:
        return self.name == identity.name

    def last_reachable_index(self, after_index: int) -> int:
        """Return the last index that the archives can restore from a state at `after_index`, up to the first gap."""
        return last_reachable_index(self.archives, after_index)


@dataclass(slots=True)
class _UnsortedFiles:
    archives: list[ArchiveFile] = field(default_factory=list)
    backups: list[BackupFile] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Listing:
    """The contents of a directory.

    `holdings` lists the oldest incarnation first. `unreadable` lists our backups that cannot be read, each with its
    error. `others` has the names of all that is neither a backup nor an archive file.
    """

    holdings: tuple[IncarnationFiles, ...]
    unreadable: tuple[tuple[str, DatastoreError], ...] = ()
    others: tuple[str, ...] = ()

    def files_of(self, identity: Identity) -> IncarnationFiles:
        """Return the files of that incarnation. The result is empty if the directory has none."""
        empty = IncarnationFiles(identity.incarnation_counter, identity.incarnation_id[:8])
        return next(
            (incarnation_files for incarnation_files in self.holdings if incarnation_files.is_of(identity)), empty
        )


def list_archives(files: Files, directory: str, identity: Identity) -> tuple[ArchiveFile, ...]:
    """The archive files of one incarnation. Reads names only."""
    incarnation = (identity.incarnation_counter, identity.incarnation_id[:8])
    archives = []
    for file_name in files.list(directory):
        name = parse_archive_name(file_name)
        if name is not None and name[:2] == incarnation:
            archives.append(ArchiveFile(name.first_index, name.last_index, os.path.join(directory, file_name)))
    return tuple(sorted(archives))


@reads_again_if_stale
def list_directory(files: Files, directory: str, cluster_id: str | None = None) -> Listing:
    """List all files by incarnation.

    With `cluster_id`, the backups of other clusters are left out. The names of archive files don't state the cluster.
    """
    by_incarnation: dict[tuple[int, str], _UnsortedFiles] = {}
    unreadable: list[tuple[str, DatastoreError]] = []
    others: list[str] = []
    for file_name in files.list(directory):
        path = os.path.join(directory, file_name)
        name = parse_archive_name(file_name)
        if name is not None:
            key = name.incarnation_counter, name.incarnation_prefix
            by_incarnation.setdefault(key, _UnsortedFiles()).archives.append(
                ArchiveFile(name.first_index, name.last_index, path)
            )
        elif file_name.endswith(BACKUP_SUFFIX):
            try:
                header = header_of(files, path)
                identity, index = parse_data_file_place(header, path)
            except NotFound:
                continue  # a node has removed it meanwhile
            except (Damaged, NewerFormat, InsecurePermissions, StorageFailed) as error:
                if parse_backup_name(file_name) or _begins_like_ours(files, path):
                    unreadable.append((path, error))
                else:
                    others.append(file_name)
                continue
            if cluster_id in (None, identity.cluster_id):
                key = identity.incarnation_counter, identity.incarnation_id[:8]
                by_incarnation.setdefault(key, _UnsortedFiles()).backups.append(BackupFile(index, path, header.kek_ids))
        else:
            others.append(file_name)
    holdings = (
        IncarnationFiles(
            counter, prefix, tuple(sorted(incarnation_files.archives)), tuple(sorted(incarnation_files.backups))
        )
        for (counter, prefix), incarnation_files in sorted(by_incarnation.items())
    )
    return Listing(tuple(holdings), tuple(unreadable), tuple(others))


def _begins_like_ours(files: Files, path: str) -> bool:
    try:
        return read_file(files, path, len(MAGIC)) == MAGIC
    except DatastoreError:
        return False


def last_reachable_index(archives: Sequence[ArchiveFile], after_index: int) -> int:
    """Return the last index that these archive files can restore from a state at `after_index`, up to the first gap."""
    reached = after_index
    for archive in archives:
        if archive.first_index > reached + 1:
            break
        reached = max(reached, archive.last_index)
    return reached


def find_gaps(archives: Sequence[ArchiveFile], after_index: int | None = None, to_index: int = 0) -> list[Gap]:
    """Return the gaps between sorted archive files, including any after `after_index` and up to `to_index`."""
    gaps = []
    reached = after_index
    for archive in archives:
        if reached is not None and archive.first_index > reached + 1:
            gaps.append(Gap(reached + 1, archive.first_index - 1))
        reached = max(reached or 0, archive.last_index)
    if reached is not None and to_index > reached:
        gaps.append(Gap(reached + 1, to_index))
    return gaps


def find_bridging_index(gap: Gap, backups: Sequence[BackupFile]) -> int | None:
    """Return the log index of the first backup that includes the gap's entries.

    Any point in time from that index on can be restored. Returns None if there is no such backup, in which case the
    changes in the gap are lost.
    """
    return min((backup.index for backup in backups if backup.index >= gap.last_index), default=None)


def read_entries(
    files: Files,
    archives: Sequence[ArchiveFile],
    keys: KeyUnwrapper,
    identity: Identity,
    after_index: int,
    on_file: Callable[[ArchiveReader], None] = lambda _reader: None,
) -> Iterator[JournalEntry]:
    """The entries after `after_index`, each once and in order, up to the last archived one.

    `on_file` is called at the end of each file. The reader's summary then has the running digest that a state with
    these entries must have. Raises ArchiveGap, ArchivesDiffer, and the errors of `read_archive`.
    """
    waiting = deque(sorted(archive for archive in archives if archive.last_index > after_index))
    expected = after_index + 1
    opened: list[ArchiveReader] = []  # a year's archive has more files than a process may keep open
    try:
        active: list[_Cursor] = []
        while waiting or active:
            while waiting and waiting[0].first_index <= expected:
                opened.append(read_archive(files, waiting[0].path, keys, identity))
                active.append(_Cursor(opened[-1], waiting.popleft(), expected))
            if not active:
                directory = os.path.dirname(waiting[0].path)
                raise ArchiveGap(directory, expected, waiting[0].first_index - 1)
            entry = active[0].entry
            for other in active[1:]:
                if other.entry != entry:
                    raise ArchivesDiffer(active[0].path, other.path, expected)
            yield entry
            expected += 1
            for cursor in active:
                if not cursor.advance():
                    on_file(cursor.reader)
                    opened.remove(cursor.reader)
                    cursor.reader.close()
            active = [cursor for cursor in active if not cursor.ended]
    finally:
        for reader in opened:
            reader.close()


class _Cursor:
    """A read position in an archive file that contains the current entry."""

    def __init__(self, reader: ArchiveReader, archive: ArchiveFile, expected: int) -> None:
        if (reader.first_index, reader.last_index) != (archive.first_index, archive.last_index):
            raise Damaged(archive.path, 0, "its name and its contents state different entries")
        self.reader = reader
        self.path = archive.path
        self.ended = False
        self._entries = reader.entries()
        self.entry = next(self._entries)
        while self.entry.index < expected:
            self.entry = next(self._entries)

    def advance(self) -> bool:
        """Moves to the next entry. False at the end of the file, which has been checked then."""
        next_entry = next(self._entries, None)
        if next_entry is None:
            self.ended = True
            return False
        self.entry = next_entry
        return True
