"""Notes when a node pauses, and holds sign-ins after a pause in which its machine may have been reverted.

A reverted node can't tell that from its own files, since they are as they once were. Only the backup folder has the
history that went on after the snapshot. So after a start or a jump of the clock, sign-ins wait until one of these:

| what happens | then |
|---|---|
| a peer connects that is serving, so the cluster as a whole was not reverted | the node serves |
| the folder has only this cluster's own files, or there is no folder | the node serves |
| the folder has another history, which ends outside this pause | the node serves, since a clone has written it |
| it ends within a pause of each of a majority of the members | all nodes hold sign-ins until a failover or a restore |
| WAIT_S have passed without any of these | the node serves, and the archiver goes on looking |

It does no I/O, and gets the time from its node.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final, Protocol

from cluster.node.clock import JUMP_MS_MIN
from cluster.node.histories.pauses import Pauses
from cluster.state.apply import State
from cluster.state.core.commands import Command
from cluster.state.members.commands import ConfirmRevert
from cluster.state.members.foreign_entries import ForeignEntry, foreign_entry
from cluster.state.members.origins import origins_of

WAIT_S: Final = 10.0
# After a longer pause, the site may have been restored elsewhere. Its notice comes every few seconds, and must arrive
# before the returning nodes have a leader.
LONG_PAUSE_MS: Final = 60_000
ELECTION_DELAY_S: Final = 5.0
CONFIRM_AGAIN_S: Final = 2.0


class FolderFinding(Enum):
    """What is known about the backup folder since a given time."""

    NOT_LISTED = auto()
    UNDECIDED = auto()  # it has files that the log does not explain so far
    OWN = auto()


class PausingNode(Protocol):
    @property
    def state(self) -> State: ...
    def monotonic(self) -> float: ...
    def wall_ms(self) -> int: ...
    def trusts_clock(self) -> bool: ...
    def is_ready(self) -> bool:
        """Whether there is a quorum, and the state has caught up."""

    def is_cut_off(self) -> bool: ...
    def judge_folder_since(self, at: float) -> FolderFinding: ...
    def propose(self, command: Command) -> None: ...


@dataclass(slots=True)
class _Check:
    """The check for a revert that began at `began_at`. It can be decided only from `decidable_at` on."""

    began_at: float
    election_delay_s: float = 0.0
    decidable_at: float = math.inf
    has_serving_peer: bool = False


class PauseWatch:
    """Call `tick` many times a second, from the event loop. `store` gets the pauses whenever they change.

    `last_entry_ms` is the time of the node's last log entry.
    """

    def __init__(self, node: PausingNode, stored: Pauses, last_entry_ms: int, store: Callable[[Pauses], None]) -> None:
        self._node = node
        self._store = store
        self._ticked_ms = node.wall_ms()
        self._served_ms = self._ticked_ms
        self._confirmed_at = -math.inf
        self.pauses = stored
        # The last entry of a restored node is that of its backup, but the node has existed only since the restore.
        origin = origins_of(node.state).get(node.state.identity.incarnation_counter)
        self._set_pauses(stored.with_start(last_entry_ms if origin is None else max(last_entry_ms, origin.at_ms)))
        is_long = self.pauses.is_in_open_pause(self._ticked_ms - LONG_PAUSE_MS)
        self.election_delay_s = ELECTION_DELAY_S if is_long else 0.0
        self._check: _Check | None = _Check(node.monotonic(), self.election_delay_s)
        self.is_reverted = False

    def holds_sign_ins(self) -> bool:
        """Whether sign-ins must be refused now. A call may notice a jump of the clock before the next tick does."""
        return self.is_reverted or self._check is not None or self._has_jumped(self._node.wall_ms())

    def is_in_pause(self, at_ms: int) -> bool:
        self.tick()
        return self.pauses.includes(at_ms)

    def on_serving_peer(self) -> None:
        if self._check is not None:
            self._check.has_serving_peer = True

    def on_stop(self) -> None:
        self.tick()
        self._set_pauses(self.pauses.with_start(self._ticked_ms))

    def tick(self) -> None:
        node = self._node
        now_ms = node.wall_ms()
        if self._has_jumped(now_ms):
            self._set_pauses(self.pauses.with_start(min(self._ticked_ms, now_ms)))
            self._check = _Check(node.monotonic())
        self._ticked_ms = now_ms
        foreign = foreign_entry(node.state)
        self.is_reverted = foreign is not None and foreign.is_revert
        if not node.is_ready():
            if node.is_cut_off():
                self._set_pauses(self.pauses.with_start(self._served_ms))
            return
        if foreign is not None:
            self._confirm_revert(foreign, now_ms)
        if self._check is not None and self._is_check_over(self._check, foreign):
            self._check = None
        if self._check is None and not self.is_reverted and node.trusts_clock():
            self._served_ms = now_ms
            self._set_pauses(self.pauses.with_end(now_ms))

    def _has_jumped(self, now_ms: int) -> bool:
        """Whether the clock was set, or the process has stood still, as in a suspended virtual machine."""
        return abs(now_ms - self._ticked_ms) > JUMP_MS_MIN

    def _is_check_over(self, check: _Check, foreign: ForeignEntry | None) -> bool:
        if check.has_serving_peer:
            return True
        now = self._node.monotonic()
        if self._node.trusts_clock():
            check.decidable_at = min(check.decidable_at, now)
        if foreign is not None:
            is_undecided = bool(foreign.ended_ms) and self.pauses.is_in_open_pause(foreign.ended_ms)
        else:
            finding = self._node.judge_folder_since(check.began_at)
            if finding is FolderFinding.NOT_LISTED:
                return now >= check.began_at + WAIT_S
            is_undecided = finding is FolderFinding.UNDECIDED
        # Deciding takes log entries, so the wait for the other machines doesn't count.
        return not is_undecided or now >= check.decidable_at + WAIT_S - check.election_delay_s

    def _confirm_revert(self, foreign: ForeignEntry, now_ms: int) -> None:
        """Tell the cluster if the other history ends in a pause of this node. It can't have ended in the future."""
        if foreign.is_revert or self.pauses.member_id in foreign.paused_members:
            return
        now = self._node.monotonic()
        is_in_pause = 0 < foreign.ended_ms <= now_ms and self.pauses.includes(foreign.ended_ms)
        if is_in_pause and now >= self._confirmed_at + CONFIRM_AGAIN_S:
            self._confirmed_at = now
            self._node.propose(ConfirmRevert())

    def _set_pauses(self, pauses: Pauses) -> None:
        if pauses is not self.pauses:
            self.pauses = pauses
            self._store(pauses)
