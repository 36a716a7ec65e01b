"""Decides when a sender collects requests, because a message or a log entry costs far more than a request in it.

A fixed pause would slow down callers who wait for each answer before their next request. So a sender estimates how many
requests are in progress at its busiest moments, and waits only until a share of that number is ready to be sent.

- One or two callers never wait, and neither does an import, whose requests arrive together.
- The shares of a client and a node add up to one, so they never hold back all callers at once.
- No request waits for longer than `INTERVAL_S` after the previous message.

This module has no clock: the sender passes in the time of a monotonic one.
"""

import math
from collections import deque
from typing import Final

CLIENT_SHARE: Final = 2 / 3
NODE_SHARE: Final = 1 / 3
INTERVAL_S: Final = 0.05
ENOUGH: Final = 64  # a larger batch would save next to nothing
FADING: Final = 0.995  # of the estimate, with each message
RECENT: Final = 8  # after this many messages, the estimate has followed a sudden fall in the load


class Batching:
    """The state of one sender. Call `wait_s` whenever requests have arrived, and `sent` for each message."""

    def __init__(self, share: float) -> None:
        self._share = share
        self._concurrency = 0.0  # the estimate
        self._peak = 0  # the most requests in progress since the previous message
        self._peaks: deque[int] = deque(maxlen=RECENT)
        self._unsent = 0  # at the previous call
        self._due_at = -math.inf

    def wait_s(self, now: float, *, unsent: int, unanswered: int) -> float:
        """Return how long the `unsent` requests should wait for others, or 0. `unanswered` includes them."""
        arrived = unsent - self._unsent
        if arrived > 0:
            # Requests that arrive together while no others are in progress count as one caller's.
            self._peak = max(self._peak, unanswered if unanswered > arrived else 1)
        self._unsent = unsent
        if unsent >= min(int(self._concurrency * self._share), ENOUGH):
            return 0.0
        return max(0.0, self._due_at - now)

    def sent(self, now: float, *, unsent: int) -> None:
        """Count a message. The `unsent` requests did not fit into it, and wait no longer."""
        self._peaks.append(self._peak)
        # It rises one step at a time, so that a single burst does not make the callers after it wait.
        risen = min(self._concurrency + 1, self._peak)
        self._concurrency = min(max(self._concurrency * FADING, risen), 2 * max(self._peaks))
        self._peak = 0
        self._unsent = unsent
        self._due_at = now if unsent else now + INTERVAL_S
