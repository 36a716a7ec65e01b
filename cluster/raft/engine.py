"""The interface of this package: one member's consensus.

It does no I/O. Frames, ticks and finished syncs come in by calls; frames, applied entries and snapshot requests go out
by the protocols below. One thread makes all calls. After any call, `wants_sync` tells whether the journal has data to
sync; call `on_journal_synced` when they are on disk. Every RaftError or DatastoreError from a call is final: the node
must stop.
"""

from collections.abc import Callable, Sequence
from typing import Any, Protocol

from cluster.raft.applying import AppliedPosition, Applier, StateMachine
from cluster.raft.digests import Digests
from cluster.raft.dispatch import Dispatcher
from cluster.raft.elections import Elections
from cluster.raft.entry_builder import EntryBuilder
from cluster.raft.errors import SafetyViolation
from cluster.raft.follower import Follower
from cluster.raft.leadership_transfer import LeadershipTransfer
from cluster.raft.log import EngineLog, read_membership
from cluster.raft.membership import Configuration
from cluster.raft.membership_change import MembershipChanges
from cluster.raft.messages import Group, HandOver, Notice, decode
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.replication import Replication
from cluster.raft.rollback_detection import PeerHistory
from cluster.raft.settings import RaftSettings
from cluster.raft.snapshot_transfer import SnapshotMeta, SnapshotReceiver, Snapshots, SnapshotSender
from cluster.raft.status import EngineStatus, PeerStatus, StatusReader
from cluster.raft.timestamps import ClockReading
from cluster.raft.wire import Clock, Outbound, SenderFields, Wire
from datastore.journal import Journal

__all__ = [
    "AppliedPosition",
    "Clock",
    "Configuration",
    "Engine",
    "EngineStatus",
    "Group",
    "Outbound",
    "PeerStatus",
    "RaftSettings",
    "SnapshotMeta",
    "Snapshots",
    "StateMachine",
]


class Random(Protocol):
    def random(self) -> float: ...
    def randbytes(self, n: int, /) -> bytes: ...


