"""A FUSE file system that loses unsynced data and fails syncs on command. `unsynced_tree` has the files.

    FUSE_LIBRARY_PATH=…/libfuse3.so.3 python -m tests.faults.unsynced_files MOUNT_POINT

It keeps its files in memory until it is unmounted. Write one command at a time to the hidden file `.power` in its root:

    drop                cut the power: all unsynced data is lost
    tear SEED           cut the power: a random part of the unsynced data and names is kept
    fail-syncs N PATH   let the next N syncs of this path, or of paths below it, fail with EIO
    settle              make everything durable

Reading `.power` gives the counters as one line of JSON.
"""

import errno
import json
import os
import stat
import sys
from random import Random
from typing import Any

from tests.faults.unsynced_tree import Cut, Inode, Tree, Written

POWER = "/.power"
POWER_HANDLE = 0
UNCACHED: dict[str, Any] = {"attr_timeout": 0, "entry_timeout": 0, "negative_timeout": 0, "direct_io": True}


class Operations:
    """The functions that mfusepy calls, in one thread. A file handle is the inode's number."""

    use_ns = True
    flag_nopath = flag_nullpath_ok = True  # a removed file has no path, but open handles still work

    def __init__(self) -> None:
        self._tree = Tree()
        self._open: dict[int, tuple[Inode, int]] = {}  # by handle: the inode, and how often it is open

    def _inode(self, path: str | None, handle: int | None) -> Inode:
        if handle and handle in self._open:
            return self._open[handle][0]
        if path is None:
            raise OSError(errno.ESTALE, "the power was cut")
        return self._tree.at(path)

    def _opened(self, inode: Inode) -> int:
        _, times = self._open.get(inode.number, (inode, 0))
        self._open[inode.number] = (inode, times + 1)
        return inode.number

    def getattr(self, path: str | None, fh: int | None = None) -> dict[str, Any]:
        if path == POWER:
            return {"st_mode": stat.S_IFREG | 0o600, "st_nlink": 1, "st_size": 0}
        inode = self._inode(path, fh)
        return {
            "st_ino": inode.number,
            "st_mode": inode.mode,
            "st_nlink": 1,
            "st_size": len(inode.data),
            "st_blocks": -(-len(inode.data) // 512),
            "st_uid": os.getuid(),
            "st_gid": os.getgid(),
            "st_mtime": inode.modified_ns,
            "st_ctime": inode.modified_ns,
            "st_atime": inode.modified_ns,
        }

    def readdir(self, path: str | None, fh: int) -> list[tuple[str, dict[str, int], int]]:
        directory = self._inode(path, fh)
        entries = {".": directory, "..": directory, **directory.entries}
        return [(name, {"st_ino": each.number, "st_mode": each.mode}, 0) for name, each in entries.items()]

    def opendir(self, path: str) -> int:
        return self._opened(self._tree.at(path))

    def open(self, path: str, flags: int) -> int:
        return POWER_HANDLE if path == POWER else self._opened(self._tree.at(path))

    def create(self, path: str, mode: int, flags: int) -> int:
        return self._opened(self._tree.make(path, stat.S_IFREG | stat.S_IMODE(mode)))

    def release(self, path: str | None, fh: int) -> int:
        if fh in self._open:
            inode, times = self._open.pop(fh)
            if times > 1:
                self._open[fh] = (inode, times - 1)
        return 0

    releasedir = release

    def mkdir(self, path: str, mode: int) -> int:
        self._tree.make(path, stat.S_IFDIR | stat.S_IMODE(mode))
        return 0

    def unlink(self, path: str) -> int:
        self._tree.remove(path)
        return 0

    rmdir = unlink

    def rename(self, old: str, new: str) -> int:
        self._tree.move(old, new)
        return 0

    def link(self, target: str, source: str) -> int:
        self._tree.link(source, target)
        return 0

    def chmod(self, path: str, mode: int) -> int:
        inode = self._tree.at(path)
        inode.mode = stat.S_IFMT(inode.mode) | stat.S_IMODE(mode)
        return 0

    def utimens(self, path: str, times: tuple[int, int] | None = None) -> int:
        return 0

    def statfs(self, path: str) -> dict[str, int]:
        return {"f_bsize": 4096, "f_frsize": 4096, "f_blocks": 1 << 20, "f_bavail": 1 << 20, "f_bfree": 1 << 20}

    def truncate(self, path: str | None, length: int, fh: int | None = None) -> int:
        if path != POWER:
            self._inode(path, fh).change(Cut(length))
        return 0

    def read(self, path: str | None, size: int, offset: int, fh: int) -> bytes:
        if fh == POWER_HANDLE:
            return self._counted()[offset : offset + size]
        return bytes(self._inode(path, fh).data[offset : offset + size])

    def write(self, path: str | None, data: bytes, offset: int, fh: int) -> int:
        if fh == POWER_HANDLE:
            self._obey(data.decode().split())
        else:
            self._inode(path, fh).change(Written(offset, bytes(data)))
        return len(data)

    def fsync(self, path: str | None, datasync: int, fh: int) -> int:
        if fh != POWER_HANDLE:
            self._tree.sync(self._inode(path, fh))
        return 0

    fsyncdir = fsync

    def _counted(self) -> bytes:
        tree = self._tree
        names = ("syncs", "failed_syncs", "cut_bytes", "cut_names")
        return json.dumps({name: getattr(tree, name) for name in names}).encode()

    def _obey(self, command: list[str]) -> None:
        match command:
            case ["drop"]:
                self._cut_power(None)
            case ["tear", seed]:
                self._cut_power(Random(seed))
            case ["fail-syncs", count, path]:
                self._tree.failing = self._tree.at(path)
                self._tree.syncs_to_fail = int(count)
            case ["settle"]:
                self._tree.settle()
            case _:
                raise OSError(errno.EINVAL, f"no such command: {command}")

    def _cut_power(self, random: Random | None) -> None:
        self._tree.cut_power(random)
        self._open.clear()  # no process survives a power cut with open files


def main(mount_point: str) -> None:
    import mfusepy  # here, since the import loads the library named in the environment

    class Fuse(mfusepy.FUSE):
        def truncate_fuse_3(self, path: bytes | None, length: int, fip: Any) -> int:
            """Passes the file handle on, which mfusepy's own version leaves out."""
            return self.operations.truncate(path and path.decode(), length, fip.contents.fh if fip else None)

    Fuse(Operations(), mount_point, foreground=True, nothreads=True, use_ino=True, fsname="unsynced", **UNCACHED)


if __name__ == "__main__":
    main(sys.argv[1])
