"""Manages a drill's temporary directory, which only the current user can read, and handles signals during a drill."""

import asyncio
import contextlib
import os
import shutil
import signal
import stat
import tempfile
import time
from collections.abc import Callable, Coroutine, Iterable, Iterator
from pathlib import Path
from types import FrameType
from typing import Any

from datastore.errors import DatastoreError
from datastore.files import RealFiles

PREFIX = "watchword-drill-"
# A drill that started a moment ago may not have locked its directory yet.
ABANDONED_AFTER_S = 60.0
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

type Handler = Callable[[int, FrameType | None], None]


@contextlib.contextmanager
def temporary_drill_directory() -> Iterator[Path]:
    """Create a directory in $TMPDIR, and remove it on exit. First remove any directories left by killed drills."""
    _remove_abandoned_directories(Path(tempfile.gettempdir()))
    place = Path(tempfile.mkdtemp(prefix=PREFIX))  # mode 0700
    lock = RealFiles().lock(str(place))
    try:
        yield place
    finally:
        shutil.rmtree(place, ignore_errors=True)  # `Drill.tear_down` has reported what cannot be removed
        lock.release()


def _remove_abandoned_directories(parent: Path) -> None:
    for path in parent.glob(f"{PREFIX}*"):
        with contextlib.suppress(OSError, DatastoreError):  # owned by another user, or locked by a running drill
            status = path.lstat()
            is_own = stat.S_ISDIR(status.st_mode) and status.st_uid == os.geteuid()
            if is_own and time.time() - status.st_mtime > ABANDONED_AFTER_S:
                lock = RealFiles().lock(str(path))
                shutil.rmtree(path)
                lock.release()


@contextlib.contextmanager
def _use_signal_handler(numbers: Iterable[int], handler: Handler | signal.Handlers) -> Iterator[None]:
    former_handlers = {number: signal.signal(number, handler) for number in numbers}
    try:
        yield
    finally:
        for number, former_handler in former_handlers.items():
            signal.signal(number, former_handler)


@contextlib.contextmanager
def interrupt_on_signals() -> Iterator[None]:
    """Make signals raise KeyboardInterrupt, as Ctrl-C does, so that the drill cleans up.

    If the signal interrupts a destructor, Python prints the KeyboardInterrupt and continues. In that case, it is raised
    again at the end of the block.
    """
    received: list[int] = []

    def interrupt(number: int, _frame: FrameType | None) -> None:
        received.append(number)
        raise KeyboardInterrupt

    with _use_signal_handler(STOP_SIGNALS, interrupt):
        yield
    if received:
        raise KeyboardInterrupt


@contextlib.contextmanager
def defer_signals(hurry: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Defer signals until the end of the block, because a process cannot be stopped while it is being spawned.

    `hurry` is called for each deferred signal.
    """
    received: list[int] = []

    def delay(number: int, _frame: FrameType | None) -> None:
        received.append(number)
        hurry()

    try:
        with _use_signal_handler(STOP_SIGNALS, delay):
            yield
    finally:
        for number in received:
            signal.raise_signal(number)


def run_interruptibly[Result](work: Coroutine[Any, Any, Result]) -> Result:
    """Run a coroutine like `asyncio.run`. A signal cancels it, and interrupts the drill after the loop has ended.

    An exception from a signal handler crashes gRPC while it opens a channel, and can hang the loop. So only a second
    signal raises one, for users who do not want to wait until a large backup has been verified.
    """
    running: list[asyncio.Task[Result]] = []
    cancelled = False

    def cancel() -> None:
        nonlocal cancelled
        if cancelled:
            raise KeyboardInterrupt
        cancelled = True
        for task in running:
            if not task.done():
                task.get_loop().call_soon_threadsafe(task.cancel)

    with defer_signals(cancel), asyncio.Runner() as runner:
        running.append(runner.get_loop().create_task(work))
        if cancelled:
            running[0].cancel()
        return runner.get_loop().run_until_complete(running[0])


@contextlib.contextmanager
def ignore_signals() -> Iterator[None]:
    """Ignore signals during cleanup."""
    with _use_signal_handler(STOP_SIGNALS, signal.SIG_IGN):
        yield
