"""Stores a backup that a node sends: under a temporary name until it is complete and verified."""

import contextlib
import hashlib
import os
import stat
from dataclasses import dataclass
from pathlib import Path

from cluster.node.backup.file_check import check_backup
from cluster.node.backup.problems import advise_mount_options
from cluster.node.container import is_in_container
from cluster.node.errors import NodeError
from cluster.node.progress import OnProgress, no_progress
from datastore.backups.names import backup_name
from datastore.backups.verification_record import remove_record, sha256_of
from datastore.errors import DatastoreError, StorageFailed, WrongKey
from datastore.files import File, Files
from datastore.folder_owner import call_as_folder_owner, mode_of
from datastore.header import Identity
from datastore.sealed import append_to_large_file
from datastore.wrapping import KeyUnwrapper
from tools.backup.error_messages import format_with_advice
from watchword.errors import AlreadyExists, InvalidArgument, Unexpected, WatchwordError
from watchword.v1 import backup_pb2 as messages

TEMPORARY_PREFIX = ".watchword-"
TEMPORARY_SUFFIX = ".part"
PART_BYTES_MAX = 64 * 1024


class NotStored(WatchwordError):
    """The local disk failed or is full, so the backup was not saved."""

    reason = "STORAGE_FAILED"


@dataclass(frozen=True, slots=True)
class BackupTarget:
    """Where the backup is stored: a directory, and the file's name if one was given."""

    directory: Path
    name: str | None
    replace: bool = False


def resolve_backup_target(named: str, *, replace: bool = False) -> BackupTarget:
    """Resolve the FILE or DIR argument. A name that ends with / must be an existing directory.

    Raises:
        InvalidArgument: no backup can be stored there safely.
        AlreadyExists: there is such a file, and `replace` is False.
    """
    given = Path(named)

    def wrong(what: str, advice: str) -> InvalidArgument:
        return InvalidArgument(f"{given} {what}", field="FILE|DIR", advice=advice)

    given_mode = mode_of(given, follow=False)  # 0 if there is no such file
    if stat.S_ISLNK(given_mode):
        raise wrong("is a symbolic link", "name the file or directory itself")
    is_directory = stat.S_ISDIR(given_mode)
    if named.endswith("/") and not is_directory:
        raise wrong("is not an existing directory", f"make it first: mkdir {given}")
    target = BackupTarget(given, None, replace) if is_directory else BackupTarget(given.parent, given.name, replace)
    try:
        mode = call_as_folder_owner(target.directory, os.stat).st_mode
    except OSError as error:
        raise wrong("is in a directory that does not exist or cannot be used", "make the directory first") from error
    if not stat.S_ISDIR(mode):
        raise wrong("is not in a directory", "name another place")
    if mode & stat.S_IWOTH and not mode & stat.S_ISVTX:
        remedy = advise_mount_options() if is_in_container() else f"run: chmod o-w {target.directory}"
        advice = f"{remedy}, or name another place"
        raise wrong("is in a directory where every user of this machine could replace it", advice)
    if target.name is not None and given_mode:
        if not stat.S_ISREG(given_mode):
            raise wrong("is not a regular file", "name another")
        if not replace:
            raise AlreadyExists(f"{given} exists already", advice="name another file, or add --replace")
    return target


