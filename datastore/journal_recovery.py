"""Reads the journal's segments and returns the log that they hold, or raises an error.

A torn tail (a record that a crash left unfinished at the end of the last segment) is truncated.
"""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

from datastore.errors import Damaged, DatastoreError, ForeignFile, JournalLost
from datastore.files import File, Files
from datastore.header import KIND_JOURNAL, Identity, StoredHeader, check_header, open_data_key, read_header
from datastore.journal_output import TEMPORARY_SUFFIX, Segment
from datastore.segment import SCHEMA, HardState, JournalEntry, SegmentPlace, place_of, read_records, segment_name
from datastore.wrapping import KeyUnwrapper

# A segment is read into memory as a whole. This limit is far above the size of written segments, so that a later
# release can write larger ones.
SEGMENT_READ_BYTES_MAX: Final = 128 * 1024 * 1024
_SEGMENT_NAME = re.compile(r"(\d{8,})\.journal")


@dataclass(slots=True)
class RecoveredLog:
    """The log that the segments hold. The entries follow (base_index, base_term) without a gap."""

    member_id: str = ""
    base_index: int = 0
    base_term: int = 0
    entries: list[JournalEntry] = field(default_factory=list)
    hard_state: HardState | None = None
    segments: list[Segment] = field(default_factory=list)
    schema: int = SCHEMA  # of the last segment

    @property
    def last(self) -> tuple[int, int]:
        if self.entries:
            return self.entries[-1].index, self.entries[-1].term
        return self.base_index, self.base_term


@dataclass(slots=True)
class _OpenSegment:
    path: str
    file: File
    stored: StoredHeader
    place: SegmentPlace


def segment_sequences(files: Files, directory: str) -> list[int]:
    """The numbers of the segments in the directory, ascending."""
    matches = (_SEGMENT_NAME.fullmatch(name) for name in files.list(directory))
    return sorted(int(match[1]) for match in matches if match)


def recover(files: Files, directory: str, identity: Identity, keys: KeyUnwrapper) -> RecoveredLog:
    """Reads and verifies the log. Then cuts a torn tail, and removes unfinished and superseded segments."""
    with _open_current_segments(files, directory, identity, writable=True) as segments:
        log, torn_at = _replay_segments(directory, segments, keys)
        _truncate_and_sync(files, directory, segments[-1].file, torn_at)
        first = segments[0].place.sequence
    _remove_obsolete_segments(files, directory, first)
    return log


def read_log(files: Files, directory: str, identity: Identity, keys: KeyUnwrapper) -> RecoveredLog:
    """Reads and verifies the log without changing anything. A torn tail is ignored."""
    with _open_current_segments(files, directory, identity, writable=False) as segments:
        return _replay_segments(directory, segments, keys)[0]


@contextmanager
def _open_current_segments(
    files: Files, directory: str, identity: Identity, *, writable: bool
) -> Iterator[list[_OpenSegment]]:
    """Open the segments in effect, oldest first: the last one that resets the log, and those after it."""
    sequences = segment_sequences(files, directory)
    if not sequences:
        raise JournalLost(directory)
    segments: list[_OpenSegment] = []
    try:
        for sequence in reversed(sequences):
            segments.append(_open_segment(files, directory, sequence, identity, writable=writable))
            if segments[-1].place.reset:
                break
        segments.reverse()
        yield segments
    finally:
        for opened in segments:
            opened.file.close()


def _replay_segments(
    directory: str, segments: list[_OpenSegment], keys: KeyUnwrapper
) -> tuple[RecoveredLog, int | None]:
    """The log, and the offset of a torn tail in the last segment."""
    _check_sequence(directory, segments)
    log = RecoveredLog(member_id=segments[0].place.member_id, schema=segments[-1].stored.header.schema)
    torn_at = None
    for opened in segments:
        torn_at = _replay_segment(log, opened, keys, last=opened is segments[-1])
    return log, torn_at


def _open_segment(files: Files, directory: str, sequence: int, identity: Identity, *, writable: bool) -> _OpenSegment:
    path = os.path.join(directory, segment_name(sequence))
    file = files.open(path, writable=writable)
    try:
        stored = read_header(path, file)
        check_header(path, stored.header, KIND_JOURNAL, SCHEMA, identity)
        place = place_of(path, stored.header)
    except DatastoreError:
        file.close()
        raise
    if place.sequence != sequence:
        file.close()
        raise Damaged(path, 0, f"its header states segment {place.sequence}")
    return _OpenSegment(path, file, stored, place)


