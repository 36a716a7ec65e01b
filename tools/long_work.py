"""Watches work that takes longer with more data. It has no deadline, and is given up only when it stands still."""

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from cluster.node.progress import WHOLE, read_progress
from tools.output import Output
from tools.progress import INTERVAL_S, Progress

STALLED_S: Final = 900.0  # longer than the restart of a file server
WORKING_SHARE: Final = 0.001  # of a processor; a thread that waits for an NFS server uses far less, but not nothing
_progressed: Final = threading.Event()


@contextmanager
def showing_node_progress(directory: Path) -> Iterator[None]:
    """At a terminal, show how far the node in `directory` is with its data."""
    with Progress("the node's data") as progress:

        def show() -> None:
            if found := read_progress(directory):
                progress.part(found[1], WHOLE, found[0])
            else:
                progress.clear()

        if progress.is_shown:
            with _repeat_in_background(show):
                yield
        else:
            yield


@contextmanager
def exit_if_stalled(output: Output, exit_code: int = 1) -> Iterator[None]:
    """End the process if this thread makes no progress for STALLED_S. It must not wait for a person meanwhile.

    Progress is any byte that it reads from or writes to a file, a second or so of computing, or `note_progress`.
    A read from a share that hangs can't be interrupted in any other way.
    """
    clock = time.pthread_getcpuclockid(threading.get_ident())
    thread_id = threading.get_native_id()
    last_used_s = time.clock_gettime(clock)
    last_bytes = _transferred_bytes(thread_id)
    stalled_s = 0.0

    def check() -> None:
        nonlocal last_used_s, last_bytes, stalled_s
        used_s = time.clock_gettime(clock)
        transferred = _transferred_bytes(thread_id)
        idle_s = 0.0 if transferred is None else WORKING_SHARE * STALLED_S  # if in doubt, slow work goes on
        stalled_s += INTERVAL_S  # a suspended process doesn't count
        if transferred != last_bytes or used_s - last_used_s > idle_s or _progressed.is_set():
            _progressed.clear()
            last_used_s = used_s
            last_bytes = transferred
            stalled_s = 0.0
        if stalled_s >= STALLED_S:
            message = f"nothing was read or written for {STALLED_S / 60:.0f} minutes"
            advice = "check the disk or the share, and try again"
            document = {"error": "STORAGE_FAILED", "message": message, "advice": advice, "exit_code": exit_code}
            output.write_error(document, f"{message}: {advice}")
            os._exit(exit_code)

    with _repeat_in_background(check):
        yield


def note_progress() -> None:
    """Tell `exit_if_stalled` that a wait for something other than a file is going as expected. Any thread may."""
    _progressed.set()


def _transferred_bytes(thread_id: int) -> int | None:
    """The bytes that a thread has read and written; None if the kernel doesn't say."""
    try:
        counts = dict(line.split(":") for line in Path(f"/proc/self/task/{thread_id}/io").read_text().splitlines())
        return int(counts["rchar"]) + int(counts["wchar"])
    except OSError, KeyError, ValueError:
        return None


@contextmanager
def _repeat_in_background(action: Callable[[], None]) -> Iterator[None]:
    ended = threading.Event()

    def repeat() -> None:
        while not ended.wait(INTERVAL_S):
            action()

    thread = threading.Thread(target=repeat, name="long-work", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
