"""The replicated state as the Raft engine uses it: apply entries, compare digests, replace the state by a snapshot.

The engine calls `apply` once for each index, in order. Only a broken invariant raises an error. If a command is newer
than this program, the node goes out of service: it applies nothing more, because its answers could differ from those of
its peers.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from cluster.raft.membership import Configuration
from cluster.raft.messages import Group
from cluster.state.core.errors import NewerCommand

DIGESTS_KEPT = 4096


class ApplicableState[R](Protocol):
    """The part of `cluster.state.apply.State` that is used here."""

    @property
    def running_digest(self) -> bytes: ...

    def apply(self, index: int, term: int, stamp_ms: int, group_payloads: Sequence[bytes]) -> Sequence[Sequence[R]]: ...

    def configure(
        self, index: int, term: int, stamp_ms: int, voters: Sequence[str], learners: Sequence[str]
    ) -> None: ...


class StateMachineAdapter[R]:
    """Applies entries to the state and passes the results on.

    For each entry, `on_applied(index, stamp_ms, results_by_group)` is called first, and then, for each of its groups,
    `on_results(group_id, results)`. `on_newer_command` is called once, when the node goes out of service.
    """

    def __init__(
        self,
        state: ApplicableState[R],
        *,
        on_results: Callable[[bytes, Sequence[R]], None],
        on_newer_command: Callable[[NewerCommand], None],
        on_applied: Callable[[int, int, Sequence[Sequence[R]]], None] = lambda _index, _stamp_ms, _results: None,
    ) -> None:
        self._state = state
        self._on_results = on_results
        self._on_newer_command = on_newer_command
        self._on_applied = on_applied
        self._digests: dict[int, bytes] = {}  # the last DIGESTS_KEPT, by index
        self._out_of_service = False

    @property
    def state(self) -> ApplicableState[R]:
        return self._state

    @property
    def out_of_service(self) -> bool:
        """Whether a newer command was found: the state is no longer current, and must not answer requests."""
        return self._out_of_service

    def digest_at(self, index: int) -> bytes | None:
        """The running digest after that index; None unless this process applied it among its last DIGESTS_KEPT."""
        return self._digests.get(index)

    def apply(self, index: int, term: int, stamp_ms: int, groups: Sequence[Group]) -> bytes | None:
        """Apply one entry. Returns the running digest (32 bytes) after it; None if the node is out of service."""
        if self._out_of_service:
            return None
        try:
            results = self._state.apply(index, term, stamp_ms, [group.payload for group in groups])
        except NewerCommand as newer:
            self._out_of_service = True
            self._on_newer_command(newer)
            return None
        digest = self._state.running_digest
        self._digests[index] = digest
        self._digests.pop(index - DIGESTS_KEPT, None)
        self._on_applied(index, stamp_ms, results)
        for group, answers in zip(groups, results, strict=True):
            self._on_results(group.group_id, answers)
        return digest

    def configure(self, index: int, term: int, stamp_ms: int, configuration: Configuration) -> bytes | None:
        """Apply an entry that changes the members. Returns the same as `apply`."""
        if self._out_of_service:
            return None
        self._state.configure(index, term, stamp_ms, configuration.voters, configuration.learners)
        self._digests[index] = self._state.running_digest
        return self._state.running_digest

    def replace(self, state: ApplicableState[R]) -> None:
        """Use another state from now on: a snapshot was installed."""
        self._state = state
        self._digests.clear()