class Engine:
    """One member. `members` includes this member's own id; a single member elects itself.

    `unlisted` allows a member that is in no configuration yet: a new node that receives the log and does not vote.
    The journal must reach `applied` without a gap: `journal.base_index <= applied.index <= journal.last_index`.
    `log_event(name, **fields)` logs events for operators; no field ever holds the contents of an entry.
    """

    def __init__(
        self,
        *,
        member_id: str,
        members: Sequence[str],
        learners: Sequence[str] = (),
        incarnation: str,
        journal: Journal,
        state_machine: StateMachine,
        applied: AppliedPosition,
        clock: Clock,
        random: Random,
        outbound: Outbound,
        snapshots: Snapshots,
        settings: RaftSettings,
        log_event: Callable[..., None],
        unlisted: bool = False,
    ) -> None:
        if not unlisted and member_id not in members and member_id not in learners:
            raise SafetyViolation("this member is not in the configuration that its own files hold")
        if not journal.base_index <= applied.index <= journal.last_index:
            raise SafetyViolation("the journal does not continue the data file")
        self.member_id = member_id
        self.settings = settings
        self.on_leader_changed: Callable[[str | None], None] = lambda _: None
        self.on_configuration_changed: Callable[[], None] = lambda: None
        self._incarnation = incarnation
        self._journal = journal
        self._clock = clock
        self._random = random
        self._log_event = log_event
        if journal.current_term < journal.last_term:
            # The journal begins after a snapshot. No frame may carry a term older than the log's.
            journal.set_term(journal.last_term, None)
        base = Configuration(tuple(sorted(members)), tuple(sorted(learners)))
        self._membership = read_membership(journal, member_id, applied.index, base)
        self._log = EngineLog(journal, applied.index, self._membership)
        self._readings: dict[str, ClockReading] = {}
        self._histories = {peer: PeerHistory() for peer in self._membership.others}
        self._digests = Digests(self._membership, settings.digest_interval, clock.monotonic, log_event)
        self._leader: str | None = None
        self._connected: set[str] = set()
        session = random.randbytes(8)
        sender = SenderFields(incarnation, member_id, session, journal.current_term, journal.last_index)
        self._wire = Wire(sender, journal, self._log, clock, outbound, self._digests.take_digest_for)
        self._elections = Elections(self._membership, journal, self._wire, settings, clock, random.random)
        self._follower = Follower(journal, self._wire, clock, self._elections, log_event, settings.heartbeat)
        self._sender = SnapshotSender(self._wire, snapshots, settings, clock.monotonic)
        self._receiver = SnapshotReceiver(journal, self._wire, snapshots, self._follower, self._on_snapshot_installed)
        self._replication = Replication(
            self._membership, journal, self._wire, self._sender, self._histories, settings, clock.monotonic
        )
        self._entry_builder = EntryBuilder(
            member_id,
            self._membership,
            journal,
            self._wire,
            clock,
            self._readings,
            settings,
            lambda: self._applier.stamp_ms,
        )
        self._applier = Applier(
            journal,
            state_machine,
            self._digests,
            self._membership,
            applied,
            settings,
            clock.monotonic,
        )
        self._transfer = LeadershipTransfer(
            self._membership, journal, self._replication, self._entry_builder, settings, clock.monotonic
        )
        self._changes = MembershipChanges(self._membership, self._replication, self._entry_builder, clock.monotonic)
        self._dispatcher = self._make_dispatcher(sender)
        self._core = self._make_core(applied.index)
        self._status_reader = self._make_status_reader()
        self._membership.changed = self._on_membership_changed

    def _make_dispatcher(self, sender: SenderFields) -> Dispatcher:
        return Dispatcher(
            sender=sender,
            membership=self._membership,
            histories=self._histories,
            readings=self._readings,
            digests=self._digests,
            wire=self._wire,
            clock=self._clock,
            elections=self._elections,
            follower=self._follower,
            receiver=self._receiver,
            replication=self._replication,
            proposals=self._entry_builder,
            log_event=self._log_event,
        )

    def _make_core(self, applied_index: int) -> Core:
        core = Core(
            self.member_id,
            list(self._membership.other_voters),
            self._log,
            applied_index,
            self,
            election_timeout_min=self.settings.election_timeout_min,
            election_timeout_max=self.settings.election_timeout_max,
            heartbeat=self.settings.heartbeat,
        )
        for part in (
            self._elections,
            self._follower,
            self._receiver,
            self._replication,
            self._entry_builder,
            self._applier,
            self._transfer,
            self._sender,
            self._changes,
        ):
            part.core = core
        return core

    def _make_status_reader(self) -> StatusReader:
        return StatusReader(
            self.member_id,
            self._membership,
            self._connected,
            self._readings,
            self._core,
            self._journal,
            self._clock,
            self._elections,
            self._follower,
            self._replication,
            self._applier,
            self._digests,
            self.settings,
        )

    # -- called by the node ------------------------------------------------------------------------------------------
    @property
    def on_group_refused(self) -> Callable[[bytes], None]:
        """The callback that receives the ID of a group that this node forwarded and the leader refused."""
        return self._entry_builder.refused

    @on_group_refused.setter
    def on_group_refused(self, callback: Callable[[bytes], None]) -> None:
        self._entry_builder.refused = callback

    def receive(self, member_id: str, data: bytes) -> None:
        """Handle a frame from the peer whose certificate names `member_id`, and which is not known to be removed.

        Raises FrameRefused for bytes that no correct peer sends: close that connection, and go on.
        """
        frame = decode(data)
        self._core.enter()
        if self._dispatcher.admit(member_id, frame):
            self._dispatcher.dispatch(member_id, frame)
            self._entry_builder.propose()
        self._report_leader()

    def on_peer_connected(self, member_id: str) -> None:
        """Note that frames can reach this peer. It may become a member only later."""
        self._core.enter()
        self._connected.add(member_id)
        self._core.set_connected(member_id, member_id in self._membership.others)
        self._replication.set_connected(member_id, True)

    def on_peer_disconnected(self, member_id: str) -> None:
        self._core.enter()
        self._connected.discard(member_id)
        self._core.set_connected(member_id, False)
        self._replication.set_connected(member_id, False)
        self._wire.forget(member_id)

    def on_peer_gone(self, member_id: str) -> None:
        """Note that nothing listens at a peer's address. A connection that has merely ended proves nothing."""
        self._core.enter()
        if member_id == self._core.leader:
            self._elections.on_leader_gone(member_id)

    def tick(self) -> None:
        """Run timers, commit and apply. Call it every 10 to 20 ms, after frames and syncs, and at once while `busy`."""
        self._core.enter()
        self._core.step()
        self._elections.ask_for_clocks()
        self._replication.step_down_from_a_dead_disk()
        self._entry_builder.propose()
        if self._entry_builder.hand_leadership_to is not None:
            self._transfer.start(self._entry_builder.hand_leadership_to)
            self._entry_builder.hand_leadership_to = None
        if (successor := self._replication.successor_for_a_slow_disk()) is not None:
            self._log_event("slow_disk_hands_over", peer=successor)
            self._transfer.start(successor, awaits_disk=True)
        self._transfer.tick()
        for peer in self._digests.list_peers_awaiting_digest():
            self._wire.post(peer, Notice())
        self._report_leader()

    def on_journal_synced(self) -> None:
        """Send the frames and report the acknowledgments that were waiting for the journal's last sync."""
        self._core.enter()
        self._wire.release()
        self._replication.on_journal_synced()

    def hand_over(self, group: Group) -> bool:
        """Send a group to the leader, which may be this member. False if no leader is known or reachable."""
        self._core.enter()
        if self._core.is_leader:
            self._entry_builder.offer(self.member_id, [group])
            self._entry_builder.propose()
            return True
        leader = self._core.leader
        if leader is None or leader not in self._connected:
            return False
        self._wire.post(leader, HandOver(((group.group_id, group.payload, group.cost),)))
        return True

    def delay_first_election(self, seconds: float) -> None:
        """Begin no election for this long. The member still votes, and follows a leader."""
        self._elections.not_before = self.monotonic() + seconds

    def transfer_leadership(self, member_id: str | None = None) -> None:
        """Transfer leadership, if this member leads, to `member_id` or to any peer that has caught up."""
        self._core.enter()
        self._transfer.start(member_id)

    def change_configuration(self, new: Configuration) -> None:
        """Append a change of members to the log. It takes effect at once, and is final when it is applied.

        Raises ChangeRefused if it is not allowed now; the caller may try again.
        """
        self._core.enter()
        self._changes.propose(new)

    @property
    def configuration(self) -> Configuration:
        """The newest configuration in the log, committed or not."""
        return self._membership.configuration

    @property
    def configuration_index(self) -> int:
        return self._membership.index

    @property
    def needed_index(self) -> int | None:
        """The lowest index after which a live follower needs the log; None if this member knows of none."""
        return self._replication.needed_index()

    def has_caught_up(self, member_id: str) -> bool:
        """Whether a learner's log has caught up, as this leader sees it."""
        return self._replication.has_caught_up(member_id)

    def is_slow(self, member_id: str) -> bool:
        """Whether a voter stores entries much later than this leader."""
        return self._replication.pace.is_slow(member_id, self._clock.monotonic())

    @property
    def peers(self) -> Sequence[str]:
        return self._membership.others

    @property
    def transferring(self) -> bool:
        return self._transfer.active

    def wants_sync(self) -> bool:
        return self._journal.written > self._journal.synced

    @property
    def busy(self) -> bool:
        """Whether committed entries are waiting for the next tick to be applied."""
        return self._applier.busy

    @property
    def leads(self) -> bool:
        """The same as `status().role == "leader"`, but cheap."""
        return self._core.is_leader

    @property
    def older_copies(self) -> frozenset[str]:
        """The peers that this member refuses because they came back with an older copy of their files."""
        return frozenset(self._dispatcher.older_copies)

    def status(self) -> EngineStatus:
        return self._status_reader.status()

    def is_cut_off(self) -> bool:
        """Whether this member has been out of touch with a majority for longer than an election."""
        return self._status_reader.is_cut_off()

    def is_behind(self) -> bool:
        """Whether this member lags far behind the commit index, because it is catching up or was offline."""
        return self._status_reader.is_behind()

    # -- asked by the engine's core (see pysyncobj_patches.Seams) ----------------------------------------------------
    def monotonic(self) -> float:
        return self._clock.monotonic()

    def random(self) -> float:
        return self._random.random()

    def may_campaign(self) -> bool:
        return self._elections.may_campaign()

    def replicate(self) -> None:
        self._replication.replicate()

    def apply_committed(self) -> bool:
        moved = self._applier.apply_committed()
        # Propose now: the next entry's frames then carry the new commit index, and no extra frame is needed.
        self._entry_builder.propose()
        return moved

    def became_leader(self) -> None:
        self._replication.begin()
        self._transfer.stop()

    def send(self, member_id: str, message: dict[str, Any]) -> None:
        match message["type"]:
            case "request_vote":
                self._elections.send_vote_request(member_id, message)
            case "response_vote":
                self._elections.send_vote(member_id)
            case "next_node_idx":
                self._follower.send_acknowledgment(member_id, message)
            case "timeout_now":
                self._elections.send_timeout_now(member_id)
            case other:
                raise SafetyViolation(f"the engine attempted to send {other}")

    # -- inside ------------------------------------------------------------------------------------------------------
    def _on_membership_changed(self) -> None:
        for peer in self._membership.others:
            self._histories.setdefault(peer, PeerHistory())
            self._core.set_connected(peer, peer in self._connected)
        self._core.set_other_voters(self._membership.other_voters)
        self._replication.on_configuration_changed()
        self._digests.on_configuration_changed()
        self.on_configuration_changed()

    def _on_snapshot_installed(self, meta: SnapshotMeta, configuration: Configuration) -> None:
        self._membership.on_snapshot_installed(meta.index, configuration)
        self._digests.forget()
        self._applier.on_snapshot_installed(meta.stamp_ms, meta.running_digest, configuration)
        self._log_event("snapshot_installed", index=meta.index, term=meta.term)

    def _report_leader(self) -> None:
        if not self._core.is_leader:
            self._entry_builder.refuse_all("not leader")
        leader = self._core.leader
        if leader != self._leader:
            self._leader = leader
            self.on_leader_changed(leader)
