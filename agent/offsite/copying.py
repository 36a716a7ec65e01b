"""The service `offsite`: uploads the newest backup, and the archive files that follow it.

Every machine copies its node's folder by itself, so the copies go on when any machine is lost, whether the folder is
shared or not. It remembers in memory how far it is, and starts over with the newest backup after a restart. Backups and
archive files have a thread each, since the upload of a large backup takes longer than the archive may lag.
"""

import errno
import os
import signal
import sys
import tarfile
import tempfile
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from structlog.typing import FilteringBoundLogger

from agent.offsite import names
from agent.offsite.access import Access, StoreFailed
from agent.offsite.pauses import UploadPauses
from agent.offsite.progress import Progress
from agent.offsite.store import LONG_S, SECRET_BYTES_MAX, Store, rclone_path, secret_in
from cluster.node.backup.backup_directory import CLOCK_DIFFERENCE_MS_MAX
from cluster.node.backup.log_positions import UNREADABLE
from cluster.node.logs import make_logger
from cluster.node.service_manager import ServiceManager
from connectors.configuration import load_options, read_private
from datastore.backups.files import BackupFiles, make_folder_error, retry_if_removed
from datastore.backups.listing import ArchiveFile, last_reachable_index, list_archives
from datastore.backups.names import parse_backup_name
from datastore.backups.reading_again import reads_again_if_stale
from datastore.errors import DatastoreError, NotFound, StorageFailed
from datastore.generations import data_file_place
from datastore.header import Identity, header_of
from frontends.site.offsite import OffsiteOptions

FOLDER_FILE: Final = "folder"  # beside the options; the agent writes the path of the node's backups there
INCARNATION_FILE: Final = "incarnation"  # likewise, what `incarnation_of` returns for the node
BUNDLE_BYTES: Final = 8 << 20  # a bundle ends with the archive file that exceeds this
BUNDLE_S: Final = 600.0
CHECK_S: Final = 86_400.0  # between two attempts to delete a file
CHECK_AGAIN_S: Final = 600.0  # after one that had no result
FAILURES_REPORTED: Final = 2  # a single failure is only logged


@dataclass(slots=True)
class _Sent:
    """What was uploaded of one incarnation. `archives` are ranges of entries, and the archive continues at `after`."""

    identity: Identity
    after: int
    backup: names.Described | None = None
    archives: list[ArchiveFile] = field(default_factory=list)


def load_access(file: Path) -> Access:
    """Read the files that the agent has written. Raises WatchwordError."""
    options = load_options(file, OffsiteOptions, "docs/offsite.md")
    secret = secret_in(read_private(options.secret, file.parent, "secret", SECRET_BYTES_MAX + 1), options)
    rclone_path()
    return Access(options, secret, (file.parent / options.ca_file).read_bytes() if options.ca_file else b"")


def incarnation_of(identity: Identity) -> str:
    return f"{identity.cluster_id[:8]}-{identity.name}"


def select_continuing_archives(archives: Sequence[ArchiveFile], after: int) -> list[ArchiveFile]:
    """The sorted files that continue after this entry, up to the first gap."""
    found = []
    for archive in archives:
        if archive.first_index <= after + 1 <= archive.last_index:
            found.append(archive)
            after = archive.last_index
    return found


