"""Checks the envelope of each frame from a peer, and passes its body to the right part of the engine."""

import math
from collections.abc import Callable
from dataclasses import dataclass, field

from cluster.raft.digests import Digests
from cluster.raft.elections import Elections
from cluster.raft.entry_builder import EntryBuilder
from cluster.raft.errors import FrameRefused, RolledBack
from cluster.raft.follower import Follower
from cluster.raft.membership import Membership
from cluster.raft.messages import (
    CLOCK_WANTED,
    Append,
    AppendReply,
    Body,
    Frame,
    Group,
    HandOver,
    HandOverRefused,
    Heartbeat,
    HeartbeatReply,
    Notice,
    Outdated,
    PreVote,
    PreVoteRequest,
    Refused,
    SnapshotChunk,
    SnapshotReply,
    TimeoutNow,
    Vote,
    VoteRequest,
)
from cluster.raft.replication import Replication
from cluster.raft.rollback_detection import PeerHistory
from cluster.raft.snapshot_transfer import SnapshotReceiver
from cluster.raft.timestamps import ClockReading
from cluster.raft.wire import Clock, SenderFields, Wire


@dataclass(frozen=True, slots=True, kw_only=True)
class Dispatcher:
    """Admits and routes the frames that one member receives. `sender` is this member's own envelope."""

    sender: SenderFields
    membership: Membership
    histories: dict[str, PeerHistory]
    readings: dict[str, ClockReading]
    digests: Digests
    wire: Wire
    clock: Clock
    elections: Elections
    follower: Follower
    receiver: SnapshotReceiver
    replication: Replication
    proposals: EntryBuilder
    log_event: Callable[..., None]
    refused_at: dict[str, float] = field(default_factory=dict)
    older_copies: set[str] = field(default_factory=set)  # the peers whose latest frame was refused for that reason

    def admit(self, member_id: str, frame: Frame) -> bool:
        """Check a frame's envelope, and record the clock and the digest in it.

        Returns False if the sender runs on an older copy of its files. Raises FrameRefused if no correct peer would
        send the frame.
        """
        is_listed = member_id in self.membership.others
        if not is_listed and not self._may_have_joined(frame.body):
            raise FrameRefused("not a member")
        history = self.histories.setdefault(member_id, PeerHistory())
        if frame.member != member_id:
            raise FrameRefused("a frame in the name of another member")
        if frame.incarnation != self.sender.incarnation:
            raise FrameRefused("another incarnation")
        if not history.admit(frame.session, frame.start_term, frame.start_index, frame.term):
            self._refuse_older_copy(member_id, frame.session)
            return False
        self.older_copies.discard(member_id)
        if isinstance(frame.body, Append):
            # Like a follower's acknowledgement: a leader removes nothing from its log during its own term.
            history.record_acknowledgment(frame.term, frame.body.synced_index)
        if frame.body != CLOCK_WANTED:  # its sender does not trust its own clock
            self.readings[member_id] = ClockReading(frame.wall_ms, self.clock.monotonic())
        if frame.digest is not None and is_listed:
            self.digests.record_peer_digest(member_id, *frame.digest)
        return True

    def _may_have_joined(self, body: Body) -> bool:
        """Whether an unlisted sender may belong to a configuration that this member has not received yet.

        Such a node can lead, or need this member's vote (dissertation, section 4.1). Its log has the committed entry in
        which it joined, so a candidate with an older log than ours is a removed node.
        """
        if isinstance(body, PreVoteRequest | VoteRequest):
            return body == CLOCK_WANTED or self.elections.is_up_to_date(body)
        return isinstance(body, Append | Heartbeat | SnapshotChunk | HandOverRefused | Refused)

    def _refuse_older_copy(self, member_id: str, session: bytes) -> None:
        """Tell a peer that its files are an older copy, at most once a second."""
        self.older_copies.add(member_id)
        now = self.clock.monotonic()
        if now - self.refused_at.get(member_id, -math.inf) >= 1.0:
            self.refused_at[member_id] = now
            self.log_event("member_rolled_back", member=member_id)
            self.wire.post(member_id, Refused(session))

    def _on_append_reply(self, peer: str, frame: Frame, reply: AppendReply) -> None:
        self.replication.on_append_reply(peer, frame.term, reply)
        if self.replication.has_lost_entries(peer):
            self.histories[peer].distrust(frame.session)

    def dispatch(self, peer: str, frame: Frame) -> None:
        term = frame.term
        match frame.body:
            case Append() as append:
                self.follower.on_append(peer, term, append)
            case AppendReply() as reply:
                self._on_append_reply(peer, frame, reply)
            case Heartbeat():
                self.follower.on_heartbeat(peer, term)
            case HeartbeatReply():
                self.replication.on_heartbeat_reply(peer, term)
            case HandOver(groups):
                self.proposals.offer(peer, [Group(*group) for group in groups])
            case HandOverRefused(group_ids, _):
                self.proposals.on_refused(group_ids)
            case VoteRequest() as request:
                self.elections.on_vote_request(peer, term, request)
            case Vote():
                self.elections.on_vote(peer, term)
            case PreVoteRequest() as request:
                self.elections.on_pre_vote_request(peer, request)
            case PreVote() as answer:
                self.elections.on_pre_vote(peer, term, answer)
            case Outdated():
                self.elections.on_outdated(term)
            case TimeoutNow():
                self.elections.on_timeout_now(peer, term)
            case SnapshotChunk() as chunk:
                self.receiver.on_chunk(peer, term, chunk)
            case SnapshotReply(name, offset):
                self.replication.on_snapshot_reply(peer, term, name, offset)
            case Notice():
                pass
            case Refused(session):
                # Ignore it if it answers a late frame of an earlier process of this member.
                if session == self.sender.session:
                    raise RolledBack(peer)
