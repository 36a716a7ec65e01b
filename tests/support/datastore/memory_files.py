"""A disk in memory that can lose unsynced data like a real one. All chance comes from the given random generator.

What a power cut (`crash`) does:

| unsynced change                  | after the power cut                                                              |
|----------------------------------|----------------------------------------------------------------------------------|
| appended bytes                   | kept, lost, cut at any byte, or zero from a 512-byte boundary on                 |
| a truncation                     | kept, or undone (and then what was appended after it is lost)                    |
| a creation, rename or removal    | each kept or undone on its own, or all after some point undone                   |

A failed sync loses its bytes at once, in the same ways: the kernel drops the pages.
The end of a process (`kill`) loses no data. After a crash or a kill, the files that were open can't be used any more.
"""

import errno
import os
import random
import zlib
from collections.abc import Callable
from dataclasses import dataclass, field

from datastore.errors import AlreadyExists, InUse, NotFound, StorageFailed
from datastore.files import FileVersion

SECTOR_BYTES = 512


@dataclass(slots=True)
class _Inode:
    """A file's contents. The disk has data[:stable_size] + stable_tail: it keeps truncated bytes until a sync."""

    data: bytearray = field(default_factory=bytearray)
    stable_size: int = 0
    stable_tail: bytes = b""

    def stamp(self) -> FileVersion:
        return FileVersion(0, id(self), 0o600, len(self.data), zlib.crc32(self.data))

    def lose_unsynced(self, chance: random.Random) -> None:
        if self.stable_tail and chance.random() < 0.5:
            self.data = self.data[: self.stable_size] + self.stable_tail
        else:
            self.data = self._torn(chance)
        self.stable_size, self.stable_tail = len(self.data), b""

    def _torn(self, chance: random.Random) -> bytearray:
        size, stable = len(self.data), self.stable_size
        if size == stable:
            return self.data
        outcome = chance.random()
        if outcome < 0.2:
            return self.data
        if outcome < 0.4:
            return self.data[:stable]
        cut = chance.randrange(stable, size)
        if outcome < 0.8:
            return self.data[:cut]
        boundary = max(stable, cut - cut % SECTOR_BYTES)
        return self.data[:boundary] + bytes(size - boundary)


@dataclass(slots=True)
class _Directory:
    """`stable` has the durable names, `entries` the present ones. `changes` lead from one to the other.

    Each change is (removed name, added name, inode).
    """

    entries: dict[str, _Inode] = field(default_factory=dict)
    stable: dict[str, _Inode] = field(default_factory=dict)
    changes: list[tuple[str | None, str | None, _Inode | None]] = field(default_factory=list)

    def change(self, removed: str | None, added: str | None, inode: _Inode | None) -> None:
        self.changes.append((removed, added, inode))
        _apply(self.entries, (removed, added, inode))

    def after_power_cut(self, chance: random.Random) -> dict[str, _Inode]:
        entries = dict(self.stable)
        if chance.random() < 0.5:
            survivors = self.changes[: chance.randint(0, len(self.changes))]
        else:
            survivors = [change for change in self.changes if chance.random() < 0.5]
        for change in survivors:
            _apply(entries, change)
        return entries


def _apply(entries: dict[str, _Inode], change: tuple[str | None, str | None, _Inode | None]) -> None:
    removed, added, inode = change
    if removed is not None:
        entries.pop(removed, None)
    if added is not None and inode is not None:
        entries[added] = inode


