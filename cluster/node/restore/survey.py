"""Finds the histories in a folder of backups and archive files. It reads no more than is needed to choose one."""

import os
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from cluster.node.backup.log_positions import UNREADABLE, LogFile, read_archive_points, read_backup_points, read_origins
from cluster.node.histories.choosing import NO_CHOICE, HistorySelector, find_last_by_name
from cluster.node.histories.history import History, histories_of
from datastore.backups.listing import ArchiveFile, IncarnationFiles
from datastore.backups.names import parse_backup_name
from datastore.errors import WrongKey
from datastore.files import Files
from datastore.header import Identity, header_of
from datastore.wrapping import KeyUnwrapper


def survey(
    files: Files, holdings: Iterable[IncarnationFiles], keys: KeyUnwrapper, choice: HistorySelector = NO_CHOICE
) -> dict[History, IncarnationFiles]:
    """The histories, each with its files. A file that can't be read stays with all histories of its incarnation."""
    histories: dict[History, IncarnationFiles] = {}
    for incarnation_files in holdings:
        histories |= _IncarnationSurvey(files, incarnation_files, keys).find_histories(choice)
    return histories


@dataclass(slots=True)
class _IncarnationSurvey:
    """Reads the files of one incarnation. `has_other_key`: one of them was sealed under another key."""

    files: Files
    holding: IncarnationFiles
    keys: KeyUnwrapper
    has_other_key: bool = False

    def find_histories(self, choice: HistorySelector) -> dict[History, IncarnationFiles]:
        """Divide the files into histories. The whole archive is read only if a few files show more than one."""
        incarnation_files = self.holding
        identity = self._read_identity()
        backups = self._read_each_file(
            partial(read_backup_points, self.files, backup.path, self.keys, identity)
            for backup in incarnation_files.backups
        )
        from_index = min((each.end.index for each in backups[-2:]), default=0)
        pieces = backups + self._read_archives(
            _select_archives_to_compare(incarnation_files.archives, from_index), identity
        )
        opened = {each.path for each in backups}
        named = []  # the index and the date of the other backups, according to their names
        for backup in incarnation_files.backups:
            name = parse_backup_name(os.path.basename(backup.path))
            if backup.path not in opened and name is not None:
                named.append((name.index, name.created_ms))
        written_ms = None
        if last_named := find_last_by_name(named, choice):
            last_index, last_ms = last_named
            if all(piece.end.index < last_index for piece in pieces):
                written_ms = last_ms
        known = History(
            identity.cluster_id if identity else "",
            incarnation_files.incarnation_counter,
            incarnation_files.prefix,
            min((at_ms for _, at_ms in named), default=None),
            written_ms,
            read_origins(self.files, (each.path for each in backups), self.keys)
            if incarnation_files.incarnation_counter > 1
            else {},
            needs_key=self.has_other_key and not pieces,
        )
        histories = histories_of(known, pieces)
        if len(histories) == 1:
            return {histories[0]: incarnation_files}
        pieces = backups + self._read_archives(incarnation_files.archives, identity)
        return {each: self._files_of(each, pieces) for each in histories_of(known, pieces)}

    def _read_identity(self) -> Identity | None:
        """The identity in the first header that agrees with the names."""
        paths = [backup.path for backup in self.holding.backups] + [archive.path for archive in self.holding.archives]
        for path in paths:
            with suppress(*UNREADABLE):
                identity = header_of(self.files, path).identity
                if self.holding.is_of(identity):
                    return identity
        return None

    def _read_archives(self, archives: Iterable[ArchiveFile], identity: Identity | None) -> list[LogFile]:
        if identity is None:
            return []
        return self._read_each_file(
            partial(read_archive_points, self.files, each, self.keys, identity) for each in archives
        )

    def _read_each_file(self, readers: Iterable[Callable[[], LogFile]]) -> list[LogFile]:
        pieces = []
        for read in readers:
            try:
                pieces.append(read())
            except UNREADABLE as error:
                self.has_other_key |= isinstance(error, WrongKey)
        return pieces

    def _files_of(self, history: History, pieces: Sequence[LogFile]) -> IncarnationFiles:
        foreign = {each.path for each in pieces} - {each.path for each in history.pieces}
        return replace(
            self.holding,
            archives=tuple(each for each in self.holding.archives if each.path not in foreign),
            backups=tuple(each for each in self.holding.backups if each.path not in foreign),
        )


def _select_archives_to_compare(archives: Sequence[ArchiveFile], from_index: int) -> list[ArchiveFile]:
    """Select the files in which a second history would show, so that a restore need not read the whole archive.

    These are the files with entries from `from_index` on, and all files that have an entry number in common with
    another one. `archives` must be sorted.
    """
    selected = set()
    furthest = None
    for archive in archives:
        if furthest is not None and archive.first_index <= furthest.last_index:
            selected |= {furthest, archive}
        if archive.last_index >= from_index:
            selected.add(archive)
        if furthest is None or archive.last_index > furthest.last_index:
            furthest = archive
    return sorted(selected)
