"""Finds the intact files in the backup folder. It blocks on the disk.

Each file is authenticated to its end when this process first sees it, and again when it has changed. Of a file under a
former key, only the header can be checked, and a backup's recorded checksum.
"""

import os
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

import msgpack

from cluster.node.backup.file_cache import FileCache
from cluster.node.backup.log_positions import UNREADABLE, read_archive_points, read_backup_points
from cluster.node.backup.periods import IntactFile, spans_of
from cluster.state.apply import State
from cluster.state.members.origins import origins_of
from cluster.state.members.records import Span
from datastore.archive import KIND_ARCHIVE
from datastore.backups.listing import ArchiveFile, BackupFile, IncarnationFiles, list_directory
from datastore.backups.names import parse_backup_name
from datastore.backups.reading_again import reads_again_if_stale
from datastore.backups.verification_record import read_record, sha256_of
from datastore.datafile import Pause, iterate_with_pauses, no_pause
from datastore.errors import Damaged, NewerFormat, StorageFailed, WrongKey
from datastore.files import Files
from datastore.header import Header, header_of, incarnation_name
from datastore.sealed import SealedReader
from datastore.wrapping import KeyUnwrapper

NAME_PRECISION_MS = 1000


@dataclass(frozen=True, slots=True)
class CheckedFiles:
    """The result of an inventory. `damaged` has the paths of the files that are not intact.

    `damaged_backups` has those of the backups among them, and of backups without a readable header.
    """

    intact: tuple[IntactFile, ...]
    damaged: frozenset[str]
    spans: tuple[Span, ...]
    tips: dict[int, int]  # the last entry that an archive file is named for, by incarnation
    damaged_backups: frozenset[str] = frozenset()


def list_lineage(state: State) -> set[str]:
    """The names of the state's incarnation, and of those that have led to it."""
    names = {incarnation_name(each.from_counter, each.from_incarnation) for each in origins_of(state).values()}
    return names | {incarnation_name(state.identity.incarnation_counter, state.identity.incarnation_id)}


class Inventory:
    """Checks one cluster's files in a folder. Each thread needs its own, but they can share their `verdicts`.

    `on_backup_read` gets the path of each backup that was read, and whether that is intact.
    """

    def __init__(
        self,
        files: Files,
        path: str,
        cluster_id: str,
        keys: Callable[[], KeyUnwrapper],
        pause: Pause = no_pause,
        verdicts: FileCache[IntactFile | None] | None = None,
        on_backup_read: Callable[[str, bool], None] = lambda _path, _is_intact: None,
    ) -> None:
        self.files = files
        self.path = path
        self.cluster_id = cluster_id
        self._keys = keys
        self._pause = pause
        self._verdicts = verdicts or FileCache[IntactFile | None](files)
        self._on_backup_read = on_backup_read
        self._ends = FileCache[int | None](files)

    @reads_again_if_stale
    def check_files(self, incarnations: Collection[str] | None, again: str = "") -> CheckedFiles:
        """Check the files of these incarnations, or of all. The file at `again` is read even if it seems unchanged.

        Raises DatastoreError, also if a file is merged or pruned meanwhile.
        """
        verdicts: dict[str, IntactFile | None] = {}
        listing = list_directory(self.files, self.path, self.cluster_id)
        holdings = [each for each in listing.holdings if incarnations is None or each.name in incarnations]
        for incarnation_files in holdings:
            for path, check in iterate_with_pauses(self._list_checks(incarnation_files), self._pause):
                verdicts[path] = None
                with suppress(StorageFailed):  # that is not remembered, since it may pass
                    verdicts[path] = self._verdicts.get_or_read(path, check, again=path == again)
        self.files.list(self.path)  # a share that has failed meanwhile says nothing about its files
        self._verdicts.forget_all_except(verdicts)
        self._ends.forget_all_except(verdicts)
        intact = tuple(filter(None, verdicts.values()))
        spans = spans_of(intact, lambda file: self._ends.get_or_read(file.path, partial(self._read_end_ms, file)))
        tips = {}
        for incarnation_files in holdings:
            tips[incarnation_files.incarnation_counter] = max(
                (archive.last_index for archive in incarnation_files.archives), default=0
            )
        damaged = frozenset(path for path, verdict in verdicts.items() if verdict is None)
        suspects = (*damaged, *(path for path, _ in listing.unreadable))
        return CheckedFiles(intact, damaged, tuple(spans), tips, frozenset(filter(self._is_own_backup, suspects)))

    def _is_own_backup(self, path: str) -> bool:
        name = parse_backup_name(os.path.basename(path))
        return name is not None and self.cluster_id.startswith(name.cluster_prefix)

    def _list_checks(
        self, incarnation_files: IncarnationFiles
    ) -> Iterator[tuple[str, Callable[[], IntactFile | None]]]:
        """Yield each file's path, with the function that checks it.

        Backups that the operator has named don't count, since they are the operator's to delete.
        """
        for archive in incarnation_files.archives:
            yield archive.path, partial(self._check_archive, incarnation_files, archive)
        for backup in incarnation_files.backups:
            if name := parse_backup_name(os.path.basename(backup.path)):
                yield (
                    backup.path,
                    partial(self._check_backup, incarnation_files, backup, name.created_ms + NAME_PRECISION_MS),
                )

    def _check_archive(self, incarnation_files: IncarnationFiles, archive: ArchiveFile) -> IntactFile | None:
        header, is_checked = self.check(archive.path)
        place = (archive.first_index, archive.last_index)
        if (
            header
            and incarnation_files.is_of(header.identity)
            and (header.kind, header.attributes) == (KIND_ARCHIVE, msgpack.packb(place))
        ):
            return IntactFile(
                incarnation_files.incarnation_counter, *place, archive.path, header.kek_ids, is_checked=is_checked
            )
        return None

    def _check_backup(self, incarnation_files: IncarnationFiles, backup: BackupFile, at_ms: int) -> IntactFile | None:
        header, is_checked = self.check(backup.path)
        self._on_backup_read(backup.path, header is not None)
        if header is None:
            return None
        with suppress(*UNREADABLE):  # its writer's clock may have been behind the leader's
            at_ms = max(at_ms, read_backup_points(self.files, backup.path, self._keys(), None).end.stamp_ms or 0)
        return IntactFile(
            incarnation_files.incarnation_counter,
            backup.index,
            backup.index,
            backup.path,
            backup.key_ids,
            at_ms,
            is_checked,
        )

    def check(self, path: str) -> tuple[Header | None, bool]:
        """Read a file. Returns its header unless it is damaged, and whether all of it is known to be intact."""
        self.files.forget_cached(path)
        try:
            header = header_of(self.files, path)
            with SealedReader(self.files, path, self._keys(), None, header.kind, header.schema) as reader:
                for _ in reader.chunks():
                    self._pause()
        except WrongKey:
            if (record := read_record(self.files, path)) is None:
                return header, False
            if record.sha256 != sha256_of(self.files, path, self._pause):
                return None, False
        except Damaged, NewerFormat:
            return None, False
        return header, True

    def _read_end_ms(self, file: IntactFile) -> int | None:
        archive = ArchiveFile(file.first_index, file.last_index, file.path)
        with suppress(*UNREADABLE):
            points = read_archive_points(self.files, archive, self._keys(), None, self._pause).points
            return max((each.stamp_ms for each in points if each.stamp_ms), default=None)
        return None
