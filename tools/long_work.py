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
            with _repeating(show):
                yield
        else:
            yield


@contextmanager
def exiting_if_stalled(output: Output, exit_code: int = 1) -> Iterator[None]:
    """End the process if this thread uses no processor time for STALLED_S. It must not wait for a person meanwhile.

    A read from a share that hangs can't be interrupted in any other way.
    """
    clock = time.pthread_getcpuclockid(threading.get_ident())
    used_s, stalled_s = 0.0, 0.0

    def check() -> None:
        nonlocal used_s, stalled_s
        before_s, used_s = used_s, time.clock_gettime(clock)
        stalled_s = stalled_s + INTERVAL_S if used_s == before_s else 0.0  # a suspended process doesn't count
        if stalled_s >= STALLED_S:
            message = f"nothing was read or written for {STALLED_S / 60:.0f} minutes"
            advice = "check the disk or the share, and try again"
            document = {"error": "STORAGE_FAILED", "message": message, "advice": advice, "exit_code": exit_code}
            output.write_error(document, f"{message}: {advice}")
            os._exit(exit_code)

    with _repeating(check):
        yield


@contextmanager
def _repeating(action: Callable[[], None]) -> Iterator[None]:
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
