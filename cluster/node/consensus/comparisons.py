"""This node's part in comparing the members' records; `cluster.state.members.comparisons` has the rules.

The event loop only takes a snapshot. A thread hashes it, with longer pauses than a backup has: nobody waits for the
result, and all nodes do this at the same time, so the cluster has no unaffected majority.
"""

import math
import time
from collections.abc import Callable
from functools import partial
from typing import Final

from structlog.typing import FilteringBoundLogger

from cluster.node.consensus.node_commands import ANSWER_S, NodeCommands
from cluster.node.offload import Offload, SingleTaskWorker
from cluster.raft.status import EngineStatus
from cluster.state.apply import Snapshot, State
from cluster.state.members import comparisons
from cluster.state.members.commands import BeginComparison, ReportRecords
from datastore.datafile import iterate_with_pauses, state_digest

INTERVAL_S: Final = 1.0
# How long a node waits before it asks for a comparison again. If its clock is ahead, it asks before one is due, and
# each of these useless requests adds an entry to the log.
ASK_AGAIN_S: Final = 60.0
PAUSE_FACTOR: Final = 50  # so the thread takes about 2% of a core
PAUSE_S_MIN: Final = 0.003
PAUSE_S_MAX: Final = 0.1


def hash_of(snapshot: Snapshot) -> bytes:
    """The hash of all records. It sleeps often, so call it in a worker thread."""
    resumed_s = time.thread_time()

    def pause() -> None:
        nonlocal resumed_s
        worked_s = time.thread_time() - resumed_s
        time.sleep(min(PAUSE_S_MAX, max(PAUSE_S_MIN, PAUSE_FACTOR * worked_s)))
        resumed_s = time.thread_time()

    return state_digest(comparisons.comparable(iterate_with_pauses(snapshot.records(pause), pause)))


class Comparisons:
    """Begins the comparisons that are due, and answers them. Event loop only."""

    def __init__(
        self,
        member_id: str,
        node_commands: NodeCommands,
        *,
        state: Callable[[], State],
        status: Callable[[], EngineStatus],
        worker: Offload,
        wall_ms: Callable[[], int],
        monotonic: Callable[[], float],
        log: FilteringBoundLogger,
    ) -> None:
        self._member_id = member_id
        self._node_commands = node_commands
        self._state = state
        self._status = status
        self._wall_ms = wall_ms
        self._monotonic = monotonic
        self._worker = SingleTaskWorker(worker, monotonic)
        self._log = log
        self._next_at = -math.inf
        self.on_state_replaced()

    def on_state_replaced(self) -> None:
        """Skip the comparison in a loaded state, whose records may be those of a later index."""
        self._begun_ms = comparisons.begun_ms(self._state())
        self._snapshot: Snapshot | None = None
        self._report: ReportRecords | None = None

    def on_entry_applied(self) -> None:
        """Take a snapshot if a comparison has just begun. Call this after each entry, so all nodes use one index."""
        state = self._state()
        if (begun_ms := comparisons.begun_ms(state)) != self._begun_ms:
            self._begun_ms = begun_ms
            self._snapshot = state.snapshot()
            self._next_at = -math.inf

    def tick(self) -> None:
        """Take the next step. Called every few milliseconds."""
        now = self._monotonic()
        if now < self._next_at or self._worker.busy:
            return
        self._next_at = now + INTERVAL_S
        state = self._state()
        status = self._status()
        if not status.quorum or not status.caught_up:
            return
        own_finding = comparisons.findings(state).get(self._member_id)
        is_awaited = own_finding is not None and not own_finding.records_hash
        snapshot = self._snapshot
        self._snapshot = None
        if is_awaited and snapshot is not None:
            on_hashed = partial(self._on_hashed, self._begun_ms, snapshot.position.index)
            self._worker.begin(partial(hash_of, snapshot), on_hashed, self._on_hash_failure)
        elif is_awaited and self._report is not None and self._report.begun_ms == self._begun_ms:
            self._next_at = now + ANSWER_S
            self._node_commands.submit(self._report, "records", lambda _outcome: None)
        elif comparisons.is_due(state, self._member_id, self._wall_ms()):
            self._next_at = now + ASK_AGAIN_S
            self._node_commands.submit(BeginComparison(), "compare", lambda _outcome: None)

    def _on_hashed(self, begun_ms: int, index: int, records_hash: bytes) -> None:
        self._report = ReportRecords(begun_ms, records_hash)
        self._next_at = -math.inf
        self._log.info("records_hashed", index=index)

    def _on_hash_failure(self, error: Exception) -> None:
        self._log.error("records_not_hashed", reason=type(error).__name__)
