"""Tells the commands on a node's machine how far the node is with reading, receiving or writing its data.

A node answers no calls at these times, so it keeps one line in a file, such as `receiving 412`: the step, and how many
thousandths of it are done. Work that takes less than a second leaves no file.
"""

import math
import os
import re
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from cluster.node.directory import PROGRESS

WHOLE: Final = 1000
INTERVAL_S: Final = 1.0
_LINE_BYTES: Final = 32

OnProgress = Callable[[int, int, str], None]  # how much is done, of how much, and the step's name in one word


def no_progress(_done: int, _total: int, _step: str) -> None:
    """Ignore a progress report. This is the default for callers that display none."""


class ProgressFile:
    """Writes the progress file, in the node. It uses the disk, so keep it out of the event loop. Errors are ignored."""

    def __init__(self, directory: Path, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._path = directory / PROGRESS
        self._monotonic = monotonic
        self._due_s = math.inf

    def report(self, done: int, total: int, step: str) -> None:
        now_s = self._monotonic()
        self._due_s = min(self._due_s, now_s + INTERVAL_S)
        if now_s >= self._due_s:
            self._due_s = now_s + INTERVAL_S
            flags = os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW
            with suppress(OSError), open(os.open(self._path, flags, 0o600), "wb") as file:
                file.write(f"{step} {WHOLE * done // max(total, 1)}".ljust(_LINE_BYTES).encode())

    def end(self) -> None:
        self._due_s = math.inf
        with suppress(OSError):
            self._path.unlink()


def read_progress(directory: Path) -> tuple[str, int] | None:
    """The step and its thousandths, or None if the node reports no work. Root reads this, and trusts nothing in it."""
    flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
    with suppress(OSError), open(os.open(directory / PROGRESS, flags), "rb") as file:
        if line := re.fullmatch(rb"([a-z]+) (\d+) *", file.read(_LINE_BYTES) or b""):
            return line[1].decode(), int(line[2])
    return None


class ProgressDeadline:
    """A deadline that begins anew whenever the node in `directory` gets further than it has been.

    So a transfer that keeps failing and starting again runs out of time, like one that stands still.
    """

    def __init__(self, directory: Path | None, limit_s: float, monotonic: Callable[[], float] = time.monotonic) -> None:
        self._directory = directory
        self._limit_s = limit_s
        self._monotonic = monotonic
        self._moved_s = monotonic()
        self._reached: dict[str, int] = {}
        self._left_over = directory and read_progress(directory)  # by a node that was killed

    def has_run_out(self) -> bool:
        progress = read_progress(self._directory) if self._directory else None
        if progress and progress != self._left_over:
            step, done = progress
            if done > self._reached.get(step, -1):
                self._reached[step] = done
                self._moved_s = self._monotonic()
        return self._monotonic() - self._moved_s >= self._limit_s