def _check_sequence(directory: str, segments: list[_OpenSegment]) -> None:
    for before, after in pairwise(segments):
        missing = before.place.sequence + 1
        if after.place.sequence != missing:
            raise Damaged(os.path.join(directory, segment_name(missing)), 0, "the segment is missing from the journal")
        if after.place.member_id != before.place.member_id:
            raise ForeignFile(after.path, "member", after.place.member_id, before.place.member_id)


def _replay_segment(log: RecoveredLog, opened: _OpenSegment, keys: KeyUnwrapper, last: bool) -> int | None:
    """Adds a segment's records to the log. Returns the offset of a torn tail, if there is one."""
    _rebase(log, opened.path, opened.place)
    key = open_data_key(opened.path, opened.stored.header, keys)
    size = opened.file.size()
    if size > SEGMENT_READ_BYTES_MAX:
        raise Damaged(
            opened.path, SEGMENT_READ_BYTES_MAX, f"it has {size:,} bytes, which exceeds the maximum segment size"
        )
    data = opened.file.read_at(0, size)
    is_first_record = True
    torn_at = None
    record_count = 0
    index, term = log.last
    append = log.entries.append
    for offset, record in read_records(opened.path, opened.stored, key, data, last):
        if isinstance(record, JournalEntry):
            if is_first_record or record.index != index + 1 or record.term < term:
                raise Damaged(opened.path, offset, f"entry {record.index} does not follow entry {index}")
            index = record.index
            term = record.term
            append(record)
        elif record is None and not is_first_record:
            torn_at = offset
        else:
            _apply_hard_state(log, opened.path, offset, record, is_first_record)
        is_first_record = False
        if record is not None:
            record_count += 1
    if is_first_record:
        raise Damaged(opened.path, len(opened.stored.raw), "the segment does not begin with term and vote")
    log.segments.append(Segment(opened.place.sequence, opened.place.index, key.number, record_count))
    return torn_at


def _apply_hard_state(log: RecoveredLog, path: str, offset: int, record: HardState | None, first: bool) -> None:
    """Set the log's term and vote. The term never falls, and a segment's first record repeats the previous state."""
    if record is None:
        raise Damaged(path, offset, "the segment does not begin with term and vote")
    previous = log.hard_state
    if previous is not None and (record.term < previous.term or (first and record != previous)):
        raise Damaged(path, offset, f"term {record.term} does not follow term {previous.term} and its vote")
    log.hard_state = record


def _rebase(log: RecoveredLog, path: str, place: SegmentPlace) -> None:
    """Sets the log to the position at which a segment begins. Entries that the segment supersedes are dropped."""
    if not log.segments or place.reset or place.index < log.base_index:
        log.base_index = place.index
        log.base_term = place.term
        log.entries = []
        return
    if place.index > log.last[0]:
        raise Damaged(path, 0, f"entries {log.last[0] + 1} to {place.index} are missing before this segment")
    kept_count = place.index - log.base_index
    term_there = log.entries[kept_count - 1].term if kept_count else log.base_term
    if place.term != term_there:
        raise Damaged(path, 0, f"it continues from an entry {place.index} that differs from the journal's")
    del log.entries[kept_count:]


def _truncate_and_sync(files: Files, directory: str, file: File, torn_at: int | None) -> None:
    """Truncates the torn tail and syncs the rest, which may have been read from the page cache and not be on disk."""
    if torn_at is not None:
        file.truncate(torn_at)
    file.sync()
    files.sync_directory(directory)


def _remove_obsolete_segments(files: Files, directory: str, first_sequence: int) -> None:
    """Removes unfinished segments, and those before the last reset."""
    remove_unfinished(files, directory)
    for sequence in segment_sequences(files, directory):
        if sequence < first_sequence:
            files.remove(os.path.join(directory, segment_name(sequence)))


def remove_unfinished(files: Files, directory: str) -> None:
    """Removes segments that still have their temporary name."""
    for name in files.list(directory):
        if name.endswith(TEMPORARY_SUFFIX):
            files.remove(os.path.join(directory, name))
