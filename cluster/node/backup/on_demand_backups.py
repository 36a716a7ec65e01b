"""Backups that a client asks a running node for (`watchword backup create`).

Each backup is a frozen state, sealed under a data key of its own in a temporary file beside the data files. Once the
file has been read back, its name is removed and it is read through its open handle. So nothing remains when the client
is gone, and a crash leaves at most a temporary file, which the next start removes. A backup that fails, or that lacks
disk space, is reported to the client and never stops the node.
"""

import asyncio
import os
import shutil
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from structlog.typing import FilteringBoundLogger

from cluster.node.backup.backup_directory import CLOCK_DIFFERENCE_MS_MAX
from cluster.node.backup.file_check import check_snapshot
from cluster.node.backup.token_export import KIND, SCHEMA, TokenExport
from cluster.node.consensus.consensus import Consensus
from cluster.node.offload import WorkerThread, run_in
from cluster.node.progress import OnProgress, no_progress
from cluster.node.storage.state_file import write_snapshot
from cluster.services import limits
from cluster.services.backup.source import BackupFailed, BackupView, NoRecipient, NoRoom, TooManyBackups
from cluster.state.apply import Snapshot
from cluster.state.core.copy_on_write import FrozenPieces
from cluster.state.core.records import SCHEMA_VERSION
from datastore.backups.verification_record import sha256_of
from datastore.datafile import Pause, no_pause
from datastore.errors import DatastoreError, UnusableKey
from datastore.files import File, Files, RealFiles
from datastore.generations import Generations
from datastore.header import Identity, header_of
from datastore.recipients import Recipient, SealingKeys, parse_recipient
from datastore.sealed import StreamSealer
from datastore.wrapping import KeyRing, new_data_key

NAME_BYTES: Final = 8
RESERVE_BYTES: Final = 64 << 20  # stays free for the journal
STALLED_S: Final = 300.0  # a backup has no deadline, but fails after this time without progress


class _Abandoned(Exception):
    """The client has disconnected, or the node is stopping."""


@dataclass(frozen=True, slots=True)
class FinishedBackup:
    """A backup that was read back, and the open handle to its file, which has no name any more."""

    view: BackupView
    file: File


def free_bytes(directory: str) -> int:
    return shutil.disk_usage(directory).free


def make_on_demand_backups(
    consensus: Consensus, log: FilteringBoundLogger, recipients: Callable[[], Sequence[str]]
) -> OnDemandBackups:
    return OnDemandBackups(
        files=RealFiles(),
        generations=consensus.opened.generations,
        identity=consensus.opened.identity,
        keys=lambda: consensus.keys,
        random=os.urandom,
        wall_ms=consensus.clock.wall_ms,
        log=log,
        data_file_bytes=lambda: consensus.data_files.current.size_bytes,
        site_recipients=recipients,
        pause=consensus.pace.pause,
    )


class OnDemandBackups:
    """Implements `cluster.services.backup.source.BackupSource`. Event loop only."""

    def __init__(
        self,
        *,
        files: Files,
        generations: Generations,
        identity: Identity,
        keys: Callable[[], KeyRing],
        random: Callable[[int], bytes],
        wall_ms: Callable[[], int],
        log: FilteringBoundLogger,
        data_file_bytes: Callable[[], int] = lambda: 0,
        site_recipients: Callable[[], Sequence[str]] = tuple,
        free: Callable[[str], int] = free_bytes,
        pause: Pause = no_pause,
    ) -> None:
        """`data_file_bytes` is the size of the current data file, from which a backup's size is estimated."""
        self._files = files
        self._generations = generations
        self._identity = identity
        self._keys = keys
        self._random = random
        self._wall_ms = wall_ms
        self._log = log
        self._data_file_bytes = data_file_bytes
        self._site_recipients = site_recipients
        self._free = free
        self._pause = pause
        self._jobs: set[BackupJob] = set()
        self._exporting = False
        self.made_count = 0

    @property
    def active(self) -> int:
        """The number of backups that still have a file or a thread."""
        return len(self._jobs)

    @contextmanager
    def make(self, snapshot: Snapshot, recipients: Sequence[str], *, skip_check: bool = False) -> Iterator[BackupJob]:
        """Start writing a backup in a thread, and yield its job. The backup is discarded when the block ends."""
        parsed_recipients = tuple(dict.fromkeys(_parse_recipients([*recipients, *self._site_recipients()])))
        if len(self._jobs) >= limits.BACKUPS_MAX:
            raise TooManyBackups
        expected_bytes = self._data_file_bytes() * 5 // 4
        free = self._free(os.path.dirname(self._generations.path) or ".")
        if free < RESERVE_BYTES + expected_bytes * (self.active + 1):
            raise NoRoom
        write = partial(self.write, snapshot, parsed_recipients, skip_check=skip_check)
        job = BackupJob(write, snapshot.count, self._log, self._jobs.discard)
        del snapshot, write  # its memory is free as soon as it is written
        self._jobs.add(job)
        try:
            yield job
        finally:
            job.close()

    @contextmanager
    def export_tokens(
        self, tokens: FrozenPieces, recipients: Sequence[str], application: str = ""
    ) -> Iterator[TokenExport]:
        """Export the tokens. Only one export runs at a time."""
        parsed_recipients = _parse_recipients(recipients)
        assert parsed_recipients, "an export needs a recipient"
        if self._exporting:
            raise TooManyBackups
        keys = SealingKeys(new_data_key(self._random), parsed_recipients)
        sealing = StreamSealer(self._identity, KIND, SCHEMA, keys, self._random)
        export = TokenExport(tokens, sealing, parsed_recipients, self._pause, application)
        self._exporting = True
        try:
            yield export
        finally:
            export.close()
            self._exporting = False

    def close(self) -> None:
        """Abandon unfinished backups because the node is stopping."""
        for job in tuple(self._jobs):
            job.close()

    def write(
        self,
        snapshot: Snapshot,
        recipients: tuple[Recipient, ...],
        on_step: Pause,
        on_progress: OnProgress = no_progress,
        *,
        skip_check: bool = False,
    ) -> FinishedBackup:
        """Write a backup, in a worker thread. `on_step` is called after each slice of work, and may raise an error."""
        ring = self._keys()
        position = snapshot.position
        keys = replace(ring, active=new_data_key(self._random, ring.active.number), recipients=recipients)
        path = self._generations.temporary_path(f"backup-{self._random(NAME_BYTES).hex()}")
        created_ms = self._wall_ms()
        if abs(created_ms - position.stamp_ms) > CLOCK_DIFFERENCE_MS_MAX:  # the request has just added an entry
            created_ms = position.stamp_ms

        def pause() -> None:
            self._pause()
            on_step()

        if not skip_check:
            check_snapshot(snapshot, pause)
        summary = write_snapshot(
            self._files, path, self._identity, keys, self._random, snapshot, created_ms, pause, on_progress
        )
        try:
            sha256 = bytes.fromhex(sha256_of(self._files, path, pause))
            key_ids = header_of(self._files, path).kek_ids
            file = self._files.open(path, writable=False)
        finally:
            self._files.remove(path)  # the open handle stays readable
        self.made_count += 1
        view = BackupView(
            size_bytes=file.size(),
            sha256=sha256,
            cluster_id=self._identity.cluster_id,
            incarnation_counter=self._identity.incarnation_counter,
            incarnation_id=self._identity.incarnation_id,
            index=position.index,
            term=position.term,
            stamp_ms=position.stamp_ms,
            created_ms=created_ms,
            schema=SCHEMA_VERSION,
            digest=summary.digest,
            counts=summary.counts,
            key_ids=key_ids,
            recipient_ids=tuple(recipient.id for recipient in recipients),
        )
        self._log.info(
            "backup_made", index=position.index, size_bytes=view.size_bytes, recipients=list(view.recipient_ids)
        )
        return FinishedBackup(view, file)


