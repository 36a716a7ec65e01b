"""Builds log entries on the leader: queues groups, batches them into entries, and timestamps each entry."""

from collections.abc import Callable, Sequence

from cluster.raft import entries
from cluster.raft.membership import Configuration, Membership
from cluster.raft.messages import Group, HandOverRefused
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.settings import RaftSettings
from cluster.raft.timestamps import ClockReading, check_stamp, find_slowest_clock, next_stamp
from cluster.raft.wire import Clock, Wire
from datastore.journal import Journal


class EntryBuilder:
    """Batches groups into entries. `refused(group_id)` is called for each of this node's groups that is rejected."""

    def __init__(
        self,
        member_id: str,
        membership: Membership,
        journal: Journal,
        wire: Wire,
        clock: Clock,
        readings: dict[str, ClockReading],
        settings: RaftSettings,
        applied_stamp_ms: Callable[[], int],
    ) -> None:
        self._member_id = member_id
        self._membership = membership
        self._journal = journal
        self._wire = wire
        self._clock = clock
        self._readings = readings
        self._settings = settings
        self._waiting: dict[bytes, tuple[str, Group]] = {}
        self._appended: dict[bytes, int] = {}  # the index of each group whose entry is not applied yet
        self._appended_term = 0
        self._applied_stamp_ms = applied_stamp_ms
        self.core: Core  # set by the engine, since the core needs the engine first
        self.refused: Callable[[bytes], None] = lambda _: None
        self.paused = False
        self.hand_leadership_to: str | None = None

    def offer(self, origin: str, groups: Sequence[Group]) -> None:
        """Queue groups for the next entry. If a group cannot be accepted, the node that sent it gets a refusal."""
        for group in groups:
            reason = self._find_objection(group)
            if reason is not None:
                self._refuse(origin, group.group_id, reason)
            elif not self._is_appended(group.group_id):
                self._waiting[group.group_id] = (origin, group)

    def _find_objection(self, group: Group) -> str | None:
        """Return the reason for which the group must be refused, or None."""
        if not self.core.is_leader or self.paused:
            return "not leader"
        if len(group.payload) > self._settings.entry_bytes_max:
            return "too large"
        if len(self._waiting) >= self._settings.waiting_groups_max and group.group_id not in self._waiting:
            return "full"
        return None

    def _is_appended(self, group_id: bytes) -> bool:
        """Whether the group is in an entry of this term that is not applied yet.

        Its node has sent it again because the answer is slow. Another entry with the same group would only add load. A
        leader's own entries stay in its log, and the leader of another term starts with an empty record.
        """
        index = self._appended.get(group_id)
        is_of_this_term = self._appended_term == self._journal.current_term
        return is_of_this_term and index is not None and index > self.core.applied_index

    def on_refused(self, group_ids: Sequence[bytes]) -> None:
        """The leader has refused these groups of this node."""
        for group_id in group_ids:
            self.refused(group_id)

    def propose(self) -> None:
        """Append entries with the queued groups, unless too many entries are waiting to be applied."""
        if not self._waiting:
            return
        if not self.core.is_leader or self.paused:
            self.refuse_all("not leader")
            return
        while self._waiting and self._count_unapplied_entries() < self._settings.entries_in_flight_max:
            stamp_ms = self._choose_stamp()
            if stamp_ms is None:
                self.refuse_all("clock")
                return
            groups = self._take_next_batch()
            self.core.propose(entries.pack_groups(stamp_ms, groups))
            self._record_appended(groups)

    def _record_appended(self, groups: Sequence[Group]) -> None:
        """Record the index of the entry that was just appended with these groups, and forget the applied ones."""
        term = self._journal.current_term
        applied_index = self.core.applied_index
        kept = self._appended if self._appended_term == term else {}
        self._appended = {group_id: index for group_id, index in kept.items() if index > applied_index}
        self._appended_term = term
        self._appended |= dict.fromkeys((group.group_id for group in groups), self._journal.last_index)

    def propose_configuration(self, configuration: Configuration) -> bool:
        """Append a membership change. Returns False if the clocks disagree or leadership is being transferred."""
        if self.paused:
            return False
        stamp_ms = self._choose_stamp()
        if stamp_ms is None:
            return False
        self.core.propose(entries.pack_configuration(stamp_ms, configuration))
        return True

    def refuse_all(self, reason: str) -> None:
        waiting = self._waiting
        self._waiting = {}
        for origin, group in waiting.values():
            self._refuse(origin, group.group_id, reason)

    def last_stamp_ms(self) -> int:
        """The stamp of the newest entry that has one. No-ops have none, and there are few in a row.

        If compaction has removed all such entries, it is the stamp of the applied state: only applied entries are
        removed.
        """
        journal = self._journal
        for index in range(journal.last_index, journal.base_index, -1):
            entry = journal.entry(index)
            assert entry is not None, "the journal has a hole in memory"
            stamp = entries.stamp_of(entry.data)
            if stamp is not None:
                return stamp
        return self._applied_stamp_ms()

    def _count_unapplied_entries(self) -> int:
        return self._journal.last_index - self.core.applied_index

    def _choose_stamp(self) -> int | None:
        """The stamp for the next entry, or None if too few clocks agree with it."""
        self.hand_leadership_to = None
        own_wall_ms = self._clock.wall_ms()
        now = self._clock.monotonic()
        voters = self._membership.other_voters
        readings = {peer: self._readings[peer] for peer in voters if peer in self._readings}
        if not self._clock.is_trusted():
            # This clock is not trusted, so transfer leadership to a member with another clock.
            self.hand_leadership_to = find_slowest_clock(readings, now)
            return None
        stamp_ms = next_stamp(own_wall_ms, self.last_stamp_ms())
        judgement = check_stamp(stamp_ms, own_wall_ms, readings, len(voters) + 1, now)
        if judgement.agreed:
            return stamp_ms
        self.hand_leadership_to = judgement.slowest
        return None

    def _take_next_batch(self) -> list[Group]:
        """Remove and return as many waiting groups as fit into one entry, but at least one."""
        taken: list[Group] = []
        size = 0
        cost = 0
        for _, group in self._waiting.values():
            size += len(group.payload) + 32
            cost += group.cost
            if taken and (size > self._settings.entry_bytes_max or cost > self._settings.entry_cost_max):
                break
            taken.append(group)
        for group in taken:
            del self._waiting[group.group_id]
        return taken

    def _refuse(self, origin: str, group_id: bytes, reason: str) -> None:
        if origin == self._member_id:
            self.refused(group_id)
        else:
            self._wire.post(origin, HandOverRefused((group_id,), reason))
