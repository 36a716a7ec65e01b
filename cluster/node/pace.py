"""The one rule for the speed of data files and backups: they yield during a sign-in, and otherwise don't.

At full speed, the event loop still gets the interpreter within `interpreter.SWITCH_INTERVAL_S`, which is soon enough
for heartbeats and health checks. A sign-in would wait that long after each of its many system calls. So while users
sign in, a worker sleeps as soon as the event loop has work, and until the loop has been quiet for a moment.

Imports and synchronizations run in other processes, and can't yield that quickly. They ask whether the node `is_busy`.
"""

import math
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Final

SIGN_INS_WITHIN_S: Final = 5.0  # users count as signing in for this long after the last one; also the rate's period
BUSY_SIGN_INS_A_SECOND: Final = 15  # well below the capacity for the slowest kind, a first sign-in with a PIN
PAUSE_FACTOR: Final = 3  # so a worker keeps a quarter of a core, even if the loop is never quiet
PAUSE_S_MAX: Final = 0.05
QUIET_S: Final = 0.002  # longer than most waits within a sign-in, for the disk or for another node
LOOP_WORK_S: Final = 0.0002  # a timer that finds nothing to do takes less processor time


class _Worker(threading.local):
    """What `Pace.pause` remembers for each thread."""

    own_time_s = 0.0  # its processor time after the last pause
    loop_time_s = 0.0  # that of the event loop, when this thread last looked
    may_sleep_s = 0.0


def make_thread_clock() -> Callable[[], float]:
    """Return a clock with which other threads read the calling thread's processor time."""
    return partial(time.clock_gettime, time.pthread_getcpuclockid(threading.get_ident()))


class Pace:
    """The event loop calls `note_sign_ins`, and each worker thread calls `pause` after about a millisecond of work."""

    def __init__(
        self,
        monotonic: Callable[[], float],
        loop_time: Callable[[], float],
        thread_time: Callable[[], float] = time.thread_time,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        """`loop_time` is the processor time of the event loop, and `thread_time` that of the calling thread."""
        self._monotonic = monotonic
        self._loop_time = loop_time
        self._thread_time = thread_time
        self._sleep = sleep
        self._signed_in_s = -math.inf
        self._last_rate = 0.0  # at `_signed_in_s`
        self._worker = _Worker()

    def note_sign_ins(self, count: int) -> None:
        self._last_rate = self._compute_rate() + count / SIGN_INS_WITHIN_S
        self._signed_in_s = self._monotonic()

    @property
    def has_sign_ins(self) -> bool:
        return self._monotonic() - self._signed_in_s < SIGN_INS_WITHIN_S

    @property
    def is_busy(self) -> bool:
        return self._compute_rate() >= BUSY_SIGN_INS_A_SECOND

    def pause(self) -> None:
        worker = self._worker
        if self.has_sign_ins:
            worked_s = self._thread_time() - worker.own_time_s
            worker.may_sleep_s = min(PAUSE_S_MAX, worker.may_sleep_s + PAUSE_FACTOR * worked_s)
            while worker.may_sleep_s > 0 and self._has_loop_worked():
                self._sleep(QUIET_S)
                worker.may_sleep_s -= QUIET_S
        worker.own_time_s = self._thread_time()

    def _has_loop_worked(self) -> bool:
        """Whether the event loop has had work since the calling thread last asked."""
        before_s = self._worker.loop_time_s
        self._worker.loop_time_s = self._loop_time()
        return self._worker.loop_time_s - before_s > LOOP_WORK_S

    def _compute_rate(self) -> float:
        """The sign-ins a second, as an exponential moving average."""
        return self._last_rate * math.exp((self._signed_in_s - self._monotonic()) / SIGN_INS_WITHIN_S)
