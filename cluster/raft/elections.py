"""Elections: when to campaign, whom to vote for, how to transfer leadership; also requests for peers' clocks.

Adds three things that pysyncobj lacks: a pre-vote (dissertation, section 9.6), the refusal of votes while a
leader is alive (section 4.2.3), and a leader that learns of a newer term (paper, section 5.1).
"""

import math
from collections.abc import Callable
from typing import Any

from cluster.raft.membership import Membership
from cluster.raft.messages import CLOCK_WANTED, Outdated, PreVote, PreVoteRequest, TimeoutNow, Vote, VoteRequest
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.settings import RaftSettings
from cluster.raft.votes import Ballot, is_log_up_to_date
from cluster.raft.wire import Clock, Wire
from datastore.journal import Journal


class Elections:
    """Answers the election messages of peers, and decides for the engine when to start an election."""

    def __init__(
        self,
        membership: Membership,
        journal: Journal,
        wire: Wire,
        settings: RaftSettings,
        clock: Clock,
        random: Callable[[], float],
    ) -> None:
        self._membership = membership
        self._journal = journal
        self._wire = wire
        self._settings = settings
        self._clock = clock
        self._monotonic = clock.monotonic
        self._random = random
        self.core: Core  # set by the engine, which the core needs first
        # A node that has just started does not know whether there is a leader, so at first it assumes that there is.
        self.leader_heard = clock.monotonic()
        self._gone_leader_id: str | None = None
        self._pre_ballot: Ballot | None = None
        self._next_round = 0.0
        self.not_before = -math.inf  # no election begins earlier, unless a leader was heard
        self._clocks_requested_at = -math.inf
        self._ballot: Ballot | None = None
        self._transfer_term: int | None = None

    # -- the leader --------------------------------------------------------------------------------------------------
    def on_leader_heard(self) -> None:
        self.leader_heard = self._monotonic()
        self._pre_ballot = None
        self._gone_leader_id = None
        self.not_before = -math.inf

    def on_leader_gone(self, leader: str) -> None:
        """Ask for pre-votes without waiting for the timeout. Peers that still have the leader refuse them.

        The voters take turns, so that they don't split the vote. A frame from the leader undoes all this.
        """
        if self._gone_leader_id is None and self.leader_is_live():
            self._gone_leader_id = leader
            earlier_turns = sum(
                peer < self._membership.member_id for peer in self._membership.other_voters if peer != leader
            )
            self.core.time_out_in(self._settings.heartbeat * (0.5 + earlier_turns))

    @property
    def gone_leader(self) -> str | None:
        """The leader that is being replaced early. None once its silence has lasted a whole election timeout."""
        is_early = self._monotonic() - self.leader_heard < self._settings.election_timeout_min
        return self._gone_leader_id if is_early else None

    def _supports_leader(self) -> bool:
        return self.core.is_leader or (self.leader_is_live() and self._gone_leader_id is None)

    def leader_is_live(self) -> bool:
        """Whether this node leads, or has heard from a leader within the shortest election timeout."""
        recent = self._monotonic() - self.leader_heard < self._settings.election_timeout_min
        return self.core.is_leader or recent

    # -- campaigning -------------------------------------------------------------------------------------------------
    def may_campaign(self) -> bool:
        """Whether to start an election; called at each tick after the election timeout. Asks for pre-votes first."""
        if not self._membership.is_voter or self._monotonic() < self.not_before:
            self.core.clear_transfer()
            return False
        if not self._membership.other_voters or self._transfer_term == self.core.term:
            return True
        now = self._monotonic()
        next_term = self.core.term + 1
        ballot = self._pre_ballot
        if ballot is not None and ballot.term == next_term and len(ballot.granted_by) + 1 >= self._membership.majority:
            self._pre_ballot = None
            return True
        if ballot is None or ballot.term != next_term or now >= self._next_round:
            self._open_pre_ballot(next_term, now)
        # A transfer that failed must not keep heartbeats from resetting the timer.
        self.core.clear_transfer()
        return False

    def _open_pre_ballot(self, next_term: int, now: float) -> None:
        self._pre_ballot = Ballot(next_term, now)
        self._next_round = now + self._settings.election_timeout_min * (0.3 + 0.4 * self._random())
        if self.gone_leader is None:
            self.core.forget_leader()
        request = PreVoteRequest(next_term, self._journal.last_index, self._journal.last_term)
        for peer in self._membership.other_voters:
            self._wire.post(peer, request)

    def send_vote_request(self, peer: str, message: dict[str, Any]) -> None:
        """Send the engine's vote request to one peer, after the engine has become a candidate."""
        term = message["term"]
        if self._ballot is None or self._ballot.term != term:
            self._ballot = Ballot(term, self._monotonic())
        transfer = self._transfer_term is not None and self._transfer_term + 1 == term
        request = VoteRequest(message["last_log_index"], message["last_log_term"], transfer)
        self._wire.post(peer, request, claims=True)

    def send_vote(self, peer: str) -> None:
        self._wire.post(peer, Vote(), claims=True)

    # -- clocks ------------------------------------------------------------------------------------------------------
    def ask_for_clocks(self) -> None:
        """Ask the other voters for their clocks, as long as this member does not trust its own.

        Without a request, followers send frames, and so their clocks, to the leader alone.
        """
        if self._clock.is_trusted() or not self._membership.is_voter:
            return
        now = self._monotonic()
        if now - self._clocks_requested_at >= self._settings.election_timeout_min / 2:
            self._clocks_requested_at = now
            for peer in self._membership.other_voters:
                self._wire.post(peer, CLOCK_WANTED)

    # -- frames ------------------------------------------------------------------------------------------------------
    def is_up_to_date(self, request: PreVoteRequest | VoteRequest) -> bool:
        """Whether a candidate's log is at least as new as this member's."""
        return is_log_up_to_date(
            request.last_term, request.last_index, self._journal.last_term, self._journal.last_index
        )

    def on_pre_vote_request(self, peer: str, request: PreVoteRequest) -> None:
        granted = request.next_term > self.core.term and not self._supports_leader() and self.is_up_to_date(request)
        if granted and self.gone_leader is not None and peer < self._membership.member_id:
            # Between distant locations, that peer's turn lasts into this member's.
            self._pre_ballot = None
            self.core.time_out_in(self._settings.election_timeout_min)
        self._wire.post(peer, PreVote(request.next_term, granted))

    def on_pre_vote(self, peer: str, term: int, answer: PreVote) -> None:
        if not answer.granted:
            if term > self.core.term and not self.leader_is_live():
                self.core.step_down(term)
            return
        if self._pre_ballot is not None and peer in self._membership.other_voters:
            self._pre_ballot.grant(peer, answer.next_term)

    def on_vote_request(self, peer: str, term: int, request: VoteRequest) -> None:
        if term < self.core.term:
            self._wire.post(peer, Outdated())
            return
        if self._supports_leader() and not request.transfer:
            return
        self.core.deliver(
            peer,
            {
                "type": "request_vote",
                "term": term,
                "last_log_index": request.last_index,
                "last_log_term": request.last_term,
            },
        )

    def on_vote(self, peer: str, term: int) -> None:
        if term != self.core.term or not self.core.is_candidate or self._ballot is None:
            return
        if peer in self._membership.other_voters and self._ballot.grant(peer, term):
            self.core.deliver(peer, {"type": "response_vote", "term": term})

    def on_outdated(self, term: int) -> None:
        if term > self.core.term:
            self.core.step_down(term)

    def on_timeout_now(self, peer: str, term: int) -> None:
        if term == self.core.term and self.core.leader == peer and not self.core.is_leader:
            # Remembered here: the engine clears its own flag before the requests for votes leave.
            self._transfer_term = term
            self.core.deliver(peer, {"type": "timeout_now", "term": term})

    def send_timeout_now(self, peer: str) -> None:
        self._wire.post(peer, TimeoutNow())
