"""A member's status: its view of itself, of its peers and of the quorum."""

import math
from collections.abc import Set as AbstractSet
from dataclasses import dataclass
from typing import Final, Literal

from cluster.raft.applying import Applier
from cluster.raft.digests import Digests
from cluster.raft.elections import Elections
from cluster.raft.follower import Follower
from cluster.raft.membership import Membership
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.replication import Replication
from cluster.raft.settings import RaftSettings
from cluster.raft.timestamps import ClockReading, majority_offset_ms
from cluster.raft.wire import Clock
from datastore.journal import Journal

LAG_ENTRIES_MAX: Final = 64
"""How far behind its leader's commit index a follower may be and still count as caught up."""
ELECTION_S: Final = 1.1
"""How long an election may take after the longest timeout, including a second ballot after most split votes."""


@dataclass(frozen=True, slots=True)
class PeerStatus:
    """A peer, as this member sees it. `clock_offset_ms` is the peer's clock minus ours.

    `match_index` is known to the leader only. `connected` is True if the peer has answered within an election timeout.
    It is None between two followers: they exchange no frames, so a peer that hangs looks like one that works.
    """

    member_id: str
    connected: bool | None
    match_index: int | None
    clock_offset_ms: int | None


@dataclass(frozen=True, slots=True)
class EngineStatus:
    """This member's own status.

    `quorum`: a majority follows a known leader. `caught_up`: the state is recent enough to answer from.
    `digest` is the running digest (32 bytes) after the entry `digest_index`. `clock_offset_ms` is ours minus the
    majority's. `leader_commit_index` is the highest commit index that a leader has sent since the start.
    """

    member_id: str
    role: Literal["leader", "follower", "candidate", "non-voter"]
    term: int
    leader: str | None
    commit_index: int
    applied_index: int
    last_index: int
    synced_index: int
    quorum: bool
    caught_up: bool
    digest: bytes
    digest_index: int
    disputed_index: int | None
    clock_offset_ms: int | None
    peers: tuple[PeerStatus, ...]
    leader_commit_index: int = 0

    @property
    def lag(self) -> int:
        """The number of committed entries, as far as known here, that are not applied."""
        return max(0, max(self.commit_index, self.leader_commit_index) - self.applied_index)


@dataclass(frozen=True, slots=True)
class StatusReader:
    """Makes the status from the other parts of the engine. Changes nothing."""

    member_id: str
    membership: Membership
    connected: AbstractSet[str]
    readings: dict[str, ClockReading]
    core: Core
    journal: Journal
    clock: Clock
    elections: Elections
    follower: Follower
    replication: Replication
    applier: Applier
    digests: Digests
    settings: RaftSettings

    def status(self) -> EngineStatus:
        core = self.core
        now = self.clock.monotonic()
        committed = min(core.commit_index, self.journal.synced_index)
        return EngineStatus(
            member_id=self.member_id,
            role=self._role(),
            term=core.term,
            leader=core.leader or self.elections.gone_leader,
            commit_index=max(committed, core.applied_index),
            applied_index=core.applied_index,
            last_index=self.journal.last_index,
            synced_index=self.journal.synced_index,
            quorum=self._has_quorum(now),
            caught_up=self._is_caught_up(),
            digest=self.applier.running_digest,
            digest_index=core.applied_index,
            disputed_index=self.digests.disputed_index,
            clock_offset_ms=self.clock_offset_ms(),
            peers=tuple(self._peer_status(peer, now) for peer in self.membership.others),
            leader_commit_index=self.follower.leader_commit_index or 0,
        )

    def clock_offset_ms(self) -> int | None:
        """The wall clock minus the median of a majority's; None if too few peers were heard."""
        voters = self.membership.configuration.voters
        readings = {peer: reading for peer, reading in self.readings.items() if peer in voters}
        return majority_offset_ms(self.clock.wall_ms(), readings, len(voters), self.clock.monotonic())

    def _role(self) -> Literal["leader", "follower", "candidate", "non-voter"]:
        if self.core.is_leader:
            return "leader"
        if not self.membership.is_voter:
            return "non-voter"
        return "candidate" if self.core.is_candidate else "follower"

    def _has_quorum(self, now: float) -> bool:
        if self.elections.gone_leader is not None:
            return True  # an early election must not begin an outage, during which gateways may admit users
        if not self.core.is_leader:
            return self.core.leader is not None and self.elections.leader_is_live()
        heard = sum(1 for peer in self.membership.other_voters if self._was_heard(peer, now))
        return heard + 1 >= self.membership.majority

    def is_cut_off(self) -> bool:
        """Whether this member has been out of touch with a majority for longer than an election."""
        if self.core.is_leader:
            return False  # it steps down sooner
        # A former leader counts from the last answers of a majority, and not from when it stepped down.
        progress = self.replication.progress
        needed = self.membership.majority - 1
        answered_at = sorted(progress[peer].heard for peer in self.membership.other_voters if peer in progress)
        majority_heard = answered_at[-needed] if 0 < needed <= len(answered_at) else -math.inf
        heard = max(self.elections.leader_heard, majority_heard)
        return self.clock.monotonic() - heard > self.settings.election_timeout_max + ELECTION_S

    def _was_heard(self, peer: str, now: float) -> bool:
        """Whether this follower has answered us, as its leader, within an election timeout."""
        progress = self.replication.progress.get(peer)
        return progress is not None and 0 <= now - progress.heard < self.settings.election_timeout_max

    def _is_connected(self, peer: str, now: float) -> bool | None:
        """Whether the peer answers. An open connection is not enough: TCP keeps that of a hanging process open."""
        if peer not in self.connected:
            return False
        if self.core.is_leader:
            return self._was_heard(peer, now)
        return self.elections.leader_is_live() if peer == self.core.leader else None

    def _is_caught_up(self) -> bool:
        """Whether the state has all that was committed before this term and this process began, and keeps up.

        A new leader's commit index is old until it has committed an entry of its own term.
        """
        applied_index = self.core.applied_index
        if self.core.is_leader:
            opening = self.core.opening_index
            return opening is not None and applied_index >= opening
        leader = self.core.leader or self.elections.gone_leader
        first_commit_index = self.follower.first_commit_index
        if leader is None or first_commit_index is None or applied_index < first_commit_index:
            return False
        return self.journal.term_at(applied_index) == self.core.term and not self.is_behind()

    def is_behind(self) -> bool:
        """Whether this member lacks more entries than a follower that keeps up, or has lacked one for longer.

        This includes a member that receives a snapshot, which learns of no commits meanwhile, and one whose disk hangs.
        """
        if self.core.is_leader:
            return False
        is_far_behind = self.core.applied_index + LAG_ENTRIES_MAX < (self.follower.leader_commit_index or 0)
        awaits_snapshot = self.core.commit_index < self.follower.filled_to
        return is_far_behind or awaits_snapshot or self.replication.disk_hangs or self.follower.is_stalled()

    def _peer_status(self, peer: str, now: float) -> PeerStatus:
        progress = self.replication.progress.get(peer) if self.core.is_leader else None
        reading = self.readings.get(peer)
        offset = None
        if reading is not None and now - reading.at <= self.settings.election_timeout_max:
            offset = reading.estimate_ms(now) - self.clock.wall_ms()
        return PeerStatus(
            member_id=peer,
            connected=self._is_connected(peer, now),
            match_index=progress.match if progress is not None else None,
            clock_offset_ms=offset,
        )
