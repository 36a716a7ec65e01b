"""Tells the cluster which other incarnations the backup folder shows as used. Event loop only."""

import math
from collections.abc import Callable
from typing import Final, Protocol

from cluster.node.histories.folder_search import FirstUse, OtherUses
from cluster.node.histories.pause_watch import FormerNodes
from cluster.state.apply import State
from cluster.state.core.commands import Command
from cluster.state.members.commands import RecordOtherUse
from cluster.state.members.other_uses import OTHER_USES

REPORT_AGAIN_S: Final = 2.0
DECIDED_WITHIN_S: Final = 3.0  # the nodes that had paused confirm a new record within this time


class ReportingLog(Protocol):
    @property
    def state(self) -> State: ...
    def propose(self, command: Command, applied: Callable[[], None]) -> None: ...


class OtherUseCheck:
    """`found` is the result of the latest search of the folder."""

    def __init__(self, log: ReportingLog, monotonic: Callable[[], float]) -> None:
        self._log = log
        self._monotonic = monotonic
        self._reported_at = -math.inf
        self._undecided_at = -math.inf
        self._recorded = frozenset(log.state.keys(OTHER_USES))
        self.found = OtherUses()

    def list_unrecorded(self) -> list[FirstUse]:
        state = self._log.state
        return [each for each in self.found.uses if state.read(OTHER_USES, each.incarnation.encode()) is None]

    @property
    def may_lead_to_hold(self) -> bool:
        """Whether a finding is still undecided. New files would then make it seem that the site went on here."""
        is_new = self._recorded != frozenset(self._log.state.keys(OTHER_USES))
        return is_new or bool(self.list_unrecorded()) or self._monotonic() < self._undecided_at + DECIDED_WITHIN_S

    def judge_former_nodes(self) -> FormerNodes:
        if self.found.uses:
            return FormerNodes.WENT_ON
        return FormerNodes.STOPPED if self.found.is_complete else FormerNodes.UNKNOWN

    def tick(self) -> None:
        now = self._monotonic()
        if (recorded := frozenset(self._log.state.keys(OTHER_USES))) != self._recorded:
            self._recorded = recorded
            self._undecided_at = now
            self._reported_at = -math.inf
        if (unrecorded := self.list_unrecorded()) and now >= self._reported_at + REPORT_AGAIN_S:
            self._reported_at = now
            self._log.propose(RecordOtherUse(*unrecorded[-1]), lambda: None)
