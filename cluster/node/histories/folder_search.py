"""Finds the other incarnations that were in use after a node's own had begun, in its backup folder.

It blocks on the disk. Only files that the node's keys open count as a use. Most folders have no other incarnation with
later entries, and then one file of each is read, once.
"""

from bisect import bisect_right
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, NamedTuple

import msgspec

from cluster.node.backup.file_cache import FileCache
from cluster.node.backup.log_positions import UNREADABLE, LogFile, read_archive_points, read_backup_points, read_origins
from cluster.node.histories.history import History, name_parent
from cluster.node.histories.line import Relation, relate
from cluster.node.histories.use import list_connector_clients, list_uses_in_backup, list_uses_in_log
from cluster.state.apply import State
from cluster.state.core import features
from cluster.state.genesis import UNFILLED_INDEX
from cluster.state.members import failovers
from cluster.state.members.origins import origins_of
from cluster.state.members.records import Origin
from datastore.archive import parse_archive_name, read_archive
from datastore.backups.listing import ArchiveFile, BackupFile, IncarnationFiles, list_directory
from datastore.backups.names import parse_backup_name
from datastore.backups.reading_again import reads_again_if_stale
from datastore.datafile import Pause, iterate_with_pauses, no_pause, read_data_file
from datastore.errors import NotFound, StorageFailed
from datastore.files import Files
from datastore.header import Identity, header_of
from datastore.wrapping import KeyUnwrapper

SEARCHED_MAX: Final = 32  # the incarnations with the highest numbers
_STILL_RUNNING_MS: Final = 2**62


class Question(NamedTuple):
    """What the search needs from the node's state, which only the event loop may read.

    `since_ms` is when this incarnation began, or the earlier restore whose notice it sends. `restored_from` names the
    incarnation that this restore has continued.
    """

    origins: Mapping[int, Origin]
    since_ms: int
    restored_from: str
    connectors: frozenset[str]

    @classmethod
    def from_state(cls, state: State) -> Question | None:
        """None if the cluster's version has no use for the answer, or if the node has not received its state yet."""
        if state.identity.command_version < features.OTHER_USES or state.position.index == UNFILLED_INDEX:
            return None
        origins = origins_of(state)
        restore = failovers.find_restore(state)
        origin = origins.get(restore.counter if restore else state.identity.incarnation_counter)
        if origin is None:
            return cls(origins, 0, "", list_connector_clients(state))
        return cls(origins, origin.at_ms, name_parent(origin), list_connector_clients(state))


class FirstUse(NamedTuple):
    """Another incarnation's first use that the node lacks. `began_ms` is 0 if no file says when that one began."""

    incarnation: str
    began_ms: int
    used_ms: int


@dataclass(frozen=True, slots=True)
class OtherUses:
    """`is_complete`: the folder has files of the restored incarnation, and no later file that can't be read."""

    uses: tuple[FirstUse, ...] = ()
    is_complete: bool = False


