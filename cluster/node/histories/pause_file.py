"""Keeps a node's pauses in its directory.

The file is written only when a pause begins or ends. After a crash it has no open pause, so the next start begins one
at the node's last entry. The same happens if the file is lost, or belongs to an earlier member on this machine.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
from structlog.typing import FilteringBoundLogger

from cluster.node.directory import PAUSES
from cluster.node.errors import DataRefusedError
from cluster.node.histories.pauses import Pauses
from cluster.node.offload import WorkerThread, run_in
from datastore.private_files import replace_file

LAST_WRITE_S: Final = 2.0


def read_pauses(directory: Path, member_id: str) -> Pauses:
    with suppress(OSError, msgspec.DecodeError):
        stored = msgspec.json.decode((directory / PAUSES).read_bytes(), type=Pauses)
        if stored.member_id == member_id:
            return stored
    return Pauses(member_id)


def change_pauses(directory: Path, change: Callable[[Pauses], Pauses]) -> None:
    """Change the file of a stopped node. Raises DataRefusedError if the node has none."""
    try:
        stored = msgspec.json.decode((directory / PAUSES).read_bytes(), type=Pauses)
    except (OSError, msgspec.DecodeError) as error:
        raise DataRefusedError(f"{directory / PAUSES} can't be read; start the node once, and try again") from error
    replace_file(directory / PAUSES, msgspec.json.encode(change(stored)))


class PauseFile:
    """Writes the pauses in a thread, in the order of the calls. Create and use it in the event loop."""

    def __init__(self, directory: Path, log: FilteringBoundLogger) -> None:
        self._path = directory / PAUSES
        self._log = log
        self._worker = WorkerThread("pauses")

    def store(self, pauses: Pauses) -> None:
        self._worker(partial(replace_file, self._path, msgspec.json.encode(pauses)), lambda _: None, self._on_failure)

    def _on_failure(self, error: Exception) -> None:
        self._log.warning("pauses_not_stored", reason=getattr(error, "strerror", None) or type(error).__name__)

    async def close(self) -> None:
        """Wait briefly for the last write."""
        await asyncio.wait({run_in(self._worker, lambda: None)}, timeout=LAST_WRITE_S)
        self._worker.close(wait=False)