class Copier:
    """One thread may call `copy_backup` while another calls `copy_archive`. They raise what `problem_in` takes.

    Only the files of `incarnation` are copied, since another cluster or a copy of this one may use the same folder.
    """

    def __init__(self, folder: Path, incarnation: str, put: Callable[[Path, str, float], None]) -> None:
        self._folder = folder
        self._incarnation = incarnation
        self._put = put
        self._files = BackupFiles()
        self._sent: _Sent | None = None
        self._lock = threading.Lock()

    def progress(self) -> Progress:
        if (sent := self._sent) is None or (backup := sent.backup) is None:
            return Progress()
        return Progress(backup.incarnation, last_reachable_index(sent.archives, backup.last))

    def copy_backup(self) -> None:
        if (newest := self._newest()) is not None and newest[2].backup != newest[1]:
            path, backup, sent = newest
            self._put(path, backup.name(os.urandom(8)), LONG_S)
            sent.backup = backup

    def copy_archive(self) -> None:
        while retry_if_removed(self._copy_bundle):
            pass

    def _copy_bundle(self) -> bool:
        """Upload the next archive files as one. Returns whether more are waiting."""
        if (newest := self._newest()) is None:
            return False
        _, backup, sent = newest
        waiting = self._readable_after(sent.identity, sent.after, backup.last)
        if not waiting:
            return False
        with tempfile.NamedTemporaryFile(suffix=".tar") as file:
            packed = _pack(waiting, Path(file.name))
            first = packed[0].first_index
            last = packed[-1].last_index
            bundle = replace(backup, first=first, last=last, created_s=int(time.time()), is_backup=False)
            self._put(Path(file.name), bundle.name(os.urandom(8)), BUNDLE_S)
        before = sent.archives
        if before and first <= before[-1].last_index + 1:
            first = min(first, before[-1].first_index)
            before = before[:-1]
        sent.archives = [*before, ArchiveFile(first, last, "")]
        sent.after = last
        return len(packed) < len(waiting)

    @reads_again_if_stale
    def _readable_after(self, identity: Identity, after: int, backup_index: int) -> list[ArchiveFile]:
        """The next files. The node bridges a gap or an unreadable file with a backup, from which the copy goes on."""
        archives = list_archives(self._files, str(self._folder), identity)
        readable = []
        refusal = None
        for archive in archives:
            if archive.last_index <= after:
                continue
            try:
                header_of(self._files, archive.path)
                readable.append(archive)
            except UNREADABLE as error:
                refusal = error if archive.last_index > backup_index else refusal
        waiting = select_continuing_archives(readable, after) or select_continuing_archives(
            readable, max(after, backup_index)
        )
        if refusal is not None and not waiting:
            raise refusal
        return waiting

    def _newest(self) -> tuple[Path, names.Described, _Sent] | None:
        """The newest backup, and what was uploaded. At first, the archive continues after that backup."""
        found = self._find_newest_backup()
        if found is None:
            return None
        path, identity, backup = found
        with self._lock:
            self._sent = self._sent or _Sent(identity, backup.last)
            return path, backup, self._sent

    @reads_again_if_stale
    def _find_newest_backup(self) -> tuple[Path, Identity, names.Described] | None:
        """The incarnation's newest readable backup. One that a wrong clock has dated ahead does not count."""
        until_ms = time.time() * 1000 + CLOCK_DIFFERENCE_MS_MAX
        refusal: DatastoreError | None = None
        parsed = [(parse_backup_name(file), file) for file in self._files.list(str(self._folder))]
        named = [(name, file) for name, file in parsed if name]
        for name, file in sorted(named, key=lambda pair: -pair[0].created_ms):
            is_named = self._incarnation.startswith(f"{name.cluster_prefix}-{name.incarnation_counter}-")
            if is_named and name.created_ms <= until_ms:
                try:
                    identity, index = data_file_place(self._files, str(self._folder / file))
                except UNREADABLE as error:
                    refusal = refusal or error
                    continue
                if incarnation_of(identity) == self._incarnation:
                    return self._folder / file, identity, names.describe_backup(identity, index, name.created_ms)
        if refusal is not None:
            raise refusal
        return None


