"""Chooses the time stamp of an entry, and checks it against the clocks of a majority. Pure.

Stamps never decrease. A committed stamp from the future would stop time for the whole cluster, so it must never commit.
"""

from dataclasses import dataclass
from typing import Final

LEAD_MS_MAX: Final = 2_000
"""How far a stamp may be ahead of a majority's clocks when a leader appends it."""
FOLLOWER_LEAD_MS_MAX: Final = 5_000
"""How far an entry above the leader's commit may be ahead of a follower's own clock."""
READING_AGE_MAX: Final = 1.0
"""How long a reading of a peer's clock remains valid, in seconds."""


@dataclass(frozen=True, slots=True)
class ClockReading:
    """A peer's wall clock from a frame, and the monotonic time at which the frame arrived."""

    wall_ms: int
    at: float

    def estimate_ms(self, now: float) -> int:
        return self.wall_ms + round((now - self.at) * 1000)


@dataclass(frozen=True, slots=True)
class ClockVerdict:
    """The result of a clock check. If our clock is too far ahead, `slowest` is the member furthest behind."""

    agreed: bool
    slowest: str | None = None


def next_stamp(own_wall_ms: int, last_stamp_ms: int) -> int:
    return max(own_wall_ms, last_stamp_ms)


def check_stamp(
    stamp_ms: int, own_wall_ms: int, readings: dict[str, ClockReading], members: int, now: float
) -> ClockVerdict:
    """Whether the clocks of a majority, ours included, are at most LEAD_MS_MAX behind `stamp_ms`."""
    fresh = {
        member: reading.estimate_ms(now) for member, reading in readings.items() if now - reading.at <= READING_AGE_MAX
    }
    floor = stamp_ms - LEAD_MS_MAX
    agreeing = sum(1 for clock in fresh.values() if clock >= floor) + (own_wall_ms >= floor)
    if agreeing > members // 2:
        return ClockVerdict(True)
    behind = {member: clock for member, clock in fresh.items() if clock < floor}
    if own_wall_ms >= floor and behind:
        return ClockVerdict(False, min(sorted(behind), key=lambda member: behind[member]))
    return ClockVerdict(False)


def find_slowest_clock(readings: dict[str, ClockReading], now: float) -> str | None:
    """Return the member with the slowest recently measured clock. As leader, it cannot stamp entries too far ahead."""
    fresh = {
        member: reading.estimate_ms(now) for member, reading in readings.items() if now - reading.at <= READING_AGE_MAX
    }
    return min(sorted(fresh), key=lambda member: fresh[member], default=None)


def majority_offset_ms(own_wall_ms: int, readings: dict[str, ClockReading], members: int, now: float) -> int | None:
    """How far our clock is ahead of the median of a majority's clocks; None while fewer are measured."""
    clocks = [reading.estimate_ms(now) for reading in readings.values() if now - reading.at <= READING_AGE_MAX]
    clocks.append(own_wall_ms)
    if len(clocks) <= members // 2:
        return None
    clocks.sort()
    return own_wall_ms - clocks[(len(clocks) - 1) // 2]
