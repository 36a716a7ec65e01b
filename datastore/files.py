"""Access to the file system: an interface, and its implementation for the real disk. The simulation has another one.

Files have mode 0600 and directories 0700; wider modes are refused. Every error of the operating system is raised as an
error of `datastore.errors`. Nothing is retried: after a failed sync the kernel may drop the pages that it could not
write, so a second sync would succeed without having written them.
"""

import contextlib
import errno
import fcntl
import os
import stat
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple, Protocol

from datastore.errors import AlreadyExists, InsecurePermissions, InUse, NotAFile, NotFound, StorageFailed

FILE_MODE = 0o600
DIRECTORY_MODE = 0o700
_NO_LINKS = frozenset({errno.EPERM, errno.EOPNOTSUPP, errno.ENOSYS, errno.EMLINK, errno.EINVAL})

# Makes the error for a path, an action such as "read", and the error of the operating system.
type MakeError = Callable[[str, str, OSError], StorageFailed]


class FileVersion(NamedTuple):
    """Identifies a file and its version: while the stamp of a path stays equal, the file was not changed."""

    device: int
    inode: int
    mode: int
    size_bytes: int
    modified_ns: int

    def is_same_file(self, other: FileVersion | None) -> bool:
        return other is not None and (self.device, self.inode) == (other.device, other.inode)


class File(Protocol):
    """An open file. Data is appended at its end, and read anywhere."""

    def append(self, data: bytes) -> None:
        """Writes all of `data` at the end. It is durable after `sync`."""

    def read_at(self, offset: int, length: int) -> bytes:
        """Reads `length` bytes from `offset`; fewer at the end of the file."""

    def size(self) -> int:
        """Return the file's size in bytes."""

    def read_version(self) -> FileVersion:
        """Return the stamp of the open file, even after it was renamed or deleted."""

    def truncate(self, size: int) -> None:
        """Truncates the file to `size` bytes. This is durable after `sync`."""

    def sync(self) -> None:
        """Returns when all written data is on the disk. After StorageFailed, never sync this file again."""

    def close(self) -> None:
        """Closes the file without a sync."""


class Lock(Protocol):
    """Keeps other processes from using a directory."""

    def release(self) -> None:
        """Releases the lock. It is also released when the process exits."""


class Files(Protocol):
    """A file system. Creating, renaming and removing a file is durable after `sync_directory` of its directory."""

    def create(self, path: str) -> File:
        """Creates an empty file of mode 0600. Raises AlreadyExists."""

    def open(self, path: str, *, writable: bool = True) -> File:
        """Opens an existing file. Raises NotFound, NotAFile, or InsecurePermissions if its mode is wider than 0600."""

    def exists(self, path: str) -> bool:
        """Whether there is a file or directory at `path`. Raises StorageFailed if that can't be told."""

    def read_version(self, path: str) -> FileVersion | None:
        """Return the stamp of the file at `path`, or None if it does not exist."""

    def forget_cached(self, path: str) -> None:
        """Evicts the file from the page cache, if possible, so that the next read comes from the disk."""

    def list(self, directory: str) -> list[str]:
        """The names in a directory, sorted. Raises NotFound."""

    def make_directory(self, path: str) -> None:
        """Creates a directory of mode 0700 and its missing parents, durably. An existing directory is checked."""

    def check_directory(self, path: str) -> None:
        """Raises NotFound, or InsecurePermissions if the mode is wider than 0700."""

    def replace(self, source: str, target: str) -> None:
        """Renames a file. An existing target is replaced."""

    def link(self, source: str, target: str) -> bool:
        """Creates a hard link. Returns False if the file system does not support them. Raises AlreadyExists."""

    def remove(self, path: str) -> None:
        """Removes a file. Raises NotFound."""

    def sync_directory(self, path: str) -> None:
        """Makes earlier changes to the names in a directory durable."""

    def lock(self, directory: str) -> Lock:
        """Locks a directory for this process. Raises InUse if another process has locked it."""


def read_file(files: Files, path: str, bytes_max: int) -> bytes:
    """The first `bytes_max` bytes of a file."""
    with contextlib.closing(files.open(path, writable=False)) as file:
        return file.read_at(0, bytes_max)


def write_file(files: Files, path: Path, contents: bytes) -> None:
    """Creates and syncs a file. Its name is durable after `sync_directory`."""
    with contextlib.closing(files.create(str(path))) as file:
        file.append(contents)
        file.sync()


def file_version_of(status: os.stat_result) -> FileVersion:
    return FileVersion(status.st_dev, status.st_ino, status.st_mode, status.st_size, status.st_mtime_ns)


