"""Access to backups, archive files and copies of data files on any mount.

These files are encrypted, so any file mode is allowed; many mounts do not support modes. A path may refer to any kind
of file, but only regular files are read: a pipe would block, and a device would never end.
"""

import errno
import os
import stat
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

from datastore.backups.reading_again import note_stale, retry_if_removed
from datastore.errors import NO_REGULAR_FILE, Damaged, DatastoreError, InsecurePermissions, NotFound, StorageFailed
from datastore.files import FILE_MODE, FileVersion, RealFile, RealFiles, file_version_of
from datastore.folder_owner import call_as_folder_owner, call_in_folder

__all__ = ["BackupFiles", "make_folder_error", "retry_if_removed"]

OTHERS_WRITE = stat.S_IWGRP | stat.S_IWOTH


def make_folder_error(path: str, action: str, error: OSError) -> StorageFailed:
    """Return the error for a file of backups. A stale file also makes the reading in progress begin again."""
    failure = StorageFailed(path, action, error, of_backups=True)
    if error.errno == errno.ESTALE:
        note_stale(failure)
    return failure


class BackupFiles(RealFiles):
    """Like `RealFiles`, with the rules of a backup folder. Nodes and commands use the same ones.

    - Other users may read the folder, since its files are sealed. They may not write to it.
    - The group may read new files, because the service that copies them off site has a user of its own.
    - What root creates belongs to the folder's owner, and root acts as that owner if a share refuses it.
    - No link in the place of a file is followed, except for the path that the operator has `named`.
    """

    def __init__(self, named: str | Path | None = None) -> None:
        self._named = named and Path(named)

    def _make_error(self, path: str, action: str, error: OSError) -> StorageFailed:
        return make_folder_error(path, action, error)

    def check_directory(self, path: str) -> None:
        try:
            status = call_as_folder_owner(path, os.stat)
        except FileNotFoundError as error:
            raise NotFound(path, "mount or create it") from error
        except OSError as error:
            raise make_folder_error(path, "open", error) from error
        if not stat.S_ISDIR(status.st_mode):
            raise NotFound(path, "move the file elsewhere", what="is a file and must be a directory")
        mode = stat.S_IMODE(status.st_mode)
        if mode & OTHERS_WRITE:
            raise InsecurePermissions(path, mode, mode & ~OTHERS_WRITE)

    def open(self, path: str, *, writable: bool = True) -> RealFile:
        if writable:
            return super().open(path, writable=True)
        flags = os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK | os.O_NOCTTY
        try:
            descriptor = call_as_folder_owner(
                path,
                lambda file_path: os.open(file_path, flags if self._is_named(file_path) else flags | os.O_NOFOLLOW),
            )
        except FileNotFoundError as error:
            raise NotFound(path) from error
        except OSError as error:
            if error.errno == errno.ELOOP and not self._is_named(path):
                raise Damaged(path, 0, "it is a symbolic link", "name the file itself") from error
            raise make_folder_error(path, "open", error) from error
        file = RealFile(path, descriptor, make_folder_error)
        try:
            if stat.S_ISREG(file.read_status().st_mode):
                return file
        except StorageFailed:
            file.close()
            raise
        file.close()
        raise Damaged(path, 0, NO_REGULAR_FILE)

    def _is_named(self, path: str) -> bool:
        return self._named is not None and Path(path) == self._named

    def create(self, path: str) -> RealFile:
        return call_as_folder_owner(path, self._create)

    def _create(self, path: str) -> RealFile:
        file = super().create(path)
        with suppress(OSError):  # the mount may not support modes
            os.fchmod(file.fileno(), FILE_MODE | stat.S_IRGRP)
        with suppress(OSError):  # a share may decide the owner itself
            if os.geteuid() == 0:
                folder = os.stat(os.path.dirname(path) or ".")
                os.fchown(file.fileno(), folder.st_uid, folder.st_gid)
        return file

    def read_version(self, path: str) -> FileVersion | None:
        try:
            return file_version_of(call_as_folder_owner(path, os.stat if self._is_named(path) else os.lstat))
        except FileNotFoundError, NotADirectoryError:
            return None
        except OSError as error:
            raise make_folder_error(path, "stat", error) from error

    def exists(self, path: str) -> bool:
        try:
            call_as_folder_owner(path, os.lstat)
        except FileNotFoundError, NotADirectoryError:
            return False
        except OSError as error:
            raise make_folder_error(path, "stat", error) from error
        return True

    def forget_cached(self, path: str) -> None:
        with suppress(OSError, DatastoreError), closing(self.open(path, writable=False)) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def list(self, directory: str) -> list[str]:
        return call_in_folder(directory, partial(super().list, directory))

    def replace(self, source: str, target: str) -> None:
        call_as_folder_owner(target, partial(super().replace, source))

    def remove(self, path: str) -> None:
        call_as_folder_owner(path, super().remove)

    def sync_directory(self, path: str) -> None:
        try:
            call_in_folder(path, partial(super().sync_directory, path))
        except StorageFailed as error:
            if error.errno not in {errno.EINVAL, errno.ENOTSUP, errno.ENOSYS}:  # some shares don't support it
                raise
