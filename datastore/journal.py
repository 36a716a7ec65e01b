"""The Raft log, term and vote of one member, on disk and in memory.

Changes are in memory at once, and on disk after the next sync. To count a vote, acknowledge or apply an entry, use
`synced` and `synced_index`, never what is in memory. DESIGN.md lists what a crash at each step leaves.
"""

import contextlib
import os
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from datastore.errors import AlreadyExists, DatastoreError, JournalLost, NotFound
from datastore.files import Files, FileVersion, Lock
from datastore.header import Identity
from datastore.journal_output import (
    NOTHING_SUPERSEDED,
    Base,
    Change,
    ChangeSealer,
    PendingSync,
    Rebuild,
    Segment,
    SegmentOutput,
    SupersededSegments,
    is_reset,
)
from datastore.journal_recovery import RecoveredLog, recover, remove_unfinished, segment_sequences
from datastore.segment import DEFAULT_LIMITS, SCHEMA, HardState, JournalEntry, JournalLimits, segment_name
from datastore.wrapping import KeyRing, Random

__all__ = ["Journal", "JournalEntry", "JournalLimits", "PendingSync"]


class ExpectedSegments(NamedTuple):
    """The segments that must be on disk. `known` also has the numbers of those being written or removed now."""

    directory: str
    member_id: str
    segments: tuple[Segment, ...]
    known: frozenset[int]
    writing: tuple[str, FileVersion] | None  # the name and stamp of the open segment


