"""Reads the audit trail from a given position, without skipping any event."""

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol, Self

import msgspec

from watchword.v1.events_pb2 import AuditEvent, EventGap, ReadEventsRequest, ReadEventsResponse

AT_ONCE = 10_000  # the maximum number of events in a node's answer


class Events(Protocol):
    """The method of `watchword.client.Client` that is used here."""

    def read_events(self, request: ReadEventsRequest) -> AsyncGenerator[ReadEventsResponse, None]: ...


@dataclass(frozen=True, slots=True, order=True)
class Place:
    """An event's position in the audit trail. It is ordered by time first, since indexes repeat after a restore."""

    at_ms: int
    index: int = 0
    number: int = 0

    @classmethod
    def from_event(cls, event: AuditEvent) -> Self:
        return cls(event.at_ms, event.index, event.number)

    @classmethod
    def load(cls, path: Path) -> Self | None:
        """Read a checkpoint. Returns None if there is no file. Raises ValueError or OSError if it can't be used."""
        try:
            return cls(**msgspec.json.decode(path.read_bytes(), type=dict[str, int]))
        except FileNotFoundError:
            return None
        except TypeError as error:
            raise ValueError("fields are missing, or unknown") from error

    def store(self, path: Path) -> None:
        """Save this position to a file atomically. Raises OSError."""
        beside = path.with_name(f".{path.name}")
        beside.write_bytes(msgspec.json.encode(self))
        beside.replace(path)


class Trail:
    """Reads the events after `place`, and advances `place` with each event."""

    def __init__(self, client: Events, place: Place) -> None:
        self._client = client
        self.place = place

    async def events(self, now_ms: int) -> AsyncIterator[AuditEvent | EventGap]:
        """Yield the events up to `now_ms`, and then each new event, until the node stops.

        A node returns only the latest events of a period, so a period with too many events is split.
        """
        since_ms = self.place.at_ms
        width_ms = max(1, now_ms - self.place.at_ms)
        while since_ms < now_ms:
            request = ReadEventsRequest(limit=AT_ONCE, since_ms=since_ms, until_ms=since_ms + width_ms)
            found = [each async for each in self._read(request)]
            if len(found) >= AT_ONCE and width_ms > 1:
                width_ms //= 2
                continue
            for event in filter(self._is_new, found):
                yield event
            since_ms = since_ms + width_ms
            width_ms = 2 * width_ms
        async for event in self._read(ReadEventsRequest(limit=AT_ONCE, since_ms=since_ms, follow=True)):
            if self._is_new(event):
                yield event

    def _is_new(self, each: AuditEvent | EventGap) -> bool:
        """Whether an event or gap comes after `place`. A new event advances `place`."""
        if isinstance(each, EventGap):
            return each.to_index > self.place.index
        place = Place.from_event(each)
        is_new = place > self.place
        self.place = max(place, self.place)
        return is_new

    async def _read(self, request: ReadEventsRequest) -> AsyncIterator[AuditEvent | EventGap]:
        async with aclosing(self._client.read_events(request)) as responses:
            async for response in responses:
                for gap in response.gaps:
                    yield gap
                for event in response.events:
                    yield event
