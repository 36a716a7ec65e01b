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

from cluster.node.backup.file_cache import Readings
from cluster.node.backup.log_positions import UNREADABLE, archive_piece, backup_piece
from cluster.node.backup.periods import Intact, spans_of
from cluster.state.members.records import Span
from datastore.archive import KIND_ARCHIVE
from datastore.backups.listing import ArchiveFile, BackupFile, IncarnationFiles, list_directory
from datastore.backups.names import parse_backup_name
from datastore.backups.verification_record import read_record, sha256_of
from datastore.datafile import Pause, paced
from datastore.errors import Damaged, NewerFormat, StorageFailed, WrongKey
from datastore.files import Files
from datastore.header import Header, header_of
from datastore.sealed import SealedReader
from datastore.wrapping import Opens

NAME_PRECISION_MS = 1000


@dataclass(frozen=True, slots=True)
class CheckedFiles:
    intact: tuple[Intact, ...]
    damaged: frozenset[str]
    spans: tuple[Span, ...]
    tips: dict[int, int]  # the last entry that an archive file is named for, by incarnation


class Inventory:
    def __init__(self, files: Files, path: str, cluster_id: str, keys: Callable[[], Opens], pause: Pause) -> None:
        self._files, self._path, self._cluster_id, self._keys, self._pause = files, path, cluster_id, keys, pause
        self._verdicts, self._ends = Readings[Intact | None](files), Readings[int | None](files)

    def take(self, incarnations: Collection[str]) -> CheckedFiles:
        """The files of these incarnations. Raises DatastoreError, also if one is merged or pruned meanwhile."""
        found: dict[str, Intact | None] = {}
        listed = list_directory(self._files, self._path, self._cluster_id).holdings
        holdings = [each for each in listed if each.name in incarnations]
        for holding in holdings:
            for path, check in paced(self._checks(holding), self._pause):
                found[path] = None
                with suppress(StorageFailed):  # that is not remembered, since it may pass
                    found[path] = self._verdicts.of(path, check)
        self._files.list(self._path)  # a share that has failed meanwhile says nothing about its files
        self._verdicts.keep(found)
        self._ends.keep(found)
        intact = tuple(filter(None, found.values()))
        spans = spans_of(intact, lambda file: self._ends.of(file.path, partial(self._end_ms, file)))
        tips = {each.incarnation_counter: max((it.last_index for it in each.archives), default=0) for each in holdings}
        return CheckedFiles(intact, frozenset(path for path, each in found.items() if each is None), tuple(spans), tips)

    def _checks(self, holding: IncarnationFiles) -> Iterator[tuple[str, Callable[[], Intact | None]]]:
        """Backups that the operator has named don't count, since they are the operator's to delete."""
        for archive in holding.archives:
            yield archive.path, partial(self._archive, holding, archive)
        for backup in holding.backups:
            if name := parse_backup_name(os.path.basename(backup.path)):
                yield backup.path, partial(self._backup, holding, backup, name.created_ms + NAME_PRECISION_MS)

    def _archive(self, holding: IncarnationFiles, archive: ArchiveFile) -> Intact | None:
        header, place = self._header_if_intact(archive.path), (archive.first_index, archive.last_index)
        if (
            header
            and holding.is_of(header.identity)
            and (header.kind, header.attributes) == (KIND_ARCHIVE, msgpack.packb(place))
        ):
            return Intact(holding.incarnation_counter, *place, archive.path, header.kek_ids)
        return None

    def _backup(self, holding: IncarnationFiles, backup: BackupFile, at_ms: int) -> Intact | None:
        if self._header_if_intact(backup.path) is None:
            return None
        with suppress(*UNREADABLE):  # its writer's clock may have been behind the leader's
            at_ms = max(at_ms, backup_piece(self._files, backup.path, self._keys(), None).end.stamp_ms or 0)
        return Intact(holding.incarnation_counter, backup.index, backup.index, backup.path, backup.key_ids, at_ms)

    def _header_if_intact(self, path: str) -> Header | None:
        self._files.forget_cached(path)
        try:
            header = header_of(self._files, path)
            with SealedReader(self._files, path, self._keys(), None, header.kind, header.schema) as reader:
                for _ in reader.chunks():
                    self._pause()
        except WrongKey:
            record = read_record(self._files, path)
            return header if record is None or record.sha256 == sha256_of(self._files, path, self._pause) else None
        except (Damaged, NewerFormat):
            return None
        return header

    def _end_ms(self, file: Intact) -> int | None:
        archive = ArchiveFile(file.first_index, file.last_index, file.path)
        with suppress(*UNREADABLE):
            points = archive_piece(self._files, archive, self._keys(), None, self._pause).points
            return max((each.stamp_ms for each in points if each.stamp_ms), default=None)
        return None
