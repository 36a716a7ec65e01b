"""Reads this node's audit trail for Events and the console: past events with `pages.Search`, and new ones.

Files are read in threads and in small pieces, so that the event loop goes on. Each client that follows the trail reads
the files at its own speed, so a slow client costs no memory.
"""

import asyncio
import heapq
import math
import os
import time
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cluster.node.events.addresses import AddressKey, key_of
from cluster.node.events.blocks import TrailIndex
from cluster.node.events.earlier_trails import TrailHistory
from cluster.node.events.imported_trails import file_parts
from cluster.node.events.lines import LINE_BYTES_MAX, WHOLE, Line, Note, peek
from cluster.node.events.pages import ReadContext, Search, match_line
from cluster.node.events.scan import raw_lines
from cluster.node.events.trail import file_name, number_of
from cluster.node.events.user_names import UserNames
from cluster.services.audit.event_source import (
    EventBatch,
    EventPage,
    EventPlace,
    EventRecord,
    FilePart,
    GapRecord,
    SourceClosed,
    Wanted,
)
from cluster.state.apply import State
from cluster.state.members.origins import origins_of

POLL_S: Final = 0.25
PAUSE_S: Final = 0.001
INDEX_PAUSE_S: Final = 0.004  # about as long as indexing a block takes
PIECE_BYTES: Final = 128 * 1024  # a few milliseconds
BATCH_MAX: Final = 1_000


@dataclass(slots=True)
class _Cursor:
    """The position of one reader: `offset` in file `number`. `key` opens the source addresses."""

    key: AddressKey
    number: int
    offset: int
    index: int = 0  # the log entry of the last line that was read; 0 if it is unknown
    abandoned: bool = False  # the call has ended


class TrailReader:
    """Implements `cluster.services.audit.event_source.EventSource`. `state()` is the current state.

    `is_current()` says whether the node receives the cluster's events and can write them.
    """

    def __init__(
        self,
        directory: Path,
        state: Callable[[], State],
        *,
        is_current: Callable[[], bool] = lambda: True,
    ) -> None:
        self._directory = directory
        self._state = state
        self._is_current = is_current
        self._index = TrailIndex(directory)
        self._closed = False
        self._readers = 0
        self._names = UserNames()  # kept while there are readers

    def pseudonym_of(self, user_id: str) -> str:
        """The pseudonym of a user, with the key in the current state: a node that joins has no key at first."""
        return self._state().pseudonyms.pseudonym_of(user_id)

    def close(self) -> None:
        """End the calls of clients that follow the trail, because the node stops."""
        self._closed = True

    async def read(self, wanted: Wanted, *, limit: int, follow: bool) -> AsyncGenerator[EventBatch]:
        cursor = await asyncio.to_thread(self._find_end, key_of(self._state()))
        self._readers += 1
        try:
            if limit:
                for batch in await self._read_past_events(wanted, limit, cursor, follow=follow):
                    yield batch
            while follow:
                if self._closed:
                    raise SourceClosed
                batches = await asyncio.to_thread(self._read_new_events, wanted, cursor)
                for batch in batches:
                    yield batch
                if not batches:
                    yield EventBatch()
                    await asyncio.sleep(POLL_S)
        finally:
            cursor.abandoned = True
            self._readers -= 1
            if not self._readers:
                self._names = UserNames()

    async def page(self, wanted: Wanted, before: EventPlace | None, limit: int, within_s: float) -> EventPage:
        return await asyncio.to_thread(self._make_history().page, wanted, before, limit, within_s)

    async def files(self) -> AsyncGenerator[FilePart]:
        parts = file_parts(self._directory.parent)
        while part := await asyncio.to_thread(next, parts, None):
            yield part

    async def _read_past_events(self, wanted: Wanted, limit: int, cursor: _Cursor, *, follow: bool) -> list[EventBatch]:
        """The last `limit` events before `cursor`, oldest first, with the gaps among them."""
        notes: list[Line] = []
        reading = ReadContext(
            lambda: cursor.abandoned, (cursor.number, cursor.offset), notes if _wants_gaps(wanted) else None
        )
        # A follower that continues after an index must learn if more events than its limit have occurred since.
        searched = limit + 1 if follow and wanted.after_index else limit
        lost: list[GapRecord] = []
        if wanted.whole_history:
            page = await asyncio.to_thread(self._make_history(reading).page, wanted, None, searched, math.inf)
        else:
            search = Search(self._directory, self._index.summaries, cursor.key, wanted, None, reading=reading)
            page = await asyncio.to_thread(search.page, searched, math.inf)
            lost = _list_lost_entries(search, page, notes) if _wants_gaps(wanted) else []
        events = page.events[:limit][::-1]
        after = page.older.entry - 1 if page.older and not page.older.earlier else wanted.after_index
        noted = [GapRecord(each.from_index, each.index) for each in notes if each.index > after]
        gaps = self._list_gaps_since_origin(sorted((*noted, *lost), key=_last_entry))
        if len(page.events) > limit:
            gaps.insert(0, GapRecord(wanted.after_index + 1, page.events[limit].index))
        present: list[EventRecord | GapRecord] = [each for each in events if not each.earlier]
        batches = _group_into_batches(list(heapq.merge(gaps, present, key=_last_entry)))
        if wanted.whole_history:
            earlier = [event for event in events if event.earlier]
            batches.insert(0, EventBatch(earlier, missing=page.missing))
        return batches

    def _make_history(self, reading: ReadContext | None = None) -> TrailHistory:
        state = self._state()
        return TrailHistory(
            self._directory,
            self._index.summaries,
            key_of(state),
            state.identity,
            origins_of(state),
            self._is_current(),
            state.position.stamp_ms,
            reading,
        )

    def _list_gaps_since_origin(self, gaps: Sequence[GapRecord]) -> list[GapRecord]:
        """Limit gaps to this incarnation's own log entries. The node has not missed those from before it began."""
        state = self._state()
        origin = origins_of(state).get(state.identity.incarnation_counter)
        first = origin.index + 1 if origin else 0
        return [GapRecord(max(gap.from_index, first), gap.to_index) for gap in gaps if gap.to_index >= first]

    async def update_index(self) -> None:
        work = self._index.refresh(key_of(self._state()))
        with suppress(OSError):  # a search then reads these files itself, and reports the error
            while await asyncio.to_thread(next, work, None):  # noqa: ASYNC110 - a pause for sign-ins
                await asyncio.sleep(INDEX_PAUSE_S)

    async def names(self, pseudonyms: frozenset[str]) -> dict[str, str]:
        return await self._names.find(self._state(), pseudonyms)

    # In threads

    def _list_file_numbers(self) -> list[int]:
        numbers = (number_of(name) for name in os.listdir(self._directory))
        return sorted(number for number in numbers if number is not None)

    def _find_end(self, key: AddressKey) -> _Cursor:
        """The end of the trail's last complete line."""
        numbers = self._list_file_numbers()
        if not numbers:
            return _Cursor(key, 1, 0)
        with (self._directory / file_name(numbers[-1])).open("rb") as file:
            size = file.seek(0, os.SEEK_END)
            begin = file.seek(max(0, size - LINE_BYTES_MAX))
            tail = file.read(LINE_BYTES_MAX)
        lines, line_end, _ = tail.rpartition(b"\n")
        last = peek(lines.rpartition(b"\n")[2])
        return _Cursor(key, numbers[-1], begin + len(lines) + len(line_end), last.index if last else 0)

    def _read_new_events(self, wanted: Wanted, cursor: _Cursor) -> list[EventBatch]:
        """Return the events after `cursor`, and advance it."""
        numbers = self._list_file_numbers()
        later = [number for number in numbers if number > cursor.number]
        records = self._scan(wanted, cursor)
        # The next file begins only when this one is complete, but lines may have been added since it was read.
        if later and not records and self._is_read(cursor):
            cursor.number = later[0]
            cursor.offset = 0
            records = self._scan(wanted, cursor)
        return _group_into_batches(records)

    def _is_read(self, cursor: _Cursor) -> bool:
        try:
            return os.stat(self._directory / file_name(cursor.number)).st_size <= cursor.offset
        except FileNotFoundError:
            return True

    def _scan(self, wanted: Wanted, cursor: _Cursor) -> list[EventRecord | GapRecord]:
        """Return up to BATCH_MAX records from the cursor's file, and advance it. Damaged lines are left out."""
        try:
            descriptor = os.open(self._directory / file_name(cursor.number), os.O_RDONLY | os.O_CLOEXEC)
        except FileNotFoundError:
            return []  # it was the oldest file, and was removed
        records: list[EventRecord | GapRecord] = []
        needle = wanted.pseudonym.encode()
        try:
            for raw in raw_lines(_make_paced_reader(descriptor), cursor.offset):
                if not raw.complete or len(records) == BATCH_MAX:
                    break
                cursor.offset = raw.end
                if needle not in raw.data or (line := peek(raw.data)) is None:
                    continue
                gap = _find_gap(line, cursor.index)
                cursor.index = line.index
                if gap is not None and _wants_gaps(wanted) and gap.to_index > wanted.after_index:
                    records.append(gap)
                elif record := match_line(line, raw.data, wanted, cursor.key):
                    records.append(record)
        finally:
            os.close(descriptor)
        return records