class MemoryFile:
    """An open file of `MemoryFiles`."""

    __slots__ = ("_files", "_inode", "_path", "_process_number")

    def __init__(self, files: MemoryFiles, path: str, inode: _Inode) -> None:
        self._files, self._path, self._inode, self._process_number = files, path, inode, files.process_number

    def append(self, data: bytes) -> None:
        self._enter("append")
        fits = self._files.take_space(len(data))
        self._inode.data += data[:fits]
        if fits < len(data):
            raise StorageFailed(self._path, "write", OSError(errno.ENOSPC, "full"))

    def read_at(self, offset: int, length: int) -> bytes:
        self._enter("read")
        return bytes(memoryview(self._inode.data)[offset : offset + length])

    def size(self) -> int:
        return len(self._inode.data)

    def read_version(self) -> FileVersion:
        return self._inode.stamp()

    def truncate(self, size: int) -> None:
        self._enter("truncate")
        inode = self._inode
        assert size <= len(inode.data), "a file is cut, never stretched"
        if size < inode.stable_size:
            inode.stable_tail = bytes(inode.data[size : inode.stable_size]) + inode.stable_tail
            inode.stable_size = size
        del inode.data[size:]

    def sync(self) -> None:
        self._enter("sync")
        inode = self._inode
        if self._files.sync_fails():
            inode.lose_unsynced(self._files.chance)
            raise StorageFailed(self._path, "sync", OSError(errno.EIO, "injected"))
        inode.stable_size, inode.stable_tail = len(inode.data), b""

    def close(self) -> None:
        self._process_number = -1

    def _enter(self, operation: str) -> None:
        assert self._process_number == self._files.process_number, (
            f"{operation} of {self._path}, closed or of an earlier process"
        )
        self._files.enter(operation, self._path)


class MemoryLock:
    """A lock on a directory. The same process can't take it twice; it ends with the process."""

    __slots__ = ("_directory", "_held", "_process_number")

    def __init__(self, held: dict[str, int], directory: str, process_number: int) -> None:
        self._held, self._directory, self._process_number = held, directory, process_number

    def release(self) -> None:
        if self._held.get(self._directory) == self._process_number:
            del self._held[self._directory]