class RealFile:
    """A file descriptor behind the `File` interface."""

    __slots__ = ("_descriptor", "_make_error", "_path")

    def __init__(self, path: str, descriptor: int, make_error: MakeError = StorageFailed) -> None:
        self._path = path
        self._descriptor = descriptor
        self._make_error = make_error

    def fileno(self) -> int:
        return self._descriptor

    def append(self, data: bytes) -> None:
        rest = memoryview(data)
        try:
            while rest:
                rest = rest[os.write(self._descriptor, rest) :]
        except OSError as error:
            raise self._make_error(self._path, "write", error) from error

    def read_at(self, offset: int, length: int) -> bytes:
        try:
            data = os.pread(self._descriptor, length, offset)
            while len(data) < length and (more := os.pread(self._descriptor, length - len(data), offset + len(data))):
                data += more
        except OSError as error:
            raise self._make_error(self._path, "read", error) from error
        return data

    def size(self) -> int:
        return self.read_status().st_size

    def read_version(self) -> FileVersion:
        return file_version_of(self.read_status())

    def read_status(self) -> os.stat_result:
        try:
            return os.fstat(self._descriptor)
        except OSError as error:
            raise self._make_error(self._path, "stat", error) from error

    def truncate(self, size: int) -> None:
        try:
            os.ftruncate(self._descriptor, size)
        except OSError as error:
            raise self._make_error(self._path, "truncate", error) from error

    def sync(self) -> None:
        try:
            os.fdatasync(self._descriptor)
        except OSError as error:
            # The kernel keeps the unwritten data in its page cache, marked as written. Drop it, so that the next start
            # reads what the disk holds.
            with contextlib.suppress(OSError):
                os.posix_fadvise(self._descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
            raise self._make_error(self._path, "sync", error) from error

    def close(self) -> None:
        descriptor = self._descriptor
        if descriptor < 0:
            return
        self._descriptor = -1  # Linux releases the descriptor even if it reports an error
        try:
            os.close(descriptor)
        except OSError as error:
            raise self._make_error(self._path, "close", error) from error


class RealLock:
    """An advisory lock (flock) on a directory's descriptor."""

    __slots__ = ("_descriptor",)

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def release(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1


class RealFiles:
    """Implements `Files` for this machine's file systems."""

    def _make_error(self, path: str, action: str, error: OSError) -> StorageFailed:
        return StorageFailed(path, action, error)

    def _translate_error(self, path: str, action: str, error: OSError) -> NotFound | AlreadyExists | StorageFailed:
        if isinstance(error, FileNotFoundError):
            return NotFound(path)
        if isinstance(error, FileExistsError):
            return AlreadyExists(path)
        return self._make_error(path, action, error)

    def create(self, path: str) -> RealFile:
        flags = os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC
        try:
            return RealFile(path, os.open(path, flags, FILE_MODE), self._make_error)
        except OSError as error:
            raise self._translate_error(path, "create", error) from error

    def open(self, path: str, *, writable: bool = True) -> RealFile:
        flags = (os.O_RDWR | os.O_APPEND) if writable else os.O_RDONLY
        try:
            # O_NONBLOCK: otherwise a pipe without a writer would block the caller forever.
            descriptor = os.open(path, flags | os.O_NONBLOCK | os.O_CLOEXEC)
        except OSError as error:
            if error.errno in {errno.EISDIR, errno.ENXIO}:
                raise NotAFile(path) from error
            raise self._translate_error(path, "open", error) from error
        status = os.fstat(descriptor).st_mode
        if not stat.S_ISREG(status):
            os.close(descriptor)
            raise NotAFile(path)
        mode = stat.S_IMODE(status)
        if mode & ~FILE_MODE:
            os.close(descriptor)
            raise InsecurePermissions(path, mode, FILE_MODE)
        return RealFile(path, descriptor, self._make_error)

    def exists(self, path: str) -> bool:
        try:
            os.lstat(path)
        except FileNotFoundError, NotADirectoryError:
            return False
        except OSError as error:
            raise self._translate_error(path, "stat", error) from error
        return True

    def read_version(self, path: str) -> FileVersion | None:
        try:
            return file_version_of(os.stat(path))
        except FileNotFoundError, NotADirectoryError:
            return None
        except OSError as error:
            raise self._translate_error(path, "stat", error) from error

    def forget_cached(self, path: str) -> None:
        with contextlib.suppress(OSError):
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            try:
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
            finally:
                os.close(descriptor)

    def list(self, directory: str) -> list[str]:
        try:
            return sorted(os.listdir(directory))
        except OSError as error:
            raise self._translate_error(directory, "list", error) from error

    def make_directory(self, path: str) -> None:
        if self.exists(path):
            self.check_directory(path)
            return
        parent = os.path.dirname(os.path.abspath(path))
        if not self.exists(parent):
            self.make_directory(parent)
        try:
            os.mkdir(path, DIRECTORY_MODE)
        except OSError as error:
            raise self._translate_error(path, "create", error) from error
        self.sync_directory(parent)

    def check_directory(self, path: str) -> None:
        try:
            status = os.stat(path)
        except OSError as error:
            raise self._translate_error(path, "open", error) from error
        if not stat.S_ISDIR(status.st_mode):
            raise NotFound(path, "move the file elsewhere", what="is a file and must be a directory")
        mode = stat.S_IMODE(status.st_mode)
        if mode & ~(DIRECTORY_MODE | stat.S_ISGID):  # an inherited set-group-ID bit grants no access
            raise InsecurePermissions(path, mode, DIRECTORY_MODE)

    def replace(self, source: str, target: str) -> None:
        try:
            os.replace(source, target)
        except OSError as error:
            raise self._translate_error(source, "rename", error) from error

    def link(self, source: str, target: str) -> bool:
        try:
            os.link(source, target)
        except OSError as error:
            if error.errno in _NO_LINKS:
                return False
            raise self._translate_error(target, "link", error) from error
        return True

    def remove(self, path: str) -> None:
        try:
            os.remove(path)
        except OSError as error:
            raise self._translate_error(path, "remove", error) from error

    def sync_directory(self, path: str) -> None:
        try:
            descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except OSError as error:
            raise self._translate_error(path, "open", error) from error
        try:
            os.fsync(descriptor)
        except OSError as error:
            raise self._make_error(path, "sync", error) from error
        finally:
            os.close(descriptor)

    def lock(self, directory: str) -> RealLock:
        try:
            descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        except OSError as error:
            raise self._translate_error(directory, "open", error) from error
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            os.close(descriptor)
            raise InUse(directory) from error
        return RealLock(descriptor)
