"""Connects the `PauseWatch` to a running node: to its file, its consensus, and the errors that sign-ins get."""

from pathlib import Path

from structlog.typing import FilteringBoundLogger

from cluster.node.cluster_views import ClusterViews
from cluster.node.consensus.consensus import Consensus
from cluster.node.histories.pause_file import PauseFile, read_pauses
from cluster.node.histories.pause_watch import FolderFinding, FormerNodes, PauseWatch
from cluster.node.storage.opened_node import last_stamp_ms
from cluster.services.errors import ErrorKind
from cluster.state.apply import State
from cluster.state.core.commands import Command


class Pausing:
    """Implements `pause_watch.PausingNode`. Create it in the event loop, before the consensus starts."""

    def __init__(self, directory: Path, consensus: Consensus, views: ClusterViews, log: FilteringBoundLogger) -> None:
        self._consensus = consensus
        self._views = views
        self._file = PauseFile(directory, log)
        stored = read_pauses(directory, consensus.opened.member_id)
        # A node that joins has no entry yet, and no restore before its start has replaced it.
        last_entry_ms = last_stamp_ms(consensus.opened) or self.wall_ms()
        self.watch = PauseWatch(self, stored, last_entry_ms, self._file.store)

    def find_hold(self) -> ErrorKind | None:
        """The error that sign-ins get now, if they are held. A node that could not serve anyway says why."""
        if not self.watch.holds_sign_ins():
            return None
        if self.watch.is_superseded:
            return ErrorKind.CLUSTER_REVERTED
        if self._consensus.replica.out_of_service:
            return ErrorKind.OUT_OF_SERVICE
        if not self._consensus.engine.status().quorum:
            return ErrorKind.NO_QUORUM
        return ErrorKind.CHECKING_BACKUPS if self.is_ready() else ErrorKind.CATCHING_UP

    async def close(self) -> None:
        await self._file.close()

    @property
    def state(self) -> State:
        return self._consensus.state

    def monotonic(self) -> float:
        return self._consensus.clock.monotonic()

    def wall_ms(self) -> int:
        return self._consensus.clock.wall_ms()

    def trusts_clock(self) -> bool:
        return self._consensus.clock.is_trusted()

    def is_ready(self) -> bool:
        return self._views.is_ready()

    def is_cut_off(self) -> bool:
        return self._views.is_cut_off()

    def judge_folder_since(self, at: float) -> FolderFinding:
        backups = self._views.archiving
        return FolderFinding.OWN if backups is None else backups.judge_folder_since(at)

    def judge_former_nodes_since(self, at: float) -> FormerNodes:
        backups = self._views.archiving
        return FormerNodes.UNKNOWN if backups is None else backups.judge_former_nodes_since(at)

    def propose(self, command: Command) -> None:
        self._consensus.own_proposals.submit(command, f"pause-{command.KIND}", lambda _outcome: None)
