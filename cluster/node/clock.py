"""The node's clocks, and whether its wall clock can be trusted (docs/architecture.md, "Time").

If the wall clock jumped, a future time could get into the log, or a used code could become valid again. So the wall
clock is compared with the monotonic clock. After a jump the node proposes nothing until its clock agrees with a
majority of the nodes, or an operator confirms that it is right.
"""

import time
from collections.abc import Callable, Sequence

from cluster.node.errors import ClockError
from cluster.raft.status import EngineStatus
from cluster.raft.timestamps import FOLLOWER_LEAD_MS_MAX

JUMP_MS_MIN = 5_000
# Two clocks agree within the distance at which a leader may still append entries.
AGREEMENT_MAX_MS = 2_000
AHEAD_MAX_MS = 30 * 24 * 3_600_000
# After a restart the last time in the log may be a little ahead of this clock, since other nodes add times too.
BEHIND_MAX_MS = 2_000
# Small corrections of the wall clock are normal and add up over months. This much of them is ignored each hour.
DRIFT_MS_PER_INTERVAL = 1_000
DRIFT_INTERVAL_S = 3_600.0
BEHIND_MANUAL = 'docs/troubleshooting.md, "All clocks were wrong"'


def system_wall_ms() -> int:
    return time.time_ns() // 1_000_000


class NodeClock:
    """Monotonic seconds and wall milliseconds (UTC). It remembers whether the wall clock has jumped since the start."""

    __slots__ = ("_adjusted_at", "_baseline_ms", "_monotonic", "_trusted", "_wall_ms")

    def __init__(
        self, monotonic: Callable[[], float] = time.monotonic, wall_ms: Callable[[], int] = system_wall_ms
    ) -> None:
        self._monotonic = monotonic
        self._wall_ms = wall_ms
        self._baseline_ms = self._difference_ms()
        self._adjusted_at = monotonic()
        self._trusted = True

    def monotonic(self) -> float:
        return self._monotonic()

    def wall_ms(self) -> int:
        return self._wall_ms()

    def is_trusted(self) -> bool:
        """Whether the wall clock has not jumped by more than 5 s.

        After a jump it stays untrusted, even if it jumps back, until `compare_with_voters` or `accept`.
        """
        deviation_ms = self._difference_ms() - self._baseline_ms
        if abs(deviation_ms) > JUMP_MS_MIN:
            self._trusted = False
        elif self._monotonic() - self._adjusted_at >= DRIFT_INTERVAL_S:
            self._baseline_ms += max(-DRIFT_MS_PER_INTERVAL, min(deviation_ms, DRIFT_MS_PER_INTERVAL))
            self._adjusted_at = self._monotonic()
        return self._trusted

    def compare_with_voters(self, offsets_ms: Sequence[int | None], voters: int) -> bool:
        """Compare with the other voters' clocks. Returns True if that restored the trust in this one.

        `offsets_ms`: each voter's wall clock minus this one; None if it is not known now. A single node has no others
        to agree with: it needs `accept`.
        """
        if self.is_trusted() or voters < 2:
            return False
        agreeing = 1 + sum(1 for offset in offsets_ms if offset is not None and abs(offset) <= AGREEMENT_MAX_MS)
        if agreeing * 2 <= voters:
            return False
        self.accept()
        return True

    def confirmed_ms(self, status: EngineStatus, stamp_ms: int) -> int:
        """The latest time that a majority has confirmed: now if their clocks agree, or else that of the last entry.

        A follower hears only the leader's clock, so among five nodes it always relies on the log.
        """
        offset_ms = status.clock_offset_ms if status.quorum and status.role != "non-voter" else None
        is_agreed = self.is_trusted() and offset_ms is not None and abs(offset_ms) <= AGREEMENT_MAX_MS
        return self._wall_ms() if is_agreed else min(stamp_ms, self._wall_ms())

    def accept(self) -> None:
        """Trust the wall clock as it is now."""
        self._baseline_ms = self._difference_ms()
        self._trusted = True

    def _difference_ms(self) -> int:
        return self._wall_ms() - int(self._monotonic() * 1000)


def check_lone_start(last_stamp_ms: int, wall_ms: int, *, accepted: bool) -> None:
    """Check the clock of a single node, which has no peers to compare it with, against the last time in its log.

    Raises:
        ClockError: the clock is more than 30 days ahead, and no operator has confirmed it (`accepted`); or it is
            behind. The time in the log never goes back, so no user could sign in until the clock reaches it.
    """
    ahead_ms = wall_ms - last_stamp_ms
    if ahead_ms < -BEHIND_MAX_MS:
        raise ClockError(
            f"this machine's clock is {-ahead_ms // 1000} s behind the last entry in the data; correct the clock, or"
            f" wait that long; if it is correct now and was ahead before, see {BEHIND_MANUAL}"
        )
    if ahead_ms > AHEAD_MAX_MS and not accepted:
        raise ClockError(
            f"this machine's clock is {ahead_ms // 1000} s ahead of the last entry in the data; correct the clock, or,"
            " if it is right, confirm it with `watchword serve --config FILE --accept-clock`, or under systemd"
            " with `watchword node renew --dir NODE_DIR`"
        )


def log_ahead_ms(stamp_ms: int, wall_ms: int) -> int:
    """Return how far the log's time is ahead of this clock if that prevents new entries; otherwise 0."""
    ahead_ms = stamp_ms - wall_ms
    return ahead_ms if ahead_ms > FOLLOWER_LEAD_MS_MAX else 0


def log_ahead_text(ahead_ms: int) -> str | None:
    """The text of the problem; None if there is none."""
    if not ahead_ms:
        return None
    return (
        f"the log's time is {ahead_ms // 1000} s ahead of this clock, and users cannot sign in through this node until"
        f" the clock reaches it: if the clock is slow, correct it; if it is right, wait that long, or see"
        f" {BEHIND_MANUAL}"
    )
