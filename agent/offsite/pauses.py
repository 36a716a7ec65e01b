"""Decides when the service `offsite` tries an upload again."""

import time
from collections.abc import Callable
from typing import Final

PAUSE_S_MAX: Final = 300.0


class UploadPauses:
    """The pauses between the rounds of one thread.

    A failed upload that the server has stored all the same stays under the bucket's lock, and each repetition adds a
    copy. So the pause doubles with each such failure, until an upload succeeds. Other failures keep the usual interval.

    A server that hangs, or a proxy whose server is gone, also leaves it open whether the file was stored. So during a
    longer pause, `is_down` asks the storage without storing anything, and the end of an outage ends the pause.
    """

    def __init__(
        self,
        interval_s: float,
        is_down: Callable[[], bool],
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        self._interval_s = interval_s
        self._is_down = is_down
        self._monotonic = monotonic
        self._sleep = sleep
        self._pause_s = interval_s
        self._was_down = False

    def note_success(self) -> None:
        self._pause_s = self._interval_s
        self._was_down = False

    def wait_for_next_round(self, began_s: float, *, may_be_stored: bool) -> None:
        """`may_be_stored`: the round that began at `began_s` has failed, but the server may have its file."""
        if may_be_stored:
            self._wait_longer()
        self._sleep_until(began_s + self._interval_s)

    def _wait_longer(self) -> None:
        end_s = self._monotonic() + self._pause_s
        self._pause_s = min(2 * self._pause_s, PAUSE_S_MAX)
        while (asked_s := self._monotonic()) < end_s:
            if self._has_outage_ended():
                return
            self._sleep_until(min(asked_s + self._interval_s, end_s))

    def _has_outage_ended(self) -> bool:
        was_down = self._was_down
        self._was_down = self._is_down()
        return was_down and not self._was_down

    def _sleep_until(self, end_s: float) -> None:
        self._sleep(max(0.0, end_s - self._monotonic()))
