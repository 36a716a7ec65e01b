"""AppendEntries on the leader: sends entries to each follower, and reports their progress to pysyncobj."""

from collections.abc import Callable

from cluster.raft.disk_pace import DiskPace
from cluster.raft.membership import Membership
from cluster.raft.messages import ENTRIES_MAX, Append, AppendReply, Heartbeat
from cluster.raft.progress import Mode, Progress
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.rollback_detection import PeerHistory
from cluster.raft.settings import RaftSettings
from cluster.raft.snapshot_transfer import SnapshotSender
from cluster.raft.wire import Wire
from datastore.journal import Journal


class Replication:
    """Keeps the progress of all followers during one term."""

    def __init__(
        self,
        membership: Membership,
        journal: Journal,
        wire: Wire,
        snapshots: SnapshotSender,
        histories: dict[str, PeerHistory],
        settings: RaftSettings,
        monotonic: Callable[[], float],
    ) -> None:
        self._membership = membership
        self._journal = journal
        self._wire = wire
        self._snapshots = snapshots
        self._histories = histories
        self._settings = settings
        self._monotonic = monotonic
        self._connected: set[str] = set()
        self.core: Core  # set by the engine, which the core needs first
        self.progress: dict[str, Progress] = {}
        self._unsynced_since: float | None = None
        self.pace = self._new_pace()

    def _new_pace(self) -> DiskPace:
        return DiskPace(self._journal.last_index, margin_s=self._settings.election_timeout_min / 3)

    def begin(self) -> None:
        """Start as leader. Its no-op will be the next entry in the log (paper, section 8)."""
        self.progress = {peer: Progress(self._journal.last_index + 1) for peer in self._membership.others}
        self._snapshots.forget_all()
        self.pace = self._new_pace()
        self._unsynced_since = None

    def set_connected(self, peer: str, connected: bool) -> None:
        if connected:
            self._connected.add(peer)
        else:
            self._connected.discard(peer)
        self._snapshots.forget(peer)
        if peer in self.progress:
            self.progress[peer].on_contact_lost()

    def on_configuration_changed(self) -> None:
        """Follow a change of members: send entries to new ones, and none to removed ones."""
        if self.core.is_leader:
            members = self._membership.others
            self.progress = {
                peer: self.progress.get(peer) or Progress(self._journal.last_index + 1) for peer in members
            }

    def has_caught_up(self, peer: str) -> bool:
        """Whether a follower's log has caught up with ours, except for entries in flight."""
        progress = self.progress.get(peer)
        return progress is not None and progress.has_caught_up(self._monotonic(), self._settings.election_timeout_min)

    def needed_index(self) -> int | None:
        """The lowest index after which an answering follower still needs the log."""
        if not self.core.is_leader:
            return None
        needed = [
            progress.next - 1 if progress.mode is Mode.SNAPSHOT else progress.match
            for peer, progress in self.progress.items()
            if peer in self.list_responding_followers() and (progress.match or progress.mode is Mode.SNAPSHOT)
        ]
        return min(needed, default=None)

    def list_responding_followers(self) -> frozenset[str]:
        """The followers that have sent a frame within the shortest election timeout."""
        oldest = self._monotonic() - self._settings.election_timeout_min
        return frozenset(peer for peer, progress in self.progress.items() if progress.heard >= oldest)

    def list_followers_holding(self, index: int) -> frozenset[str]:
        """The followers that have the log up to `index` on their disks."""
        return frozenset(peer for peer, progress in self.progress.items() if progress.match >= index)

    def has_lost_entries(self, peer: str) -> bool:
        """Whether a follower keeps reporting that it lacks entries that it has acknowledged to this leader."""
        progress = self.progress.get(peer)
        return self.core.is_leader and progress is not None and progress.has_lost_entries

    def is_connected(self, peer: str) -> bool:
        return peer in self._connected

    def replicate(self) -> None:
        """Send to all followers; called at each heartbeat, new entry, and change of the commit index."""
        for peer in self._membership.others:
            if peer in self._connected:
                self._replicate_to(peer)

    def _replicate_to(self, peer: str) -> None:
        progress = self.progress[peer]
        now = self._monotonic()
        if progress.is_stalled(now, self._settings.retransmit):
            progress.probe_from_match()
        in_log = progress.mode is not Mode.SNAPSHOT and self._send_entries(peer, progress, now)
        if not in_log and progress.mode is not Mode.SNAPSHOT:
            self._start_snapshot(peer, progress)
        if not in_log:
            self._continue_snapshot(peer, progress, now)
        elif now - progress.sent >= 0.9 * self._settings.heartbeat or progress.commit_sent < self._durable_commit_index:
            self._send_append(peer, progress, [], now)

    def _send_entries(self, peer: str, progress: Progress, now: float) -> bool:
        """Send the next entries. False if they are no longer in the log."""
        if progress.next <= self._journal.base_index:
            return False
        while (
            progress.next <= self._journal.last_index
            and progress.may_send
            and progress.in_flight_bytes < self._settings.window_bytes_max
        ):
            entries = self._journal.entries(progress.next, self._settings.append_bytes_max)[:ENTRIES_MAX]
            self._send_append(peer, progress, [(entry.data, entry.term) for entry in entries], now)
            if progress.mode is Mode.PROBE:
                break
        return True

    def _send_append(self, peer: str, progress: Progress, entries: list[tuple[bytes, int]], now: float) -> None:
        prev_index = progress.next - 1
        prev_term = self._journal.term_at(prev_index)
        assert prev_term is not None, "the entry before the next one is in the log"
        commit_index = self._durable_commit_index
        self._wire.post(peer, Append(prev_index, prev_term, commit_index, tuple(entries), self._journal.synced_index))
        progress.commit_sent = commit_index
        if entries:
            progress.on_entries_sent(prev_index + len(entries), sum(len(data) for data, _ in entries), now)
        else:
            progress.sent = now

    @property
    def _durable_commit_index(self) -> int:
        """The commit index, capped at the synced index: a single voter commits before it has synced."""
        return min(self.core.commit_index, self._journal.synced_index)

    def _start_snapshot(self, peer: str, progress: Progress) -> None:
        meta = self._snapshots.start(peer)
        if meta is not None and meta.index >= self._journal.base_index:
            progress.begin_snapshot(meta.index)

    def _continue_snapshot(self, peer: str, progress: Progress, now: float) -> None:
        """Send the next part of the snapshot, and heartbeats even while there is no usable snapshot yet."""
        if progress.mode is Mode.SNAPSHOT and not self._snapshots.send_next_chunk(peer):
            progress.end_snapshot(self._journal.last_index)
        if now - progress.sent >= 0.9 * self._settings.heartbeat:
            self._wire.post(peer, Heartbeat())
            progress.sent = now

    def on_append_reply(self, peer: str, term: int, reply: AppendReply) -> None:
        if not self._is_current(peer, term):
            return
        progress = self.progress[peer]
        now = self._monotonic()
        if not reply.success:
            progress.on_rejected(reply.index, self._journal.last_index, now)
            self._report_progress(peer, alive_only=True)
            self._replicate_to(peer)
            return
        if reply.index > self._journal.last_index:
            # This leader never had such an entry, so the reply is not about its log.
            return
        was_installing = progress.mode is Mode.SNAPSHOT
        progress.on_accepted(reply.index, now)
        progress.count_round(self._journal.last_index, now)
        if was_installing and progress.mode is not Mode.SNAPSHOT:
            self._snapshots.forget(peer)
        self._histories[peer].record_acknowledgment(term, reply.index)
        self._report_progress(peer)
        self._replicate_to(peer)

    def on_heartbeat_reply(self, peer: str, term: int) -> None:
        if self._is_current(peer, term):
            self.progress[peer].heard = self._monotonic()
            self._report_progress(peer, alive_only=True)

    def on_snapshot_reply(self, peer: str, term: int, name: str, offset: int) -> None:
        if self._is_current(peer, term):
            self.progress[peer].heard = self._monotonic()
            self._report_progress(peer, alive_only=True)
            if self.progress[peer].mode is Mode.SNAPSHOT:
                self._snapshots.on_reply(peer, name, offset)

    def step_down_from_a_dead_disk(self) -> None:
        """Give up leadership if a sync hangs. Heartbeats would go on, but nothing would be committed."""
        if self._journal.written == self._journal.synced:
            self._unsynced_since = None
        elif self._unsynced_since is None:
            self._unsynced_since = self._monotonic()
        elif self.disk_hangs and self.core.is_leader and self._membership.others:
            self.core.step_down(self.core.term)

    def successor_for_a_slow_disk(self) -> str | None:
        """Compare the disks, and return the voter that should take over from this leader, if any. Call at each tick."""
        if not self.core.is_leader:
            return None
        journal = self._journal
        membership = self._membership
        matches = {peer: self.progress[peer].match for peer in membership.other_voters if peer in self._connected}
        return self.pace.observe(
            journal.last_index, journal.synced_index, matches, membership.majority, self._monotonic()
        )

    @property
    def disk_hangs(self) -> bool:
        """Whether the current sync takes longer than an election timeout."""
        since = self._unsynced_since
        return since is not None and self._monotonic() - since > self._settings.election_timeout_max

    def on_journal_synced(self) -> None:
        """Report acknowledgements again after a sync: they count only up to this leader's own synced index."""
        self._unsynced_since = None
        if self.core.is_leader:
            for peer in self._membership.other_voters:
                if self.progress[peer].match:
                    self._report_progress(peer, heard=False)

    def _is_current(self, peer: str, term: int) -> bool:
        # An acknowledgement of another term is about another leader's log.
        return self.core.is_leader and term == self.core.term and peer in self.progress

    def _report_progress(self, peer: str, *, alive_only: bool = False, heard: bool = True) -> None:
        """Report progress to pysyncobj, at most up to our synced index.

        pysyncobj counts this leader as holding every entry, although some may not be on its disk yet.
        """
        if peer not in self._membership.other_voters:
            return  # a learner does not count
        match = min(self.progress[peer].match, self._journal.synced_index)
        self.core.acknowledge(peer, None if alive_only or not match else match, heard=heard)
