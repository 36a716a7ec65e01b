"""Reads this node's audit trail for the Events service: the latest events that match a filter, and new ones.

Files are read in threads and in small pieces, so that the event loop goes on. Each client that follows the trail reads
the files at its own speed, so a slow client costs no memory. To replace pseudonyms by names, the pseudonyms of all
present users are computed.
"""

from __future__ import annotations

import asyncio
import math
import os
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, islice
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from cluster.node.events.addresses import AddressKey, key_of
from cluster.node.events.blocks import TrailIndex
from cluster.node.events.earlier import History, earlier_trails
from cluster.node.events.lines import Line, Note, address_of, chain_of, peek
from cluster.node.events.scan import raw_lines
from cluster.node.events.trail import file_name, number_of
from cluster.services.audit.event_source import (
    EventBatch,
    EventPage,
    EventPlace,
    EventRecord,
    GapRecord,
    Missing,
    SourceClosed,
    Wanted,
)
from cluster.state.apply import State
from cluster.state.core.copy_on_write import Frozen
from cluster.state.members.origins import origins_of
from cluster.state.users import former_users
from cluster.state.users.records import FORMER_USERS, USERS

POLL_S: Final = 0.25
PAUSE_S: Final = 0.001
INDEX_PAUSE_S: Final = 0.004  # about as long as indexing a block takes
PIECE_BYTES: Final = 128 * 1024  # a few milliseconds
NAMES_A_SLICE: Final = 2_000
NAMES_AGAIN_S: Final = 10.0
BATCH_MAX: Final = 1_000


@dataclass(slots=True)
class _Cursor:
    """The position of one reader: `offset` in file `number`. `key` opens the source addresses."""

    key: AddressKey
    number: int
    offset: int
    abandoned: bool = False  # the call has ended


