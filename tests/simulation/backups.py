"""The operator's own backups, copied data files and keys, kept in a vault outside the cluster.

Also makes the shared mount fail, and measures how long the cluster was able to archive (`ArchivingTime`).
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial

from cluster.node.backup.file_check import check_backup
from cluster.node.backup.on_demand_backups import FinishedBackup
from cluster.node.consensus.proposer import QueueFull, Unavailable
from cluster.node.directory import DATA_FILE
from cluster.node.errors import NewerDataError
from cluster.state.core.codec import pack
from cluster.state.core.commands import VERSION, Barrier
from cluster.state.core.results import Result
from datastore.backups.listing import find_gaps, list_archives
from datastore.errors import Damaged
from datastore.keys import KeyEncryptionKey
from datastore.recipients import OpeningKeys
from tests.simulation.clients import Call
from tests.simulation.cluster import Cluster
from tests.simulation.faults import MOUNT_LASTS_S, MOUNT_TROUBLE_S, MOUNT_TROUBLED, MOUNT_TROUBLES
from tests.simulation.incarnations import Incarnation, Incarnations
from tests.simulation.machine import Machine
from tests.simulation.mount import BACKUPS, Mount
from tests.simulation.node_backups import BackupOptions
from tests.simulation.process import Process
from tests.simulation.storage import DIRECTORY
from tests.simulation.world import Violation, World
from tests.support.datastore.memory_files import MemoryFiles

VAULT = "/vault"
LOOK_S = 0.25
BACKUP_S, COPY_S = (0.8, 6.0), (0.5, 4.0)  # the mean time between two lies in this range
INTERVALS_S, SCHEDULED_S = (0.5, 1.0, 2.0), (3.0, 12.0)  # of the archive, and of whole backups
CREATE_S = 10.0
WRITES_MAX = 30  # a copy is taken during one of this many next disk operations


@dataclass(frozen=True, slots=True)
class VaultFile:
    """A file in the vault."""

    path: str
    index: int
    incarnation: Incarnation


class ArchivingTime:
    """Archiving time: the seconds in which one machine kept the lead and the mount worked.

    What was acknowledged five such seconds ago must be archived.
    """

    def __init__(self) -> None:
        self._times = [0.0]
        self._sums = [0.0]

    def look(self, now_s: float, *, able: bool) -> None:
        self._sums.append(self._sums[-1] + (now_s - self._times[-1] if able else 0.0))
        self._times.append(now_s)

    @property
    def sum_s(self) -> float:
        return self._sums[-1]

    def since(self, at_s: float) -> float:
        """The archiving time since `at_s`, or a little less."""
        return self._sums[-1] - self._sums[min(bisect_right(self._times, at_s), len(self._sums) - 1)]


class Vault:
    """The vault and the shared mount of one history. They outlast every incarnation of the cluster."""

    def __init__(
        self, world: World, cluster: Cluster, incarnations: Incarnations, calls: Callable[[], Iterable[Call]]
    ) -> None:
        self.world, self.cluster, self.incarnations, self.calls = world, cluster, incarnations, calls
        self.random = random = world.random("safekeeping")
        self.mount = cluster.network.mount = Mount(world)
        cluster.network.backup_options = BackupOptions(random.choice(INTERVALS_S), random.uniform(*SCHEDULED_S))
        self.files = MemoryFiles(random)
        self.files.make_directory(VAULT)
        self.kept: list[VaultFile] = []
        self.archiving_time = ArchivingTime()
        self.gaps: dict[tuple[int, int], float] = {}  # when each was seen first, in archiving time
        self._keks: dict[str, KeyEncryptionKey] = {}
        self._numbers, self._began_s = 0, 0.0
        self._stopped = False
        self._leader: Process | None = None
        self._schedule(BACKUP_S, self._create)
        self._schedule(COPY_S, self._copy)
        if random.random() < MOUNT_TROUBLED:
            self._schedule(MOUNT_TROUBLE_S, self._trouble)
        self._look()

    @property
    def keys(self) -> OpeningKeys:
        """All key-encryption keys that the cluster ever had, the newest first."""
        self._keks |= {kek.id: kek for kek in self.cluster.founding.keks}
        return OpeningKeys(tuple(reversed(self._keks.values())))

    def begin_again(self) -> None:
        """A new incarnation begins; it has archived nothing yet."""
        self.gaps.clear()
        self._began_s = self.world.now

    @property
    def incarnation_archiving_s(self) -> float:
        return self.archiving_time.since(self._began_s)

    def end_faults(self) -> None:
        self._stopped = True
        self.mount.mend()

    def _look(self) -> None:
        leader = self.cluster.leader()
        process = leader.process if leader is not None and not leader.is_paused else None
        able = process is not None and process is self._leader and self.mount.is_well
        self.archiving_time.look(self.world.now, able=able)
        self._leader = process
        for gap in find_gaps(list_archives(self.mount, BACKUPS, self.cluster.founding.identity)):
            self.gaps.setdefault((gap.first_index, gap.last_index), self.archiving_time.sum_s)
        assert self.keys, "a cluster has a key"
        self.world.after(LOOK_S, self._look)

    def _schedule(self, every_s: tuple[float, float], action: Callable[[], None]) -> None:
        mean_s = self.random.uniform(*every_s)

        def strike() -> None:
            if not self._stopped:
                action()
            self.world.after(self.random.expovariate(1 / mean_s), strike)

        self.world.after(self.random.expovariate(1 / mean_s), strike)

    # -- the mount ---------------------------------------------------------------------------------------------------
    def _trouble(self) -> None:
        kind, lasts_s = self.random.choice(MOUNT_TROUBLES), self.random.uniform(*MOUNT_LASTS_S)
        self.world.note("mount", kind)
        self.world.counts[f"mount {kind}"] += 1
        match kind:
            case "hangs":
                self.mount.hangs_until_s = self.world.now + lasts_s
            case "crash":
                self.mount.crash()
            case _:
                self.mount.set_trouble(kind, present=True)
                self.world.after(lasts_s, partial(self.mount.set_trouble, kind, present=False))

    # -- `watchword backup create` -----------------------------------------------------------------------------------
    def _create(self) -> None:
        """Asks any machine for a backup: it runs a barrier, freezes the state, and writes the file in a thread."""
        machine, incarnation = self.random.choice(self.cluster.machines), self.incarnations.now
        process = machine.process
        if process is None or process.node_backups is None:
            return
        acknowledged = self.acknowledged()

        def frozen(outcome: Result | Unavailable) -> None:
            node_backups = process.node_backups
            if isinstance(outcome, Unavailable) or node_backups is None or machine.process is not process:
                return
            snapshot, backups = process.current_state.snapshot(), node_backups.backups

            def write() -> FinishedBackup:
                return backups.write(snapshot, (), lambda: None)

            node_backups.backup_worker(
                write, lambda made: self._received(made, acknowledged, incarnation), self._failed
            )

        try:
            machine.submit(pack(Barrier()), 1, CREATE_S, frozen)
        except QueueFull:
            self.world.counts["queue full"] += 1

    def acknowledged(self) -> int:
        """The index of the last entry that a client got an answer for."""
        indexes = (self.incarnations.ledger.index_of(call) for call in self.calls() if call.answer is not None)
        return max((index for index in indexes if index is not None), default=0)

    def _received(self, made: FinishedBackup, acknowledged: int, incarnation: Incarnation) -> None:
        data = made.file.read_at(0, made.file.size())
        made.file.close()
        kept = self._keep("backup", data, incarnation)
        self.world.counts["backups created"] += 1
        if kept is not None and kept.index < acknowledged:
            raise Violation(f"a backup has index {kept.index}, but index {acknowledged} was acknowledged before it")

    def _failed(self, _error: Exception) -> None:
        self.world.counts["backups failed"] += 1

    # -- `cp mfa.data` -----------------------------------------------------------------------------------------------
    def _copy(self) -> None:
        """Copies a machine's data file, now or in the middle of its next disk operations."""
        machine = self.random.choice(self.cluster.machines)
        left = self.random.choice((0, self.random.randint(1, WRITES_MAX)))
        if left == 0 or machine.files.before is not None or not machine.up:
            self._copy_from(machine)
            return

        def before(operation: str, path: str) -> None:
            nonlocal left
            left -= 1
            if left == 0:
                machine.files.before = None
                self._copy_from(machine)

        machine.files.before = before

    def _copy_from(self, machine: Machine) -> None:
        if machine.off or (process := machine.process) is None or not process.data_files.current.position.index:
            return  # the machine is new and has no state yet
        self.world.counts["data files copied"] += 1
        data = machine.files.contents(str(DIRECTORY / DATA_FILE))
        try:
            self._keep("copy", data, self.incarnations.now)
        except Damaged:
            if not machine.damage:
                raise
            self.world.counts["copies of rotten files refused"] += 1

    def _keep(self, kind: str, data: bytes, incarnation: Incarnation) -> VaultFile | None:
        """Puts a file into the vault. It must be a complete backup, with the state that the log has at its index."""
        self._numbers += 1
        path = f"{VAULT}/{self._numbers}.{kind}"
        self.files.overwrite(path, data)
        index = self.index_of(self.files, path)
        if index is None:
            return None
        kept = VaultFile(path, index, incarnation)
        self.kept.append(kept)
        return kept

    def index_of(self, files: MemoryFiles, path: str) -> int | None:
        """Checks a backup and returns its index; None if it is of a newer version, which this program refuses."""
        try:
            state = check_backup(files, path, self.keys).state
        except NewerDataError:
            if not self.may_be_newer:
                raise
            self.world.counts["backups refused, newer"] += 1
            return None
        self.check_state(path, state.position.index, state.running_digest)
        return state.position.index

    @property
    def may_be_newer(self) -> bool:
        """Whether files of the next command version may exist: one machine runs the next program, and the version has
        risen, or a proposal to raise it is in the log, or machines of an earlier incarnation may have raised it."""
        former = self.cluster.former
        newest = max(machine.vocabulary.version for machine in (*self.cluster.machines, *former))
        ledger = self.incarnations.ledger
        return bool(ledger.risen or ledger.newer or former) and newest > VERSION

    def check_state(self, what: str, index: int, digest: bytes) -> None:
        truth = self.cluster.checks.log.get(index)
        if truth is None:
            raise Violation(f"{what} has index {index}, which no machine applied")
        if truth.digest != digest:
            raise Violation(f"{what} has another state at index {index}")
