"""Decides when to check a node's files for changes: when the operating system reports one, and at regular intervals.

Reports come through watchdog, which uses inotify on Linux. inotify does not see changes that another machine makes on a
network file system, and its number of watches is limited. So the regular checks find every change, and the reports
only make that faster.
"""

import asyncio
import contextlib
import os
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Any, Protocol

from structlog.typing import FilteringBoundLogger
from watchdog import events, observers

# Seconds between two checks, with and without reports from the operating system.
WATCHED_S = 10.0
UNWATCHED_S = 1.0
# Seconds until the next check while files are changing.
SETTLE_S = 0.5
# The longest chain of symbolic links that is followed.
LINKS_MAX = 8

# Receives the paths of a change, and whether a file was written and closed (otherwise: created, removed or renamed).
OnChange = Callable[[frozenset[str], bool], None]


class FileCheck(Protocol):
    """Checks some files for changes. `at_rest`: none of them is changing at the moment."""

    async def check(self) -> None: ...
    @property
    def at_rest(self) -> bool: ...


class FileWatch:
    """Runs checks of files, in the event loop. `interval_s` is longer if the operating system reports changes."""

    def __init__(self, log: FilteringBoundLogger) -> None:
        self._loop = asyncio.get_running_loop()
        self._log = log
        self._observer: Any = None
        self._changed = asyncio.Event()
        self._names: frozenset[str] = frozenset()
        self.interval_s = UNWATCHED_S

    def start(self, paths: Iterable[Path]) -> None:
        """Ask the operating system to report changes of these files, if it can."""
        places = places_of(paths)
        self._names = frozenset(name for names in places.values() for name in names)
        try:
            self._observer = observe(places, self._on_file_event)
        except OSError as error:  # no watches or descriptors left, or a directory is missing, which the checks report
            way_out = "they are checked once a second instead"
            self._log.warning("files_not_watched", reason=error.strerror, way_out=way_out)
            return
        self.interval_s = WATCHED_S

    async def run(self, checks: Sequence[FileCheck]) -> None:
        """Check for as long as the node runs."""
        while True:
            self._changed.clear()
            for file_check in checks:
                await file_check.check()
            at_rest = all(each.at_rest for each in checks)
            await self._wait(self.interval_s if at_rest else SETTLE_S, until_changed=at_rest)

    def check_soon(self) -> None:
        """Check now rather than at the next interval, for a reason other than a changed file."""
        self._changed.set()

    async def _wait(self, seconds: float, *, until_changed: bool) -> None:
        if not until_changed:
            await asyncio.sleep(seconds)
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._changed.wait()

    def _on_file_event(self, paths: frozenset[str], _written: bool) -> None:
        """Wake the checks if one of the watched files has changed. Runs in the observer's thread."""
        if not paths & self._names:
            return
        with contextlib.suppress(RuntimeError):  # the loop has ended
            self._loop.call_soon_threadsafe(self._changed.set)

    def close(self) -> None:
        """Stop, without waiting for the observer's threads to end."""
        if self._observer is not None:
            self._observer.stop()


def observe(directories: Iterable[str], on_change: OnChange) -> Any:
    """Start an observer, which calls `on_change` in a thread of its own.

    Raises:
        OSError: the operating system refuses.
    """
    handler: Any = _Handler(on_change)
    # Do not subscribe to every write, because the log file may be in the same directory.
    kinds: list[Any] = [events.FileCreatedEvent, events.FileClosedEvent, events.FileMovedEvent, events.FileDeletedEvent]
    observer = observers.Observer()
    observer.daemon = True
    observer.start()
    try:
        for directory in directories:
            observer.schedule(handler, directory, event_filter=kinds)
    except OSError:
        observer.stop()
        raise
    return observer


class _Handler:
    """What watchdog calls a FileSystemEventHandler."""

    def __init__(self, on_change: OnChange) -> None:
        self._on_change = on_change

    def dispatch(self, event: Any) -> None:
        paths = frozenset(os.fsdecode(path) for path in (event.src_path, event.dest_path) if path)
        self._on_change(paths, event.event_type == "closed")


def places_of(paths: Iterable[Path]) -> dict[str, set[str]]:
    """The directories to watch for these files, each with its names of interest, including the targets of links."""
    places: dict[str, set[str]] = {}
    for path in paths:
        step = path.absolute()
        for _ in range(LINKS_MAX):
            places.setdefault(str(step.parent), set()).add(str(step))
            if not step.is_symlink():
                break
            step = step.parent / step.readlink()
    return places
