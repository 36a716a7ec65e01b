"""Searches the audit trails of several nodes as one. A node lacks what happened before it joined."""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from tools.session import Session
from tools.times import moment
from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.v1.events_pb2 import AuditEvent, EventGap, ReadEventsRequest

Period = tuple[int, int]  # its beginning and its end; 0 is an open end
_NEVER_MS: Final = 1 << 62


@dataclass(slots=True)
class Found:
    """The answer to a search. `missing` is None from a node before release 0.5.0, which names only `gaps`."""

    events: list[AuditEvent] = field(default_factory=list)
    gaps: list[EventGap] = field(default_factory=list)
    missing: list[Period] | None = None


async def of_node(client: Client, request: ReadEventsRequest) -> Found:
    found = Found()
    async for response in client.read_events(request):
        found.events += response.events
        found.gaps += response.gaps
        if response.HasField("missing"):
            found.missing = joined((each.since_ms, each.until_ms) for each in response.missing.periods)
    return found


async def of_site(session: Session, client: Client, request: ReadEventsRequest) -> Found:
    """Ask one node. If it may lack something, add what the others have."""
    first = await of_node(client, request)
    if not first.missing:
        return first

    async def ask(endpoint: str) -> Found:
        with suppress(WatchwordError):
            async with session.client(endpoint=endpoint) as other:
                return await of_node(other, request)
        return Found()

    return merged([first, *await asyncio.gather(*map(ask, session.profile().endpoints))], request.limit)


def merged(answers: Sequence[Found], limit: int) -> Found:
    """The latest events of all answers, and the periods that all of them lack."""
    events = {(e.at_ms, e.index, e.number, e.request_id): e for each in reversed(answers) for e in each.events}
    missing = [(0, _NEVER_MS)]
    for periods in (each.missing for each in answers if each.missing is not None):
        common = {(max(a[0], b[0]), min(a[1], b[1] or _NEVER_MS)) for a in missing for b in periods}
        missing = sorted(each for each in common if each[0] <= each[1])
    return Found(
        [events[key] for key in sorted(events)][-limit:],
        answers[0].gaps if missing else [],
        joined(missing),
    )


def joined(periods: Iterable[Period]) -> list[Period]:
    """The same times in periods that don't overlap, oldest first."""
    found: list[Period] = []
    for since_ms, until_ms in sorted((each[0], each[1] or _NEVER_MS) for each in periods):
        if found and since_ms <= found[-1][1]:
            found[-1] = (found[-1][0], max(found[-1][1], until_ms))
        else:
            found.append((since_ms, until_ms))
    return [(since_ms, until_ms % _NEVER_MS) for since_ms, until_ms in found]


def missing_line(period: Period) -> str:
    since, until = (moment(each) if each else "" for each in period)
    when = (
        f" from {since} to {until}"
        if since and until
        else f" since {since}"
        if since
        else f" before {until}" * bool(until)
    )
    return f"events may be missing{when}"


def missing_document(period: Period) -> dict[str, int | None]:
    return {"since_ms": period[0] or None, "until_ms": period[1] or None}
