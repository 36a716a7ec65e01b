"""Access to backups, archive files and copies of data files on any mount.

These files are encrypted, so any file mode is allowed; many mounts do not support modes. A path may refer to any kind
of file, but only regular files are read: a pipe would block, and a device would never end.
"""

import os
import stat
from collections.abc import Callable
from contextlib import suppress
from typing import TypeVar

from datastore.errors import Damaged, InsecurePermissions, NotFound, StorageFailed
from datastore.files import FILE_MODE, RealFile, RealFiles

__all__ = ["BackupFiles", "GroupReadableFiles", "retry_if_removed"]

T = TypeVar("T")
READS_MAX = 3
OTHERS_WRITE = stat.S_IWGRP | stat.S_IWOTH


class BackupFiles(RealFiles):
    """Like `RealFiles`, but reads regular files of any mode.

    Other users may read the directory, since its files are sealed. They may not write to it.
    """

    def check_directory(self, path: str) -> None:
        try:
            status = os.stat(path)
        except FileNotFoundError as error:
            raise NotFound(path, "mount or create it") from error
        except OSError as error:
            raise StorageFailed(path, "open", error) from error
        if not stat.S_ISDIR(status.st_mode):
            raise NotFound(path, "it is a file and must be a directory: move the file elsewhere")
        mode = stat.S_IMODE(status.st_mode)
        if mode & OTHERS_WRITE:
            raise InsecurePermissions(path, mode, mode & ~OTHERS_WRITE)

    def open(self, path: str, *, writable: bool = True) -> RealFile:
        if writable:
            return super().open(path, writable=True)
        try:
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK | os.O_NOCTTY)
        except FileNotFoundError as error:
            raise NotFound(path) from error
        except OSError as error:
            raise StorageFailed(path, "open", error) from error
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            os.close(descriptor)
            raise Damaged(path, 0, "it is not a regular file")
        return RealFile(path, descriptor)


class GroupReadableFiles(BackupFiles):
    """Creates files that the owner's group may read. The service that copies them off site has a user of its own."""

    def create(self, path: str) -> RealFile:
        file = super().create(path)
        with suppress(OSError):  # the mount may not support modes
            os.chmod(path, FILE_MODE | stat.S_IRGRP)
        return file


def retry_if_removed(read: Callable[[], T]) -> T:
    """Calls `read`, which lists a directory and reads its files. Repeats it if a file was removed meanwhile.

    A running cluster merges archive files, and removes the smaller ones.
    """
    for _ in range(READS_MAX - 1):
        with suppress(NotFound):
            return read()
    return read()