class Journal:
    """The entries after (base_index, base_term), the current term, and the vote in it. Belongs to one thread.

    A data file has the result of all earlier entries, so the two together give a node's state. `begin_sync` collects
    the changes that are not on disk yet, another thread may write them, and `end_sync` records that they are durable.
    """

    def __init__(
        self,
        files: Files,
        directory: str,
        identity: Identity,
        keys: KeyRing,
        random: Random,
        limits: JournalLimits,
        lock: Lock,
        log: RecoveredLog,
    ) -> None:
        """Use `create` or `open`."""
        self._lock = lock
        self._files = files
        self._directory = directory
        self._limits = limits
        self.member_id = log.member_id
        self.base_index = log.base_index
        self.base_term = log.base_term
        self._entries = log.entries
        self.tail_bytes = sum(len(entry.data) for entry in log.entries)
        hard_state = log.hard_state or HardState(0, None)
        self.current_term, self.voted_for = hard_state
        self._segments = log.segments
        last_sequence = log.segments[-1].sequence if log.segments else 0
        self._output = SegmentOutput(files, directory)
        self._sealer = ChangeSealer(
            identity, log.member_id, keys, random, limits, last_sequence, log.last, hard_state, log.schema
        )
        self._waiting: list[Change] = []
        self._pending: PendingSync | None = None
        self._cut_index: int | None = None  # the lowest truncation point during the sync in progress
        self._held_segments = False
        self._being_removed: tuple[int, ...] = ()  # the segments that are being removed from disk, by number
        self.written = 0  # the number of changes that were made in memory
        self.synced = 0  # how many of them are on disk
        self.synced_index = self.last_index

    @classmethod
    def create(
        cls,
        files: Files,
        directory: str,
        identity: Identity,
        member_id: str,
        keys: KeyRing,
        random: Random,
        base_index: int,
        base_term: int,
        limits: JournalLimits = DEFAULT_LIMITS,
        schema: int = SCHEMA,
    ) -> Journal:
        """Creates the journal of a new member. Its log begins after the entry (base_index, base_term).

        It is durable on return.
        """
        files.make_directory(directory)
        lock = files.lock(directory)
        try:
            if segment_sequences(files, directory):
                raise AlreadyExists(directory)
            remove_unfinished(files, directory)
            log = RecoveredLog(member_id=member_id, base_index=base_index, base_term=base_term, schema=schema)
            journal = cls(files, directory, identity, keys, random, limits, lock, log)
            journal._queue_change(Base(base_index, base_term, reset=True))
            journal.sync()
        except DatastoreError:
            lock.release()
            raise
        return journal

    @classmethod
    def open(
        cls,
        files: Files,
        directory: str,
        identity: Identity,
        keys: KeyRing,
        random: Random,
        limits: JournalLimits = DEFAULT_LIMITS,
    ) -> Journal:
        """Reads and verifies the whole journal. New records will go into a new segment, with the last one's schema.

        Raises JournalLost, Damaged, WrongKey, NewerFormat, ForeignFile, InsecurePermissions, InUse or StorageFailed.
        Nothing was changed then.
        """
        try:
            files.check_directory(directory)
        except NotFound as error:
            raise JournalLost(directory) from error
        lock = files.lock(directory)
        try:
            log = recover(files, directory, identity, keys)
        except DatastoreError:
            lock.release()
            raise
        return cls(files, directory, identity, keys, random, limits, lock, log)

    # Reading

    @property
    def first_index(self) -> int:
        return self.base_index + 1

    @property
    def last_index(self) -> int:
        return self.base_index + len(self._entries)

    @property
    def last_term(self) -> int:
        return self._entries[-1].term if self._entries else self.base_term

    def entry(self, index: int) -> JournalEntry | None:
        """The entry at `index`; None if memory does not hold it."""
        if self.base_index < index <= self.last_index:
            return self._entries[index - self.base_index - 1]
        return None

    def term_at(self, index: int) -> int | None:
        """The term of the entry at `index`, which may be the base; None if memory does not hold it."""
        if index == self.base_index:
            return self.base_term
        entry = self.entry(index)
        return None if entry is None else entry.term

    def entries(self, first: int, bytes_max: int) -> list[JournalEntry]:
        """The entries from `first` on, with `bytes_max` of data at most, but at least one entry if there is any."""
        assert first > self.base_index, f"entry {first} is compacted, the log begins after {self.base_index}"
        entries: list[JournalEntry] = []
        size = 0
        for position in range(first - self.base_index - 1, len(self._entries)):
            entry = self._entries[position]
            size += len(entry.data)
            if entries and size > bytes_max:
                break
            entries.append(entry)
        return entries

    def entries_between(self, after: int, to: int) -> list[JournalEntry]:
        """A copy of the entries after `after` up to `to`. Memory must hold all of them."""
        assert after >= self.base_index, f"entry {after + 1} is compacted, the log begins after {self.base_index}"
        assert to <= self.last_index, f"entry {to} was requested from a log that ends at {self.last_index}"
        return self._entries[after - self.base_index : max(after, to) - self.base_index]

    # Changes: in memory at once, on disk after the next sync

    def append(self, entry: JournalEntry) -> None:
        """Adds an entry at the end."""
        assert entry.index == self.last_index + 1, f"entry {entry.index} appended after {self.last_index}"
        assert entry.term >= self.last_term, f"term {entry.term} appended after term {self.last_term}"
        assert len(entry.data) <= self._limits.record_bytes_max, f"an entry of {len(entry.data)} bytes"
        self._entries.append(entry)
        self.tail_bytes += len(entry.data)
        self._queue_change(entry)

    def truncate(self, from_index: int) -> None:
        """Removes the entries from `from_index` on."""
        assert self.base_index < from_index <= self.last_index, (
            f"cut at {from_index} of a log from {self.first_index} to {self.last_index}"
        )
        position = from_index - self.base_index - 1
        self.tail_bytes -= sum(len(entry.data) for entry in self._entries[position:])
        del self._entries[position:]
        self._record_truncation(from_index - 1)
        self._queue_change(Base(self.last_index, self.last_term, reset=False))

    def set_term(self, term: int, voted_for: str | None) -> None:
        """Moves to a new term, or records the vote in the current one."""
        assert term >= self.current_term, f"term {term} after term {self.current_term}"
        self.current_term = term
        self.voted_for = voted_for
        self._queue_change(HardState(term, voted_for))

    def install(self, index: int, term: int) -> None:
        """Replaces the whole log by a snapshot that ends with the entry (index, term). Current term and vote stay."""
        self.base_index = index
        self.base_term = term
        self._entries = []
        self.tail_bytes = 0
        self._record_truncation(index)
        self._queue_change(Base(index, term, reset=True))

    def use_keys(self, keys: KeyRing) -> None:
        """Begins a new segment under other keys. The log stays the same."""
        self._sealer.keys = keys
        self._queue_change(Base(self.last_index, self.last_term, reset=False))

    def raise_schema(self, schema: int) -> None:
        """Begins a new segment with this schema, unless the journal has reached it. The log stays the same."""
        if schema > self._sealer.schema:
            self._sealer.schema = schema
            self._queue_change(Base(self.last_index, self.last_term, reset=False))

    def rebuild(self, after_index: int, aside: str) -> None:
        """Writes the entries after `after_index` from memory to one new segment, since older segments are damaged.

        A data file on disk must hold the state at `after_index`. The older segments are renamed, with the suffix
        `aside`.
        """
        term = self.term_at(after_index)
        assert term is not None, f"a log from {self.first_index} to {self.last_index} rebuilt after {after_index}"
        self._queue_change(Rebuild(after_index, term, tuple(self._entries[after_index - self.base_index :]), aside))

    def compact(self, to_index: int) -> None:
        """Removes the entries up to `to_index` from memory. They stay on disk until `remove_segments`."""
        assert self.base_index <= to_index <= self.last_index, (
            f"compaction to {to_index} of a log from {self.first_index} to {self.last_index}"
        )
        count = to_index - self.base_index
        if count:
            self.base_term = self._entries[count - 1].term
            self.base_index = to_index
            self.tail_bytes -= sum(len(entry.data) for entry in self._entries[:count])
            del self._entries[:count]

    def begin_removal(self, below_index: int) -> Callable[[], None] | None:
        """Begins to remove the segments whose entries are all at or below `below_index`.

        Returns a function that deletes the files. It may run in any thread, also during a sync. Call `end_removal`
        after it. None: there is nothing to remove, or it is not possible now.
        """
        if self._held_segments or self._being_removed or (self._pending is not None and self._pending.reset):
            return None  # the segments are being resealed or removed, or the current sync removes all of them
        count = 0
        while count + 1 < len(self._segments) and self._segments[count + 1].index <= below_index:
            count += 1
        self._being_removed = tuple(segment.sequence for segment in self._segments[:count])
        del self._segments[:count]
        return partial(self._delete_segments, self._being_removed) if count else None

    def _delete_segments(self, sequences: tuple[int, ...]) -> None:
        """Delete segments, oldest first, with a sync after each so that a crash leaves no gap. Performs only I/O."""
        for sequence in sequences:
            with contextlib.suppress(NotFound):  # another program has removed it
                self._files.remove(os.path.join(self._directory, segment_name(sequence)))
            self._files.sync_directory(self._directory)

    def end_removal(self) -> None:
        """Finish a removal. Call this after running the function that `begin_removal` returned."""
        self._being_removed = ()

    def remove_segments(self, below_index: int) -> None:
        """Removes segments in this thread. See `begin_removal`."""
        removal = self.begin_removal(below_index)
        if removal is not None:
            removal()
            self.end_removal()

    def hold_segments(self) -> list[str]:
        """The paths of the finished segments. None of them is removed until `release_segments`."""
        self._held_segments = True
        return [os.path.join(self._directory, segment_name(segment.sequence)) for segment in self._segments[:-1]]

    def release_segments(self) -> None:
        self._held_segments = False

    def expected_segments(self) -> ExpectedSegments:
        """The segments that must be on disk now, for the scrub."""
        being_written = () if self._pending is None else self._pending.touched
        sequences = [segment.sequence for segment in (*self._segments, *being_written)]
        return ExpectedSegments(
            self._directory,
            self.member_id,
            tuple(self._segments),
            frozenset((*self._being_removed, *sequences)),
            self._output.writing,
        )

    @property
    def is_resetting(self) -> bool:
        """Whether the sync in progress removes all older segments."""
        return self._pending is not None and self._pending.reset

    def set_aside(self, sequence: int, aside: str) -> None:
        """Renames a segment that does not belong to this journal. Performs only I/O; run it between two syncs."""
        path = os.path.join(self._directory, segment_name(sequence))
        with contextlib.suppress(NotFound):
            self._files.replace(path, path + aside)
        self._files.sync_directory(self._directory)

    @property
    def key_number(self) -> int:
        """The number of the data key of the newest segment on disk."""
        return self._segments[-1].key_number if self._segments else 0

    # Syncing

    def begin_sync(self) -> PendingSync | None:
        """Seals the changes since the last sync; None if there are none.

        Call `run` of the result in any thread, and then `end_sync` in this one.
        """
        assert self._pending is None, "one sync at a time"
        if not self._waiting:
            return None
        changes = self._waiting
        self._waiting = []
        resets = [change for change in changes if is_reset(change)]
        steps, touched = self._sealer.seal(changes)
        superseded = self._list_superseded(resets[-1]) if resets else NOTHING_SUPERSEDED
        self._cut_index = None
        self._pending = PendingSync(
            self._output, steps, superseded, touched, bool(resets), self.written, self.last_index
        )
        return self._pending

    def end_sync(self, pending: PendingSync) -> None:
        """Record that `pending` has run and its changes are on disk."""
        assert pending is self._pending, "this is not the sync in progress"
        assert pending.done, "the sync has not completed; a failed sync must stop the node"
        self._pending = None
        self.synced = pending.upto
        last_index = pending.last_index
        self.synced_index = last_index if self._cut_index is None else min(last_index, self._cut_index)
        first = pending.touched[0].sequence
        kept = [] if pending.reset else [segment for segment in self._segments if segment.sequence < first]
        self._segments = [*kept, *pending.touched]

    def sync(self) -> None:
        """Syncs in this thread."""
        pending = self.begin_sync()
        if pending is not None:
            pending.run()
            self.end_sync(pending)

    def close(self) -> None:
        """Closes the open segment and unlocks the directory. Changes that were not synced are lost."""
        self._output.close()
        self._lock.release()

    def _queue_change(self, change: Change) -> None:
        self._waiting.append(change)
        self.written += 1

    def _list_superseded(self, reset: Change) -> SupersededSegments:
        names = tuple(segment_name(segment.sequence) for segment in self._segments)
        return SupersededSegments(names, reset.aside if isinstance(reset, Rebuild) else None)

    def _record_truncation(self, index: int) -> None:
        """Record that the entries after `index` were removed from the log, even if they are on disk or being synced."""
        self.synced_index = min(self.synced_index, index)
        self._cut_index = index if self._cut_index is None else min(self._cut_index, index)
