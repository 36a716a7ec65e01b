"""Searches the audit trails of several nodes as one. A node lacks what happened before it joined."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field
from typing import Final

from tools.session import Session
from tools.times import moment
from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.v1.events_pb2 import AuditEvent, EventGap, ReadEventsRequest

Period = tuple[int, int]  # its beginning and its end; 0 is an open end
EventKey = tuple[int, int, int, str]
PART_EVENTS: Final = 10_000  # the most that a node returns for one request
_NEVER_MS: Final = 1 << 62


@dataclass(slots=True)
class Found:
    """The answer to a search. `missing` is None if the answer names only `gaps`."""

    events: list[AuditEvent] = field(default_factory=list)
    gaps: list[EventGap] = field(default_factory=list)
    missing: list[Period] | None = None
    warnings: list[str] = field(default_factory=list)
    edges: set[int] = field(default_factory=set)  # the ends of one node's missing periods, before they were joined


Read = Callable[[Client, ReadEventsRequest], Awaitable[Found]]


def key_of(event: AuditEvent) -> EventKey:
    """Identifies an event on all nodes and in the backups, and sorts events by time."""
    return event.at_ms, event.index, event.number, event.request_id


async def read_from_node(client: Client, request: ReadEventsRequest) -> Found:
    found = Found()
    async for response in client.read_events(request):
        found.events += response.events
        found.gaps += response.gaps
        if response.HasField("missing"):
            found.missing = merge_periods((each.since_ms, each.until_ms) for each in response.missing.periods)
            found.edges = {at_ms for each in response.missing.periods for at_ms in (each.since_ms, each.until_ms)}
    return found


async def read_from_site(session: Session, client: Client, request: ReadEventsRequest) -> Found:
    """Ask one node. If it may lack something, add what the others have."""
    first = await read_from_node(client, request)
    if not first.missing:
        return first

    async def ask(endpoint: str) -> Found:
        with suppress(WatchwordError):
            async with session.client(endpoint=endpoint, timeout_s=0.1) as other:  # don't wait for a node to return
                return await read_from_node(other, request)
        return Found()

    return merge_answers([first, *await asyncio.gather(*map(ask, session.profile().endpoints))], request.limit)


async def read_in_parts(read: Read, client: Client, request: ReadEventsRequest) -> AsyncIterator[Found]:
    """All events that match, oldest first. A period with too many events for one answer is divided."""
    periods = [(request.since_ms, request.until_ms)]
    request = copy(request)
    request.limit = PART_EVENTS
    while periods:
        request.since_ms, request.until_ms = since_ms, until_ms = periods.pop()
        found = await read(client, request)
        found.events.sort(key=key_of)
        if len(found.events) < PART_EVENTS:
            yield found
        elif until_ms == since_ms + 1:
            yield Found(found.events, missing=[(since_ms, until_ms)])
        else:
            cut_ms = max(since_ms + 1, found.events[PART_EVENTS // 10 + 1].at_ms)
            periods += [(cut_ms, until_ms), (since_ms, cut_ms)]


def merge_answers(answers: Sequence[Found], limit: int) -> Found:
    """The latest events of all answers, and the periods that all of them lack."""
    events = {key_of(e): e for each in reversed(answers) for e in each.events}
    missing = [(0, _NEVER_MS)]
    for periods in (each.missing for each in answers if each.missing is not None):
        common = {(max(a[0], b[0]), min(a[1], b[1] or _NEVER_MS)) for a in missing for b in periods}
        missing = sorted(each for each in common if each[0] <= each[1])
    return Found(
        [events[key] for key in sorted(events)][-limit:],
        answers[0].gaps if missing else [],
        merge_periods(missing),
    )


def merge_periods(periods: Iterable[Period]) -> list[Period]:
    """The same times in periods that don't overlap, oldest first."""
    found: list[Period] = []
    for since_ms, until_ms in sorted((each[0], each[1] or _NEVER_MS) for each in periods):
        if found and since_ms <= found[-1][1]:
            found[-1] = (found[-1][0], max(found[-1][1], until_ms))
        else:
            found.append((since_ms, until_ms))
    return [(since_ms, until_ms % _NEVER_MS) for since_ms, until_ms in found]


def missing_line(period: Period) -> str:
    return f"events may be missing{describe_period(period)}"


def describe_period(period: Period) -> str:
    """The period as the end of a sentence, with a space before it. It is empty if both ends are open."""
    since, until = map(moment, period)
    if since:
        return f" from {since} to {until}" if until else f" since {since}"
    return f" before {until}" if until else ""


def missing_document(period: Period) -> dict[str, int | None]:
    return {"since_ms": period[0] or None, "until_ms": period[1] or None}
