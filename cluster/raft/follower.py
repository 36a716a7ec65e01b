"""AppendEntries on the follower: checks each message, passes it to pysyncobj, and acknowledges it.

pysyncobj's append handler is correct only if all entries of a message are new and follow `prev` directly; `matching`
reduces each message to that. Commit index and acknowledgement never exceed the entries that were compared.
"""

from collections.abc import Callable
from typing import Any, Final

from cluster.raft.elections import Elections
from cluster.raft.entries import stamp_of, unpack
from cluster.raft.errors import FrameRefused, SafetyViolation
from cluster.raft.matching import Matched, Rejected, match
from cluster.raft.messages import Append, AppendReply, HeartbeatReply, Outdated
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.timestamps import FOLLOWER_LEAD_MS_MAX
from cluster.raft.wire import Clock, Wire
from datastore.journal import Journal, JournalEntry

STALLED_S: Final = 5.0
"""How long a follower may take to apply an entry after it has heard that the entry is committed."""


class Follower:
    """Follows one leader. `log_event(name, **fields)` logs events for operators."""

    def __init__(
        self,
        journal: Journal,
        wire: Wire,
        clock: Clock,
        elections: Elections,
        log_event: Callable[..., None],
        heartbeat_s: float,
    ) -> None:
        self._journal = journal
        self._wire = wire
        self._clock = clock
        self._elections = elections
        self._log_event = log_event
        self.core: Core  # set by the engine, which the core needs first
        self.leader_commit_index: int | None = None  # the highest commit index that a leader has sent since the start
        self.first_commit_index: int | None = None  # the first one
        self._awaited_index = 0  # a committed entry, which is replaced by the latest one once it is applied
        self._awaited_since = 0.0
        self.filled_to = 0  # the index of the last snapshot that a leader began to send
        self._acknowledges: Matched | None = None
        self._heartbeat_s = heartbeat_s
        self._acknowledged = (0, 0)  # the term and index of the last acknowledgement
        self._acknowledged_at = 0.0

    def record_leader_commit(self, index: int) -> None:
        self.leader_commit_index = max(self.leader_commit_index or 0, index)
        if self.first_commit_index is None:
            self.first_commit_index = index
        if self.core.applied_index >= self._awaited_index:
            self._awaited_index = index
            self._awaited_since = self._clock.monotonic()

    def is_stalled(self) -> bool:
        """Whether a committed entry is overdue, as when this member hears a leader that doesn't hear it."""
        is_waiting = self.core.applied_index < self._awaited_index
        return is_waiting and self._clock.monotonic() - self._awaited_since > STALLED_S

    def on_append(self, peer: str, term: int, append: Append) -> None:
        if not self.follow(peer, term):
            return
        entries = append.journal_entries()
        self._check_terms(entries, append.prev_term, term)
        self.record_leader_commit(append.commit_index)
        if self._is_stamped_too_far_ahead(entries, append.commit_index):
            self._log_event("stamp_refused", leader=peer, lead_ms_max=FOLLOWER_LEAD_MS_MAX)
            self._wire.post(peer, HeartbeatReply())
            return
        outcome = match(append.prev_index, append.prev_term, entries, self._journal, self.core.commit_index)
        if isinstance(outcome, Rejected):
            self._wire.post(peer, AppendReply(False, outcome.hint))
        else:
            self._append(peer, term, outcome, append.commit_index)

    def on_heartbeat(self, peer: str, term: int) -> None:
        if self.follow(peer, term):
            self._wire.post(peer, HeartbeatReply())

    def follow(self, peer: str, term: int) -> bool:
        """Accept `peer` as the leader of `term` and restart the election timer. Returns False if the term is stale."""
        if term < self.core.term:
            self._wire.post(peer, Outdated())
            return False
        if term == self.core.term and (self.core.is_leader or self.core.leader not in (None, peer)):
            raise SafetyViolation(f"two leaders in term {term}")
        self._elections.on_leader_heard()
        # Without `prevLogIdx` the handler does not touch the log. Commit index 0, since nothing was compared.
        self.core.deliver(peer, {"type": "append_entries", "term": term, "commit_index": 0})
        return True

    def send_acknowledgment(self, peer: str, message: dict[str, Any]) -> None:
        """Send the engine's answer to an append. It is always a success: `matching` rejects all other messages."""
        matched = self._acknowledges
        if matched is None:
            return
        if not message["success"]:
            raise SafetyViolation("the engine refused entries that match")
        self._acknowledged = (self.core.term, matched.index)
        self._acknowledged_at = self._clock.monotonic()
        self._wire.post(peer, AppendReply(True, matched.index), claims=True)

    def _append(self, peer: str, term: int, matched: Matched, commit_index: int) -> None:
        if matched.entries:
            prev_index = matched.prev_index
            prev_term = matched.prev_term
        else:
            # There are no new entries, and no conflict: the rest of the log must stay.
            prev_index = self._journal.last_index
            prev_term = self._journal.last_term
        self._acknowledges = None if self._is_commit_notice(term, matched, commit_index) else matched
        try:
            self.core.deliver(
                peer,
                {
                    "type": "append_entries",
                    "term": term,
                    "commit_index": min(commit_index, matched.index),
                    "entries": list(matched.entries),
                    "prevLogIdx": prev_index,
                    "prevLogTerm": prev_term,
                },
            )
        finally:
            self._acknowledges = None

    def _is_commit_notice(self, term: int, matched: Matched, commit_index: int) -> bool:
        """Whether an append only commits entries that were just acknowledged, so that an answer would say nothing new.

        Heartbeats commit nothing and are always answered, which makes up for a lost acknowledgement. Notices postpone
        the leader's heartbeats, so they go unanswered for one heartbeat interval at most.
        """
        return (
            self._acknowledged == (term, matched.index)
            and min(commit_index, matched.index) > self.core.commit_index
            and self._clock.monotonic() - self._acknowledged_at < self._heartbeat_s
        )

    @staticmethod
    def _check_terms(entries: list[JournalEntry], prev_term: int, term: int) -> None:
        last = prev_term
        for entry in entries:
            if not last <= entry.term <= term:
                raise FrameRefused("entries whose terms are out of order")
            unpack(entry.data)  # a malformed entry must never get as far as the log
            last = entry.term

    def _is_stamped_too_far_ahead(self, entries: list[JournalEntry], commit_index: int) -> bool:
        limit = self._clock.wall_ms() + FOLLOWER_LEAD_MS_MAX
        for entry in reversed(entries):
            if entry.index <= commit_index:
                return False
            stamp = stamp_of(entry.data)
            if stamp is not None:
                # Stamps never decrease, so the last one is the highest.
                return stamp > limit
        return False