class TrailReader:
    """Implements `cluster.services.audit.event_source.EventSource`. `state()` is the current state.

    `is_current()` says whether the node receives the cluster's events and can write them.
    """

    def __init__(
        self,
        directory: Path,
        state: Callable[[], State],
        monotonic: Callable[[], float] = time.monotonic,
        *,
        is_current: Callable[[], bool] = lambda: True,
    ) -> None:
        self._directory = directory
        self._state = state
        self._monotonic = monotonic
        self._is_current = is_current
        self._index = TrailIndex(directory)
        self._closed = False
        self._readers = 0
        self._names: dict[bytes, bytes] = {}  # user names by pseudonym, kept while there are readers
        self._named_at = float("-inf")

    def pseudonym_of(self, user_id: str) -> str:
        """The pseudonym of a user, with the key in the current state: a node that joins has no key at first."""
        return self._state().pseudonyms.of(user_id)

    def close(self) -> None:
        """End the calls of clients that follow the trail, because the node stops."""
        self._closed = True

    async def read(self, wanted: Wanted, *, limit: int, follow: bool) -> AsyncGenerator[EventBatch, None]:
        cursor = await asyncio.to_thread(self._end, key_of(self._state()))
        self._readers += 1
        try:
            if limit:
                records = self._since_origin(await asyncio.to_thread(self._past, wanted, limit, cursor))
                if wanted.whole_history:
                    earlier, missing = await asyncio.to_thread(self._earlier, self._history(), wanted, limit, records)
                    yield EventBatch(earlier, missing=missing)
                for batch in _parts(records):
                    yield batch
            while follow:
                if self._closed:
                    raise SourceClosed
                batches = await asyncio.to_thread(self._next, wanted, cursor)
                for batch in batches:
                    yield batch
                if not batches:
                    yield EventBatch()
                    await asyncio.sleep(POLL_S)
        finally:
            cursor.abandoned = True
            self._readers -= 1
            if not self._readers:
                self._names, self._named_at = {}, float("-inf")

    async def page(self, wanted: Wanted, before: EventPlace | None, limit: int, within_s: float) -> EventPage:
        return await asyncio.to_thread(self._history().page, wanted, before, limit, within_s)

    def _history(self) -> History:
        state = self._state()
        return History(
            self._directory,
            self._index.summaries,
            key_of(state),
            origins_of(state),
            self._is_current(),
            state.position.stamp_ms,
        )

    def _since_origin(self, records: Sequence[EventRecord | GapRecord]) -> list[EventRecord | GapRecord]:
        """Limit gaps to this incarnation's own log entries. The node has not missed those from before it began."""
        state = self._state()
        origin = origins_of(state).get(state.identity.incarnation_counter)
        first = origin.index + 1 if origin else 0
        return [
            each if isinstance(each, EventRecord) else GapRecord(max(each.from_index, first), each.to_index)
            for each in records
            if isinstance(each, EventRecord) or each.to_index >= first
        ]

    async def update_index(self) -> None:
        work = self._index.refresh(key_of(self._state()))
        with suppress(OSError):  # a search then reads these files itself, and reports the error
            while await asyncio.to_thread(next, work, None):  # noqa: ASYNC110 - a pause for sign-ins
                await asyncio.sleep(INDEX_PAUSE_S)

    # Names

    async def names(self, pseudonyms: frozenset[str]) -> dict[str, str]:
        wanted = {bytes.fromhex(pseudonym): pseudonym for pseudonym in pseudonyms if _is_hex(pseudonym)}
        if not wanted.keys() <= self._names.keys() and self._monotonic() - self._named_at >= NAMES_AGAIN_S:
            state = self._state()
            tables = state.snapshot().tables  # the thread needs a snapshot; copying a million names is slow
            users = (*tables[FORMER_USERS.name], *tables[USERS.name])
            self._names = await asyncio.to_thread(_named, users, state.pseudonyms.digest)
            self._named_at = self._monotonic()
        found = ((text, self._names.get(digest)) for digest, text in wanted.items())
        # Resolve only current or former users: an unknown name typed at sign-in may be anything, even a password.
        return {
            text: key.decode() for text, key in found if key is not None and former_users.is_named(self._state(), key)
        }

    # In threads

    def _numbers(self) -> list[int]:
        found = (number_of(name) for name in os.listdir(self._directory))
        return sorted(number for number in found if number is not None)

    def _end(self, key: AddressKey) -> _Cursor:
        """The present end of the trail."""
        numbers = self._numbers()
        if not numbers:
            return _Cursor(key, 1, 0)
        return _Cursor(key, numbers[-1], os.stat(self._directory / file_name(numbers[-1])).st_size)

    def _past(self, wanted: Wanted, limit: int, end: _Cursor) -> list[EventRecord | GapRecord]:
        """The last `limit` events before `end`, oldest first. Reads files from the newest backwards, as far as needed.

        `end` is moved back to the end of the last complete line.
        """
        parts: list[list[EventRecord | GapRecord]] = []
        missing = limit
        for number in reversed([number for number in self._numbers() if number <= end.number]):
            found: deque[EventRecord | GapRecord] = deque()
            until = end.offset if number == end.number else None
            begin, last_end = self._scan(number, 0, until, wanted, end.key, _keeping(found, missing))
            if number == end.number:
                end.offset = last_end
            parts.append(list(found))
            missing -= len(_events(parts[-1]))
            if (
                end.abandoned
                or missing <= 0
                or begin is None
                or begin.index < wanted.after_index
                or _is_before(begin, wanted.since_ms)
            ):
                break
        return [_opened(record, end.key) for part in reversed(parts) for record in part]

    def _earlier(
        self, history: History, wanted: Wanted, limit: int, present: Sequence[EventRecord | GapRecord]
    ) -> tuple[list[EventRecord], Sequence[Missing]]:
        """Fill up the `present` events from earlier trails. Also returns the gaps that could hide further ones."""
        later, events = _events(present), list[EventRecord]()
        for trail in () if wanted.after_index else earlier_trails(self._directory.parent).values():
            if (room := limit - len(later) - len(events)) > 0:
                reader = TrailReader(trail, self._state)
                events = _events(reader._past(wanted, room, reader._end(history.key))) + events
        since_ms = min(each.at_ms for each in events + later) if len(events + later) >= limit else wanted.since_ms
        no_events = Wanted(
            kinds=frozenset({Note.GAP}), since_ms=since_ms, until_ms=wanted.until_ms, after_index=wanted.after_index
        )
        return events, history.page(no_events, None, 1, math.inf).missing

    def _next(self, wanted: Wanted, cursor: _Cursor) -> list[EventBatch]:
        """Return the events after `cursor`, and advance it."""
        numbers = self._numbers()
        records: list[EventRecord | GapRecord] = []
        later = [number for number in numbers if number > cursor.number]
        if cursor.number in numbers:
            _, cursor.offset = self._scan(
                cursor.number, cursor.offset, None, wanted, cursor.key, records.append, BATCH_MAX
            )
        # The next file begins only when this one is complete, but lines may have been added since it was read.
        if later and not records and self._is_read(cursor):
            cursor.number, cursor.offset = later[0], 0
            _, cursor.offset = self._scan(cursor.number, 0, None, wanted, cursor.key, records.append, BATCH_MAX)
        return _parts([_opened(record, cursor.key) for record in records])

    def _is_read(self, cursor: _Cursor) -> bool:
        try:
            return os.stat(self._directory / file_name(cursor.number)).st_size <= cursor.offset
        except FileNotFoundError:
            return True

    def _scan(
        self,
        number: int,
        offset: int,
        until: int | None,
        wanted: Wanted,
        key: AddressKey,
        take: Callable[[EventRecord | GapRecord], None],
        most: int = 1 << 62,
    ) -> tuple[Line | None, int]:
        """Pass at most `most` matching events to `take`. Returns the first line read, and the end of the last one."""
        try:
            descriptor = os.open(self._directory / file_name(number), os.O_RDONLY | os.O_CLOEXEC)
        except FileNotFoundError:
            return None, offset  # it was the oldest file, and was removed
        begin: Line | None = None
        needle = wanted.pseudonym.encode()
        try:
            for raw in raw_lines(_paced(descriptor), offset):
                if not raw.complete or (until is not None and raw.end > until):
                    break
                offset = raw.end
                if begin is None:
                    begin = peek(raw.data)
                if needle not in raw.data:
                    continue
                record = _record(raw.data, wanted, key)
                if record is not None:
                    take(record)
                    most -= 1
                    if not most:
                        break
        finally:
            os.close(descriptor)
        return begin, offset


