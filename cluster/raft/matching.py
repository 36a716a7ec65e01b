"""Compares an AppendEntries message with a follower's log (paper, section 5.3, AppendEntries rules 2 to 5). Pure.

pysyncobj deletes all entries after `prev`, even those that match. The paper deletes only from the first conflicting
entry on (rule 3), and acknowledges only compared entries (rule 5). `match` reduces a message so that both hold.
"""

from dataclasses import dataclass
from typing import Protocol

from cluster.raft.errors import SafetyViolation
from datastore.journal import JournalEntry


class LogView(Protocol):
    """The parts of a log that `match` reads. `base_index` is the last compacted index."""

    @property
    def base_index(self) -> int: ...
    @property
    def last_index(self) -> int: ...
    def term_at(self, index: int) -> int | None: ...


@dataclass(frozen=True, slots=True)
class Rejected:
    """The log does not hold `prev`. `hint` is the index that the leader should try next."""

    hint: int


@dataclass(frozen=True, slots=True)
class Matched:
    """The log equals the leader's up to `index` once `entries` are written after `prev_index`.

    If `entries` is empty, nothing is new and nothing may be deleted.
    """

    index: int
    prev_index: int
    prev_term: int
    entries: tuple[JournalEntry, ...]


def match(
    prev_index: int, prev_term: int, entries: list[JournalEntry], log: LogView, commit_index: int
) -> Rejected | Matched:
    """Compare a message with the log. Raises SafetyViolation if it conflicts with a committed entry."""
    if prev_index > log.last_index:
        return Rejected(log.last_index + 1)
    if prev_index < log.base_index:
        # The entry was committed and compacted, so it equals the leader's, but its term is not known here any more.
        return Rejected(commit_index + 1)
    if log.term_at(prev_index) != prev_term:
        if prev_index <= commit_index:
            raise SafetyViolation(f"the leader's log differs at committed index {prev_index}")
        return Rejected(_first_of_term(log, prev_index, commit_index))
    known_count = 0
    for entry in entries:
        if log.term_at(entry.index) != entry.term:
            break
        known_count += 1
    new_entries = tuple(entries[known_count:])
    if new_entries and new_entries[0].index <= min(commit_index, log.last_index):
        raise SafetyViolation(f"the leader's log differs at committed index {new_entries[0].index}")
    last_known = entries[known_count - 1] if known_count else None
    index = entries[-1].index if entries else prev_index
    if last_known is None:
        return Matched(index, prev_index, prev_term, new_entries)
    return Matched(index, last_known.index, last_known.term, new_entries)


def _first_of_term(log: LogView, index: int, commit_index: int) -> int:
    """The first index with the same term as `index`: one round trip for each term, not each entry (section 5.3)."""
    term = log.term_at(index)
    while index - 1 > max(log.base_index, commit_index) and log.term_at(index - 1) == term:
        index -= 1
    return max(index, commit_index + 1)
