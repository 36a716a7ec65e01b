"""Fetches what a restore needs from the off-site storage, and nothing that the cluster has not written.

Anyone who has stolen the machines' account can add files, and new versions of files. So every version is a candidate,
names only decide the order in which they are tried, and a file is used only if it is authenticated to its end and is
what its name says. A file that can't be downloaded stops the restore, because skipping it could lose data unnoticed.
"""

import shutil
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

from agent.offsite import names
from agent.offsite.access import Stored
from agent.offsite.listing import Copies, Copy, group_by_incarnation
from agent.offsite.store import Store
from cluster.node.backup.log_positions import LogFile, read_archive_points, read_backup_points, read_origins
from cluster.node.errors import DataRefusedError
from cluster.node.histories.choosing import (
    NO_CHOICE,
    HistorySelector,
    Undecided,
    choose_histories,
    find_last_by_name,
    limit_to_origin,
)
from cluster.node.histories.history import History, histories_of
from cluster.node.storage.replay import EVERYTHING, Until
from cluster.state.core.digest import hash_to_show
from datastore.archive import archive_name, parse_archive_name
from datastore.backups.files import BackupFiles
from datastore.backups.listing import ArchiveFile, last_reachable_index, list_archives
from datastore.backups.names import backup_name
from datastore.datafile import verify_data_file
from datastore.errors import Damaged, ForeignFile, NewerFormat, WrongKey
from datastore.header import Identity
from datastore.recipients import OpeningKeys
from tools.times import moment
from watchword.paths import exists, is_file

BATCH_FILES: Final = 1_000
BATCH_BYTES: Final = 64 << 20
IF_ADDED: Final = "if an intruder has added it, revoke the machines' account and add --stored-before TIME"


@dataclass(frozen=True, slots=True)
class RecoveryTarget:
    """Which state a restore is to bring back, and which files it may use.

    `recovery_key_files` is "use" or "skip". If it is empty, an off-site file that only that key opens is an error.

    With `since_ms`, all entries from that time on are wanted, in every history, and not only one state.
    """

    until: Until = EVERYTHING
    stored_before_ms: int | None = None
    choice: HistorySelector = NO_CHOICE
    recovery_key_files: str = ""
    since_ms: int | None = None


@dataclass(slots=True)
class FetchResult:
    """What was learned while the copies were fetched.

    `skipped` names the files that were not authentic. `highest` is the number of the latest incarnation.
    `incarnation` names the one whose history was chosen, and `histories` are all that were examined.
    `with_other_keys` has the incarnation, the last entry and the keys' IDs of each file that the kit doesn't open.
    `last_stored_s` is when the cluster's newest file was stored, as of `listed_s` on this machine's monotonic clock.
    """

    skipped: list[str] = field(default_factory=list)
    highest: int = 0
    incarnation: str = ""
    histories: Sequence[History] = ()
    with_other_keys: list[tuple[int, int, tuple[str, ...]]] = field(default_factory=list)
    last_stored_s: int = 0
    listed_s: float = 0.0


class _DownloadedBackup(NamedTuple):
    """An authentic backup that was downloaded."""

    piece: LogFile
    identity: Identity
    said: names.Described


def trusted_keys(keys: OpeningKeys, wanted: RecoveryTarget) -> OpeningKeys:
    """Return the keys that prove a file to be the cluster's own.

    The recovery key proves nothing, since its public half is in the site file and seals files for it.
    """
    return keys if wanted.recovery_key_files == "use" else OpeningKeys(keys.keks)


def is_of_cluster(stored: Stored, cluster_id: str) -> bool:
    """Whether a file's name says that it belongs to this cluster."""
    said = names.parse_stored_name(stored.name)
    return said is not None and cluster_id.startswith(said.cluster)


