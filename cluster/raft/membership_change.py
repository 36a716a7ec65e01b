"""Decides on the leader whether a membership change may be appended to the log."""

from collections.abc import Callable

from cluster.raft.entry_builder import EntryBuilder
from cluster.raft.errors import ChangeRefused
from cluster.raft.membership import Configuration, Membership, find_objection
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.replication import Replication
from cluster.raft.votes import majority

PROPOSED_AGAIN_WITHIN_S = 1.0  # a refused change is proposed again much sooner than this


class MembershipChanges:
    """Checks a change of members, then proposes it."""

    def __init__(
        self,
        membership: Membership,
        replication: Replication,
        entry_builder: EntryBuilder,
        monotonic: Callable[[], float],
    ) -> None:
        self._membership = membership
        self._replication = replication
        self._entry_builder = entry_builder
        self._monotonic = monotonic
        self._asked: tuple[int, Configuration] | None = None  # the last proposed change, and its term
        self._asked_at = 0.0
        self._asked_index = 0
        self.core: Core  # set by the engine, which the core needs first

    def propose(self, new: Configuration) -> None:
        """Append a change of members to the log. Raises ChangeRefused if it is not allowed now."""
        reason = self._find_objection(new) or find_objection(self._membership.configuration, new)
        if reason is not None:
            raise ChangeRefused(reason)
        if not self._entry_builder.propose_configuration(new):
            raise ChangeRefused("the clocks don't agree, or leadership is being transferred")

    def _find_objection(self, new: Configuration) -> str | None:
        core = self.core
        membership = self._membership
        if not core.is_leader:
            return "this node is not the leader"
        # Raft's single-server changes are safe only after an entry of the leader's own term, and one at a time.
        if core.opening_index is None or core.applied_index < core.opening_index:
            return "this leader's term has not begun"
        if core.applied_index < membership.index:
            return "another change is in progress"
        if membership.member_id not in new.voters:
            return "a leader does not remove itself: transfer leadership first"
        promoted = set(new.voters) & set(membership.configuration.learners)
        if any(not self._replication.has_caught_up(member) for member in promoted):
            return "the new member has not caught up"
        answering = self._replication.list_responding_followers() & self._replication.list_followers_holding(
            self._index_when_asked(new)
        )
        responding_voters = (answering | {membership.member_id}).intersection(new.voters)
        if len(responding_voters) < majority(len(new.voters)):
            return "too few of the remaining voters are responding: the change would lose the quorum"
        return None

    def _index_when_asked(self, new: Configuration) -> int:
        """The applied index when this change was first proposed.

        A follower that has died a moment ago still counts as answering, but it does not hold this index.
        """
        asked = (self.core.term, new)
        now = self._monotonic()
        if asked != self._asked or now - self._asked_at > PROPOSED_AGAIN_WITHIN_S:
            self._asked = asked
            self._asked_index = self.core.applied_index
        self._asked_at = now
        return self._asked_index
