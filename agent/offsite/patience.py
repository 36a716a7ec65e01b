"""Repeats a request to the off-site storage while that storage is unavailable."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from threading import Event
from typing import Final

from agent.offsite.access import StoreFailed

RESTORE_S: Final = 90.0  # a restore outlasts a restart of the storage, or of a proxy
PAUSE_S_MIN: Final = 0.1
PAUSE_S_MAX: Final = 5.0


@dataclass(slots=True)
class Patience:
    """Repeats a request for a limited time after its first failure. Several threads may use it."""

    seconds: float = 2.0
    on_wait: Callable[[], None] = lambda: None
    ended: Event = field(default_factory=Event)

    def repeat[T](self, request: Callable[[], T], attempts_min: int = 1, progress: Callable[[], int] = lambda: 0) -> T:
        """A failure counts as the first one again if `progress` is higher than at any failure before it."""
        deadline = None
        pause_s = PAUSE_S_MIN
        attempts = 0
        furthest = 0
        while True:
            attempts += 1
            try:
                return request()
            except StoreFailed as error:
                if progress() > furthest:
                    deadline = None
                    pause_s = PAUSE_S_MIN
                    attempts = 1
                    furthest = progress()
                deadline = deadline or time.monotonic() + self.seconds
                if error.is_lasting or (attempts >= attempts_min and time.monotonic() >= deadline):
                    raise
                self.on_wait()
                if self.ended.wait(pause_s):
                    raise
                pause_s = min(2 * pause_s, PAUSE_S_MAX)
