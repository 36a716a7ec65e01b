"""Applies each entry once, when it is committed and on this member's own disk, in short slices of time."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Protocol

from cluster.raft import entries
from cluster.raft.digests import Digests
from cluster.raft.errors import RemovedFromCluster
from cluster.raft.membership import Configuration, Membership
from cluster.raft.messages import Group
from cluster.raft.pysyncobj_patches import Core
from cluster.raft.settings import RaftSettings
from datastore.journal import Journal


@dataclass(frozen=True, slots=True)
class AppliedPosition:
    """The position of the state machine when the engine is made: the last entry in the data file."""

    index: int
    stamp_ms: int
    running_digest: bytes


class StateMachine(Protocol):
    def apply(self, index: int, term: int, stamp_ms: int, groups: Sequence[Group]) -> bytes | None:
        """Apply an entry; called once for every index, in order. Never raises.

        Returns the running digest (32 bytes), or None once the state has stopped because of a newer command.
        """

    def configure(self, index: int, term: int, stamp_ms: int, configuration: Configuration) -> bytes | None:
        """Apply an entry that changes the members; called in place of `apply`."""


class Applier:
    """Drives the state machine. `stamp_ms` is the stamp of the last applied entry that has one."""

    def __init__(
        self,
        journal: Journal,
        state_machine: StateMachine,
        digests: Digests,
        membership: Membership,
        applied: AppliedPosition,
        settings: RaftSettings,
        monotonic: Callable[[], float],
    ) -> None:
        self._journal = journal
        self._state_machine = state_machine
        self._digests = digests
        self._membership = membership
        self.stamp_ms = applied.stamp_ms
        self.running_digest = applied.running_digest
        self._settings = settings
        self._monotonic = monotonic
        self._announced_index = 0
        self._is_listed = membership.is_listed_at_base
        self.core: Core  # set by the engine, because the core needs the engine first
        self.busy = False

    def apply_committed(self) -> bool:
        """Apply for one slice of time. True if the commit index has moved, so that followers must be told."""
        committed = self.core.commit_index
        limit = min(committed, self._journal.synced_index)
        started = self._monotonic()
        self.busy = False
        while self.core.applied_index < limit:
            if self._monotonic() - started > self._settings.apply_slice:
                self.busy = True
                break
            self._apply(self.core.advance_applied_index())
        moved = committed > self._announced_index
        self._announced_index = committed
        return moved

    def on_snapshot_installed(self, stamp_ms: int, running_digest: bytes, configuration: Configuration) -> None:
        self.stamp_ms = stamp_ms
        self._is_listed = self._membership.member_id in configuration.members
        self.running_digest = running_digest

    def _apply(self, index: int) -> None:
        entry = self._journal.entry(index)
        assert entry is not None, "a committed entry is in the journal until it has been applied"
        envelope = entries.unpack(entry.data)
        if envelope.stamp_ms is not None:
            self.stamp_ms = envelope.stamp_ms
        configuration = envelope.configuration
        if configuration is None:
            digest = self._state_machine.apply(index, entry.term, self.stamp_ms, envelope.groups)
        else:
            digest = self._state_machine.configure(index, entry.term, self.stamp_ms, configuration)
            self._membership.on_applied(index)
            was_listed = self._is_listed
            self._is_listed = self._membership.member_id in configuration.members
            # While catching up, a member also applies changes from before it joined, which don't list it either.
            if was_listed and not self._is_listed:
                raise RemovedFromCluster
        if digest is not None:
            self.running_digest = digest
            self._digests.record_own_digest(index, digest)
