"""The directory of archive files and backups: lists, writes, prunes and merges them, in worker threads.

The directory may hang, be full, or be missing. Every file is written under a temporary name, synced and read back
before it gets its own name. A crash leaves at most a temporary file, which the same member removes after its next
start. Any number of nodes may share a directory: they write committed entries only, so their files agree.
"""

import errno
import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import astuple, dataclass, replace
from functools import partial
from typing import Final

from cluster.node.backup.directory_contents import DirectoryContents
from cluster.node.backup.file_cache import FileCache
from cluster.node.backup.file_check import check_snapshot
from cluster.node.backup.idle_entries import WAIT_MS
from cluster.node.backup.inventory import Inventory
from cluster.node.backup.log_positions import UNREADABLE, LogPoint, read_archive_points, read_backup_points
from cluster.node.backup.periods import IntactFile
from cluster.node.backup.pruning import NodeFacts, delete_planned, plan_folder
from cluster.node.storage.state_file import size_of, write_snapshot
from cluster.raft.entries import NO_OP, stamp_of
from cluster.state.apply import Snapshot
from datastore.archive import SUFFIX as ARCHIVE_SUFFIX
from datastore.archive import (
    ArchiveReader,
    ArchiveSummary,
    archive_name,
    parse_archive_name,
    read_archive,
    write_archive,
)
from datastore.backups.listing import BACKUP_SUFFIX, ArchiveFile, last_reachable_index, list_archives, read_entries
from datastore.backups.names import backup_name, parse_backup_name
from datastore.backups.reading_again import reads_again_if_stale
from datastore.backups.retention import DatedBackup, KeepNumbers
from datastore.backups.verification_record import (
    TAKEOVERS_MAX,
    IncarnationChange,
    VerificationRecord,
    mark_record,
    read_record,
    sha256_of,
    write_record,
)
from datastore.datafile import Pause, iterate_with_pauses, no_pause
from datastore.errors import (
    ArchivesDiffer,
    Damaged,
    DatastoreError,
    InsecurePermissions,
    NewerFormat,
    NotFound,
    StorageFailed,
    WrongKey,
)
from datastore.files import Files
from datastore.generations import data_file_place
from datastore.header import Identity, header_of, incarnation_name
from datastore.keys import new_data_key
from datastore.segment import JournalEntry
from datastore.wrapping import KeyRing

TEMPORARY_SUFFIX: Final = ".tmp"
# Small archive files are merged into larger ones once an hour, so that a listing stays short.
SMALL_BYTES: Final = 1 << 20
MERGED_BYTES_MAX: Final = 16 << 20
MERGED_FILES_MIN: Final = 16
LATEST_NOT_MERGED: Final = 4  # another node may still be listing or writing the latest files
UNIQUE_BYTES: Final = 4
CLOCK_DIFFERENCE_MS_MAX: Final = 300_000  # between nodes that share a directory
OTHER_WRITER_MS: Final = WAIT_MS + 300_000  # an idle cluster adds an archive file within this time


@dataclass(frozen=True, slots=True)
class PruningResult:
    """The numbers of removed files. If an unreadable backup prevented archive pruning, `held_up` is its error."""

    backups: int
    archives: int
    held_up: DatastoreError | None = None


@dataclass(frozen=True, slots=True)
class MergeResult:
    """How many files were merged into larger ones. `damage`: the first archive file that is damaged."""

    files: int
    damage: DatastoreError | None = None


