"""Transfers leadership to another member without losing a request (dissertation, section 3.10).

1. Stop appending entries.
2. Wait until the target has the whole log.
3. Ask the target to start an election at once.

If the target has not taken over within an election timeout, this node goes on leading.
"""

from collections.abc import Callable

from cluster.raft.entry_builder import EntryBuilder
from cluster.raft.membership import Membership
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.replication import Replication
from cluster.raft.settings import RaftSettings
from datastore.journal import Journal


class LeadershipTransfer:
    """Runs one leadership transfer at a time."""

    def __init__(
        self,
        membership: Membership,
        journal: Journal,
        replication: Replication,
        entry_builder: EntryBuilder,
        settings: RaftSettings,
        monotonic: Callable[[], float],
    ) -> None:
        self._membership = membership
        self._journal = journal
        self._replication = replication
        self._entry_builder = entry_builder
        self._settings = settings
        self._monotonic = monotonic
        self.core: Core  # set by the engine, which the core needs first
        self._target: str | None = None
        self._asked = False
        self._awaits_disk = False
        self._until = 0.0
        self.active = False

    def start(self, target: str | None, *, awaits_disk: bool = False) -> None:
        """Begin a transfer to `target`, or to any voter if it is None.

        With `awaits_disk`, the time limit begins only when this member's own log is synced.
        """
        if not self.core.is_leader or not self._membership.other_voters or self.active:
            return
        self.active = True
        self._asked = False
        self._target = target
        self._awaits_disk = awaits_disk
        self._until = self._monotonic() + self._settings.election_timeout_min
        self._entry_builder.paused = True

    def stop(self) -> None:
        self.active = False
        self._entry_builder.paused = False

    def tick(self) -> None:
        if not self.active:
            return
        if self._awaits_disk and self._journal.synced_index < self._journal.last_index:
            self._until = self._monotonic() + self._settings.election_timeout_min
        if not self.core.is_leader or self._monotonic() >= self._until:
            self.stop()
            return
        if self._asked or self._journal.synced_index < self._journal.last_index:
            return
        target = self._choose_target()
        if target is not None:
            self._asked = True
            self.core.request_transfer(target)

    def _choose_target(self) -> str | None:
        """The requested member, or any if none was requested, once its log equals ours."""
        for peer in self._membership.other_voters:
            if self._target not in (None, peer):
                continue
            has_whole_log = self._replication.progress[peer].match == self._journal.last_index
            if has_whole_log and self._replication.is_connected(peer):
                return peer
        return None