class MemoryFiles:
    """Implements `datastore.files.Files`. One disk of one node.

    `before(operation, path)`, if set, is called before every operation and may raise. Operations are append, read,
    truncate, sync, create, open, replace, link, remove, sync_directory. `space_bytes` is the free space, None for no
    limit. `failing_syncs`: how many of the next syncs fail with EIO. `operations` counts all operations. `on_fault` is
    called with "sync_fails" or "disk_full" when that happens.
    """

    def __init__(self, chance: random.Random) -> None:
        self.chance = chance
        self._directories: dict[str, _Directory] = {}
        self._locks: dict[str, int] = {}
        self.process_number = 0
        self.operations = 0
        self.syncs = 0
        self.space_bytes: int | None = None
        self.failing_syncs = 0
        self.before: Callable[[str, str], None] | None = None
        self.on_fault: Callable[[str], None] = lambda fault: None

    # Files

    def create(self, path: str) -> MemoryFile:
        self.enter("create", path)
        directory, name = self._at(path)
        if name in directory.entries:
            raise AlreadyExists(path)
        if self.take_space(1) == 0:
            raise StorageFailed(path, "create", OSError(errno.ENOSPC, "full"))
        inode = _Inode()
        directory.change(None, name, inode)
        return MemoryFile(self, path, inode)

    def open(self, path: str, *, writable: bool = True) -> MemoryFile:
        self.enter("open", path)
        return MemoryFile(self, path, self._inode(path))

    def exists(self, path: str) -> bool:
        if path in self._directories:
            return True
        parent, name = os.path.split(path)
        return parent in self._directories and name in self._directories[parent].entries

    def read_version(self, path: str) -> FileVersion | None:
        directory, name = os.path.split(path)
        inode = self._directories[directory].entries.get(name) if directory in self._directories else None
        return None if inode is None else inode.stamp()

    def forget_cached(self, path: str) -> None:
        """Does nothing: this disk has no cache."""

    def list(self, directory: str) -> list[str]:
        if directory not in self._directories:
            raise NotFound(directory)
        inside = [os.path.basename(path) for path in self._directories if os.path.dirname(path) == directory != path]
        return sorted([*self._directories[directory].entries, *inside])

    def make_directory(self, path: str) -> None:
        while path not in self._directories:
            self._directories[path] = _Directory()
            path = os.path.dirname(path)

    def check_directory(self, path: str) -> None:
        if path not in self._directories:
            raise NotFound(path)

    def replace(self, source: str, target: str) -> None:
        self.enter("replace", target)
        directory, name = self._at(source)
        inode = self._inode(source)
        assert os.path.dirname(source) == os.path.dirname(target), "renames stay in their directory"
        directory.change(name, os.path.basename(target), inode)

    def link(self, source: str, target: str) -> bool:
        self.enter("link", target)
        inode = self._inode(source)
        directory, name = self._at(target)
        if name in directory.entries:
            raise AlreadyExists(target)
        directory.change(None, name, inode)
        return True

    def remove(self, path: str) -> None:
        self.enter("remove", path)
        directory, name = self._at(path)
        self._inode(path)
        directory.change(name, None, None)

    def sync_directory(self, path: str) -> None:
        self.enter("sync_directory", path)
        self.check_directory(path)
        if self.sync_fails():
            raise StorageFailed(path, "sync", OSError(errno.EIO, "injected"))
        directory = self._directories[path]
        directory.stable = dict(directory.entries)
        directory.changes.clear()

    def lock(self, directory: str) -> MemoryLock:
        self.check_directory(directory)
        if self._locks.get(directory) == self.process_number:
            raise InUse(directory)
        self._locks[directory] = self.process_number
        return MemoryLock(self._locks, directory, self.process_number)

    # Faults

    def crash(self) -> None:
        """A power cut: unsynced changes may be lost. Ends all injected faults."""
        for path in sorted(self._directories):
            entries = self._directories[path].after_power_cut(self.chance)
            for name in sorted(entries):
                entries[name].lose_unsynced(self.chance)
            self._directories[path] = _Directory(entries, dict(entries))
        self.kill()

    def kill(self) -> None:
        """The process ends: its open files can't be used any more, but no data is lost. Ends all injected faults."""
        self.process_number += 1
        self.space_bytes, self.failing_syncs, self.before = None, 0, None

    # Inspection and damage, for tests

    def contents(self, path: str) -> bytes:
        return bytes(self._inode(path).data)

    def overwrite(self, path: str, data: bytes) -> None:
        """Replaces a file's contents durably: damage, or a copy from elsewhere."""
        inode = _Inode(bytearray(data), len(data))
        directory, name = self._at(path)
        directory.entries[name] = directory.stable[name] = inode

    def synced_sizes(self) -> dict[str, int]:
        """The number of synced bytes of each file, by its path. Leaves out files without any."""
        return {
            os.path.join(path, name): inode.stable_size
            for path, directory in self._directories.items()
            for name, inode in directory.entries.items()
            if inode.stable_size
        }

    def corrupt(self, path: str, offset: int, data: bytes) -> None:
        """Replaces synced bytes. A process that has the file open reads the new ones."""
        inode = self._inode(path)
        assert offset + len(data) <= inode.stable_size, "only synced bytes can be corrupted"
        inode.data[offset : offset + len(data)] = data

    def snapshot(self) -> dict[str, bytes]:
        """The contents of every file, by its path, with unsynced changes."""
        return {
            os.path.join(path, name): bytes(inode.data)
            for path, directory in self._directories.items()
            for name, inode in directory.entries.items()
        }

    def restore(self, snapshot: dict[str, bytes]) -> None:
        """Replaces all files durably by those of an earlier `snapshot`, like a disk from a backup."""
        self._directories = {path: _Directory() for path in self._directories}
        for path, data in snapshot.items():
            self.overwrite(path, data)

    # Used by MemoryFile

    def enter(self, operation: str, path: str) -> None:
        self.operations += 1
        if self.before is not None:
            self.before(operation, path)

    def sync_fails(self) -> bool:
        self.syncs += 1
        if self.failing_syncs:
            self.failing_syncs -= 1
            self.on_fault("sync_fails")
            return True
        return False

    def take_space(self, size: int) -> int:
        if self.space_bytes is None:
            return size
        taken = min(size, self.space_bytes)
        self.space_bytes -= taken
        if taken < size:
            self.on_fault("disk_full")
        return taken

    def _at(self, path: str) -> tuple[_Directory, str]:
        parent, name = os.path.split(path)
        if parent not in self._directories:
            raise NotFound(path)
        return self._directories[parent], name

    def _inode(self, path: str) -> _Inode:
        directory, name = self._at(path)
        if name not in directory.entries:
            raise NotFound(path)
        return directory.entries[name]