def _pack(archives: Sequence[ArchiveFile], path: Path) -> Sequence[ArchiveFile]:
    """Write the first of the files to a tar file, and return them."""
    size = 0
    with tarfile.open(path, "w", format=tarfile.USTAR_FORMAT) as bundle:
        for count, archive in enumerate(archives, 1):
            try:
                with open(archive.path, "rb") as file:
                    member = tarfile.TarInfo(os.path.basename(archive.path))
                    member.size = os.fstat(file.fileno()).st_size
                    bundle.addfile(member, file)
            except FileNotFoundError:
                raise NotFound(archive.path) from None
            except OSError as error:
                if error.errno == errno.ESTALE:  # other errors may come from the tar file's disk
                    raise make_folder_error(archive.path, "read", error) from error
                raise
            if (size := size + tarfile.BLOCKSIZE + member.size) > BUNDLE_BYTES:
                return archives[:count]
    return archives


def problem_in(error: StoreFailed | DatastoreError | OSError, folder: Path) -> str:
    if isinstance(error, OSError | StorageFailed) and error.errno in {errno.EACCES, errno.EPERM}:
        return f"it may not read the backups; run: chgrp -R watchword {folder}; chmod -R g+rX {folder}"
    if isinstance(error, OSError):
        return f"the backups can't be read or packed ({error.strerror})"
    return f"the upload fails: {error}" if isinstance(error, StoreFailed) else str(error)


class Service:
    def __init__(
        self, store: Store, folder: Path, incarnation: str, interval_s: float, log: FilteringBoundLogger
    ) -> None:
        self._store = store
        self._folder = folder
        self._interval_s = interval_s
        self._log = log
        self._copier = Copier(folder, incarnation, store.put)
        self._problems = {"archive": "", "backups": ""}
        self._weakness = ""
        self._check_at_s = float("-inf")

    def run(self, manager: ServiceManager) -> int:
        """Returns only if a thread has ended by a defect."""
        threads = [
            threading.Thread(target=self._repeat, args=each, daemon=True)
            for each in (("archive", self._copier.copy_archive), ("backups", self._copy_backup))
        ]
        manager.tell("READY=1")
        for thread in threads:
            thread.start()
        while all(each.is_alive() for each in threads):
            problem = self._problems["archive"] or self._problems["backups"]
            progress = replace(self._copier.progress(), weakness=self._weakness, problem=problem)
            manager.tell(f"STATUS={progress.line()}", "WATCHDOG=1")
            time.sleep(1)
        return 1

    def _copy_backup(self) -> None:
        self._copier.copy_backup()
        if time.monotonic() > self._check_at_s:
            self._check_at_s = time.monotonic() + CHECK_AGAIN_S
            with suppress(StoreFailed):  # the uploads show whether the storage works
                self._weakness = self._store.weakness()
                self._check_at_s = time.monotonic() + CHECK_S

    def _repeat(self, what: str, work: Callable[[], None]) -> None:
        failures = 0
        pauses = UploadPauses(self._interval_s, self._store.is_down)
        while True:
            began_s = time.monotonic()
            may_be_stored = False
            try:
                work()
                failures = 0
                self._problems[what] = ""
                pauses.note_success()
            except (StoreFailed, DatastoreError, OSError) as error:
                may_be_stored = isinstance(error, StoreFailed) and error.may_be_stored
                failures += 1
                problem = problem_in(error, self._folder)
                if problem != self._problems[what]:
                    self._log.error("offsite_failed", why=problem, detail=getattr(error, "detail", ""))
                self._problems[what] = problem if failures >= FAILURES_REPORTED else ""
            pauses.wait_for_next_round(began_s, may_be_stored=may_be_stored)


def serve(access: Access, directory: Path) -> int:
    """Copy until SIGTERM. `directory` has the files that the agent has written."""
    folder = Path(os.fsdecode((directory / FOLDER_FILE).read_bytes()))
    incarnation = (directory / INCARNATION_FILE).read_text()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    with Store(access, directory) as store:
        service = Service(store, folder, incarnation, access.options.interval_s, make_logger(sys.stderr, "info"))
        return service.run(ServiceManager.from_environment(os.environ, os.getpid()))
