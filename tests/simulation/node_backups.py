"""The archive and the backups of one simulated node: the product's own modules, on the simulated mount."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, cast

from structlog.typing import FilteringBoundLogger

from cluster.node.backup.archiver import Archiver
from cluster.node.backup.automatic_backups import TICK_S, NodeLog
from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.backup.on_demand_backups import OnDemandBackups
from cluster.node.backup.problems import WorkProblems
from cluster.node.backup.schedule import BackupSchedule
from cluster.node.consensus.node_commands import NodeCommands
from cluster.node.consensus.state_machine import StateMachineAdapter
from cluster.node.histories.folder_search import FolderSearch
from cluster.node.offload import SingleTaskWorker
from cluster.node.problems import Problems
from cluster.node.storage.opened_node import OpenedNode
from cluster.raft.engine import Engine
from cluster.state.apply import State
from cluster.state.core.results import Result
from datastore.backups.retention import KeepNumbers
from datastore.errors import DatastoreError
from datastore.journal import Journal
from tests.simulation.mount import BACKUPS, Mount, Mounted
from tests.simulation.storage import Worker, WorkResult

if TYPE_CHECKING:
    from cluster.node.consensus.consensus import Consensus
    from tests.simulation.machine import Machine
    from tests.simulation.process import Process

KEEP = KeepNumbers(2, 1, 1, 1)


@dataclass(frozen=True, slots=True)
class BackupOptions:
    """The settings of the archive and the backups, the same on all nodes."""

    interval_s: float
    every_s: float


class MountWorker(Worker):
    """A thread that works on the mount. It survives errors of the datastore; other errors are defects."""

    @staticmethod
    def _run(work: Callable[[], object]) -> WorkResult:
        try:
            return WorkResult(work(), None)
        except DatastoreError as error:
            return WorkResult(None, error)


class _Consensus:
    """The part of `Consensus` that the archive and the backups use."""

    def __init__(self, process: Process, proposals: NodeCommands) -> None:
        self._process = process
        self.own_proposals = proposals

    @property
    def clock(self):
        return self._process.node_clock

    @property
    def engine(self) -> Engine:
        return self._process.engine

    @property
    def journal(self) -> Journal:
        return self._process.journal

    @property
    def replica(self) -> StateMachineAdapter[Result]:
        return self._process.replica

    @property
    def state(self) -> State:
        return self._process.current_state


class NodeBackups:
    """Connects the parts as `AutomaticBackups` does in a node. `backups`: the ones that an operator requests."""

    def __init__(
        self,
        machine: Machine,
        process: Process,
        opened: OpenedNode,
        proposals: NodeCommands,
        mount: Mount,
        options: BackupOptions,
        log: FilteringBoundLogger,
    ) -> None:
        monotonic, random, wall_ms = machine.clock.monotonic, machine.random.randbytes, machine.clock.wall_ms
        self._monotonic, self._ticked_at = monotonic, 0.0
        node = NodeLog(cast("Consensus", _Consensus(process, proposals)))
        workers = [MountWorker(machine, process, mount.work_s) for _ in range(2)]
        archive_work, backup_work = (SingleTaskWorker(worker, monotonic) for worker in workers)
        directory = BackupDirectory(
            Mounted(mount, machine.files),
            BACKUPS,
            machine.founding.identity,
            machine.member_id,
            keys=lambda: process.own_keys.ring,
            random=random,
            wall_ms=wall_ms,
        )
        problems = Problems(wall_ms)
        self.archiver = Archiver(
            directory,
            node,
            archive_work,
            WorkProblems(problems, log, monotonic),
            search=FolderSearch(
                Mounted(mount, machine.files), BACKUPS, machine.founding.identity, lambda: process.own_keys.ring
            ),
            interval_s=options.interval_s,
            monotonic=monotonic,
            log=log,
        )
        self._schedule = BackupSchedule(
            directory,
            node,
            backup_work,
            WorkProblems(problems, log, monotonic),
            every_s=options.every_s,
            keep=KEEP,
            monotonic=monotonic,
            wall_ms=wall_ms,
            is_own_since=self.archiver.is_own_since,
            done=self.archiver.on_backup_ended,
            log=log,
        )
        self.backups = OnDemandBackups(
            files=machine.files,
            generations=opened.generations,
            identity=machine.founding.identity,
            keys=lambda: process.own_keys.ring,
            random=random,
            wall_ms=wall_ms,
            log=log,
            free=lambda _directory: 1 << 60,
        )
        self.backup_worker = MountWorker(machine, process, mount.work_s)

    @property
    def needed_index(self) -> int | None:
        return self.archiver.needed_index

    def tick(self) -> None:
        now = self._monotonic()
        if now - self._ticked_at >= TICK_S:
            self._ticked_at = now
            self.archiver.tick()
            self._schedule.tick(self.archiver.seen, wanted=self.archiver.wants_backup)