def _parse_recipients(recipients: Sequence[str]) -> tuple[Recipient, ...]:
    parsed = []
    for position, text in enumerate(recipients):
        try:
            parsed.append(parse_recipient("the recipient", text))
        except UnusableKey as error:
            raise NoRecipient(position, error.what) from None
    return tuple(parsed)


class BackupJob:
    """One backup, in a thread of its own. Implements `cluster.services.backup.source.BackupInProgress`."""

    def __init__(
        self,
        write: Callable[[Pause, OnProgress], FinishedBackup],
        record_count: int,
        log: FilteringBoundLogger,
        on_end: Callable[[BackupJob], None],
    ) -> None:
        self._log = log
        self._on_end = on_end
        self.progress = 0, record_count
        self._stalled_s = 0.0
        self._closed = False
        self._file: File | None = None
        self._thread = WorkerThread("backup")
        self._view = run_in(self._thread, partial(self._write, write))
        self._view.add_done_callback(lambda view: view.cancelled() or view.exception())  # the client may be gone

    # In the thread

    def _write(self, write: Callable[[Pause, OnProgress], FinishedBackup]) -> BackupView:
        finished = write(self._note_step, self._note_progress)
        self._file = finished.file
        return finished.view

    def _note_step(self) -> None:
        if self._closed:
            raise _Abandoned
        self._stalled_s = 0.0

    def _note_progress(self, done: int, total: int, _step: str) -> None:
        self.progress = done, total

    def _close_file(self) -> None:
        if self._file is not None:
            self._file.close()

    # In the loop

    async def wait_until_written(self, timeout_s: float) -> BackupView | None:
        if self._stalled_s >= STALLED_S:
            self._log.warning("backup_failed", reason=f"the disk has not answered for {STALLED_S:.0f} s")
            raise BackupFailed
        self._stalled_s += timeout_s
        done, _ = await asyncio.wait({self._view}, timeout=timeout_s)
        return await self._await_or_fail(self._view) if done else None

    async def read(self, offset: int, length: int) -> bytes:
        if self._closed:
            raise BackupFailed
        assert self._file is not None, "a backup is read after it was made"
        reading = run_in(self._thread, partial(self._file.read_at, offset, length))
        return await self._await_or_fail(asyncio.wait_for(reading, STALLED_S))

    async def _await_or_fail[T](self, result: Awaitable[T]) -> T:
        try:
            return await result
        except DatastoreError as error:
            self._log.warning("backup_failed", reason=str(error))
            raise BackupFailed from error
        except (_Abandoned, TimeoutError) as error:
            raise BackupFailed from error

    def close(self) -> None:
        """Stops the writing. The thread closes the file after its current work, and ends."""
        if not self._closed:
            self._closed = True
            self._thread(self._close_file, self._on_file_closed, self._on_file_closed)

    def _on_file_closed(self, _outcome: object) -> None:
        self._thread.close(wait=False)
        self._on_end(self)