class IncomingBackup:
    """A backup file that is being received. `close` removes it, unless `rename_into_place` was called."""

    def __init__(self, files: Files, target: BackupTarget, unique: str) -> None:
        self._files = files
        self._target = target
        self._path = str(target.directory / f"{TEMPORARY_PREFIX}{unique}{TEMPORARY_SUFFIX}")
        self._sha256 = hashlib.sha256()
        self._file: File | None = files.create(self._path)
        self.description: messages.BackupDescription | None = None
        self.received = 0
        self._ended = False
        self._named = False

    def take_message(self, part: messages.CreateBackupResponse) -> None:
        """Process one message from the node. Raises Unexpected if the messages do not form a valid backup."""
        match part.WhichOneof("part"):
            case "description" if self.description is None:
                self.description = part.description
            case "data" if self.description is not None and not self._ended and len(part.data) <= PART_BYTES_MAX:
                self._take_data(part.data)
            case "end" if self.description is not None and not self._ended:
                self._take_end(part.end.sha256)
            case "progress" if self.description is None:
                pass
            case _:
                raise _incomplete_error("the node sent an unexpected message")

    def _take_data(self, data: bytes) -> None:
        assert self._file is not None, "the file is open until the last message"
        assert self.description is not None, "data comes after the description"
        self.received += len(data)
        if self.received > self.description.size_bytes:
            raise _incomplete_error("the node sent more data than it had announced")
        self._sha256.update(data)
        append_to_large_file(self._file, data, self.received)

    def _take_end(self, sha256: bytes) -> None:
        assert self.description is not None, "the end comes after the description"
        received_sha256 = self._sha256.digest()
        if self.received != self.description.size_bytes or not received_sha256 == sha256 == self.description.sha256:
            raise _incomplete_error("the data differs from what the node had verified")
        self._ended = True

    def verify(self, keys: KeyUnwrapper | None, on_progress: OnProgress = no_progress) -> None:
        """Sync the file to the disk, read it again, and compare it with what the node sent; with keys, open it too.

        Raises:
            Unexpected: the file is not what the node sent, or is not a good backup.
            InvalidArgument: the keys do not open it.
        """
        if not self._ended or self.description is None or self._file is None:
            raise _incomplete_error("the connection ended too early")
        self._file.sync()
        self._file.close()
        self._file = None
        if sha256_of(self._files, self._path) != self.description.sha256.hex():
            raise _incomplete_error("the data read back from the disk differs from what was written; check this disk")
        if keys is not None:
            self._check_contents(keys, on_progress)

    def _check_contents(self, keys: KeyUnwrapper, on_progress: OnProgress) -> None:
        assert self.description is not None, "the backup was received"
        try:
            checked = check_backup(self._files, self._path, keys, on_progress)
        except WrongKey as error:
            raise InvalidArgument(
                f"the backup opens under {' or '.join(error.needed)}, the keys given are {' and '.join(error.held)}",
                field="kek",
                advice="name the cluster's key with --kek, or add --without-key to compare only the bytes",
                reason="WRONG_KEY",
            ) from error
        except StorageFailed:
            raise
        except (DatastoreError, NodeError) as error:
            raise _incomplete_error(f"the node sent a backup that is not good: {format_with_advice(error)}") from error
        summary = checked.summary
        description = self.description
        actual = (summary.position.index, summary.digest, summary.identity.cluster_id)
        if actual != (description.index, description.digest, description.cluster_id):
            raise _incomplete_error("it is not the backup that the node described")

    def rename_into_place(self) -> Path:
        """Rename the verified file to the backup's name, and return its path. Raises AlreadyExists."""
        assert self.description is not None, "the backup was verified"
        description = self.description
        identity = Identity(description.cluster_id, description.incarnation_counter, description.incarnation_id)
        name = self._target.name or backup_name(identity, description.index, description.created_ms)
        path = self._target.directory / name
        if self._files.exists(str(path)) and not (self._target.replace and self._target.name):
            raise AlreadyExists(f"{path} exists already", advice="name another file")
        remove_record(self._files, str(path))  # the record belongs to the file that is being replaced
        self._files.replace(self._path, str(path))
        self._named = True
        try:
            self._files.sync_directory(str(self._target.directory))
        except DatastoreError as error:
            what = f"{path} is complete, but may not survive a power outage ({error.problem})"
            raise NotStored(what, advice="check the storage, or copy the file elsewhere") from error
        return path

    def close(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None
        if not self._named:
            with contextlib.suppress(DatastoreError):
                self._files.remove(self._path)


def _incomplete_error(what: str) -> Unexpected:
    return Unexpected(f"no backup was made: {what}", advice="try again, or ask another node", reason="BACKUP_NOT_WHOLE")
