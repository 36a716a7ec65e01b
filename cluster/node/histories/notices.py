"""Handles the notices of failovers and restores that a running node sends and gets. `fence_rules` has the decisions."""

import math
from collections import deque
from pathlib import Path
from typing import Final

from structlog.typing import FilteringBoundLogger

from cluster.node.consensus.consensus import Consensus
from cluster.node.histories.fence_files import describe_second_copy, read_lifted_fences, write_lifted_fences
from cluster.node.histories.fence_rules import RIVALS_KEPT, Fence, fence_for, list_announcements, with_ignored
from cluster.node.histories.pause_watch import PauseWatch
from cluster.node.offload import WorkerThread
from cluster.raft.fence_notice import Notice
from cluster.services.problems.comparisons import SECOND_COPY
from watchword.problems import FENCE_WITHHELD

COPY_REPORTED_S: Final = 30.0  # a running copy repeats its notice every few seconds
_WITHHELD: Final = (
    "has paused since the restore, and its backup folder doesn't show that the former nodes stayed off, so it won't"
    " fence them when they return: if this is the site that is in use, run `watchword failover --send-notice` there"
    " (docs/backup-reference.md#the-former-nodes)"
)


class Notices:
    """Event loop only. `rivals` are the latest notices of failovers that have not fenced this node."""

    def __init__(self, directory: Path, consensus: Consensus, pauses: PauseWatch, log: FilteringBoundLogger) -> None:
        self._directory = directory
        self._consensus = consensus
        self._pauses = pauses
        self._log = log
        self._ignored = read_lifted_fences(directory)
        self._worker = WorkerThread("notices")
        self._copy_text = ""
        self._copy_heard_at = -math.inf
        self.rivals: deque[Notice] = deque(maxlen=RIVALS_KEPT)

    def list_due(self) -> list[tuple[Notice, list[str]]]:
        """The notices to send now, each with its peer addresses."""
        return [each for each in self.list_all() if not each[0].is_restore or self._pauses.may_announce_restore()]

    def list_all(self) -> list[tuple[Notice, list[str]]]:
        """The notices that this node has for others, including one that it withholds."""
        return list_announcements(self._consensus.state, self._consensus.clock.wall_ms(), self.rivals)

    def receive(self, notice: Notice) -> Fence | None:
        """Return the fence that an authenticated notice puts on this node, if any."""
        consensus = self._consensus
        was_paused = self._pauses.is_in_pause(notice.at_ms)
        fence = fence_for(notice, consensus.state, consensus.opened.member_id, self._ignored, was_paused=was_paused)
        if fence is not None:
            return fence
        if not notice.is_restore:
            self.rivals.append(notice)
        elif notice.incarnation_id != consensus.state.identity.incarnation_id:
            self._note_second_copy(notice)
        return None

    def _note_second_copy(self, notice: Notice) -> None:
        """Ignore this restore for good. The pause after a crash begins at the last entry, and so might include it."""
        if notice.incarnation_id not in self._ignored:
            self._log.error(SECOND_COPY, reason=describe_second_copy(notice))
            ignored = with_ignored(self._ignored, notice)
            self._ignored = ignored
            self._worker(lambda: write_lifted_fences(self._directory, ignored), lambda _: None, self._on_failure)
        self._copy_text = self._copy_text or describe_second_copy(notice)
        self._copy_heard_at = self._consensus.clock.monotonic()

    def _on_failure(self, error: Exception) -> None:
        self._log.warning("pauses_not_stored", reason=getattr(error, "strerror", None) or type(error).__name__)

    def report_problems(self) -> None:
        has_receivers = any(notice.is_restore and peers for notice, peers in self.list_all())
        is_withheld = has_receivers and self._pauses.withholds_notice()
        self._consensus.observation.problems.set(FENCE_WITHHELD, _WITHHELD if is_withheld else None)
        self._report_second_copy()

    def _report_second_copy(self) -> None:
        """Keep the problem current. The archiver reports a copy that writes to the folder, and its text comes first."""
        problems = self._consensus.observation.problems
        reported = problems.text_of(SECOND_COPY)
        if self._consensus.clock.monotonic() - self._copy_heard_at < COPY_REPORTED_S:
            problems.set(SECOND_COPY, reported or self._copy_text)
            return
        if reported == self._copy_text:
            problems.clear(SECOND_COPY)
        self._copy_text = ""

    def close(self) -> None:
        self._worker.close(wait=False)
