"""The data files of a running node: writes new ones, sends them to lagging peers, and installs those of peers.

The node's own files are written in one worker thread, one task after another. Copying the state happens in the event
loop and takes milliseconds; packing and sealing it happens in the thread, in small slices. That is slow on purpose, so
transfers have another thread. DESIGN.md lists what a crash at each step leaves.
"""

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass

from structlog.typing import FilteringBoundLogger

from cluster.node.directory import received_path
from cluster.node.errors import DataRefusedError, NewerDataError
from cluster.node.offload import Offload
from cluster.node.progress import ProgressFile
from cluster.node.storage.kept_data_files import KeptDataFiles
from cluster.node.storage.opened_node import OpenedNode
from cluster.node.storage.shared_data_files import SharedDataFiles
from cluster.node.storage.state_file import DataFile, load_data_file, size_of, write_snapshot
from cluster.raft.membership import Configuration
from cluster.raft.snapshot_transfer import SnapshotMeta
from cluster.state.apply import Snapshot, State
from cluster.state.members import reads as member_reads
from datastore.datafile import Pause, no_pause
from datastore.errors import DatastoreError, NewerFormat, StorageFailed
from datastore.files import File, Files
from datastore.journal import Journal
from datastore.keys import KeyRing
from datastore.resealing import opens_only_with, reseal_data_file, reseal_segment
from datastore.sealed import append_to_large_file

NAME_BYTES = 8


class _Abandoned(Exception):
    """The node stops before the work is finished."""


@dataclass(slots=True)
class _Download:
    """A peer's data file, of which `stored` bytes have arrived."""

    meta: SnapshotMeta
    path: str
    file: File
    stored: int = 0


@dataclass(frozen=True, slots=True)
class _PublishedFile:
    data_file: DataFile
    oldest_index: int
    file: File


@dataclass(frozen=True, slots=True)
class VerifiedSnapshot:
    """A peer's data file: verified, decoded, and durable under `received_path`. It is not the current data file yet."""

    owner: DataFiles
    state: State
    data_file: DataFile

    @property
    def configuration(self) -> Configuration:
        return Configuration(*member_reads.configuration(self.state))

    def commit(self) -> None:
        self.owner.take_over(self)


