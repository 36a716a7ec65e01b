"""A node's process on a simulated machine: it connects the real engine, journal, state machine and proposer."""

import math
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, cast

from structlog.typing import FilteringBoundLogger

from cluster.node.clock import NodeClock
from cluster.node.consensus.compaction import FILLING_BYTES, compaction_index
from cluster.node.consensus.file_keys import FileKeys
from cluster.node.consensus.journal_syncer import JournalSyncer
from cluster.node.consensus.members import CHECK_S, Members
from cluster.node.consensus.node_commands import NodeCommands
from cluster.node.consensus.proposer import Proposer, ProposerLimits, Unavailable, UnavailableCause
from cluster.node.consensus.state_machine import StateMachineAdapter
from cluster.node.consensus.versions import VersionReporter
from cluster.node.problems import Problems
from cluster.node.storage.data_files import DataFiles
from cluster.node.storage.opened_node import OpenedNode
from cluster.raft.engine import AppliedPosition, Engine, Group, RaftSettings
from cluster.raft.errors import FrameRefused
from cluster.raft.handshake import Introduction, RefusedError, check_introduction
from cluster.raft.links import PeerAddress
from cluster.state.apply import State
from cluster.state.core.errors import NewerCommand
from cluster.state.core.results import Code, Result
from cluster.state.members import reads as member_reads
from datastore.journal import Journal, JournalEntry
from tests.simulation.node_backups import NodeBackups
from tests.simulation.observed import ObservedState
from tests.simulation.storage import Worker, open_again
from tests.simulation.world import Violation

if TYPE_CHECKING:
    from tests.simulation.machine import Machine

LIMITS = ProposerLimits(queue_commands_max=200)
# During the faults, the leader soon drops what a follower needs. Afterward it has the product's limit: with this one,
# a follower behind a slow link would need one snapshot after another.
FAULTY_FILLING_BYTES = 20_000
FILE_S = (0.0005, 0.05)  # how long one piece of work on data files takes


