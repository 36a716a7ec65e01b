"""Presents our journal to pysyncobj as the log object that it expects.

The first item is the journal's base entry, whose contents are never read. Calls that would remove entries from the
beginning are refused: compaction and snapshots are ours (pysyncobj would clear the whole log after a mismatch).
"""

from typing import overload

from cluster.raft.entries import NO_OP, configuration_in
from cluster.raft.errors import SafetyViolation
from cluster.raft.membership import Configuration, Membership
from datastore.journal import Journal, JournalEntry


class EngineLog:
    """Adapts the journal. `hard_state_written` is `journal.written` after the last change of term or vote."""

    def __init__(self, journal: Journal, committed_index: int, membership: Membership) -> None:
        self._journal = journal
        self._membership = membership
        self._committed_at_start = committed_index
        self.hard_state_written = journal.written
        self.commit_index = committed_index

    # -- the log -----------------------------------------------------------------------------------------------------
    def __len__(self) -> int:
        return self._journal.last_index - self._journal.base_index + 1

    @overload
    def __getitem__(self, position: int) -> JournalEntry: ...
    @overload
    def __getitem__(self, position: slice) -> list[JournalEntry]: ...
    def __getitem__(self, position: int | slice) -> JournalEntry | list[JournalEntry]:
        if isinstance(position, slice):
            return [self._entry_at(number) for number in range(*position.indices(len(self)))]
        length = len(self)
        if position < 0:
            position += length
        if not 0 <= position < length:
            raise IndexError(position)
        return self._entry_at(position)

    def _entry_at(self, position: int) -> JournalEntry:
        journal = self._journal
        if position == 0:
            return JournalEntry(NO_OP, journal.base_index, journal.base_term)
        entry = journal.entry(journal.base_index + position)
        assert entry is not None, "the journal has a hole in memory"
        return entry

    def add(self, command: bytes, index: int, term: int) -> None:
        self._journal.append(JournalEntry(command, index, term))
        configuration = configuration_in(command)
        if configuration is not None:
            self._membership.on_appended(index, configuration)

    def deleteEntriesFrom(self, position: int) -> None:  # noqa: N802  (the engine's name)
        index = self._journal.base_index + position
        if index <= self.commit_index:
            raise SafetyViolation(f"the engine attempted to remove committed index {index}")
        if index <= self._journal.last_index:
            self._journal.truncate(index)
            self._membership.on_truncated(index)

    def deleteEntriesTo(self, _: int) -> None:  # noqa: N802
        raise SafetyViolation("the engine attempted to compact the log by itself")

    def clear(self) -> None:
        raise SafetyViolation("the engine attempted to clear the log")

    # -- term, vote, commit ------------------------------------------------------------------------------------------
    def setCurrentTerm(self, term: int, voted_for: str | None) -> None:  # noqa: N802
        if (term, voted_for) != (self._journal.current_term, self._journal.voted_for):
            self._journal.set_term(term, voted_for)
            self.hard_state_written = self._journal.written

    def getCurrentTerm(self) -> int:  # noqa: N802
        return self._journal.current_term

    def getVotedForNodeId(self) -> str | None:  # noqa: N802
        return self._journal.voted_for

    def setRaftCommitIndex(self, index: int) -> None:  # noqa: N802
        self.commit_index = max(self.commit_index, index)

    def getRaftCommitIndex(self) -> int:  # noqa: N802
        """The commit index at the start: only what the data file holds is certain to be committed."""
        return self._committed_at_start

    def onOneSecondTimer(self) -> None:  # noqa: N802
        pass

    def _destroy(self) -> None:
        pass


def read_membership(journal: Journal, member_id: str, applied_index: int, base: Configuration) -> Membership:
    """The membership at the end of the journal: the state's at `applied_index`, then all changes after it."""
    membership = Membership(member_id, applied_index, base)
    for index in range(applied_index + 1, journal.last_index + 1):
        entry = journal.entry(index)
        assert entry is not None, "the journal has a hole in memory"
        configuration = configuration_in(entry.data)
        if configuration is not None:
            membership.on_appended(index, configuration)
    return membership