class DataFiles:
    """Implements `cluster.raft.snapshot_transfer.Snapshots` for the Raft engine, and writes the node's own data files.

    - `written` is the journal's counter of changes.
    - `take_state` replaces the node's state by that of a peer.
    - `on_published` is called after each new current data file, with the log index of the oldest one that is kept.
    - `may_publish` is called in the worker thread, and may wait there, before a data file becomes the one that a start
      begins with. Entries before it are never applied here again, so the audit trail must have their events by then.
    - `on_failure` is called with a storage error. The work in progress ends there.
    """

    def __init__(
        self,
        *,
        files: Files,
        opened: OpenedNode,
        worker: Offload,
        transfers: Offload,
        written: Callable[[], int],
        random: Callable[[int], bytes],
        wall_ms: Callable[[], int],
        take_state: Callable[[State], None],
        on_published: Callable[[int], None],
        on_failure: Callable[[Exception], None],
        log: FilteringBoundLogger,
        pause: Pause = no_pause,
        progress: ProgressFile | None = None,
        may_publish: Callable[[int], bool] = lambda _index: True,
    ) -> None:
        self._files = files
        self._directory = opened.directory
        self._identity = opened.identity
        self._keys = opened.keys
        self._vocabulary = opened.state.vocabulary
        self._worker = worker
        self._transfers = transfers
        self._written = written
        self._random = random
        self._wall_ms = wall_ms
        self._take_state = take_state
        self._on_published = on_published
        self._on_failure = on_failure
        self._log = log
        self._pace = pause
        self._progress = progress
        self._is_awaited = False  # urgent work waits for the data file, so it is written without pauses
        self._is_abandoned = False
        self._may_publish = may_publish
        self._download: _Download | None = None
        # A snapshot that the engine has installed in memory. It becomes the current data file once the journal has
        # synced `_publish_at` changes: then the journal that begins with the snapshot is on disk.
        self._installed: VerifiedSnapshot | None = None
        self._publish_at = 0
        self._synced = 0
        self.busy = False  # a data file is being written or published
        self.written_count = 0
        self.current = opened.data_file
        self.kept = KeptDataFiles(files, opened.generations, opened.identity, opened.data_file.position.index, log)
        current = self._files.open(self.kept.generations.path, writable=False)
        self._shared = SharedDataFiles(current, self._meta_of(opened.data_file), self._close_after_reads)

    # Writing

    def use_keys(self, keys: KeyRing) -> None:
        """Seals the next data files under these keys."""
        self._keys = keys

    def seal_next(self, segments: Sequence[str], keys: KeyRing, skipped: Container[str]) -> str | None:
        """Reseals the first kept file that another KEK than the ring's can open. Returns its path; None if all is done.

        Runs in the worker thread. `segments` are the journal's finished segments, which are not removed meanwhile.
        """
        for generation in self.kept.generations.list_older():
            path = generation.path
            if path not in skipped and not opens_only_with(self._files, path, keys.kek.id):
                temporary = self.kept.generations.temporary_path(self._new_name())
                reseal_data_file(self._files, path, temporary, self._identity, keys, self._random, self._pause)
                return path
        for path in segments:
            if path not in skipped and not opens_only_with(self._files, path, keys.kek.id):
                reseal_segment(self._files, path, self._identity, keys, self._random, self._pause)
                return path
        return None

    def _pause(self) -> None:
        if self._is_abandoned:
            raise _Abandoned
        if not self._is_awaited:
            self._pace()

    def _report_progress(self, done: int, total: int, step: str) -> None:
        if self._is_abandoned:
            raise _Abandoned
        if self._progress is not None:
            self._progress.report(done, total, step)

    def _report_if_awaited(self, done: int, total: int, step: str) -> None:
        if self._is_awaited:
            self._report_progress(done, total, step)

    def _end_report(self) -> None:
        if self._progress is not None:
            self._progress.end()

    @property
    def is_settled(self) -> bool:
        """Whether no data file is being written and no installed snapshot is waiting for the journal."""
        return not self.busy and self._installed is None

    def write(self, snapshot: Snapshot, aside: str | None = None) -> bool:
        """Begins to write the state as the new current data file. False: not possible now, try again later.

        `aside` is given if the current data file is damaged: it is then renamed, with this suffix.
        """
        if not self.is_settled or snapshot.position.index < self.current.position.index:
            return False
        self.busy = True
        path = self.kept.generations.temporary_path(self._new_name())
        created_ms = self._wall_ms()
        keys = self._keys

        def write_in_worker() -> _PublishedFile | None:
            try:
                return self._write(snapshot, path, created_ms, keys, aside)
            finally:
                if self._is_awaited:
                    self._end_report()

        def on_written(published: _PublishedFile | None) -> None:
            self._is_awaited = False
            if published is None:
                self.busy = False
                self._log.warning("data_file_withheld", reason="the audit trail has not caught up with it")
            else:
                self.written_count += 1
                self._on_publication(published)
            self.on_journal_synced(self._synced)  # a peer's snapshot may have been installed meanwhile

        self._worker(write_in_worker, on_written, self._on_failure)
        return True

    def _write(
        self, snapshot: Snapshot, path: str, created_ms: int, keys: KeyRing, aside: str | None
    ) -> _PublishedFile | None:
        position = snapshot.position
        report = self._report_if_awaited
        write_snapshot(self._files, path, self._identity, keys, self._random, snapshot, created_ms, self._pause, report)
        size = size_of(self._files, path)
        if not self._may_publish(position.index):
            self._remove(path)
            return None
        return self._publish(path, DataFile(position, created_ms, size, keys.active.number), aside)

    def _publish(self, path: str, data_file: DataFile, aside: str | None = None) -> _PublishedFile:
        """Make the file at `path` the current data file, in the worker thread."""
        index = data_file.position.index
        file = self.kept.publish(path, index, self._wall_ms(), aside)
        return _PublishedFile(data_file, self.kept.expected.oldest_index, file)

    def run_between_writes[T](
        self, work: Callable[[], T], then: Callable[[T], None], failed: Callable[[Exception], None]
    ) -> None:
        """Run `work` in the thread that writes data files, so that none is written meanwhile.

        Afterward, the event loop calls `then` with its result, or `failed` with its error.
        """
        self._worker(work, then, failed)

    def remove_segments(self, journal: Journal, below_index: int) -> None:
        """Removes journal segments in this worker thread, so that no sign-in waits for the directory's syncs."""
        removal = journal.begin_removal(below_index)
        if removal is not None:
            self._worker(removal, lambda _: journal.end_removal(), self._on_failure)

    def hurry(self) -> None:
        """Finish the data file that is being written without pauses, because urgent work waits for it."""
        self._is_awaited = self.busy

    def abandon(self) -> None:
        """Make the threads give up their long work, whose results are no longer wanted: the node stops."""
        self._is_abandoned = True

    def _on_publication(self, published: _PublishedFile) -> None:
        data_file = published.data_file
        self.busy = False
        self.current = data_file
        self._shared.publish(published.file, self._meta_of(data_file))
        self._log.info("data_file_written", index=data_file.position.index, size_bytes=data_file.size_bytes)
        self._on_published(published.oldest_index)

    # Sending to peers that lag

    def latest_snapshot_meta(self) -> SnapshotMeta | None:
        return self._shared.meta

    def read(self, meta: SnapshotMeta, offset: int, length: int, done: Callable[[bytes | None], None]) -> None:
        """Reads a part of a data file that is still open; None if it is not."""
        file = self._shared.find(meta)
        if file is None:
            done(None)
            return
        self._transfers(lambda: file.read_at(offset, length), done, self._on_failure)

    # Receiving from a peer, if this node lags

    def receive(self, meta: SnapshotMeta, offset: int, chunk: bytes, done: Callable[[bool], None]) -> None:
        """Stores a part. Offset 0 starts a new download; any other offset must continue the current one."""
        if self._installed is not None:
            done(False)
            return
        download = self._download
        if offset and (download is None or download.meta != meta or download.stored != offset):
            done(False)
            return

        def on_stored(progress: _Download) -> None:
            self._download = progress
            done(True)

        self._transfers(lambda: self._store_part(meta, offset, chunk), on_stored, self._on_failure)

    def _store_part(self, meta: SnapshotMeta, offset: int, chunk: bytes) -> _Download:
        if offset == 0:
            if self._download is not None:
                self._download.file.close()
                self._remove(self._download.path)
            path = self.kept.generations.temporary_path(self._new_name())
            download = _Download(meta, path, self._files.create(path))
        else:
            assert self._download is not None, "`receive` has checked it"
            download = self._download
        download.stored += len(chunk)
        append_to_large_file(download.file, chunk, download.stored)
        self._report_progress(download.stored, meta.size_bytes, "receiving")
        return download

    def install(self, meta: SnapshotMeta, done: Callable[[VerifiedSnapshot | None], None]) -> None:
        """Verifies the whole received file and makes it durable beside the current one. None: it can't be used."""
        download = self._download
        self._download = None
        if download is None or download.meta != meta or self._installed is not None:
            done(None)
            return

        def on_verified(verified: VerifiedSnapshot | None) -> None:
            done(verified)  # the engine may call `take_over` here, and begin a new journal
            self._publish_at = self._written()
            if verified is not None and self._installed is not verified:
                self._log.info("snapshot_not_needed", index=meta.index)
                self._transfers(lambda: self._remove(received_path(self._directory)), lambda _: None, self._on_failure)

        self._transfers(lambda: self._verify_download(download), on_verified, self._on_failure)

    def _verify_download(self, download: _Download) -> VerifiedSnapshot | None:
        download.file.sync()
        download.file.close()
        meta = download.meta
        try:
            state, data_file, _ = load_data_file(
                self._files, download.path, self._keys, self._identity, self._vocabulary, self._report_progress
            )
        except StorageFailed:
            raise
        except (NewerDataError, NewerFormat) as error:
            self._log.error("out_of_service", reason=str(error))
            self._remove(download.path)
            return None
        except (DatastoreError, DataRefusedError) as error:
            self._log.warning("snapshot_refused", reason=type(error).__name__)
            self._remove(download.path)
            return None
        finally:
            self._end_report()
        position = state.position
        if (position.index, position.term, position.running_digest) != (meta.index, meta.term, meta.running_digest):
            self._log.warning("snapshot_refused", reason="its position is not the announced one")
            self._remove(download.path)
            return None
        self._files.replace(download.path, received_path(self._directory))
        self._files.sync_directory(str(self._directory))
        return VerifiedSnapshot(self, state, data_file)

    def take_over(self, verified: VerifiedSnapshot) -> None:
        """Install the snapshot in memory only. `on_journal_synced` later makes it the current data file."""
        self._installed = verified
        self._take_state(verified.state)
        self.hurry()

    def on_journal_synced(self, synced: int) -> None:
        """Record that the journal's first `synced` changes are on disk, and publish a waiting snapshot."""
        verified = self._installed
        self._synced = synced
        if verified is None or self.busy or synced < self._publish_at:
            return
        self.busy = True
        self._is_awaited = True

        def publish_in_worker() -> _PublishedFile:
            # Wait for the audit trail, and publish in any case: the journal begins after this snapshot already. The
            # trail marks the missing events with a `gap`.
            self._may_publish(verified.data_file.position.index)
            return self._publish(received_path(self._directory), verified.data_file)

        def on_published(current: _PublishedFile) -> None:
            self._installed = None
            self._is_awaited = False
            self._on_publication(current)

        self._worker(publish_in_worker, on_published, self._on_failure)

    def _meta_of(self, data_file: DataFile) -> SnapshotMeta:
        position = data_file.position
        return SnapshotMeta(
            position.index,
            position.term,
            position.stamp_ms,
            position.running_digest,
            data_file.size_bytes,
            self._new_name(),
        )

    def _close_after_reads(self, file: File) -> None:
        self._transfers(file.close, lambda _: None, self._on_failure)

    def _new_name(self) -> str:
        return self._random(NAME_BYTES).hex()

    def _remove(self, path: str) -> None:
        if self._files.exists(path):
            self._files.remove(path)

    def close(self) -> None:
        self._shared.close_all()
        if self._download is not None:
            self._download.file.close()