def _events(records: Sequence[EventRecord | GapRecord]) -> list[EventRecord]:
    return [each for each in records if isinstance(each, EventRecord)]


def _keeping(found: deque[EventRecord | GapRecord], most: int) -> Callable[[EventRecord | GapRecord], None]:
    """Return a function that appends to `found`, and keeps only the last `most` events, with the gaps among them."""
    count = 0

    def take(record: EventRecord | GapRecord) -> None:
        nonlocal count
        found.append(record)
        count += isinstance(record, EventRecord)
        while count > most or (count == most and isinstance(found[0], GapRecord)):
            count -= isinstance(found.popleft(), EventRecord)

    return take


def _paced(descriptor: int) -> Callable[[int, int], bytes]:
    """Read in small pieces with pauses, so that the event loop can run in between."""

    def read_at(offset: int, length: int) -> bytes:
        time.sleep(PAUSE_S)
        return os.pread(descriptor, min(length, PIECE_BYTES), offset)

    return read_at


def _record(data: bytes, wanted: Wanted, key: AddressKey) -> EventRecord | GapRecord | None:
    """The record of a line. None if it does not match, or is damaged: `watchword events verify` finds damage."""
    line = peek(data)
    if line is None:
        return None
    if line.kind == Note.GAP and not wanted.pseudonym and not wanted.kinds and line.index > wanted.after_index:
        return GapRecord(line.from_index, line.index)
    if not line.of or not wanted.fits(line) or (wanted.address and not wanted.fits_address(address_of(line, key))):
        return None
    return replace(line, chain=chain_of(data))


def _opened(record: EventRecord | GapRecord, key: AddressKey) -> EventRecord | GapRecord:
    """The record with its source address. Only records that are returned are decrypted."""
    return replace(record, address=address_of(record, key)) if isinstance(record, Line) else record


def _is_before(begin: Line, since_ms: int) -> bool:
    """Whether all events before this file are older than `since_ms`.

    The time of a first line is that of the node's clock, so it is compared with a minute to spare.
    """
    return 0 < begin.at_ms < since_ms - 60_000


def _parts(records: Sequence[EventRecord | GapRecord]) -> list[EventBatch]:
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


def _named(users: Frozen, digest: Callable[[bytes], bytes]) -> dict[bytes, bytes]:
    named: dict[bytes, bytes] = {}
    keys = chain.from_iterable(users)
    while some := list(islice(keys, NAMES_A_SLICE)):
        named.update((digest(key), key) for key in some)
        time.sleep(PAUSE_S)
    return named


def _is_hex(text: str) -> bool:
    try:
        bytes.fromhex(text)
    except ValueError:
        return False
    return True
