"""Notes when a node pauses. After a pause, it holds sign-ins and a restore's notice, since the site may have gone on.

A node that was reverted or replaced can't tell that from its own files, since they are as they once were. Only the
backup folder has the history that went on without it.
So after a start or a jump of the clock, sign-ins wait until one of these:

| what happens | then |
|---|---|
| a peer connects that is serving, so the cluster as a whole was not reverted | the node serves |
| the folder has only this cluster's own files, or there is no folder | the node serves |
| another history of this incarnation ends, or another incarnation was first used, outside this pause | it serves |
| that time is within a pause of each of a majority of the members | all nodes hold until a failover or a restore |
| WAIT_S have passed without any of these | the node serves, and the archiver goes on looking |

It does no I/O, and gets the time from its node.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final, Protocol

from cluster.node.clock import JUMP_MS_MIN
from cluster.node.histories.pauses import Pauses
from cluster.state.apply import State
from cluster.state.core import features
from cluster.state.core.commands import Command
from cluster.state.members import failovers
from cluster.state.members.commands import ConfirmPause, ConfirmRevert, WithdrawPause
from cluster.state.members.foreign_entries import ForeignEntry, foreign_entry
from cluster.state.members.origins import origins_of
from cluster.state.members.other_uses import OtherUse, other_uses

WAIT_S: Final = 10.0
# After a longer pause, the site may have been restored elsewhere. Its notice comes every few seconds, and must arrive
# before the returning nodes have a leader.
LONG_PAUSE_MS: Final = 60_000
ELECTION_DELAY_S: Final = 5.0
CONFIRM_AGAIN_S: Final = 2.0
LATE_MS: Final = 3_600_000  # a site that has served for so long is no longer stopped by what a folder shows
ORDER_VALID_MS: Final = 3_600_000  # a node that starts so soon after its restore or a command is meant to be the site


class FolderFinding(Enum):
    """What is known about the backup folder since a given time."""

    NOT_LISTED = auto()
    UNDECIDED = auto()  # it has files that the log does not explain so far
    OWN = auto()


class FormerNodes(Enum):
    """What the backup folder shows about the nodes that a restore has replaced."""

    NOT_LISTED = auto()
    UNKNOWN = auto()  # there is no folder, it is not theirs, or it has later files that can't be read
    STOPPED = auto()
    WENT_ON = auto()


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
    def judge_former_nodes_since(self, at: float) -> FormerNodes: ...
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
        self._resumed_at = math.inf
        self._may_announce = False  # decided anew after each pause
        self.pauses = stored
        # The last entry of a restored node is that of its backup, but the node has existed only since the restore.
        origin = origins_of(node.state).get(node.state.identity.incarnation_counter)
        self._began_ms = origin.at_ms if origin else 0
        self._set_pauses(stored.with_start(max(last_entry_ms, self._began_ms)))
        is_long = self.pauses.is_in_open_pause(self._ticked_ms - LONG_PAUSE_MS)
        self.election_delay_s = ELECTION_DELAY_S if is_long else 0.0
        self._check: _Check | None = _Check(node.monotonic(), self.election_delay_s)
        self.is_superseded = False  # the site went on in another history

    def holds_sign_ins(self) -> bool:
        """Whether sign-ins must be refused now. A call may notice a jump of the clock before the next tick does."""
        return self.is_superseded or self._check is not None or self._has_jumped(self._node.wall_ms())

    def may_announce_restore(self) -> bool:
        """Whether to send the notice of a restore. A node that was off must not stop a site that has gone on since."""
        if self._node.state.identity.command_version < features.OTHER_USES:
            return True
        self.tick()
        if self.pauses.open_from_ms is not None or self.is_superseded:
            return False
        self._may_announce = self._may_announce or self._is_known_to_be_the_site()
        return self._may_announce

    def withholds_notice(self) -> bool:
        """Whether the node serves without sending that notice, and not just until its next listing of the folder."""
        if self.may_announce_restore() or self.holds_sign_ins() or self.pauses.open_from_ms is not None:
            return False
        is_listed = self._node.judge_former_nodes_since(self._resumed_at) is not FormerNodes.NOT_LISTED
        return is_listed or self._node.monotonic() >= self._resumed_at + WAIT_S

    def _is_known_to_be_the_site(self) -> bool:
        from_ms, until_ms = self.pauses.ended[-1]
        if from_ms <= self.pauses.notice_ordered_ms and until_ms <= self.pauses.notice_ordered_ms + ORDER_VALID_MS:
            return True
        is_first_start = from_ms <= self._began_ms and until_ms <= self._began_ms + ORDER_VALID_MS
        if is_first_start and failovers.is_from_restore(self._node.state):
            return self._node.judge_former_nodes_since(-math.inf) is not FormerNodes.WENT_ON
        return self._node.judge_former_nodes_since(self._resumed_at) is FormerNodes.STOPPED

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
        uses = other_uses(node.state)
        self.is_superseded = (foreign is not None and foreign.is_revert) or any(each.holds for each in uses.values())
        if not node.is_ready():
            if node.is_cut_off():
                self._set_pauses(self.pauses.with_start(self._served_ms))
            return
        if foreign is not None:
            self._confirm_revert(foreign, now_ms)
        for name, use in uses.items():
            self._confirm_pause(name, use, now_ms)
        if self._check is not None and self._is_check_over(self._check, foreign, uses):
            self._check = None
        if self._check is None and not self.is_superseded and node.trusts_clock():
            self._served_ms = now_ms
            if self.pauses.open_from_ms is not None:
                self._resumed_at = node.monotonic()
                self._may_announce = False
            self._set_pauses(self.pauses.with_end(now_ms))

    def _has_jumped(self, now_ms: int) -> bool:
        """Whether the clock was set, or the process has stood still, as in a suspended virtual machine."""
        return abs(now_ms - self._ticked_ms) > JUMP_MS_MIN

    def _is_check_over(self, check: _Check, foreign: ForeignEntry | None, uses: Mapping[str, OtherUse]) -> bool:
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
        is_undecided |= any(map(self._may_have_replaced_node, uses.values()))
        # Deciding takes log entries, so the wait for the other machines doesn't count.
        return not is_undecided or now >= check.decidable_at + WAIT_S - check.election_delay_s

    def _confirm_revert(self, foreign: ForeignEntry, now_ms: int) -> None:
        """Tell the cluster if the other history ends in a pause of this node. It can't have ended in the future."""
        if foreign.is_revert or self.pauses.member_id in foreign.paused_members:
            return
        if 0 < foreign.ended_ms <= now_ms and self.pauses.includes(foreign.ended_ms):
            self._propose(ConfirmRevert())

    def _may_have_replaced_node(self, use: OtherUse) -> bool:
        """Whether another incarnation came into use in the present pause, so that the other nodes' word is awaited."""
        pause = self._find_pause_of_use(use, self._ticked_ms)
        return pause is not None and pause[0] == self.pauses.open_from_ms

    def _confirm_pause(self, name: str, use: OtherUse, now_ms: int) -> None:
        """Tell the cluster if another incarnation came into use in a pause of this node, or its fence was lifted."""
        if self.pauses.member_id in use.paused_members:
            if self.pauses.is_lifted(use.began_ms, use.used_ms):
                self._propose(WithdrawPause(name))
        elif not use.holds and (pause := self._find_pause_of_use(use, now_ms)):
            self._propose(ConfirmPause(name, is_late=use.found_ms > pause[1] + LATE_MS))

    def _propose(self, command: Command) -> None:
        now = self._node.monotonic()
        if now >= self._confirmed_at + CONFIRM_AGAIN_S:
            self._confirmed_at = now
            self._node.propose(command)

    def _find_pause_of_use(self, use: OtherUse, now_ms: int) -> tuple[int, int] | None:
        is_older = use.began_ms < self._began_ms
        pause = self.pauses.find_pause_of_use(use.began_ms, use.used_ms, now_ms, is_older=is_older)
        if pause is None or self.pauses.is_lifted(use.began_ms, use.used_ms):
            return None
        # Only a restore that sends a notice has found the site stopped. Any other recovery expects it to be running
        # still, so that it is no news before the first start.
        state = self._node.state
        has_found_it_stopped = failovers.is_from_restore(state) and failovers.find_restore(state) is not None
        is_expected = is_older and pause[0] <= self._began_ms and not has_found_it_stopped
        return None if is_expected else pause

    def _set_pauses(self, pauses: Pauses) -> None:
        if pauses is not self.pauses:
            self.pauses = pauses
            self._store(pauses)
