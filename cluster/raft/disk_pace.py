"""Compares how soon a leader and its followers have entries on their disks. Pure.

Every commit waits for the leader's own sync, but only for the faster followers. So a leader that is much slower than a
majority hands over. The comparison is relative, so leadership stays where it is if all disks are slow.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

SLOW_FOR_S: Final = 5.0
SLOW_ENTRIES_MIN: Final = 3
# Even among equal disks, an entry takes up to twice as long where it has to wait for the end of an earlier sync.
SLOWER_TIMES: Final = 2.0
VALID_S: Final = 30.0  # an older measurement says nothing
ABSENT_S: Final = 5.0  # a member that took longer for an entry was away, which says nothing about its disk


@dataclass(slots=True)
class _Stopwatch:
    """Measures how long a member takes to store an entry, one entry at a time.

    `index` is the entry that is being timed, and `since` when it was appended; None between two measurements.
    """

    index: int
    since: float | None = None
    took_s: float | None = None
    measured_at: float = -math.inf

    def observe(self, last_index: int, stored_index: int, now: float) -> bool:
        """Start or stop the stopwatch, and return whether there is a new measurement."""
        if self.since is None and last_index > self.index:
            self.index = last_index
            self.since = now
        if self.since is None or stored_index < self.index:
            return False
        self.took_s = now - self.since if now - self.since < ABSENT_S else None
        self.index = last_index
        self.since = None
        self.measured_at = now
        return True

    def delay_s(self, now: float) -> float | None:
        """The latest measurement, or the running one if that is longer already. None if there is none."""
        running_s = None if self.since is None else now - self.since
        if self.took_s is None or now - self.measured_at > VALID_S:
            return running_s
        return max(self.took_s, running_s or 0.0)


class DiskPace:
    """The measurements of one leader in one term. Differences below `margin_s` don't count."""

    def __init__(self, last_index: int, margin_s: float) -> None:
        self._margin_s = margin_s
        self._own = _Stopwatch(last_index)
        self._peers: dict[str, _Stopwatch] = {}
        self._slow_since = 0.0
        self._slow_entries = 0

    def observe(
        self, last_index: int, synced_index: int, matches: Mapping[str, int], majority: int, now: float
    ) -> str | None:
        """Record which entries each member has stored, and return the peer that should lead instead, if any.

        `matches` has the other voters that are connected.
        """
        self._peers = {peer: self._peers.get(peer) or _Stopwatch(self._own.index) for peer in matches}
        for peer, match in matches.items():
            self._peers[peer].observe(last_index, match, now)
        is_continued = now - self._own.measured_at <= VALID_S
        if not self._own.observe(last_index, synced_index, now):
            return None
        faster = [peer for peer, stopwatch in self._peers.items() if self._is_slower(self._own, stopwatch, now)]
        if len(faster) < majority:
            self._slow_entries = 0
            return None
        if not (self._slow_entries and is_continued):
            self._slow_since = now - (self._own.took_s or 0.0)
            self._slow_entries = 0
        self._slow_entries += 1
        if self._slow_entries < SLOW_ENTRIES_MIN or now - self._slow_since < SLOW_FOR_S:
            return None
        self._slow_entries = 0  # a transfer that fails is not repeated at once
        return min(faster, key=lambda peer: self._peers[peer].delay_s(now) or 0.0)

    def is_slow(self, peer: str, now: float) -> bool:
        """Whether the peer is so much slower than this leader that it might hand leadership back."""
        return peer in self._peers and self._is_slower(self._peers[peer], self._own, now)

    def _is_slower(self, one: _Stopwatch, other: _Stopwatch, now: float) -> bool:
        slow_s = one.delay_s(now)
        fast_s = other.delay_s(now)
        if slow_s is None or fast_s is None:
            return False
        return slow_s >= max(fast_s + self._margin_s, fast_s * SLOWER_TIMES)
