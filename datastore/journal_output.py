"""Writes the journal's changes to disk: the owner's thread seals them, and then any thread does the I/O."""

import contextlib
import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from datastore.errors import AlreadyExists, NotFound, StorageFailed
from datastore.files import File, Files, FileVersion
from datastore.header import Identity
from datastore.segment import (
    FRAME,
    HardState,
    JournalEntry,
    JournalLimits,
    SegmentPlace,
    SegmentSealer,
    pack_entry,
    pack_hard_state,
    segment_header,
    segment_name,
)
from datastore.wrapping import KeyRing, Random

TEMPORARY_SUFFIX = ".tmp"
_OVERHEAD_BYTES = FRAME.size + 64  # the size of a sealed record in addition to its data


class Base(NamedTuple):
    """Marks that the next entry follows `index`: after a truncation, a key change or, with `reset`, a snapshot."""

    index: int  # type: ignore[assignment]
    term: int
    reset: bool


class Rebuild(NamedTuple):
    """The log starts over on disk after `index`: one segment holds all `entries`.

    The earlier segments are damaged, and are renamed with the suffix `aside`.
    """

    index: int  # type: ignore[assignment]
    term: int
    entries: tuple[JournalEntry, ...]
    aside: str


Change = JournalEntry | HardState | Base | Rebuild


class Segment(NamedTuple):
    """A segment on disk. Its first entry follows `index`; `key_number` is the number of its data key."""

    sequence: int
    index: int  # type: ignore[assignment]
    key_number: int
    records: int  # on disk; the current sync may add more


class SupersededSegments(NamedTuple):
    """The segments that a reset replaces. They are removed, or renamed with the suffix `aside`."""

    names: tuple[str, ...] = ()
    aside: str | None = None


NOTHING_SUPERSEDED = SupersededSegments()


def is_reset(change: Change) -> bool:
    """Whether the change replaces all earlier segments."""
    return isinstance(change, Rebuild) or (isinstance(change, Base) and change.reset)


@dataclass(slots=True)
class _Step:
    """Bytes for the open segment, or for a new segment of the given name."""

    new_segment: str | None
    parts: list[bytes] = field(default_factory=list)


class ChangeSealer:
    """Seals changes. Starts a new segment at startup, when the open one is full, and after a truncation.

    `keys` and `schema` may be replaced at any time. They apply from the next segment on.
    """

    def __init__(
        self,
        identity: Identity,
        member_id: str,
        keys: KeyRing,
        random: Random,
        limits: JournalLimits,
        last_sequence: int,
        last: tuple[int, int],
        hard_state: HardState,
        schema: int,
    ) -> None:
        self._identity = identity
        self._member_id = member_id
        self._limits = limits
        self.keys = keys
        self.schema = schema
        self._random = random
        self._sequence = last_sequence
        self._index, self._term = last
        self._hard_state = hard_state
        self._sealer: SegmentSealer | None = None
        self._segment: Segment | None = None

    def seal(self, changes: Sequence[Change]) -> tuple[list[_Step], list[Segment]]:
        """The steps that make `changes` durable, and the segments that they write to, as they are afterwards."""
        steps: list[_Step] = []
        written_segments = [] if self._sealer is None or self._segment is None else [(self._segment, self._sealer)]
        for change in self._skip_to_last_reset(changes):
            if isinstance(change, Rebuild | Base):
                if is_reset(change):
                    written_segments.clear()
                self._index = change.index
                self._term = change.term
                written_segments.append(self._begin_segment(steps, is_reset(change)))
                if isinstance(change, Rebuild):
                    self._seal_into_one_segment(steps, change.entries)
                continue
            plain = pack_entry(change) if isinstance(change, JournalEntry) else pack_hard_state(change)
            if self._sealer is None or self._would_overflow(len(plain)):
                written_segments.append(self._begin_segment(steps, reset=False))
            assert self._sealer is not None, "a record is sealed in a segment"
            if not steps:
                steps.append(_Step(None))
            steps[-1].parts.append(self._sealer.seal(plain))
            if isinstance(change, JournalEntry):
                self._index = change.index
                self._term = change.term
            else:
                self._hard_state = change
        return steps, [segment._replace(records=sealer.records) for segment, sealer in written_segments]

    def _seal_into_one_segment(self, steps: list[_Step], entries: Sequence[JournalEntry]) -> None:
        """Adds all entries to the segment just begun, whatever its size: it must be complete when it gets its name."""
        assert self._sealer is not None, "a rebuilt log begins with a segment"
        for entry in entries:
            steps[-1].parts.append(self._sealer.seal(pack_entry(entry)))
            self._index = entry.index
            self._term = entry.term

    def _skip_to_last_reset(self, changes: Sequence[Change]) -> Sequence[Change]:
        """Skips the changes before the last reset. The new segment begins with the latest term and vote of them."""
        for position in range(len(changes) - 1, 0, -1):
            if is_reset(changes[position]):
                for earlier in changes[:position]:
                    if isinstance(earlier, HardState):
                        self._hard_state = earlier
                return changes[position:]
        return changes

    def _would_overflow(self, plain_bytes: int) -> bool:
        assert self._sealer is not None, "no segment is open"
        return self._sealer.size_bytes + plain_bytes + _OVERHEAD_BYTES > self._limits.segment_bytes_max

    def _begin_segment(self, steps: list[_Step], reset: bool) -> tuple[Segment, SegmentSealer]:
        """Begin a new segment with its header and the current term and vote, and add that step to `steps`."""
        self._sequence += 1
        place = SegmentPlace(self._member_id, self._sequence, reset, self._index, self._term)
        header = segment_header(self._identity, place, self.keys, self._random, self.schema)
        self._sealer = SegmentSealer(header, self.keys.active, self._random)
        hard_state_record = self._sealer.seal(pack_hard_state(self._hard_state))
        steps.append(_Step(segment_name(self._sequence), [header.raw, hard_state_record]))
        self._segment = Segment(self._sequence, self._index, self.keys.active.number, self._sealer.records)
        return self._segment, self._sealer