def _wants_gaps(wanted: Wanted) -> bool:
    """Whether the answer names gaps between its events, as events.proto describes."""
    return not wanted.pseudonym and not wanted.kinds


def _find_gap(line: Line, previous_index: int) -> GapRecord | None:
    """The gap that a line reveals. A file begins at a later entry if its predecessor was removed before it was read."""
    if line.kind == Note.GAP:
        return GapRecord(line.from_index, line.index)
    if line.kind == Note.BEGIN and 0 < previous_index < line.index:
        return GapRecord(previous_index + 1, line.index)
    return None


def _list_lost_entries(search: Search, page: EventPage, notes: Sequence[Line]) -> list[GapRecord]:
    """The gaps of a page that no line notes: those of removed files and damaged lines."""
    skipped = {WHOLE, *(note.index for note in notes)}  # WHOLE is an open end
    return [
        GapRecord(min(search.entry_before(missing) + 1, missing.to_index), missing.to_index)
        for missing in page.missing
        if missing.to_index not in skipped
    ]


def _last_entry(record: EventRecord | GapRecord) -> int:
    return record.index if isinstance(record, EventRecord) else record.to_index


def _make_paced_reader(descriptor: int) -> Callable[[int, int], bytes]:
    """Read in small pieces with pauses, so that the event loop can run in between."""

    def read_at(offset: int, length: int) -> bytes:
        time.sleep(PAUSE_S)
        return os.pread(descriptor, min(length, PIECE_BYTES), offset)

    return read_at


def _group_into_batches(records: Sequence[EventRecord | GapRecord]) -> list[EventBatch]:
    """Records as batches, in their order."""
    batches: list[EventBatch] = []
    events: list[EventRecord] = []
    for record in records:
        if isinstance(record, EventRecord):
            events.append(record)
            continue
        if events:
            batches.append(EventBatch(events))
            events = []
        batches.append(EventBatch(gaps=[record]))
    if events:
        batches.append(EventBatch(events))
    return batches
