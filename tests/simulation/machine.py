"""A simulated machine: it keeps its disk and its clocks while processes of the node's program start and end.

Each step does the same as a step of a real node: enter the engine, run the scheduled callbacks, begin a sync if one is
needed. A pause stops the process between two steps; events that arrive during a pause are handled after it.
"""

from collections.abc import Callable
from random import Random
from typing import TYPE_CHECKING, Any

from cluster.node.consensus.proposer import QueueFull, Unavailable
from cluster.node.directory import DATA_FILE
from cluster.node.errors import DataRefusedError
from cluster.raft.errors import RemovedFromCluster, RolledBack
from cluster.state.apply import State
from cluster.state.core.command_registry import CommandRegistry
from cluster.state.core.results import Result
from cluster.state.handlers import CURRENT
from datastore.errors import Damaged, ForeignFile, StorageFailed
from datastore.keys import KeyEncryptionKey
from tests.simulation.checks import Checks
from tests.simulation.clocks import SimulatedClock
from tests.simulation.faults import DOWN_S, SLOW_SYNC_S_MAX, Odds
from tests.simulation.process import Process
from tests.simulation.storage import DIRECTORY, Founding
from tests.simulation.world import Violation, World
from tests.support.datastore.memory_files import MemoryFiles

if TYPE_CHECKING:
    from tests.simulation.network import Network

TICK_S = (0.008, 0.020)
SLOW_TICK_S = (0.025, 0.050)  # after the faults; still several ticks between two heartbeats
CLOCK_CHECK_S = 1.0
REFUSALS = (Damaged, ForeignFile, DataRefusedError, RolledBack)


class PowerCut(BaseException):  # not an Exception: the node's own handlers must not catch it
    """Raised by the disk instead of an operation: the machine loses its power at that moment."""