class FolderSearch:
    """Use it from one thread. It remembers what it has read."""

    def __init__(self, files: Files, path: str, identity: Identity, keys: Callable[[], KeyUnwrapper]) -> None:
        self._files = files
        self._path = path
        self._identity = identity
        self._keys = keys
        self._pause: Pause = no_pause
        self._ends = FileCache[LogFile](files)
        self._uses = FileCache[int | None](files)
        self._origins: dict[str, dict[int, Origin]] = {}
        self._first_uses: dict[str, FirstUse] = {}
        self._has_unreadable = False
        self._last: tuple[frozenset[str], OtherUses] | None = None

    @reads_again_if_stale
    def search(self, question: Question, pause: Pause = no_pause) -> OtherUses:
        """Raises DatastoreError if the folder can't be listed."""
        names = frozenset(filter(self._may_be_of_another, self._files.list(self._path)))
        if self._last is not None and self._last[0] == names:
            return self._last[1]
        self._pause = pause
        self._has_unreadable = False
        self._last = None
        holdings = list_directory(self._files, self._path, self._identity.cluster_id).holdings
        others = [each for each in holdings if not each.is_of(self._identity)]
        uses = [self._find_first_use(each, question) for each in others[-SEARCHED_MAX:]]
        has_parent = any(each.name == question.restored_from for each in others)
        found = OtherUses(tuple(filter(None, uses)), has_parent and not self._has_unreadable)
        for cache in (self._ends, self._uses):
            cache.forget_all_except(file.path for each in others for file in _list_files(each))
        if not self._has_unreadable:  # otherwise the next search tries again
            self._last = names, found
        return found

    def _may_be_of_another(self, name: str) -> bool:
        if parse_archive_name(name):
            return not name.startswith(f"{self._identity.name}-")
        backup = parse_backup_name(name)
        return backup is not None and backup.incarnation_counter != self._identity.incarnation_counter

    def _find_first_use(self, holding: IncarnationFiles, question: Question) -> FirstUse | None:
        if holding.name in self._first_uses:
            return self._first_uses[holding.name]
        if not self._is_of_this_cluster(holding):
            return None
        last_archives = sorted(holding.archives, key=lambda each: each.last_index)[-1:]
        written_ms = max((*map(self._read_end_ms, holding.backups[-1:]), *map(self._read_end_ms, last_archives)))
        if written_ms <= question.since_ms:
            return None
        origins = self._read_origins(holding, question)
        origin = origins.get(holding.incarnation_counter)
        began_ms = origin.at_ms if origin else 0
        other = History(
            self._identity.cluster_id, holding.incarnation_counter, holding.prefix, began_ms, written_ms, origins
        )
        if relate(self._describe_own_history(question), other) is Relation.AHEAD:
            return None  # this incarnation continues that one, so it is the past, or a failover has fenced it
        used_ms = self._read_first_use(holding, question._replace(since_ms=max(question.since_ms, began_ms)))
        if used_ms is None:
            return None
        self._first_uses[holding.name] = FirstUse(holding.name, began_ms, used_ms)
        return self._first_uses[holding.name]

    def _describe_own_history(self, question: Question) -> History:
        own = self._identity
        history = History(own.cluster_id, own.incarnation_counter, own.incarnation_id[:8], origins=question.origins)
        return replace(history, began_ms=history.origin.at_ms if history.origin else 0, written_ms=_STILL_RUNNING_MS)

    def _is_of_this_cluster(self, holding: IncarnationFiles) -> bool:
        """Only backups were selected by their cluster, since the names of archive files don't state it."""
        if holding.backups:
            return True
        with suppress(NotFound, *UNREADABLE):
            return header_of(self._files, holding.archives[-1].path).identity.cluster_id == self._identity.cluster_id
        return False

    def _read_origins(self, holding: IncarnationFiles, question: Question) -> dict[int, Origin]:
        counter = holding.incarnation_counter
        if any(name_parent(each) == holding.name for each in question.origins.values()):
            return {number: each for number, each in question.origins.items() if number <= counter}
        if not self._origins.get(holding.name):
            backups = (each.path for each in holding.backups)
            self._origins[holding.name] = read_origins(self._files, backups, self._keys())
        return self._origins[holding.name]

    def _read_first_use(self, holding: IncarnationFiles, question: Question) -> int | None:
        """The archive may begin late, or have been pruned, so the first and the last backup count too."""
        backups = holding.backups[bisect_right(holding.backups, question.since_ms, key=self._read_end_ms) :]
        archives = holding.archives[bisect_right(holding.archives, question.since_ms, key=self._read_end_ms) :]
        in_archive = next(filter(None, (self._read_use(each, question) for each in archives)), None)
        in_first_backup = self._read_use(backups[0], question) if backups else None
        used_ms = min(filter(None, (in_archive, in_first_backup)), default=None)
        return self._read_use(backups[-1], question) if used_ms is None and backups else used_ms

    def _read_end_ms(self, file: ArchiveFile | BackupFile) -> int:
        """The time of the file's last entry. For an unreadable file, it is the time of its last modification."""
        if isinstance(file, ArchiveFile):
            read = partial(read_archive_points, self._files, file, self._keys(), None, self._pause)
        else:
            read = partial(read_backup_points, self._files, file.path, self._keys(), None)
        with suppress(NotFound, *UNREADABLE):
            return self._ends.get_or_read(file.path, read).end.stamp_ms or self._read_modified_ms(file.path)
        return self._read_modified_ms(file.path)

    def _read_modified_ms(self, path: str) -> int:
        with suppress(StorageFailed):
            if version := self._files.read_version(path):
                return version.modified_ns // 1_000_000
        return _STILL_RUNNING_MS - 1

    def _read_use(self, file: ArchiveFile | BackupFile, question: Question) -> int | None:
        try:
            return self._uses.get_or_read(file.path, partial(self._read_use_in_file, file, question))
        except (NotFound, msgspec.DecodeError, *UNREADABLE):
            self._has_unreadable = True
            return None

    def _read_use_in_file(self, file: ArchiveFile | BackupFile, question: Question) -> int | None:
        """Read to the end, since only that shows that the file is intact."""
        if isinstance(file, ArchiveFile):
            with read_archive(self._files, file.path, self._keys(), None) as archive:
                if archive.identity.cluster_id != self._identity.cluster_id or archive.identity == self._identity:
                    return None
                entries = iterate_with_pauses(archive.entries(), self._pause)
                return min(list_uses_in_log(entries, question.since_ms, question.connectors), default=None)
        with read_data_file(self._files, file.path, self._keys(), None) as backup:
            records = iterate_with_pauses(backup.records(), self._pause)
            return min(list_uses_in_backup(records, question.since_ms), default=None)


def _list_files(holding: IncarnationFiles) -> tuple[ArchiveFile | BackupFile, ...]:
    return *holding.archives, *holding.backups
