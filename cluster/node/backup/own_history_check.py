"""Decides whether the files in the backup folder are part of this node's own history.

A file that ends within the journal is compared with it. A file that ends later is normal for a node that lags. So the
node then passes a barrier through the log: afterward it has applied all that was committed when it saw the file, and an
entry that it still lacks was never this cluster's. A file that is older than the journal can't be judged.
"""

import math
from collections.abc import Callable
from typing import Final, Protocol

from cluster.node.backup.log_positions import LogPoint
from cluster.state.core.commands import Barrier, Command

BARRIER_AFTER_S: Final = 2.0  # a node that merely lags needs no barrier
ASK_AGAIN_S: Final = 5.0


class OwnLog(Protocol):
    @property
    def applied_index(self) -> int: ...

    def first_known_point_from(self, index: int) -> LogPoint:
        """The log at this applied entry, or at the first later one that is still known."""

    def propose(self, command: Command, applied: Callable[[], None]) -> None:
        """Propose a command once. `applied` is called only if this node applies it in time."""


class OwnHistoryCheck:
    """Judges where the folder's files end. `foreign` is the first end that is not the log's. Event loop only."""

    def __init__(self, log: OwnLog, monotonic: Callable[[], float]) -> None:
        self._log = log
        self._monotonic = monotonic
        self._known: frozenset[LogPoint] = frozenset()
        self._beyond: set[LogPoint] = set()  # not judged yet, because this node has not applied their entries
        self._barrier_at = math.inf
        self.foreign: LogPoint | None = None

    @property
    def is_own(self) -> bool:
        """Whether all files were judged, and none is foreign."""
        return self.foreign is None and not self._beyond

    def find_foreign_end_ms(self) -> int:
        """The time of the last listed entry in the history that `foreign` belongs to; 0 if it is not known."""
        assert self.foreign is not None, "a foreign file was found"
        later = (end for end in self._known if end.index >= self.foreign.index)
        return max(end.stamp_ms or 0 for end in (self.foreign, *later))

    def judge_listing(self, ends: frozenset[LogPoint]) -> None:
        """Judge the files of a new listing."""
        self._beyond = (self._beyond & ends) | (ends - self._known)
        self._known = ends
        self.tick()

    def tick(self) -> None:
        """Judge the files that the log has reached, and propose a barrier if others stay beyond it."""
        self._compare_with_log()
        now = self._monotonic()
        if not self._beyond or self.foreign is not None:
            self._barrier_at = math.inf
        elif self._barrier_at == math.inf:
            self._barrier_at = now + BARRIER_AFTER_S
        elif now >= self._barrier_at:
            self._barrier_at = now + ASK_AGAIN_S
            seen_before = frozenset(self._beyond)
            self._log.propose(Barrier(), lambda: self._on_barrier_applied(seen_before))

    def _compare_with_log(self) -> None:
        applied_index = self._log.applied_index
        reached = [end for end in self._beyond if end.index <= applied_index]
        for end in sorted(reached, key=lambda point: point.index):
            self._beyond.remove(end)
            if self.foreign is None and end.contradicts(self._log.first_known_point_from(end.index)):
                self.foreign = end

    def _on_barrier_applied(self, seen_before: frozenset[LogPoint]) -> None:
        """Declare a file foreign if it was seen before the barrier, and the log still hasn't reached it."""
        self._compare_with_log()
        if self.foreign is None:
            self.foreign = min(self._beyond & seen_before, key=lambda point: point.index, default=None)
