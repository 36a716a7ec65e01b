"""One node's part in the consensus: engine, journal, links, proposer and data files, driven by the event loop.

    frames ----> engine.receive ---+
    requests --> proposer ---------+--> turn: tick, apply, begin a sync --> worker thread --> engine.synced --> turn
    timer -------------------------+

Any error of storage or of the engine stops the node (fail-stop): links are closed, waiting requests get "unavailable",
and the log gets one line. If the node went on, it might acknowledge changes that are lost later.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from random import SystemRandom
from typing import Protocol

from structlog.typing import FilteringBoundLogger

from cluster.node.certificates.tls_files import node_of_certificate
from cluster.node.clock import NodeClock
from cluster.node.configuration.options import NodeConfiguration
from cluster.node.consensus.compaction import compact_one_step
from cluster.node.consensus.comparisons import Comparisons
from cluster.node.consensus.file_keys import FileKeys
from cluster.node.consensus.journal_syncer import JournalSyncer
from cluster.node.consensus.members import Members
from cluster.node.consensus.node_commands import NodeCommands
from cluster.node.consensus.observation import Observation
from cluster.node.consensus.peer_addresses import addresses_in, own_address
from cluster.node.consensus.proposer import Proposer, ProposerLimits
from cluster.node.consensus.state_machine import StateMachineAdapter
from cluster.node.consensus.versions import VersionReporter
from cluster.node.offload import WorkerThread
from cluster.node.pace import Pace, make_thread_clock
from cluster.node.progress import ProgressFile
from cluster.node.storage.data_files import DataFiles
from cluster.node.storage.opened_node import OpenedNode
from cluster.raft.engine import AppliedPosition, Engine, Group, RaftSettings
from cluster.raft.errors import AnotherProcess, FrameRefused, RemovedFromCluster
from cluster.raft.handshake import Introduction
from cluster.raft.links import Links, LinkSettings, PeerAddress
from cluster.state.apply import NewerCommand, State
from cluster.state.core.results import Code, Result
from cluster.state.members import reads as member_reads
from datastore.files import Files
from datastore.keys import KeyRing
from watchword.lookups import lookups

EVENTS_DURABLE_S = 10.0


class EntryReader(Protocol):
    """A reader of committed entries, such as the continuous archive."""

    @property
    def needed_index(self) -> int | None:
        """The reader still needs the entries after this index; the journal keeps them in memory, up to a limit."""


class Consensus:
    """One node's part in the consensus. Create, start and close it in the running loop.

    The Raft engine does no I/O and never waits. This class gives it the peers' frames, the proposed commands and the
    time, has a worker thread sync the journal, and applies the committed entries to `state`. A leader's snapshot
    replaces that object, so read the attribute anew each time.

    `on_failure(error)` is called once, on fail-stop. After that, all methods do nothing.
    """

    archiving: EntryReader | None = None  # set while an archive is configured

    def __init__(
        self,
        *,
        files: Files,
        opened: OpenedNode,
        options: NodeConfiguration,
        tls: tuple[ssl.SSLContext, ssl.SSLContext],
        clock: NodeClock,
        random: SystemRandom,
        observation: Observation,
        on_failure: Callable[[Exception], None],
        log: FilteringBoundLogger,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self.options = options
        self._on_failure = on_failure
        self._log = log
        self.observation = observation
        self.opened = opened
        self.clock = clock
        self.journal = opened.journal
        self.failed = False
        self._turn_due = False
        self._more_to_forget = False
        self._timer: asyncio.TimerHandle | None = None
        self._sync_worker = WorkerThread("sync")
        self._file_worker = WorkerThread("files")
        self._hash_worker = WorkerThread("records")
        self._transfer_worker = WorkerThread("transfers")
        self.pace = Pace(clock.monotonic, make_thread_clock())
        self.proposer: Proposer[Result] = Proposer(
            limits=ProposerLimits(),
            pack=self._pack,
            hand_over=self._hand_over,
            monotonic=clock.monotonic,
            random_bytes=random.randbytes,
            again=lambda result: result.code is Code.LATE,
            call_soon=lambda call: self._loop.call_soon(self._call_or_fail, call),
            on_answered=observation.on_answer,
        )
        self.replica: StateMachineAdapter[Result] = StateMachineAdapter(
            opened.state,
            on_results=self.proposer.on_group_applied,
            on_newer_command=self._on_newer_command,
            on_applied=self._on_entry_applied,
        )
        self.syncing = JournalSyncer(
            self.journal, self._sync_worker, self._on_sync, self.fail, observation.measures.sync_seconds.observe
        )
        self.data_files = self._make_data_files(files, random)
        unapplied_entries = self.journal.entries_between(opened.state.position.index, self.journal.last_index)
        unapplied = addresses_in(unapplied_entries, opened.state.vocabulary)
        self.links = self._make_links(tls, random, unapplied)
        self.engine = self._make_engine(random)
        self.own_proposals = NodeCommands(self.opened.member_id, self.proposer, lambda: self.state, clock.monotonic)
        self.file_keys = self._make_file_keys(random)
        self.versions = self._make_versions()
        self._comparisons = self._make_comparisons()
        self.members = self._make_members(unapplied)
        self.engine.on_configuration_changed = self._on_configuration_changed

    def _pack(self, commands: Sequence[bytes]) -> bytes:
        return self.state.pack_group(commands)

    def _make_data_files(self, files: Files, random: SystemRandom) -> DataFiles:
        return DataFiles(
            files=files,
            opened=self.opened,
            worker=self._file_worker,
            transfers=self._transfer_worker,
            pause=self.pace.pause,
            progress=ProgressFile(self.opened.directory),
            written=lambda: self.journal.written,
            random=random.randbytes,
            wall_ms=self.clock.wall_ms,
            take_state=self._install_state,
            on_published=self._on_data_file_published,
            on_failure=self.fail,
            log=self._log,
            may_publish=lambda index: self.observation.events.wait_durable(index, EVENTS_DURABLE_S),
        )

    def _make_links(
        self, tls: tuple[ssl.SSLContext, ssl.SSLContext], random: SystemRandom, unapplied: Mapping[str, PeerAddress]
    ) -> Links:
        identity = self.opened.identity
        return Links(
            own=Introduction(
                identity.cluster_id,
                identity.incarnation_counter,
                identity.incarnation_id,
                self.opened.member_id,
                *own_address(self.state, self.opened.member_id, unapplied, self.options.peer_address),
                session=random.randbytes(8).hex(),
            ),
            identify=node_of_certificate,
            server_tls=tls[0],
            client_tls=tls[1],
            resolve=lookups.resolve,
            receive=self._on_frame,
            connected=lambda member_id: self._call_or_fail(partial(self.engine.on_peer_connected, member_id)),
            disconnected=lambda member_id: self._call_or_fail(partial(self.engine.on_peer_disconnected, member_id)),
            random=random,
            log=self._log,
            was_removed=lambda member_id: member_reads.was_removed(self.state, member_id),
            told_of_removal=lambda _peer: self.fail(RemovedFromCluster()),
            told_of_another=lambda: self.fail(AnotherProcess()),
            gone=lambda member_id: self._call_or_fail(partial(self.engine.on_peer_gone, member_id)),
            settings=_link_settings(self.options),
        )

    def _make_engine(self, random: SystemRandom) -> Engine:
        position = self.opened.state.position
        raft = self.options.raft
        voters, learners = member_reads.configuration(self.opened.state)
        engine = Engine(
            member_id=self.opened.member_id,
            members=voters,
            learners=learners,
            incarnation=self.opened.identity.incarnation_id,
            journal=self.journal,
            state_machine=self.replica,
            applied=AppliedPosition(position.index, position.stamp_ms, position.running_digest),
            clock=self.clock,
            random=random,
            outbound=self.links,
            snapshots=self.data_files,
            settings=RaftSettings(
                heartbeat=raft.heartbeat_ms / 1000,
                election_timeout_min=raft.election_timeout_min_ms / 1000,
                election_timeout_max=raft.election_timeout_max_ms / 1000,
            ),
            log_event=self._on_raft_event,
            unlisted=True,  # a node that joins gets its first snapshot before the log lists it as a member
        )
        engine.on_leader_changed = self._on_leader_changed
        engine.on_group_refused = self.proposer.on_group_refused
        return engine

    @property
    def keys(self) -> KeyRing:
        """The keys with which new files are encrypted."""
        return self.file_keys.ring

    def _make_file_keys(self, random: SystemRandom) -> FileKeys:
        return FileKeys(
            self.opened,
            self.data_files,
            self.own_proposals,
            state=lambda: self.state,
            leads=lambda: self.engine.leads,
            write_data_file=lambda: self.write_data_file(again=True),
            worker=self._file_worker,
            random=random.randbytes,
            monotonic=self.clock.monotonic,
            on_failure=self.fail,
            problems=self.observation.problems,
            log=self._log,
        )

    def _make_versions(self) -> VersionReporter:
        return VersionReporter(
            self.opened.member_id,
            self.own_proposals,
            state=lambda: self.state,
            status=self.engine.status,
            own=self.file_keys.report,
            location=lambda: self.options.location,
            monotonic=self.clock.monotonic,
            log=self._log,
        )

    def _make_comparisons(self) -> Comparisons:
        return Comparisons(
            self.opened.member_id,
            self.own_proposals,
            state=lambda: self.state,
            status=self.engine.status,
            worker=self._hash_worker,
            wall_ms=self.clock.wall_ms,
            monotonic=self.clock.monotonic,
            log=self._log,
        )

    def _make_members(self, unapplied: Mapping[str, PeerAddress]) -> Members:
        return Members(
            self.opened.member_id,
            self.engine,
            self.links,
            self.own_proposals,
            state=lambda: self.state,
            clock=self.clock,
            log=self._log,
            unapplied=unapplied,
        )

    @property
    def state(self) -> State:
        state = self.replica.state
        assert isinstance(state, State), "this node's replica uses the whole state"
        return state

    def apply_options(self, options: NodeConfiguration) -> None:
        """Apply changed options: the location, [snapshots] and [limits]."""
        self.options = options
        self.links.settings = _link_settings(options)
        self.opened.generations.keep = options.snapshots.generations

    def start(self, listening: socket.socket) -> None:
        """Accept and dial peers, and start the timers."""
        self._compact()
        self.links.listen(listening)
        self._tick()

    def fail(self, error: Exception) -> None:
        """Stop permanently (fail-stop)."""
        if self.failed:
            return
        self.failed = True
        if self._timer is not None:
            self._timer.cancel()
        self.proposer.stop()
        self._loop.create_task(self.links.close())
        self._on_failure(error)

    async def close(self) -> None:
        """End links and timers, sync the journal, and abandon an unfinished data file."""
        if self._timer is not None:
            self._timer.cancel()
        self.proposer.stop()
        await self.links.close()
        await self._drain_syncs()
        self.failed = True
        self.data_files.abandon()
        for worker in (self._sync_worker, self._file_worker, self._transfer_worker):
            worker.close(wait=True)
        self._hash_worker.close(wait=False)
        self.data_files.close()
        self.journal.close()

    async def _drain_syncs(self) -> None:
        while not self.failed and (self.syncing.running or self.engine.wants_sync()):
            self.syncing.begin()
            await asyncio.sleep(0.001)

    # One turn

    def turn_soon(self) -> None:
        if not self._turn_due and not self.failed:
            self._turn_due = True
            self._loop.call_soon(self._turn)

    def _turn(self) -> None:
        self._turn_due = False
        self._call_or_fail(self._advance)

    def _advance(self) -> None:
        self.engine.tick()
        own_vote = self.journal.voted_for == self.opened.member_id
        self.observation.note_term(self.journal.current_term, own_vote=own_vote)
        if self.engine.wants_sync():
            self.syncing.begin()
        if self.engine.busy:
            self.turn_soon()

    def _tick(self) -> None:
        raft = self.options.raft
        # While no command is waiting, two ticks per heartbeat are enough and take half the processor time.
        between_ms = raft.tick_ms if self.proposer.unanswered else max(raft.tick_ms, raft.heartbeat_ms // 2)
        self._timer = self._loop.call_later(between_ms / 1000, self._tick)
        self._call_or_fail(self.proposer.tick)
        if not self.replica.out_of_service:  # the state is current
            for part in (self.members, self.file_keys, self.versions, self._comparisons):
                self._call_or_fail(part.tick)
        elif self.engine.leads:  # another node must lead, since a leader needs the current state
            self._call_or_fail(lambda: self.members.driver.request_transfer(None))
        if self._more_to_forget:
            self._call_or_fail(self._compact)
        self._turn()

    def _call_or_fail(self, call: Callable[[], None]) -> None:
        """Call into the engine. Any exception stops the node."""
        if self.failed:
            return
        try:
            call()
        except Exception as error:  # noqa: BLE001 - a bug must stop the node, like a full disk
            self.fail(error)

    def _on_frame(self, member_id: str, frame: bytes) -> None:
        def receive() -> None:
            try:
                self.engine.receive(member_id, frame)
            except FrameRefused as refused:
                self.links.refuse(member_id, refused.reason)

        self._call_or_fail(receive)
        self.turn_soon()

    def _hand_over(self, group: Group) -> bool:
        taken = False

        def hand_over() -> None:
            nonlocal taken
            taken = self.engine.hand_over(group)

        self._call_or_fail(hand_over)
        self.turn_soon()
        return taken

    def _on_entry_applied(self, index: int, stamp_ms: int, results: Sequence[Sequence[Result]]) -> None:
        self.observation.on_entry_applied(index, stamp_ms, results, self.state)
        self._comparisons.on_entry_applied()
        if self.state.last_sign_in_count:
            self.pace.note_sign_ins(self.state.last_sign_in_count)

    def _on_sync(self) -> None:
        self._call_or_fail(self.engine.on_journal_synced)
        self._call_or_fail(lambda: self.data_files.on_journal_synced(self.journal.synced))
        self._turn()

    def _on_leader_changed(self, leader: str | None) -> None:
        member = member_reads.members(self.state).get(leader) if leader else None
        self._log.info("leader_changed", leader=member.name if member else None, term=self.journal.current_term)
        for part in (self.observation, self.proposer, self.links):
            part.on_leader_changed(leader)

    def _on_configuration_changed(self) -> None:
        # Not within the engine's call: closing a connection calls the engine again.
        self._loop.call_soon(self._call_or_fail, self.members.update_connections)

    def _on_raft_event(self, event: str, **fields: object) -> None:
        self.observation.on_raft_event(event)
        self._log.warning(event, **fields)

    def _on_newer_command(self, newer: NewerCommand) -> None:
        self._log.error("out_of_service", reason=str(newer))
        self.observation.problems.set("out_of_service", str(newer))

    # Data files

    def _install_state(self, state: State) -> None:
        self.observation.events.on_snapshot_installed(self.state.position.index + 1, state.position.index)
        self.observation.events.pseudonym = state.pseudonyms.pseudonym_of
        self.observation.measures.snapshots_installed += 1
        self.replica.replace(state)
        self._comparisons.on_state_replaced()
        self._loop.call_soon(self._call_or_fail, self.proposer.on_snapshot_installed)
        self._loop.call_soon(self.observation.waiting_room.wake_all)

    def write_data_file(self, *, again: bool = False, aside: str | None = None) -> bool:
        """Begin to write a data file, if the state has changed since the last one. Returns False if none was begun.

        `again`: write it even if nothing has changed. `aside`: the current file is damaged; keep it under its name with
        this suffix, and write a new one.

        While the audit trail can't be written, no data file is: the journal must keep the entries whose events are
        missing.
        """
        state = self.state
        event_writer = self.observation.events
        has_changed = state.position.index > self.data_files.current.position.index
        if self.failed or event_writer.trouble or not (has_changed or again or aside):
            return False
        has_begun = self.data_files.write(state.snapshot(), aside)
        if has_begun:
            event_writer.note_position(state.position.index)
        return has_begun

    async def finish_data_file(self) -> None:
        """Finish the data file that is being written, if there is one, at full speed."""
        self.data_files.hurry()
        while self.data_files.busy and not self.failed:  # noqa: ASYNC110 - only for a stop or a repair
            await asyncio.sleep(0.005)

    def _on_data_file_published(self, oldest_index: int) -> None:
        self._call_or_fail(self._compact)
        self._call_or_fail(lambda: self.data_files.remove_segments(self.journal, oldest_index))

    def _compact(self) -> None:
        """Remove log entries from memory that the data file includes; see `compaction`."""
        archive = self.archiving.needed_index if self.archiving else None
        written_index = self.data_files.current.position.index
        tail_bytes = self.options.snapshots.tail_bytes
        self._more_to_forget = compact_one_step(
            self.journal, written_index, tail_bytes, (self.engine.needed_index, archive)
        )

    async def hand_leadership_over(self, within_s: float) -> None:
        """If this node is the leader, transfer leadership to another node: if possible at the preferred location."""
        if not self.engine.leads or not self.engine.peers:
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                for target in (*self.members.preferred_successors()[:1], None):
                    self._call_or_fail(partial(self.engine.transfer_leadership, target))  # unless another leads by now
                    self.turn_soon()
                    while not self.failed and self.engine.transferring:  # noqa: ASYNC110 - once, at the end
                        await asyncio.sleep(0.01)


def _link_settings(options: NodeConfiguration) -> LinkSettings:
    limits = options.limits
    return LinkSettings(unauthenticated_max=limits.unauthenticated_peers, send_bytes_max=limits.peer_send_bytes)
