"""Detects changes of files by comparing `stat` results.

Unlike notifications, `stat` also shows that a link leads elsewhere, and changes on a network file system. `file_watch`
decides when to check.
"""

import os
from collections.abc import Iterable
from pathlib import Path

Stamp = tuple[tuple[int, ...] | None, ...]


def stamp_of(paths: Iterable[Path]) -> Stamp:
    """The state of these files, to be compared with an earlier one. Blocks on the disk."""
    return tuple(_stamp(path) for path in paths)


class FileChanges:
    """Compares successive stamps. A change is complete when two stamps in a row are equal."""

    def __init__(self) -> None:
        self._latest: Stamp | None = None
        self._reported: Stamp | None = None

    def has_finished_changing(self, stamp: Stamp) -> bool:
        """Record the latest stamp. Returns True once per change, when the files have stopped changing."""
        stable = stamp == self._latest
        self._latest = stamp
        if not stable or stamp == self._reported:
            return False
        self._reported = stamp
        return True

    @property
    def at_rest(self) -> bool:
        """Whether the latest change has been reported and no other is in progress."""
        return self._latest is not None and self._latest == self._reported


def _stamp(path: Path) -> tuple[int, ...] | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_mode
