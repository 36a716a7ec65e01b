"""Refuses a call at once where it would crash or hang: the client needs real threads, and none survives a fork.

Most of this concerns only processes in which the client uses gRPC's C core.
"""

import gc
import os
import sys
import threading
import time
import warnings
from collections import deque
from contextlib import suppress
from pathlib import Path
from typing import Final
from weakref import WeakSet, finalize

import grpc.aio

from watchword import errors

THREAD_NAMES: Final = ("grpc", "event_engine", "lifeguard")  # how the names of gRPC's own threads begin
ENDING_S: Final = 5.0  # if they run longer, the program has channels of its own
ENDING_THREADS_MAX: Final = 100  # only so many of our own threads are remembered; earlier ones have long ended
# gRPC reads this once for the whole process. The program's other calls may need it, so the library leaves it alone.
FORK_SUPPORT: Final = "GRPC_ENABLE_FORK_SUPPORT"


class _CoreUsage:
    """What this process has started of the C core, and whether it was forked from one in which that was running."""

    def __init__(self) -> None:
        # gRPC runs a thread for as long as any channel is in memory, even a closed one.
        self._channels: WeakSet[grpc.aio.Channel] = WeakSet()
        self._inherited: list[grpc.aio.Channel] = []  # kept, since gRPC would wait for that thread after the last one
        self._may_run = False
        self.is_broken = False
        self._wait_until_s = 0.0
        # gRPC has been imported, so a later change of these variables may have no effect.
        has_fork_support = os.environ.get(FORK_SUPPORT, "").lower() not in {"0", "false"}
        self._children_may_abort = has_fork_support and os.environ.get("GRPC_POLL_STRATEGY") != "poll"

    def add(self, channel: grpc.aio.Channel) -> None:
        self._channels.add(channel)
        self._may_run = True
        finalize(channel, self._note_end)

    def _note_end(self) -> None:
        self._wait_until_s = time.monotonic() + ENDING_S

    def before_fork(self) -> None:
        """Let gRPC end if no channel is left. Its other threads do that a moment later, and hold locks until then."""
        if self._channels:
            gc.collect()
        if self._may_run and not self._channels:
            while (is_running := _has_threads()) and time.monotonic() < self._wait_until_s:
                time.sleep(0.001)
            self._may_run = is_running
        if self._channels and self._children_may_abort:
            warnings.warn(
                "a Watchword client uses gRPC's C core, which can abort this subprocess or forked child; start the"
                f" program with {FORK_SUPPORT}=0, or with GRPC_POLL_STRATEGY=poll if forked children make other gRPC"
                " calls",
                RuntimeWarning,
                stacklevel=2,
            )

    def in_child(self) -> None:
        self._inherited += self._channels
        self.is_broken |= self._may_run


def _has_threads() -> bool:
    """Whether one of gRPC's threads is running. Always false on systems other than Linux."""
    with suppress(OSError):
        for thread in Path("/proc/self/task").iterdir():
            with suppress(OSError):  # it has ended
                if (thread / "comm").read_text(errors="replace").startswith(THREAD_NAMES):
                    return True
    return False


def note_ending(thread: threading.Thread) -> None:
    """Make a fork wait until the system has ended this thread, which has used TLS.

    After a thread's Python code has ended, OpenSSL frees the thread's data under a global lock. A child that is
    forked meanwhile inherits the held lock, and hangs when it needs it.
    """
    _ending_threads.append((thread.native_id, time.monotonic() + ENDING_S))


def _wait_for_ending_threads() -> None:
    """Wait for the threads that `note_ending` was given. This does nothing on systems other than Linux."""
    for native_id, deadline_s in _ending_threads.copy():
        while time.monotonic() < deadline_s and os.access(f"/proc/self/task/{native_id}", os.F_OK):
            time.sleep(0.001)


_ending_threads: Final[deque[tuple[int | None, float]]] = deque(maxlen=ENDING_THREADS_MAX)
use: Final = _CoreUsage()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_wait_for_ending_threads)
    os.register_at_fork(before=use.before_fork, after_in_child=use.in_child)


def check_process() -> None:
    """Raise an error that names the way out, unless the client can work in this process."""
    if use.is_broken:
        raise forked()
    gevent = sys.modules.get("gevent.monkey")
    if gevent is not None and gevent.is_module_patched("threading"):
        raise errors.UnsupportedRuntime(
            "the client does not work in a process that gevent has patched",
            advice="use real threads, such as gunicorn's --threads, or call the HTTP API",
        )


def forked() -> errors.Unavailable:
    error = errors.Unavailable(
        "a client was used before this process was forked, so calls do not work here",
        reason="CLOSED",
        advice="make the first call after the fork, or run gunicorn without --preload",
    )
    error.not_sent = True
    return error