class SegmentOutput:
    """The open segment file. One `write` runs at a time. After a failed `write`, every further one is refused."""

    def __init__(self, files: Files, directory: str) -> None:
        self._files = files
        self._directory = directory
        self._file: File | None = None
        self._failed = False
        self.writing: tuple[str, FileVersion] | None = None  # the name and stamp of the open segment

    def write(self, steps: Sequence[_Step], superseded: SupersededSegments) -> None:
        """Writes and syncs the steps, and then removes the superseded segments. Raises StorageFailed."""
        if self._failed:
            raise StorageFailed(self._directory, "write")
        self._failed = True  # until the end, so that any exception counts
        try:
            if superseded.aside is not None and not self._files.exists(self._directory):
                self._files.make_directory(self._directory)
            for step in steps:
                if step.new_segment is None:
                    assert self._file is not None, "records are added to an open segment"
                    self._file.append(b"".join(step.parts))
                    self._file.sync()
                else:
                    self._create_segment(step.new_segment, b"".join(step.parts))
            for name in superseded.names:
                self._remove_or_set_aside(os.path.join(self._directory, name), superseded.aside)
            if superseded.names:
                self._files.sync_directory(self._directory)
        except (OSError, NotFound, AlreadyExists) as error:
            raise StorageFailed(self._directory, "write", error) from error
        self._failed = False

    def _remove_or_set_aside(self, path: str, aside: str | None) -> None:
        with contextlib.suppress(NotFound):  # another program has removed it
            if aside is None:
                self._files.remove(path)
            else:
                self._files.replace(path, path + aside)

    def _create_segment(self, name: str, data: bytes) -> None:
        """Creates a segment under a temporary name and renames it once synced. The previous one is already synced."""
        self.close()
        path = os.path.join(self._directory, name)
        self._file = self._files.create(path + TEMPORARY_SUFFIX)
        self._file.append(data)
        self._file.sync()
        self._files.replace(path + TEMPORARY_SUFFIX, path)
        self._files.sync_directory(self._directory)
        self.writing = name, self._file.read_version()

    def close(self) -> None:
        self.writing = None
        if self._file is not None:
            self._file.close()
            self._file = None


class PendingSync:
    """A sync that was begun. It holds sealed bytes and no state of the journal, so any thread may run it."""

    __slots__ = ("_output", "_steps", "_superseded", "done", "last_index", "reset", "touched", "upto")

    def __init__(
        self,
        output: SegmentOutput,
        steps: Sequence[_Step],
        superseded: SupersededSegments,
        touched: Sequence[Segment],
        reset: bool,
        upto: int,
        last_index: int,
    ) -> None:
        self._output = output
        self._steps = steps
        self._superseded = superseded
        self.touched = touched
        self.reset = reset
        self.upto = upto
        self.last_index = last_index
        self.done = False

    def run(self) -> None:
        """Write and sync the changes. On StorageFailed the node must stop: nothing is retried."""
        self._output.write(self._steps, self._superseded)
        self.done = True
