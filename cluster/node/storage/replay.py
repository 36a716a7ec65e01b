"""Applies log entries to a state as a node does: the entries of a stopped node's journal, or of an archive.

No node has to run. The resulting state is the one that every node had at that entry.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from cluster.node.errors import DataRefusedError, NewerDataError
from cluster.raft import entries as envelopes
from cluster.raft.errors import FrameRefused
from cluster.state.apply import State
from cluster.state.core.errors import NewerCommand
from cluster.state.core.results import Result
from datastore.segment import JournalEntry


@dataclass(frozen=True, slots=True)
class Until:
    """The last entry to apply: the one at `index`, or the last one stamped at or before `stamp_ms`. None: no limit."""

    index: int | None = None
    stamp_ms: int | None = None

    def admits(self, index: int, stamp_ms: int) -> bool:
        return (self.index is None or index <= self.index) and (self.stamp_ms is None or stamp_ms <= self.stamp_ms)


EVERYTHING = Until()
# Takes the state after an entry, the entry's time, and its results by group.
OnEntry = Callable[[State, int, Sequence[Sequence[Result]]], None]


def replay(
    state: State,
    entries: Iterable[JournalEntry],
    source: str,
    until: Until = EVERYTHING,
    on_entry: OnEntry | None = None,
) -> None:
    """Applies the entries that follow `state`, up to the last one that `until` admits. Earlier entries are skipped.

    Raises:
        DataRefusedError: an entry is missing or unreadable. `state` must not be used then.
        NewerDataError: an entry holds a command that this version does not know.
    """
    first = state.position.index
    index = first
    stamp_ms = state.position.stamp_ms
    if first == until.index:
        return  # the next entry may be missing
    for entry in entries:
        if entry.index <= first:
            continue
        index += 1
        if entry.index != index:
            raise DataRefusedError(
                f"{source}: entries {index} to {entry.index - 1} are missing; restore up to the entry before them with"
                f" --index {index - 1}, or from another copy"
            )
        envelope = _unpack_entry(entry, source)
        if envelope.stamp_ms is not None:
            stamp_ms = envelope.stamp_ms
        if not until.admits(index, stamp_ms):
            return
        results = _apply(state, entry, envelope, stamp_ms, source)
        if on_entry is not None:
            on_entry(state, stamp_ms, results)
        if index == until.index:
            return


def _unpack_entry(entry: JournalEntry, source: str) -> envelopes.Envelope:
    try:
        return envelopes.unpack(entry.data)
    except FrameRefused as error:
        raise DataRefusedError(f"{source}: entry {entry.index} can't be read ({error}); use another copy") from error


def _apply(
    state: State, entry: JournalEntry, envelope: envelopes.Envelope, stamp_ms: int, source: str
) -> list[list[Result]]:
    configuration = envelope.configuration
    if configuration is not None:
        state.configure(entry.index, entry.term, stamp_ms, configuration.voters, configuration.learners)
        return []
    try:
        return state.apply(entry.index, entry.term, stamp_ms, [group.payload for group in envelope.groups])
    except NewerCommand as error:
        raise NewerDataError(f"{source}: was written by a newer version ({error}); install that version") from error