class Machine:
    """`process` is None while the machine is down. `_do` runs every step, and handles the errors that end a process."""

    def __init__(
        self,
        name: str,
        world: World,
        odds: Odds,
        network: Network,
        checks: Checks,
        founding: Founding,
        state: State | None = None,
    ) -> None:
        self.name = name
        self.member_id = founding.member_ids[name]
        self.retired = False  # the cluster removed it, and it stopped for good
        self.full = False  # the disk has no free space
        self.off = False  # `start` does nothing
        self.damage = ""  # the fault that damaged its files, until they are known to be sound
        self.on_refused: Callable[[Machine, Exception], None] | None = None  # set once its files were damaged
        self.world = world
        self.odds = odds
        self.network = network
        self.checks = checks
        self.founding = founding
        self.random: Random = world.random(name)
        self.files = MemoryFiles(world.random(f"{name}/disk"))
        self.files.on_fault = self._struck
        self.clock = SimulatedClock(world, world.random(f"{name}/clock"))
        self.process: Process | None = None
        self.faults_ended = False
        self.slow_disk_s = 0.0  # about how long each sync takes while the disk stays slow
        self.keks = founding.keks
        self.vocabulary = CURRENT
        self._armed: set[str] = set()  # faults that take effect at a later operation
        self._paused = False
        self._backlog: list[tuple[Callable[..., None], tuple[Any, ...]]] = []
        self._on_disk = (0, 0)  # while down: the last entry known to be on the disk, as (index, term)
        self._terms_on_disk: dict[int, int] = {}
        founding.incarnations[name] = founding.identity
        founding.write(self, state or founding.state)

    # -- life --------------------------------------------------------------------------------------------------------
    @property
    def up(self) -> bool:
        return self.process is not None

    def start(self) -> None:
        if self.process is not None or self.retired or self.off:
            return
        self.world.note("start", self.name)
        try:
            if self.full:
                self.files.space_bytes = 0
            self.process = Process(self)
        except PowerCut:
            self._cut_power()
            self._start_later()
            return
        except StorageFailed:
            self._end(power_cut=False)
            self._start_later()
            return
        except Exception as error:
            if self._is_refused(error):
                return
            raise Violation(f"{self.name} could not start: {type(error).__name__}: {error}") from error
        if not self.damage:
            self.checks.started(self, self._terms_on_disk)
        self.world.after(self.random.uniform(*TICK_S), self._tick, self.process)
        self.world.after(CLOCK_CHECK_S, self._check_clock, self.process)
        self.network.connect_all(self.name)

    def install(self, vocabulary: CommandRegistry) -> None:
        """Installs another program, newer or older. It runs from the next start on."""
        self.vocabulary = vocabulary

    def run_program(self, vocabulary: CommandRegistry) -> None:
        """Installs another program and restarts the machine."""
        self.install(vocabulary)
        if self.process is not None:
            self._end(power_cut=False)
            self._start_later()

    def hold(self, keks: tuple[KeyEncryptionKey, ...]) -> None:
        """Sets the key-encryption keys in the machine's configuration, and reloads it."""
        self.keks = keks
        if self.process is not None:
            self.process.own_keys.hold_keks(keks)

    def retire(self) -> None:
        """The node learned that it was removed, and stops for good."""
        if self.process is not None and not self.retired:
            self.world.counts["retired"] += 1
            self.retired = True
            self._end(power_cut=False)

    def _is_refused(self, error: Exception) -> bool:
        """Whether a damaged machine stopped with one of the expected errors. If so, it stays down."""
        known = REFUSALS if self.damage else (RolledBack,)
        if self.on_refused is None or not isinstance(error, known):
            return False
        self.world.note("refused", self.name, type(error).__name__, str(error))
        self.world.counts[f"refused {type(error).__name__}"] += 1
        self._end(power_cut=False)
        self.on_refused(self, error)
        return True

    def crash(self) -> None:
        if self.process is not None:
            self._end(power_cut=True)

    def _end(self, *, power_cut: bool) -> None:
        self.world.note("down", self.name, "power" if power_cut else "process")
        process, self.process = self.process, None
        if process is not None:
            self._remember_disk(process)
        self._paused = False
        self._backlog.clear()
        self.network.cut_all(self.name)
        if power_cut:
            self._cut_power()
        else:
            self.files.kill()

    def _cut_power(self) -> None:
        self.files.crash()

    def _start_later(self) -> None:
        self.world.after(self.random.uniform(*DOWN_S), self.start)

    @property
    def is_paused(self) -> bool:
        return self._paused

    def pause(self) -> None:
        self._paused = self.up

    def resume(self) -> None:
        if not self._paused:
            return
        self._paused = False
        backlog, self._backlog = self._backlog, []
        for action, arguments in backlog:
            self._do(action, *arguments)

    def mend(self) -> None:
        """Ends all faults of this machine: corrects its clock, frees its disk and starts it."""
        self.faults_ended = True
        self.files.before = None
        self.files.failing_syncs = 0
        self.free_disk()
        self.clock.drift(0.0)
        self.clock.set_off(0)
        self.resume()
        if self.process is None:
            self.start()

    def fill_disk(self, room_bytes: int) -> None:
        self._armed.add("disk_full")
        self.full, self.files.space_bytes = True, room_bytes

    def free_disk(self) -> None:
        self.full, self.files.space_bytes = False, None

    def fail_next_sync(self) -> None:
        if self.up:
            self._armed.add("sync_fails")
            self.files.failing_syncs = 1

    def crash_in_write(self, operations: int) -> None:
        """Cuts the power after this many further disk operations."""
        left = operations

        def before(operation: str, path: str) -> None:
            nonlocal left
            left -= 1
            if left <= 0:
                self._struck("crash_in_write")
                raise PowerCut

        self._armed.add("crash_in_write")
        self.files.before = before

    def _struck(self, fault: str) -> None:
        """Counts a delayed fault when it takes effect: once, however many operations fail."""
        if fault in self._armed:
            self._armed.remove(fault)
            self.world.counts[fault] += 1

    # -- what comes in -----------------------------------------------------------------------------------------------
    def connected(self, peer: str) -> None:
        self._do(self._process_do, self.process, "connected", peer)

    def disconnected(self, peer: str) -> None:
        self._do(self._process_do, self.process, "disconnected", peer)

    def gone(self, peer: str) -> None:
        self._do(self._process_do, self.process, "gone", peer)

    def deliver(self, peer: str, frame: bytes) -> None:
        self._do(self._process_do, self.process, "receive", peer, frame)

    def submit(
        self, packed: bytes, cost: int, within_s: float, resolve: Callable[[Result | Unavailable], None]
    ) -> None:
        """Raises QueueFull. If the process is paused, a full queue gives the caller no answer at all."""
        if self._paused:
            self._backlog.append((self._submit_late, (self.process, packed, cost, within_s, resolve)))
        elif self.process is not None:
            self._do(self._process_do, self.process, "submit", packed, cost, within_s, resolve)

    def _submit_late(self, process: Process, *arguments: Any) -> None:
        if process is self.process:
            try:
                process.submit(*arguments)
            except QueueFull:
                self.world.counts["queue full"] += 1

    def transfer_leadership(self) -> None:
        self._do(self._process_do, self.process, "transfer_leadership")

    def _process_do(self, process: Process | None, what: str, *arguments: Any) -> None:
        if process is not None and process is self.process:
            getattr(process, what)(*arguments)

    def _tick(self, process: Process) -> None:
        if process is self.process:
            self.world.after(self.random.uniform(*(SLOW_TICK_S if self.faults_ended else TICK_S)), self._tick, process)
            if not self._paused:
                self._do(self._process_do, process, "tick")

    def _check_clock(self, process: Process) -> None:
        if process is self.process:
            self.world.after(CLOCK_CHECK_S, self._check_clock, process)
            if not self._paused:
                self._do(self._process_do, process, "check_clock")

    def later(self, process: Process, delay_s: float, action: Callable[..., None], *arguments: Any) -> None:
        """Calls `action` after the delay, unless the process has ended. A pause delays the call."""
        self.world.after(delay_s, self._call_back, process, action, arguments)

    def _call_back(self, process: Process, action: Callable[..., None], arguments: tuple[Any, ...]) -> None:
        if process is self.process:
            self._do(self._still, process, action, arguments)

    def _still(self, process: Process, action: Callable[..., None], arguments: tuple[Any, ...]) -> None:
        if process is self.process:
            action(*arguments)

    # -- one step ----------------------------------------------------------------------------------------------------
    def _do(self, action: Callable[..., None], *arguments: Any) -> None:
        if self._paused:
            self._backlog.append((action, arguments))
            return
        try:
            action(*arguments)
            if self.process is not None:
                self.process.settle()
        except PowerCut:
            self._end(power_cut=True)
            self._start_later()
        except StorageFailed:
            self.world.counts["fail-stops"] += 1
            self._end(power_cut=self.random.random() < 0.5)
            self._start_later()
        except RemovedFromCluster:
            self.retire()
        except Violation, QueueFull:
            raise
        except Exception as error:
            if not self._is_refused(error):
                raise Violation(f"{self.name} raised {type(error).__name__}: {error}") from error
        if self.process is not None:
            self.checks.moved(self)

    def sync_delay_s(self) -> float:
        if self.slow_disk_s and not (self.faults_ended or self.network.faults_paused):
            return self.slow_disk_s * self.random.uniform(0.85, 1.15)
        if not (self.faults_ended or self.network.faults_paused) and self.odds.hits("slow_sync", self.random):
            self.world.counts["slow_sync"] += 1
            return self.random.uniform(0, SLOW_SYNC_S_MAX)
        return self.random.uniform(*self.odds.sync_s)

    @property
    def refused(self) -> bool:
        """Whether the machine is damaged for good, and must be removed from the cluster."""
        return bool(self.damage) and self.retired

    # -- what the checks ask -----------------------------------------------------------------------------------------
    def is_leader(self) -> bool:
        return self.process is not None and self.process.leading_term() is not None

    def leading_term(self) -> int | None:
        return None if self.process is None else self.process.leading_term()

    @property
    def synced_index(self) -> int:
        """The index of the last entry that is known to be on the disk."""
        return self._on_disk[0] if self.process is None else self.process.journal.synced_index

    @property
    def holds_something(self) -> bool:
        """Whether the disk has the directory of a node with a state."""
        return self.synced_index > 0 and self.files.exists(str(DIRECTORY / DATA_FILE))

    def holds_on_disk(self, index: int, term: int) -> bool:
        """Whether the node may count on the entry to survive a crash now."""
        if self.process is None:
            return self._on_disk[0] >= index and self._terms_on_disk.get(index, term) == term
        journal = self.process.journal
        held = journal.term_at(index)
        return journal.synced_index >= index and (held == term or index < journal.base_index)

    def _remember_disk(self, process: Process) -> None:
        journal = process.journal
        self._on_disk = (journal.synced_index, 0)
        self._terms_on_disk = {
            index: journal.term_at(index) or 0 for index in range(journal.base_index, journal.synced_index + 1)
        }
