"""Runs the drop folder's connector until it is stopped. It imports files only while it holds the lease."""

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NoReturn

from structlog.typing import FilteringBoundLogger
from watchdog.events import FileClosedEvent, FileCreatedEvent, FileMovedEvent, FileSystemEvent, FileSystemEventHandler
from watchdog.observers import Observer

from connectors.certificates import cluster_client
from connectors.imports.drop_folder.configuration import Configuration
from connectors.imports.drop_folder.folder import Arrivals, DropFolder, state_of
from connectors.imports.drop_folder.import_file import Report, import_file
from connectors.imports.errors import FolderUnavailable
from connectors.lease import always_under_lease
from watchword.client import Client
from watchword.v1.people_pb2 import HeldLease

# On network shares there are no notifications of other machines' changes, so the folder is also polled.
POLL_S: Final = 10.0
SETTLE_S: Final = 0.2  # after a change, so that several files at a time cause only one scan
UNFINISHED_FACTOR: Final = 6  # how much longer a file waits if its last line has no line break
TIMEOUT_S: Final = 30.0


async def watch(configuration: Configuration, log: FilteringBoundLogger) -> NoReturn:
    """Import files until cancelled. If the folder is missing, wait for it: its share may be mounted later.

    Raises errors that a retry cannot fix, such as NotAllowed.
    """
    folder = DropFolder(configuration.folder)
    async with cluster_client(configuration.profile, timeout_s=TIMEOUT_S) as client:

        async def work(lease: HeldLease) -> NoReturn:
            await import_from(folder, client, configuration, lease, log)

        await always_under_lease(client, configuration.options.lease, work, log)


async def import_from(
    folder: DropFolder, client: Client, configuration: Configuration, lease: HeldLease, log: FilteringBoundLogger
) -> NoReturn:
    """Raises FolderUnavailable, so that a connector on another machine can try: the folder may be available there."""
    arrivals = Arrivals(configuration.options.quiet_s)
    patient = Arrivals(configuration.options.quiet_s * UNFINISHED_FACTOR)
    clock = asyncio.get_running_loop().time
    try:
        folder.prepare()
        begun = folder.list_claimed_files()
        with _changes(configuration.folder) as changed:
            while True:
                for path in begun:
                    imported = state_of(path)
                    report = await import_file(client, configuration, path, lease)
                    if folder.finish(path, report.lines, good=report.good, imported=imported, secrets=report.secrets):
                        _log_result(report, path, log)
                    else:
                        log.warning("file_changed", file=path.name)
                changed.clear()
                for name in folder.take_back_changed():
                    log.warning("file_changed", file=name)
                present = folder.present()
                old = set(patient.complete(present, clock()))
                names = arrivals.complete(present, clock())
                begun = _claim_files(folder, [name for name in names if folder.is_whole(name, is_old=name in old)], log)
                if not begun:
                    await _wait(changed, min(POLL_S, configuration.options.quiet_s) if present else POLL_S)
    except OSError as error:
        log.warning("folder_unavailable", folder=str(configuration.folder), reason=error.strerror)
        raise FolderUnavailable(f"the drop folder can't be used ({error.strerror})") from error


def _log_result(report: Report, path: Path, log: FilteringBoundLogger) -> None:
    if not report.good:
        log.warning("file_failed", file=path.name)
        return
    log.info("file_imported", file=path.name)
    if report.has_warnings:
        log.warning("file_has_doubtful_rows", file=path.name)


def _claim_files(folder: DropFolder, names: Iterable[str], log: FilteringBoundLogger) -> list[Path]:
    """Claim the files that can be claimed. Raises OSError if none can be: another program may have some files open."""
    claimed: list[Path] = []
    failure: OSError | None = None
    for name in names:
        try:
            claimed.append(folder.claim(name))
        except OSError as error:
            log.warning("file_not_taken", file=name, reason=error.strerror)
            failure = error
    if failure is not None and not claimed:
        raise failure
    return claimed


async def _wait(changed: asyncio.Event, seconds: float) -> None:
    await asyncio.sleep(SETTLE_S)
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await changed.wait()


@contextmanager
def _changes(path: Path) -> Iterator[asyncio.Event]:
    """An event that is set when something changes in the folder, as far as the system reports it."""
    changed = asyncio.Event()
    loop = asyncio.get_running_loop()

    class Handler(FileSystemEventHandler):
        def on_any_event(self, _event: FileSystemEvent) -> None:
            loop.call_soon_threadsafe(changed.set)

    observer = Observer()
    # Neither each write nor reading a file, as this connector does, causes an event.
    kinds: list[type[FileSystemEvent]] = [FileCreatedEvent, FileClosedEvent, FileMovedEvent]
    observer.schedule(Handler(), str(path), event_filter=kinds)
    observer.start()
    try:
        yield changed
    finally:
        observer.stop()
        observer.join()
