"""Syncs the journal to disk without blocking the event loop."""

import time
from collections import deque
from collections.abc import Callable
from statistics import median
from typing import Final

from cluster.node.offload import Offload
from datastore.journal import Journal, PendingSync

SLOW_S: Final = 0.25
STAYS_SLOW_S: Final = 60.0
RECENT_SYNCS: Final = 5  # their median counts, so a single sync neither begins nor ends a slow period
FORGOTTEN_S: Final = 300.0  # without any sync


class JournalSyncer:
    """Runs one sync at a time. Entries that are appended meanwhile share the next one (group commit).

    Syncs run in a worker thread: one takes 0.1 to 4 ms, depending on the disk, and the loop goes on receiving frames
    and requests. A separate process was hardly faster.
    """

    def __init__(
        self,
        journal: Journal,
        worker: Offload,
        on_synced: Callable[[], None],
        on_failure: Callable[[Exception], None],
        on_duration: Callable[[float], None] = lambda _seconds: None,
        monotonic: Callable[[], float] = time.perf_counter,
    ) -> None:
        self._journal = journal
        self._worker = worker
        self._on_synced = on_synced
        self._on_failure = on_failure
        self._on_duration = on_duration
        self._monotonic = monotonic
        self.running = False
        self._recent_s = deque([0.0] * RECENT_SYNCS, RECENT_SYNCS)
        self._began = monotonic()
        self._ended_at = self._began
        self._slow: tuple[float, float] | None = None  # when the first and the latest sync of a slow period ended

    def problem(self) -> str | None:
        """The text for `status`, if syncs have been slow for a while."""
        now = self._monotonic()
        advice = "check its storage, or move the node to a faster disk"
        if self.running and now - self._began >= STAYS_SLOW_S:
            return f"a write to its disk has been hanging for {now - self._began:.0f} s: {advice}"
        if self._slow and self._slow[1] - self._slow[0] >= STAYS_SLOW_S and now - self._ended_at < FORGOTTEN_S:
            return f"its disk takes {median(self._recent_s):.1f} s for each write: {advice}"
        return None

    def begin(self) -> None:
        """Start a sync if there is something to write and none is running."""
        if self.running:
            return
        pending = self._journal.begin_sync()
        if pending is None:
            return
        self.running = True
        self._began = self._monotonic()
        self._worker(
            lambda: self._run_and_time(pending), lambda seconds: self._finish_sync(pending, seconds), self._on_failure
        )

    def run_between_syncs(self, work: Callable[[], None]) -> None:
        """Run `work` in the thread that syncs: after a running sync, and before the next one."""
        self._worker(work, lambda _: None, self._on_failure)

    def _run_and_time(self, pending: PendingSync) -> float:
        started = self._monotonic()
        pending.run()
        return self._monotonic() - started

    def _finish_sync(self, pending: PendingSync, seconds: float) -> None:
        self.running = False
        self._note_duration(seconds)
        self._on_duration(seconds)
        self._journal.end_sync(pending)
        self._on_synced()

    def _note_duration(self, seconds: float) -> None:
        now = self._monotonic()
        self._ended_at = now
        self._recent_s.append(seconds)
        if median(self._recent_s) < SLOW_S:
            self._slow = None
        elif seconds >= SLOW_S:
            slow_since = self._slow[0] if self._slow else now
            self._slow = slow_since, now
