"""This machine's disk, on which the n-th change fails or ends the process."""

from collections.abc import Callable

from datastore.errors import StorageFailed
from datastore.files import RealFile, RealFiles


class Killed(BaseException):
    """Simulates `kill -9`: later changes have no effect."""


class _Counted:
    """A file whose changes are counted."""

    def __init__(self, file: RealFile, change: Callable[[str], None]) -> None:
        self._file, self._change = file, change
        self.read_at, self.size, self.close, self.read_version = file.read_at, file.size, file.close, file.read_version

    def append(self, data: bytes) -> None:
        self._change("write")
        self._file.append(data)

    def truncate(self, size: int) -> None:
        self._change("cut")
        self._file.truncate(size)

    def sync(self) -> None:
        self._change("sync")
        self._file.sync()


class FailingFiles(RealFiles):
    """Counts `changes`, from 1. The change numbered `at` and all later ones fail.

    With `kills` as if the process had ended there, otherwise as on a full disk.
    """

    def __init__(self, at: int = 0, *, kills: bool = False) -> None:
        self.changes: list[str] = []
        self._at, self._kills = at, kills

    @property
    def failed(self) -> bool:
        return 0 < self._at <= len(self.changes)

    def _change(self, what: str) -> None:
        self.changes.append(what)
        if self.failed and self._kills:
            raise Killed
        if self.failed:
            raise StorageFailed("the disk", what, OSError(28, "No space left on device"))

    def create(self, path: str) -> _Counted:  # type: ignore[override]  # the same interface, `File`
        self._change(f"create {path}")
        return _Counted(super().create(path), self._change)

    def make_directory(self, path: str) -> None:
        self._change(f"make {path}")
        super().make_directory(path)

    def replace(self, source: str, target: str) -> None:
        self._change(f"rename {source}")
        super().replace(source, target)

    def link(self, source: str, target: str) -> bool:
        self._change(f"link {source}")
        return super().link(source, target)

    def remove(self, path: str) -> None:
        self._change(f"remove {path}")
        super().remove(path)

    def sync_directory(self, path: str) -> None:
        self._change(f"sync {path}")
        super().sync_directory(path)