class Process:
    """Everything that a node has in memory. It is lost when the process ends."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self._names, self._member_ids = machine.founding.names, machine.founding.member_ids
        self._soon: list[Callable[[], None]] = []
        self._turn_due = False
        self._connected: set[str] = set()
        self._looked_at = -math.inf
        self._taken = 0  # the number of commands so far
        self._deadlines_s: dict[int, float] = {}  # of the commands that wait for an answer, by their number
        # The next three belong to `checks`, which explains them.
        self.highest = (0, 0)  # commit and applied index
        self.kept = 0
        self.matched: dict[int, JournalEntry] = {}
        opened = open_again(machine)
        self.journal: Journal = opened.journal
        self.node_clock = NodeClock(machine.clock.monotonic, machine.clock.wall_ms)
        self.proposer: Proposer[Result] = Proposer(
            limits=LIMITS,
            pack=self._pack,
            hand_over=self._hand_over,
            monotonic=machine.clock.monotonic,
            random_bytes=machine.random.randbytes,
            again=lambda result: result.code is Code.LATE,
            call_soon=self._soon.append,
        )
        self.state = ObservedState(opened.state, machine)
        self.replica: StateMachineAdapter[Result] = StateMachineAdapter(
            self.state, on_results=self.proposer.on_group_applied, on_newer_command=self._newer_command
        )
        self.syncing = JournalSyncer(
            self.journal, Worker(machine, self, machine.sync_delay_s), self._synced, _fail_stop
        )
        file_worker = Worker(machine, self, lambda: machine.random.uniform(*FILE_S))
        self.data_files = DataFiles(
            files=machine.files,
            opened=opened,
            worker=file_worker,
            transfers=Worker(machine, self, lambda: machine.random.uniform(*FILE_S)),
            written=lambda: self.journal.written,
            random=machine.random.randbytes,
            wall_ms=machine.clock.wall_ms,
            take_state=self._take_state,
            on_published=self._data_file_published,
            on_failure=_fail_stop,
            log=cast("FilteringBoundLogger", TraceLog(machine)),
        )
        at, (voters, learners) = opened.state.position, member_reads.configuration(opened.state)
        machine.checks.installed(machine, at.index, at.running_digest)
        self.engine = Engine(
            member_id=self._member_ids[machine.name],
            members=voters,
            learners=learners,
            unlisted=True,
            incarnation=machine.founding.identity.incarnation_id,
            journal=self.journal,
            state_machine=self.replica,
            applied=AppliedPosition(at.index, at.stamp_ms, at.running_digest),
            clock=self.node_clock,
            random=machine.random,
            outbound=self,
            snapshots=self.data_files,
            settings=RaftSettings(snapshot_chunk_bytes=machine.odds.chunk_bytes),
            log_event=TraceLog(machine).warning,
        )
        self.engine.on_leader_changed = self.proposer.on_leader_changed
        self.engine.on_group_refused = self.proposer.on_group_refused
        self._wire_upkeep(opened, file_worker)
        self._compact()

    def _wire_upkeep(self, opened: OpenedNode, file_worker: Worker) -> None:
        """Connects the parts that work without requests: members, keys, versions and backups."""
        machine, own = self._machine, self._member_ids[self._machine.name]
        log, monotonic = cast("FilteringBoundLogger", TraceLog(machine)), machine.clock.monotonic
        proposals = NodeCommands(own, self.proposer, lambda: self.current_state, monotonic)
        self.members = Members(
            own, self.engine, NoLinks(), proposals, state=lambda: self.current_state, clock=self.node_clock, log=log
        )
        self.own_keys = FileKeys(
            opened,
            self.data_files,
            proposals,
            state=lambda: self.current_state,
            leads=lambda: self.leading_term() is not None,
            write_data_file=lambda: self.data_files.write(self.current_state.snapshot()),
            worker=file_worker,
            random=machine.random.randbytes,
            monotonic=monotonic,
            on_failure=_fail_stop,
            problems=Problems(machine.clock.wall_ms),
            log=log,
        )
        self.own_keys.hold_keks(machine.keks)
        self.versions = VersionReporter(
            own,
            proposals,
            state=lambda: self.current_state,
            status=self.engine.status,
            own=self.own_keys.report,
            monotonic=monotonic,
            log=log,
        )
        mount, options = machine.network.mount, machine.network.backup_options
        self.node_backups: NodeBackups | None = None
        if mount is not None and options is not None:
            self.node_backups = NodeBackups(machine, self, opened, proposals, mount, options, log)

    # -- called by the machine ---------------------------------------------------------------------------------------
    def connected(self, peer: str) -> None:
        self._connected.add(peer)
        if self._is_foreign(peer):
            self._is_refused_by_name(peer)
        self.engine.on_peer_connected(self._member_ids[peer])

    def disconnected(self, peer: str) -> None:
        self._connected.discard(peer)
        self.engine.on_peer_disconnected(self._member_ids[peer])

    def gone(self, peer: str) -> None:
        self.engine.on_peer_gone(self._member_ids[peer])

    def receive(self, peer: str, frame: bytes) -> None:
        """Handles a frame as the node's links do: a removed peer is ignored, and a refused frame disconnects."""
        member_id, state = self._member_ids[peer], self.state.now
        foreign = self._is_foreign(peer)
        if member_reads.was_removed(state, member_id) and not foreign:
            return
        try:
            self.engine.receive(member_id, frame)
            if foreign:
                raise Violation(f"{self._machine.name} accepted a frame of {peer}, which is of another incarnation")
        except FrameRefused:
            self._machine.world.counts["foreign frames refused" if foreign else "frames refused"] += 1
            self._machine.network.cut_soon(self._machine.name, peer)
        self._turn_soon()

    def submit(
        self, packed: bytes, cost: int, within_s: float, resolve: Callable[[Result | Unavailable], None]
    ) -> None:
        """Raises QueueFull. Exceptions of `resolve` are raised by this step, since the proposer would swallow them."""
        if self.engine.is_behind():  # the same rule as in `cluster.node.consensus.local_state`
            self._machine.world.counts["refused while catching up"] += 1
            self._soon.append(partial(resolve, Unavailable(UnavailableCause.CATCHING_UP)))
            return
        deadline_s = self._machine.clock.monotonic() + within_s
        self._taken += 1
        number = self._taken

        def answered(outcome: Result | Unavailable) -> None:
            try:
                del self._deadlines_s[number]
                resolve(outcome)
            except Exception as error:  # noqa: BLE001 (raised again in the machine's step)
                self._soon.append(partial(_fail_stop, error))

        self.proposer.submit(packed, cost, deadline_s, answered)
        self._deadlines_s[number] = deadline_s

    def _pack(self, commands: Sequence[bytes]) -> bytes:
        return self.current_state.pack_group(commands)

    def tick(self) -> None:
        self.proposer.tick()
        if min(self._deadlines_s.values(), default=math.inf) <= self._machine.clock.monotonic():
            raise Violation(f"{self._machine.name} left a command without an answer past the deadline")
        self._look()
        if not self.replica.out_of_service:
            self.members.tick()
            self.own_keys.tick()
            self.versions.tick()
        if self.node_backups is not None:
            self.node_backups.tick()
        self._turn()

    def _look(self) -> None:
        """Tells connected peers that they were removed. In a node, the links do that when such a peer connects."""
        now = self._machine.clock.monotonic()
        if now - self._looked_at >= CHECK_S:
            self._looked_at = now
            for peer in sorted(self._connected):
                if member_reads.was_removed(self.state.now, self._member_ids[peer]) and not self._is_foreign(peer):
                    self._machine.network.tell_of_removal(self._machine.name, peer)

    def _is_foreign(self, peer: str) -> bool:
        return self._machine.founding.incarnations[peer] != self._machine.founding.identity

    def _is_refused_by_name(self, peer: str) -> None:
        """Checks that a node would refuse the peer's introduction and name its incarnation.

        In the simulation the peer stays connected all the same, so the engine must refuse each of its frames.
        """
        incarnations, own_id, other_id = (
            self._machine.founding.incarnations,
            self._machine.member_id,
            self._member_ids[peer],
        )
        own, other = (
            Introduction(
                incarnation.cluster_id,
                incarnation.incarnation_counter,
                incarnation.incarnation_id,
                member_id,
                "",
                0,
                "",
            )
            for incarnation, member_id in ((incarnations[self._machine.name], own_id), (incarnations[peer], other_id))
        )
        try:
            check_introduction(own, other, (other.cluster_id, other_id))
        except RefusedError as error:
            if f"incarnation {other.incarnation_counter}" not in str(error):
                raise Violation(f"the refusal of {peer} doesn't name its incarnation: {error}") from error
            self._machine.world.counts["incarnations refused"] += 1
            return
        raise Violation(f"{self._machine.name} accepts {peer}, which is of another incarnation")

    def _newer_command(self, error: NewerCommand) -> None:
        self._machine.world.counts["left service"] += 1

    def check_clock(self) -> None:
        """Compares the clocks, as a node does once a second."""
        voters = self.engine.configuration.voters
        peers = [peer for peer in self.engine.status().peers if peer.member_id in voters]
        self.node_clock.compare_with_voters([peer.clock_offset_ms for peer in peers], len(peers) + 1)

    def transfer_leadership(self) -> None:
        self.engine.transfer_leadership()

    def settle(self) -> None:
        """Ends a step: runs the scheduled callbacks, and writes a data file if one is due."""
        while self._soon:
            self._soon.pop(0)()
        due_index = self.data_files.current.position.index + self._machine.odds.snapshot_entries
        if self.state.now.position.index >= due_index and not self.data_files.busy:
            self.data_files.write(self.state.now.snapshot())

    @property
    def current_state(self) -> State:
        return self.state.now

    @property
    def kek_id(self) -> str:
        return self.own_keys.ring.kek.id

    def leader(self) -> str | None:
        status = self.engine.status()
        return status.leader if status.quorum else None

    def leading_term(self) -> int | None:
        core = self.engine._core
        return core.term if core.is_leader else None

    # -- for the engine ----------------------------------------------------------------------------------------------
    def send(self, member_id: str, frame: bytes) -> None:
        self._machine.network.send(self._machine.name, self._names[member_id], frame)

    # -- the engine's loop, as in cluster.node.consensus -------------------------------------------------------------
    def _turn_soon(self) -> None:
        if not self._turn_due:
            self._turn_due = True
            self._machine.later(self, 0.0, self._turn)

    def _turn(self) -> None:
        self._turn_due = False
        self.engine.tick()
        if self.engine.wants_sync():
            self.syncing.begin()
        if self.engine.busy:
            self._turn_soon()

    def _hand_over(self, group: Group) -> bool:
        taken = self.engine.hand_over(group)
        self._turn_soon()
        return taken

    def _synced(self) -> None:
        self.engine.on_journal_synced()
        self.data_files.on_journal_synced(self.journal.synced)
        self._turn()

    def _take_state(self, state: State) -> None:
        if state.position.index <= self.state.now.position.index:
            raise Violation(f"{self._machine.name} went back to index {state.position.index} by a snapshot")
        self.state = ObservedState(state, self._machine)
        self.replica.replace(self.state)
        self._machine.world.counts["installs"] += 1
        self._machine.checks.installed(self._machine, state.position.index, state.running_digest)
        self._soon.append(self.proposer.on_snapshot_installed)

    def _data_file_published(self, oldest_index: int) -> None:
        self._machine.world.counts["data files"] += 1
        self._compact()
        self.data_files.remove_segments(self.journal, oldest_index)

    def _compact(self) -> None:
        needed = self.engine.needed_index, self.node_backups.needed_index if self.node_backups else None
        index = compaction_index(
            self.journal,
            self.data_files.current.position.index,
            self._machine.odds.tail_bytes,
            min((index for index in needed if index is not None), default=None),
            FILLING_BYTES if self._machine.faults_ended else FAULTY_FILLING_BYTES,
        )
        if index > self.journal.base_index:
            self.journal.compact(index)


class NoLinks:
    """Replaces cluster.raft.links. In the simulation every machine is connected with every other."""

    def set_peers(self, peers: Mapping[str, PeerAddress]) -> None:
        """Does nothing: the simulated network connects the peers."""

    def warn(self, event: str, about: str, **fields: object) -> None:
        raise Violation(f"a member's record is malformed: {event} {about}")


class TraceLog:
    """Writes the node's log into the trace."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine

    def info(self, event: str, **fields: object) -> None:
        self._machine.world.counts[f"log {event}"] += 1
        self._machine.world.note("log", self._machine.name, event, sorted(fields.items()))

    warning = error = debug = info


def _fail_stop(error: Exception) -> None:
    """Raises the error in the present step, so the machine ends the process."""
    raise error
