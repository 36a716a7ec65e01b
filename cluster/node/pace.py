"""The one rule for the speed of data files and backups: they yield while users sign in, and otherwise don't.

At full speed, the event loop still gets the interpreter within `interpreter.SWITCH_INTERVAL_S`, which is soon enough
for heartbeats and health checks. A sign-in would wait that long after each of its many system calls.
"""

import math
import threading
import time
from collections.abc import Callable
from typing import Final

SIGN_INS_WITHIN_S: Final = 5.0  # users count as signing in for this long after the last one has
PAUSE_FACTOR: Final = 3  # a thread that yields takes a quarter of a core
PAUSE_S_MAX: Final = 0.05


class Pace:
    """The event loop calls `note_sign_in`, and each worker thread calls `pause` after about a millisecond of work."""

    def __init__(
        self,
        monotonic: Callable[[], float],
        thread_time: Callable[[], float] = time.thread_time,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        self._monotonic = monotonic
        self._thread_time = thread_time
        self._sleep = sleep
        self._signed_in_s = -math.inf
        self._thread = threading.local()

    def note_sign_in(self) -> None:
        self._signed_in_s = self._monotonic()

    @property
    def has_sign_ins(self) -> bool:
        return self._monotonic() - self._signed_in_s < SIGN_INS_WITHIN_S

    def pause(self) -> None:
        if self.has_sign_ins:
            worked_s = self._thread_time() - getattr(self._thread, "resumed_s", 0.0)
            self._sleep(min(PAUSE_S_MAX, PAUSE_FACTOR * worked_s))
        self._thread.resumed_s = self._thread_time()