class BackupDirectory:
    """The directory of backups and archive files. Every method blocks on the disk.

    `keys` returns the node's current key ring, and `pause` lets other threads run. Two threads may use this object, one
    for archive files and one for full backups. They never write the same file.
    """

    def __init__(
        self,
        files: Files,
        path: str,
        identity: Identity,
        member_id: str,
        *,
        keys: Callable[[], KeyRing],
        random: Callable[[int], bytes],
        wall_ms: Callable[[], int],
        pause: Callable[[], None] = lambda: None,
    ) -> None:
        self.path = path
        self.member_id = member_id
        self._files = files
        self._identity = identity
        self._keys = keys
        self._random = random
        self._wall_ms = wall_ms
        self._pause = pause
        self._removed_temporary = False
        self._places = FileCache[tuple[Identity, int]](files)  # the cluster and the log index of backups
        self._ends = FileCache[LogPoint](files)  # where in the log each file ends
        self._verdicts = FileCache[IntactFile | None](files)  # shared by all inventories
        self.damaged: frozenset[str] = frozenset()  # the paths of the files that `make_inventory` has found damaged
        self._names: frozenset[str] | None = None  # at the last listing
        self._expected: set[str] = set()  # this incarnation's archive files among them, and those written since
        self._others_wrote_ms: dict[str, int] = {}  # by the name of their incarnation
        self._tips: dict[str, int] = {}  # the last archived entry that was ever listed, likewise

    # Listing

    @reads_again_if_stale
    def read_contents(self, base_index: int, applied_index: int, pause: Pause = no_pause) -> DirectoryContents:
        """Lists the directory, and reads where each new file ends. The indexes are the bounds of this node's log."""
        self._files.check_directory(self.path)
        if not self._removed_temporary:
            self._remove_own_temporary()
        names = frozenset(self._files.list(self.path))
        ends = dict[str, LogPoint]()
        backups = [each for each in self.list_backups() if each.path not in self.damaged]
        for backup in backups:
            with suppress(NotFound, *UNREADABLE):
                ends[backup.path] = self._ends.get_or_read(backup.path, partial(self._read_backup_end, backup.path))
        opened_index = max((end.index for end in ends.values()), default=0)
        # A backup under an earlier key counts by its header, as far as the log confirms that.
        backups = [backup for backup in backups if backup.path in ends or backup.index <= applied_index]
        # Ignore backups dated in the future. One that a wrong clock dated years ahead would count as the newest until
        # then. The times inside the backups count too, since this node's clock may be behind.
        stamps_ms = [end.stamp_ms or 0 for end in ends.values()]
        until_ms = max([self._wall_ms(), *stamps_ms]) + CLOCK_DIFFERENCE_MS_MAX
        dated = [backup for backup in backups if backup.created_ms <= until_ms]
        dated.sort(key=lambda backup: (backup.index, backup.created_ms), reverse=True)
        newest = dated[0] if dated else None
        newest_index = 0 if newest is None else newest.index
        read_after = min(newest_index, max(opened_index, base_index))
        archives, suspect = self._check_archives(read_after, newest_index, ends, pause)
        other_writers = self._find_other_writers(names)
        self._ends.forget_all_except(ends)
        self._names = names
        self._expected = self._select_own_archives(names)
        return DirectoryContents(
            tip=max((archive.last_index for archive in archives), default=0),
            newest=newest,
            scheduled=next(filter(self._is_scheduled, dated), None),
            covered=None if newest is None else last_reachable_index(archives, newest.index),
            oldest=min((backup.index for backup in backups), default=None),
            oldest_useful=min((backup.index for backup in backups if backup.index >= base_index), default=None),
            suspect=suspect,
            ends=frozenset(ends.values()),
            other_writers=other_writers,
        )

    def _is_scheduled(self, backup: DatedBackup) -> bool:
        record = read_record(self._files, backup.path)
        return record is not None and record.scheduled

    def _read_archive_end(self, archive: ArchiveFile, pause: Pause) -> LogPoint:
        return read_archive_points(self._files, archive, self._keys(), self._identity, pause).end

    def _read_backup_end(self, path: str) -> LogPoint:
        return read_backup_points(self._files, path, self._keys(), self._identity).end

    def _check_archives(
        self, read_after: int, needed_after: int, ends: dict[str, LogPoint], pause: Pause
    ) -> tuple[list[ArchiveFile], tuple[str, ...]]:
        """Return the archive files that count, and a problem for each that isn't what its name says. Adds to `ends`.

        Without this check, a misnamed file would keep this node from archiving the entries that its name claims.
        """
        good = []
        suspect = []
        for archive in list_archives(self._files, self.path, self._identity):
            try:
                if archive.last_index > read_after:
                    ends[archive.path] = self._ends.get_or_read(
                        archive.path, partial(self._read_archive_end, archive, pause)
                    )
            except NotFound, WrongKey, NewerFormat:
                if archive.last_index > needed_after:
                    continue  # merged meanwhile, or this node can't read it: then a full backup bridges its entries
            except UNREADABLE as error:
                if isinstance(error, StorageFailed) and error.errno != errno.EACCES:
                    raise  # the share fails, and not this file
                if archive.last_index > needed_after:
                    suspect.append(error.problem)
                    continue
            good.append(archive)
        return good, tuple(suspect)

    def _find_other_writers(self, names: frozenset[str]) -> tuple[str, ...]:
        """The other incarnations whose archives have grown while this node was watching, and still have files.

        A new name alone proves nothing: all names are new when a share is mounted again. An earlier incarnation's files
        are expected, so the first that this node sees only say where its archive ends.
        """
        now_ms = self._wall_ms()
        wrote_ms = dict(self._others_wrote_ms)
        earlier_tips = dict(self._tips)
        for name in names - (self._names or frozenset()):
            if (parsed := parse_archive_name(name)) is None:
                continue
            writer = incarnation_name(parsed.incarnation_counter, parsed.incarnation_prefix)
            self._tips[writer] = max(self._tips.get(writer, 0), parsed.last_index)
            is_expected = self._names is None or parsed.incarnation_counter < self._identity.incarnation_counter
            has_grown = parsed.last_index > earlier_tips[writer] if writer in earlier_tips else not is_expected
            if has_grown and writer != self._identity.name:
                with suppress(NotFound, *UNREADABLE):
                    other = header_of(self._files, os.path.join(self.path, name)).identity
                    if other.cluster_id == self._identity.cluster_id and other != self._identity:
                        wrote_ms[other.name] = now_ms
        self._others_wrote_ms = {
            other: at_ms
            for other, at_ms in wrote_ms.items()
            if now_ms - at_ms < OTHER_WRITER_MS and any(name.startswith(f"{other}-") for name in names)
        }
        return tuple(sorted(self._others_wrote_ms))

    @reads_again_if_stale
    def last_common_stamp(self, entries: Sequence[JournalEntry], pause: Pause = no_pause) -> int | None:
        """The stamp of the last of these entries that the archive has too, before it differs. None without any."""
        common: JournalEntry | None = None
        after = entries[0].index - 1 if entries else 0
        last_index = after + len(entries)
        for archive in list_archives(self._files, self.path, self._identity):
            compared_index = common.index if common else after
            if archive.last_index <= compared_index or archive.first_index > last_index:
                continue
            with (
                suppress(NotFound, *UNREADABLE),
                read_archive(self._files, archive.path, self._keys(), self._identity) as reader,
            ):
                for entry in iterate_with_pauses(reader.entries(), pause):
                    if entry.index <= after:
                        continue
                    if entry.index > last_index or entry != entries[entry.index - after - 1]:
                        return stamp_of(common.data) if common else None
                    if entry.data != NO_OP:
                        common = entry
        return stamp_of(common.data) if common else None

    def list_backups(self) -> list[DatedBackup]:
        """The verified backups of this incarnation: only verified backups get such names."""
        named_backups = [
            backup for counter, backup in self._list_backups_by_name() if counter == self._identity.incarnation_counter
        ]
        self._places.forget_all_except(backup.path for backup in named_backups)
        return [backup for backup in named_backups if self._place_of(backup.path) == (self._identity, backup.index)]

    def _place_of(self, path: str) -> tuple[Identity, int] | None:
        """Read a backup's identity and log index from its header.

        The name may be wrong, and two restores may have started incarnations with the same number.
        """
        try:
            return self._places.get_or_read(path, partial(data_file_place, self._files, path))
        except Damaged, NewerFormat, InsecurePermissions, NotFound, StorageFailed:
            return None  # this file is ignored; a disk that fails shows when the next file is written

    def _list_backups_by_name(self) -> Iterator[tuple[int, DatedBackup]]:
        """Yield each file that is named like a backup of this cluster, with the number of its incarnation."""
        for file_name in self._files.list(self.path):
            name = parse_backup_name(file_name)
            if name is not None and name.cluster_prefix == self._identity.cluster_id[:8]:
                path = os.path.join(self.path, file_name)
                yield name.incarnation_counter, DatedBackup(name.created_ms, name.index, path)

    def _remove_own_temporary(self) -> None:
        """Removes the temporary files of earlier processes of this member. Later ones are this process's own."""
        for name in self._files.list(self.path):
            if name.endswith(TEMPORARY_SUFFIX) and f".{self.member_id}-" in name:
                self._remove(os.path.join(self.path, name))
        self._removed_temporary = True

    # Writing

    def append(self, entries: Sequence[JournalEntry], running_digest: bytes) -> ArchiveSummary | None:
        """Continue the archive. Returns None, and writes nothing, if it has changed since it was listed.

        A node that is reverted to a snapshot of its memory resumes with an old listing, and can't know that.
        """
        if self._select_own_archives(self._files.list(self.path)) != self._expected:
            return None
        written = self.write_entries(entries, running_digest)
        self._expected.add(archive_name(self._identity, written.first_index, written.last_index))
        return written

    def _select_own_archives(self, names: Iterable[str]) -> set[str]:
        prefix = f"{self._identity.name}-"
        return {name for name in names if name.startswith(prefix) and name.endswith(ARCHIVE_SUFFIX)}

    def write_entries(
        self, entries: Sequence[JournalEntry], running_digest: bytes, pause: Pause = no_pause
    ) -> ArchiveSummary:
        """Writes these entries to a new archive file."""
        path = os.path.join(self.path, archive_name(self._identity, entries[0].index, entries[-1].index))
        temporary = self._make_temporary_path(path)
        keys = self._keys()
        created_ms = self._wall_ms()
        written = write_archive(
            self._files, temporary, self._identity, keys, self._random, created_ms, entries, running_digest, pause
        )
        self._rename_into_place(temporary, path)
        self._files.sync_directory(self.path)
        return written

    def write_backup(
        self,
        snapshot: Snapshot,
        leased_ms: int = 0,
        takeovers: Sequence[IncarnationChange] = (),
        *,
        is_requested: bool = False,
        keep: KeepNumbers | None = None,
    ) -> DatedBackup:
        """Writes the whole state to a new backup, under a data key of its own. The log's time dates it.

        Data that a restore would refuse is not written, so that no older backup is pruned in its favor.
        """
        check_snapshot(snapshot, self._pause)
        created_ms = max(leased_ms, snapshot.position.stamp_ms)
        index = snapshot.position.index
        # The name has only the incarnation's number, which a copy of the cluster may have too.
        while self._files.exists(path := os.path.join(self.path, backup_name(self._identity, index, created_ms))):
            created_ms += 1000
        temporary = self._make_temporary_path(path)
        keys = replace(self._keys(), active=new_data_key(self._random))
        written = write_snapshot(
            self._files, temporary, self._identity, keys, self._random, snapshot, created_ms, self._pause
        )
        self._rename_into_place(temporary, path)
        size = size_of(self._files, path)
        sha256 = sha256_of(self._files, path, self._pause)
        record = VerificationRecord(
            written.digest.hex(),
            sha256,
            size,
            self._wall_ms(),
            opened=True,
            scheduled=True,
            requested=is_requested,
            takeovers=tuple(takeovers[-TAKEOVERS_MAX:]),
            keep=None if keep is None else astuple(keep),
        )
        # This syncs the directory last. If that fails, the schedule still finds the backup, and doesn't repeat it.
        write_record(self._files, path, record, f"{self.member_id}-{self._random(UNIQUE_BYTES).hex()}")
        return DatedBackup(created_ms // 1000 * 1000, index, path)  # to the second, as in the name

    def _rename_into_place(self, temporary: str, path: str) -> None:
        try:
            self._files.replace(temporary, path)
        except DatastoreError:
            with suppress(DatastoreError):  # the first error is raised
                self._files.remove(temporary)
            raise

    def _make_temporary_path(self, path: str) -> str:
        return f"{path}.{self.member_id}-{self._random(UNIQUE_BYTES).hex()}{TEMPORARY_SUFFIX}"

    # Pruning and merging

    def make_inventory(self, pause: Pause) -> Inventory:
        """An inventory for one thread. It doesn't read the files again that another one has checked."""

        def mark(path: str, is_intact: bool) -> None:
            mark_record(
                self._files, path, f"{self.member_id}-{self._random(UNIQUE_BYTES).hex()}", damaged=not is_intact
            )

        return Inventory(self._files, self.path, self._identity.cluster_id, self._keys, pause, self._verdicts, mark)

    def prune(self, keep: KeepNumbers, facts: NodeFacts, is_allowed: Callable[[], bool]) -> PruningResult:
        """Delete the files that the retention doesn't keep. `is_allowed` is asked twice, since planning takes time."""
        if not is_allowed():
            return PruningResult(0, 0)
        plan = plan_folder(self.make_inventory(self._pause), keep, replace(facts, running=self._others_wrote_ms))
        if not is_allowed():
            return PruningResult(0, 0)
        delete_planned(self._files, self.path, plan.reasons)
        deleted = [path for path, reason in plan.reasons.items() if reason.deletes]
        backups = sum(path.endswith(BACKUP_SUFFIX) for path in deleted)
        return PruningResult(backups, len(deleted) - backups, plan.unreadable)

    @reads_again_if_stale
    def merge(self) -> MergeResult:
        """Merges runs of small archive files into larger ones. A crash leaves files that overlap, which is allowed.

        Files under a key that this node no longer holds stay as they are. So do damaged files, which are reported.
        """
        archives = list_archives(self._files, self.path, self._identity)
        merged = 0
        damage: DatastoreError | None = None
        for small_run in list(self._find_small_runs(archives[:-LATEST_NOT_MERGED])):
            readable = []
            for archive in small_run:
                try:
                    self._read_archive_end(archive, self._pause)
                    readable.append(archive)
                except WrongKey, NewerFormat:
                    pass
                except UNREADABLE as error:
                    damage = damage or error
                self._pause()
            for run in list(self._find_small_runs(readable)):
                try:
                    self._merge_run(run)
                    merged += len(run)
                except ArchivesDiffer as error:
                    damage = damage or error
        return MergeResult(merged, damage)

    def _merge_run(self, run: Sequence[ArchiveFile]) -> None:
        digests: dict[int, bytes] = {}

        def on_file_end(reader: ArchiveReader) -> None:
            digests[reader.last_index] = reader.summary.running_digest

        before = run[0].first_index - 1
        entries = list(
            iterate_with_pauses(
                read_entries(self._files, run, self._keys(), self._identity, before, on_file_end), self._pause
            )
        )
        first = entries[0].index
        last = entries[-1].index
        self.write_entries(entries, digests[last], self._pause)
        for archive in run:
            if (archive.first_index, archive.last_index) != (first, last):
                self._remove(archive.path)
        self._files.sync_directory(self.path)

    def _find_small_runs(self, archives: Sequence[ArchiveFile]) -> Iterator[list[ArchiveFile]]:
        """Runs of at least MERGED_FILES_MIN small files without a gap, with MERGED_BYTES_MAX together at most."""
        run: list[ArchiveFile] = []
        run_bytes = 0
        reached = 0
        for archive in archives:
            if (stamp := self._files.read_version(archive.path)) is None:
                continue
            size = stamp.size_bytes
            if size > SMALL_BYTES or archive.first_index > reached + 1 or run_bytes + size > MERGED_BYTES_MAX:
                if len(run) >= MERGED_FILES_MIN:
                    yield run
                run = []
                run_bytes = 0
            reached = archive.last_index if not run else max(reached, archive.last_index)
            if size <= SMALL_BYTES:
                run.append(archive)
                run_bytes += size
        if len(run) >= MERGED_FILES_MIN:
            yield run

    def _remove(self, path: str) -> None:
        with suppress(NotFound):  # another node has removed it
            self._files.remove(path)
