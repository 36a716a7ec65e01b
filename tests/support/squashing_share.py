"""A FUSE share that refuses root, as an NFS export with `root_squash` and mode 0750 does. A folder holds its files."""

import ctypes.util
import errno
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.running import wait_for


class Operations:
    """Other users may do everything. As with NFS, an open file stays usable for whoever has it."""

    use_ns = True

    def __init__(self, folder, caller):
        self._folder, self._caller, self._open = folder, caller, {}

    def _at(self, path):
        if self._caller()[0] == 0:
            raise OSError(errno.EACCES, "root is squashed")
        return self._folder + path

    def getattr(self, path, fh=None):
        found = os.lstat(self._folder + path if path == "/" or path in self._open.values() else self._at(path))
        values = {name: getattr(found, name) for name in ("st_mode", "st_nlink", "st_uid", "st_gid", "st_size")}
        return values | {"st_mtime": found.st_mtime_ns}

    def access(self, path, mode):
        self._at(path)
        return 0

    def opendir(self, path):
        self._at(path)
        return 0

    def readdir(self, path, fh):
        return [".", "..", *os.listdir(self._folder + path)]

    def open(self, path, flags):
        handle = os.open(self._at(path), flags & os.O_ACCMODE)
        self._open[handle] = path
        return handle

    def create(self, path, mode, flags=0):
        os.mknod(self._at(path), mode)
        os.chown(self._at(path), *self._caller()[:2])
        return self.open(path, os.O_RDWR)

    def read(self, path, size, offset, fh):
        return os.pread(fh, size, offset)

    def write(self, path, data, offset, fh):
        return os.pwrite(fh, data, offset)

    def release(self, path, fh):
        del self._open[fh]
        os.close(fh)

    def chmod(self, path, mode):
        os.chmod(self._at(path), mode)

    def rename(self, old, new):
        os.rename(self._at(old), self._at(new))

    def unlink(self, path):
        os.unlink(self._folder + path if path.startswith("/.fuse_hidden") else self._at(path))


@contextmanager
def squashing_share(folder: Path, mount_point: Path, owner: int) -> Iterator[None]:
    program("fusermount3", "fuse3")
    if os.geteuid() or not os.path.exists("/dev/fuse"):
        pytest.skip("machine: no FUSE, or not root")
    for each in (folder, mount_point):
        each.mkdir()
    os.chown(folder, owner, owner)
    folder.chmod(0o750)
    environment = {"FUSE_LIBRARY_PATH": ctypes.util.find_library("fuse3"), "PYTHONPATH": str(Path(__file__).parents[2])}
    with subprocess.Popen([sys.executable, "-m", __name__, folder, mount_point], env=environment) as server:
        try:
            wait_for(lambda: f" {mount_point} " in Path("/proc/self/mounts").read_text(), "the mount")
            yield
        finally:
            subprocess.run(["umount", "--lazy", mount_point], check=False)
            server.kill()


if __name__ == "__main__":
    import mfusepy

    os.umask(0)
    options = {"allow_other": True, "attr_timeout": 0, "entry_timeout": 0}
    mfusepy.FUSE(
        Operations(sys.argv[1], mfusepy.fuse_get_context), sys.argv[2], foreground=True, nothreads=True, **options
    )
