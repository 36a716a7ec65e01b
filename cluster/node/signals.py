"""The signal handling of every server: nodes, front ends and connectors.

SIGTERM and SIGINT stop the server. SIGHUP reopens its log and reloads its certificates (`watchword.reloading`), and
interrupts no request. A server whose terminal was closed stops on SIGHUP, like any foreground program.
"""

import asyncio
import contextlib
import os
import signal
import stat
import sys
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from functools import partial
from typing import Final, TextIO

from structlog.typing import FilteringBoundLogger

from cluster.node.logs import open_log
from watchword.reloading import due_warnings, on_reload, reload_all

STOPS: Final = (signal.SIGINT, signal.SIGTERM)
EXPIRY_CHECK_S: Final = 1.0
STDERR: Final = 2


def ignore_sighup() -> None:
    """Keep SIGHUP from killing a server that is still starting, and has no handler yet."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)


def terminal_check() -> Callable[[], bool]:
    """Return a function that tells whether the terminal that this process has now was closed since."""
    had_terminal = os.isatty(STDERR)
    return lambda: had_terminal and not os.isatty(STDERR)


@contextlib.contextmanager
def handling_signals(stop: Callable[[], object], log: FilteringBoundLogger) -> Iterator[None]:
    """Handle signals in the running event loop, and warn about certificates that expire soon."""
    loop = asyncio.get_running_loop()
    requested = asyncio.Event()
    is_terminal_closed = terminal_check()
    for stream in (sys.stdout, sys.stderr):
        reopen_on_reload(stream)
    for number in STOPS:
        loop.add_signal_handler(number, stop)
    loop.add_signal_handler(signal.SIGHUP, lambda: stop() if is_terminal_closed() else requested.set())
    tasks = [loop.create_task(_reload(requested, log)), loop.create_task(_warn_about_expiry(log))]
    try:
        yield
    finally:
        for task in tasks:
            task.cancel()


def reopen_on_reload(stream: TextIO | None, path: str | None = None) -> None:
    """If `stream` writes to a file, open the file's path again on SIGHUP: log rotation renames the old file.

    Without `path`, it is the one that the file has now, as for output that a shell or systemd has redirected.
    """
    if stream is None:
        return
    with contextlib.suppress(OSError, ValueError):  # a closed stream, or a file that has no path
        descriptor = stream.fileno()
        path = path or os.readlink(f"/proc/self/fd/{descriptor}")
        if stat.S_ISREG(os.fstat(descriptor).st_mode) and os.path.samestat(os.stat(path), os.fstat(descriptor)):
            on_reload(stream, path, partial(_open_if_rotated, path, descriptor), _redirect)


def _open_if_rotated(path: str, descriptor: int) -> TextIO | None:
    """Reopen a rotated log. Returns None if `path` is still the open file, which this process may be unable to open."""
    with contextlib.suppress(OSError):
        if os.path.samestat(os.stat(path), os.fstat(descriptor)):
            return None
    return open_log(path)


def _redirect(stream: TextIO, new: TextIO | None) -> None:
    if new is not None:
        with new:
            os.dup2(new.fileno(), stream.fileno(), inheritable=os.get_inheritable(stream.fileno()))


async def _reload(requested: asyncio.Event, log: FilteringBoundLogger) -> None:
    while True:
        await requested.wait()
        requested.clear()
        failures = await reload_all()
        for name, reason in failures:
            log.error("reload_failed", name=name, reason=reason)
        log.info("reloaded", failures=len(failures))


async def _warn_about_expiry(log: FilteringBoundLogger) -> None:
    while True:
        now = datetime.now(UTC)
        for expiry in due_warnings(now):
            log.warning("certificate_ends", name=expiry.name, days=(expiry.at - now).days, advice=expiry.advice)
        await asyncio.sleep(EXPIRY_CHECK_S)