class OffsiteFetcher:
    """Fills the folder `target` with backups and archive files. Downloads go to `incoming`, on the same disk."""

    def __init__(self, store: Store, keys: OpeningKeys, wanted: RecoveryTarget, incoming: Path, target: Path) -> None:
        self._store = store
        self._keys = keys
        self._wanted = wanted
        self._incoming = incoming
        self._target = target
        self._files = BackupFiles()
        self._unpacked = target / "unpacked"  # two histories may have archive files of the same name
        self._trusted = trusted_keys(keys, wanted)
        self._cluster_id = ""
        self._backups: dict[Stored, _DownloadedBackup | None] = {}
        self._bundles: dict[Stored, list[LogFile]] = {}
        self._with_other_key: set[Stored] = set()
        self._result = FetchResult()

    def fetch(self, cluster_id: str) -> FetchResult:
        """Fetch the files of this cluster. Raises DataRefusedError, StoreFailed, DatastoreError and OSError."""
        self._cluster_id = cluster_id
        self._unpacked.mkdir()
        with tempfile.TemporaryFile(dir=self._target) as spool:
            copies = group_by_incarnation(self._list_stored_files(), cluster_id, spool)
            since_ms = self._wanted.since_ms
            return self._fetch_one_state(copies) if since_ms is None else self._fetch_period(copies, since_ms)

    def _fetch_period(self, copies: dict[str, Copies], since_ms: int) -> FetchResult:
        named = self._wanted.choice.incarnation
        has_backup = False
        for stored_copies in sorted(copies.values(), key=lambda each: each.last_ms, reverse=True):
            has_ended = has_backup and stored_copies.last_ms + 1000 < since_ms  # names have whole seconds
            is_needed = named.startswith(stored_copies.said.incarnation) if named else not has_ended
            if not is_needed:
                continue
            for history in self._survey_incarnation(stored_copies):
                if history.pieces and named in {"", history.name, history.incarnation}:
                    self._take_period(history, stored_copies, since_ms)
                    has_backup = True
        if not has_backup:
            raise self._no_backup_error()
        shutil.rmtree(self._unpacked)
        return self._result

    def _take_period(self, history: History, copies: Copies, since_ms: int) -> None:
        """Take the last backup before the period, the archive after it, and the first backup after each gap."""

        def find_first_backup_after(index: int) -> _DownloadedBackup | None:
            later_copies = [copy for copy in copies.backups if copy.said.last > index]
            for copy in sorted(later_copies, key=lambda copy: copy.said.last):
                candidate = self._get_or_download_backup(copy)
                if candidate and history.admits(candidate.piece):
                    return candidate
            return None

        backup_before = self._find_newest_backup(copies, Until(stamp_ms=since_ms - 1), history.admits)
        backup = backup_before or find_first_backup_after(0)
        if backup is None:
            return
        for batch in _split_into_batches(copies.bundles(backup.said.last)):
            self._take_archives(history, batch, backup)
            for bundle in batch:  # the descriptions of a month's files would fill the memory
                self._bundles.pop(bundle, None)
        archives = list_archives(self._files, str(self._target), backup.identity)
        while backup is not None:
            self._keep_backup(backup)
            backup = find_first_backup_after(last_reachable_index(archives, backup.said.last))
        until = EVERYTHING
        for _ in range(2):  # `survey` examines every archive file after the last backup but one
            if backup := self._find_newest_backup(copies, until, history.admits):
                self._keep_backup(backup)
                until = Until(index=backup.said.last - 1)

    def _fetch_one_state(self, copies: dict[str, Copies]) -> FetchResult:
        histories = self._find_histories(copies)
        wanted = self._wanted
        self._result.highest = max((history.counter for history in histories if history.pieces), default=0)
        try:
            candidates = choose_histories(histories, wanted.choice, wanted.until) if self._result.highest else ()
            for chosen, origin in candidates:
                if chosen.pieces and not self._result.incarnation:
                    self._result.incarnation = chosen.incarnation
                if self._take_history(chosen, copies[chosen.incarnation], limit_to_origin(wanted.until, origin)):
                    self._take_later_histories(() if wanted.choice.is_running else histories, chosen, copies)
                    shutil.rmtree(self._unpacked)
                    return replace(self._result, histories=histories)
        except Undecided as error:
            raise DataRefusedError(str(error)) from error
        target = "" if wanted.until == EVERYTHING else " for this target"
        others = ""
        if wanted.until == EVERYTHING and (
            usable_names := ", ".join(history.name for history in histories if history.pieces)
        ):
            target = " in the newest incarnation"
            others = f", or choose one of {usable_names} with --from-incarnation"
        raise self._no_backup_error(target, others)

    def _no_backup_error(self, target: str = "", others: str = "") -> DataRefusedError:
        return DataRefusedError(
            f"the off-site storage has no authentic backup of this cluster{target}"
            f" ({len(self._result.skipped)} files were skipped); check the kit and the command's options{others}"
        )

    def _list_stored_files(self) -> Iterator[Stored]:
        before_ms = self._wanted.stored_before_ms
        for stored in self._store.versions():
            if stored.stored_s > self._result.last_stored_s and is_of_cluster(stored, self._cluster_id):
                self._result.last_stored_s = stored.stored_s
            if before_ms is None or (stored.stored_s + 1) * 1000 <= before_ms:
                yield stored
        self._result.listed_s = time.monotonic()

    def _find_histories(self, copies: dict[str, Copies]) -> list[History]:
        """List the histories to choose from. An incarnation that had ended before a usable one began is left out."""
        choice = self._wanted.choice
        until = self._wanted.until
        histories: list[History] = []
        usable: list[History] = []
        for stored_copies in sorted(copies.values(), key=lambda each: each.last_ms, reverse=True):
            said = stored_copies.said
            is_named = choice.incarnation.startswith(said.incarnation)
            has_ended = any(
                said.counter < history.counter and stored_copies.last_ms <= (history.began_ms or 0)
                for history in usable
            )
            if is_named or not (has_ended or choice.is_running):
                surveyed = self._survey_incarnation(stored_copies)
                histories += surveyed
                if is_named or not choice.incarnation:
                    usable += (
                        history
                        for history in surveyed
                        if self._find_newest_backup(stored_copies, until, history.admits)
                    )
        return histories

    def _survey_incarnation(self, copies: Copies) -> list[History]:
        """Find the histories of one incarnation, from its newest backup and what was stored since."""
        said = copies.said
        incarnation = History(self._cluster_id, said.counter, said.prefix)
        if (newest := self._find_newest_backup(copies)) is None:
            needs_key = any(copy.stored in self._with_other_key for copy in copies.backups)
            last = find_last_by_name(copies.list_ends(), self._wanted.choice)
            return [
                replace(
                    incarnation, began_ms=copies.first_ms, written_ms=last[1] if last else None, needs_key=needs_key
                )
            ]
        backups = [
            backup.piece
            for backup in (newest, *map(self._get_or_download_backup, _find_backups_out_of_order(copies)))
            if backup is not None
        ]
        if said.counter > 1:
            incarnation = replace(
                incarnation, origins=read_origins(self._files, (each.path for each in backups), self._trusted)
            )
        incarnation = replace(incarnation, began_ms=copies.first_ms)
        bundles = copies.bundles(newest.said.last, newest.said.created_s)
        histories = histories_of(incarnation, [*{*backups, *self._fetch_archive_files(bundles, newest.identity)}])
        if len(histories) == 1:
            return histories
        bundles += copies.bundles(min(piece.end.index for piece in backups))
        return histories_of(incarnation, [*{*backups, *self._fetch_archive_files(bundles, newest.identity)}])

    def _take_history(self, history: History, copies: Copies, until: Until) -> bool:
        """Put the files of a history into the target folder. Returns False if none of its backups is old enough."""
        start = self._find_newest_backup(copies, until, history.admits)
        last = self._find_newest_backup(copies, EVERYTHING, history.admits)
        if start is None or last is None:
            return False
        self._keep_backup(start)
        self._keep_backup(last)
        self._take_archives(history, copies.bundles(start.said.last), start)
        return True

    def _take_later_histories(self, histories: Iterable[History], chosen: History, copies: dict[str, Copies]) -> None:
        """Take the later incarnations, and the states with which they began. Their files never stop a restore."""
        since_ms = self._wanted.until.stamp_ms or chosen.written_ms or 0
        for history in histories:
            is_later = history.counter >= chosen.counter or (history.written_ms or 0) > since_ms
            if is_later and history.incarnation != chosen.incarnation:
                with suppress(DataRefusedError):
                    self._take_history(history, copies[history.incarnation], EVERYTHING)
                    self._take_period(history, copies[history.incarnation], since_ms)
                    if origin := history.origin_after(chosen):
                        self._take_history(chosen, copies[chosen.incarnation], Until(origin.index))

    def _keep_backup(self, backup: _DownloadedBackup) -> None:
        self._move_to_target(backup.piece, backup_name(backup.identity, backup.said.last, backup.said.created_s * 1000))

    def _take_archives(self, history: History, bundles: Iterable[Stored], start: _DownloadedBackup) -> None:
        for piece in self._fetch_archive_files(bundles, start.identity):
            if history.admits(piece):
                self._move_to_target(piece, archive_name(start.identity, piece.points[0].index, piece.end.index))

    def _move_to_target(self, piece: LogFile, name: str) -> None:
        if exists(Path(piece.path)) and not exists(self._target / name):
            Path(piece.path).rename(self._target / name)

    def _find_newest_backup(
        self, copies: Copies, until: Until = EVERYTHING, admits: Callable[[LogFile], bool] = lambda _piece: True
    ) -> _DownloadedBackup | None:
        backups = [copy for copy in copies.backups if until.admits(copy.said.last, copy.said.created_s * 1000)]
        for copy in sorted(backups, key=lambda each: (-each.said.last, -each.said.created_s, each.stored.stored_s)):
            backup = self._get_or_download_backup(copy)
            if backup and until.admits(backup.said.last, backup.piece.end.stamp_ms or 0) and admits(backup.piece):
                return backup
        return None

    def _get_or_download_backup(self, copy: Copy) -> _DownloadedBackup | None:
        if copy.stored not in self._backups:
            self._backups[copy.stored] = self._download_backup(copy)
        return self._backups[copy.stored]

    def _download_backup(self, copy: Copy) -> _DownloadedBackup | None:
        """Download and verify a backup. Returns None if it isn't authentic, or isn't what its name says."""
        (path,) = self._download([copy.stored])
        summary = self._verify_or_skip(copy.stored, lambda keys: verify_data_file(self._files, str(path), keys, None))
        if summary and summary.identity.cluster_id == self._cluster_id:
            true_name = names.describe_backup(summary.identity, summary.position.index, summary.created_ms)
            if true_name == copy.said:
                piece = read_backup_points(self._files, str(path), self._trusted, summary.identity)
                return _DownloadedBackup(piece, summary.identity, copy.said)
        path.unlink()
        self._result.skipped.append(copy.stored.name)
        return None

    def _fetch_archive_files(self, files: Iterable[Stored], identity: Identity) -> list[LogFile]:
        """Return the authentic archive files in these bundles. Each bundle is downloaded only once."""
        bundles = dict.fromkeys(files)
        for batch in _split_into_batches(each for each in bundles if each not in self._bundles):
            for stored, path in zip(batch, self._download(batch), strict=True):
                pieces = self._bundles.setdefault(stored, [])
                if not self._unpack(stored, path, identity, pieces):
                    self._result.skipped.append(stored.name)
                path.unlink()
        return [piece for each in bundles for piece in self._bundles[each]]

    def _unpack(self, stored: Stored, path: Path, identity: Identity, pieces: list[LogFile]) -> bool:
        """Add the authentic archive files of a bundle to `pieces`. Returns whether it had nothing else."""
        unpacked = self._unpacked / "member"
        room = stored.size
        with suppress(tarfile.TarError, ValueError, RecursionError), tarfile.open(path, "r:") as bundle:
            for member in bundle:
                room -= member.size
                if member.type != tarfile.REGTYPE or room < 0 or not (name := parse_archive_name(member.name)):
                    return False
                contents = bundle.extractfile(member)
                assert contents is not None, "it is a regular file"
                with unpacked.open("wb") as file:
                    shutil.copyfileobj(contents, file)
                archive = ArchiveFile(name.first_index, name.last_index, str(unpacked))
                piece = self._verify_or_skip(
                    stored, partial(read_archive_points, self._files, archive, identity=identity)
                )
                if piece is None:
                    return False
                # A file that another machine has uploaded too takes no further room.
                kept = unpacked.replace(self._unpacked / f"{hash_to_show(piece.end.digest or b'').hex()}-{member.name}")
                pieces.append(replace(piece, path=str(kept)))
            return True
        return False

    def _verify_or_skip[T](self, stored: Stored, verify: Callable[[OpeningKeys], T]) -> T | None:
        """Return the file's summary, or None if it is not to be used. Raises DataRefusedError."""
        try:
            return verify(self._trusted)
        except NewerFormat as error:
            raise DataRefusedError(f"{stored.name} has a newer format; install that release, or {IF_ADDED}") from error
        except Damaged, ForeignFile:
            return None
        except WrongKey as error:
            if said := names.parse_stored_name(stored.name):
                self._result.with_other_keys.append((said.counter, said.last, error.needed))
            self._with_other_key.add(stored)
            if self._wanted.recovery_key_files:
                return None
        with suppress(Damaged, ForeignFile, NewerFormat, WrongKey):
            verify(self._keys)
            raise DataRefusedError(
                f"{stored.name}, stored {moment(stored.stored_s * 1000)}, opens only with the recovery key, so an"
                " intruder may have made it; if you replaced the key-encryption key after this kit was created, use a"
                " newer kit or add --recovery-key-files use, and otherwise add --recovery-key-files skip"
            )
        return None

    def _download(self, batch: Sequence[Stored]) -> list[Path]:
        if 2 * sum(stored.size for stored in batch) > shutil.disk_usage(self._incoming).free:
            largest = max(batch, key=lambda each: each.size).name
            raise DataRefusedError(f"there is no room for {largest}; set TMPDIR to a larger disk, or {IF_ADDED}")
        self._store.get(batch, self._incoming)
        for stored in batch:
            path = self._incoming / stored.local_name
            if not is_file(path) or (path.stat().st_size, int(path.stat().st_mtime)) != (stored.size, stored.stored_s):
                raise DataRefusedError(
                    f"{stored.name} has changed since it was listed; make sure that no machine or intruder still writes"
                    " there, and run the command again"
                )
        return [self._incoming / stored.local_name for stored in batch]


def _find_backups_out_of_order(copies: Copies) -> tuple[Copy, ...]:
    """Return the last two backups of which the later one has fewer entries, as after a revert of all nodes."""
    backups = sorted(copies.backups, key=lambda copy: (copy.said.created_s, copy.said.last))
    for earlier, later in reversed(list(pairwise(backups))):
        if earlier.said.last > later.said.last:
            return earlier, later
    return ()


def _split_into_batches(files: Iterable[Stored]) -> Iterator[list[Stored]]:
    batch: list[Stored] = []
    for file in files:
        batch.append(file)
        if len(batch) >= BATCH_FILES or sum(stored.size for stored in batch) >= BATCH_BYTES:
            yield batch
            batch = []
    if batch:
        yield batch
