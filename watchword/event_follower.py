"""Follows the audit trail from node to node, and yields every event or names the gap.

The invariant: every request begins at the last event that was received. Neither this machine's clock nor the end of a
period that was asked for moves that position, so a node that lags behind can delay events, but not hide them.

A node returns only the latest AT_ONCE events of a request. So an answer is known to be complete only if it is shorter
than that, or repeats an event that was received. Suppose that event 100 was the last one, and that 25,000 have
followed. A stream from its time begins with event 15,101. The follower closes it, and reads the period up to that
event, which it halves until an answer is complete. The next stream repeats event 15,101, and can be followed.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass
from typing import Final, Protocol, Self

from watchword.errors import Unavailable
from watchword.v1.events_pb2 import AuditEvent, EventGap, ReadEventsRequest, ReadEventsResponse

AT_ONCE: Final = 10_000  # the most past events that a node returns
RECONNECT_S: Final = 0.2


class Events(Protocol):
    """The method of `watchword.client.Client` that is used here."""

    def read_events(self, request: ReadEventsRequest) -> AsyncGenerator[ReadEventsResponse]: ...


@dataclass(frozen=True, slots=True, order=True)
class EventPosition:
    """An event's position in the audit trail. It is ordered by time first, since indexes repeat after a restore.

    Without an index, it is a mere time, which comes before the events of that millisecond.
    """

    at_ms: int
    index: int = 0
    number: int = 0

    @classmethod
    def from_event(cls, event: AuditEvent) -> Self:
        return cls(event.at_ms, event.index, event.number)


async def find_start(client: Events, position: EventPosition) -> EventPosition:
    """Return where to begin for the events after a position, which may be a time from this machine's clock.

    That clock may be ahead of the cluster's. So a time after the latest event gives way to that event.
    """
    if position.index:
        return position
    async with aclosing(client.read_events(ReadEventsRequest(limit=1))) as responses:
        latest = [EventPosition.from_event(event) async for response in responses for event in response.events]
    return min([position, *latest[-1:]])


class EventFollower:
    """Reads the events after `position`, and advances `position` with each. Store it to continue after a restart.

    `on_interrupted` gets the error of a node that the follower leaves.
    """

    def __init__(
        self,
        client: Events,
        position: EventPosition,
        on_interrupted: Callable[[Unavailable], None] = lambda _error: None,
    ) -> None:
        self._client = client
        self.position = position
        self._on_interrupted = on_interrupted
        self._has_answer = False  # since the last interruption
        self._told_gaps: set[tuple[int, int]] = set()
        self._older_gaps: list[EventGap] = []  # of the current answer; their indexes are below that of `position`

    async def events(self) -> AsyncGenerator[AuditEvent | EventGap]:
        """Yield past and new events in order, each once. If the node fails or falls behind, go on at another one.

        Raises:
            Unavailable: no node is current. Calling this again continues after the last event.
        """
        while True:
            self._has_answer = False
            try:
                async with aclosing(self._follow()) as records:
                    async for record in records:
                        for new in self._select_new(record):
                            yield new
            except Unavailable as error:
                if not self._has_answer:
                    raise
                self._on_interrupted(error)
                await asyncio.sleep(RECONNECT_S)
            else:
                return

    def _select_new(self, record: AuditEvent | EventGap) -> list[AuditEvent | EventGap]:
        """Return what is new to the caller, and advance `position`."""
        if isinstance(record, EventGap):
            if record.to_index <= self.position.index:
                self._older_gaps.append(record)
                return []
            entries = (record.from_index, record.to_index)
            is_told = entries in self._told_gaps
            self._told_gaps.add(entries)
            return [] if is_told else [record]
        position = EventPosition.from_event(record)
        if position <= self.position:
            return []
        is_after_restore = position.index < self.position.index
        self.position = position
        return [*self._older_gaps, record] if is_after_restore else [record]

    async def _follow(self) -> AsyncGenerator[AuditEvent | EventGap]:
        """Yield all records from `position` on, and some earlier ones."""
        while True:
            before = self.position
            request = ReadEventsRequest(limit=AT_ONCE, since_ms=before.at_ms, follow=True)
            is_complete = False
            async with aclosing(self._read(request)) as records:
                async for record in records:
                    if isinstance(record, AuditEvent) and not is_complete:
                        first = EventPosition.from_event(record)
                        if first > before:
                            break
                        is_complete = True
                    yield record
                else:
                    return
            async with aclosing(self._catch_up(first.at_ms + 1)) as records:
                async for record in records:
                    yield record
            if self.position == before:  # a node that lacks the event has answered
                await asyncio.sleep(RECONNECT_S)

    async def _catch_up(self, until_ms: int) -> AsyncGenerator[AuditEvent | EventGap]:
        """Yield all records from `position` up to a time, in periods that are short enough for one answer."""
        read_until_ms = self.position.at_ms
        ends_ms = [until_ms]  # of the periods that are left, the next one last
        while ends_ms:
            request = ReadEventsRequest(limit=AT_ONCE, since_ms=self.position.at_ms, until_ms=ends_ms[-1])
            records = [record async for record in self._read(request)]
            events = [record for record in records if isinstance(record, AuditEvent)]
            if len(events) >= AT_ONCE and EventPosition.from_event(events[0]) > self.position:
                middle_ms = (read_until_ms + ends_ms[-1]) // 2
                if middle_ms > read_until_ms:
                    ends_ms.append(middle_ms)
                    continue
                # One millisecond has more events than an answer can hold.
                yield EventGap(from_index=min(self.position.index + 1, events[0].index), to_index=events[0].index)
            for record in records:
                yield record
            read_until_ms = ends_ms.pop()

    async def _read(self, request: ReadEventsRequest) -> AsyncGenerator[AuditEvent | EventGap]:
        self._older_gaps = []
        async with aclosing(self._client.read_events(request)) as responses:
            async for response in responses:
                self._has_answer = True
                for gap in response.gaps:
                    yield gap
                for event in response.events:
                    yield event
