"""Selects the answer to a search from events that arrive oldest first: from the backups, or for --trace."""

from collections.abc import Callable
from copy import copy

from cluster.node.events.lines import timestamp
from cluster.services.audit.event_source import EventRecord, Wanted
from cluster.services.audit.events import wanted_events
from cluster.services.errors import CallError
from cluster.state.core.names import STAFF_USER
from tools.audit.tracing import Trace
from tools.cluster.history import EventKey, Found, Period, Read, key_of, merge_periods, read_in_parts
from tools.progress import Progress
from watchword.client import Client
from watchword.errors import InvalidArgument
from watchword.names import stored_name
from watchword.v1.events_pb2 import AuditEvent, ReadEventsRequest


def filter_of(request: ReadEventsRequest, pseudonym: Callable[[str], str]) -> Wanted:
    """The filter that a node would use. Raises InvalidArgument where a node would refuse the request."""
    try:
        return wanted_events(request, pseudonym)
    except CallError as error:
        raise InvalidArgument(
            error.text, field=error.text.partition(":")[0], advice=error.advice, reason=error.reason
        ) from error


class Selection:
    """Keeps the latest events for a request. Give it those that match `needed`.

    A trace needs all events of the period. The request's other filters then only narrow down what it lists.
    """

    def __init__(self, request: ReadEventsRequest, *, trace: bool) -> None:
        period = ReadEventsRequest(since_ms=request.since_ms, until_ms=request.until_ms, whole_history=True)
        self.needed = period if trace else request
        self._request = request
        self._trace = Trace(request.client) if trace else None
        self._events: dict[EventKey, AuditEvent] = {}
        self._is_cut = False
        rest = copy(request)
        for name in ("user_id", "client", "decision", "reason"):
            rest.ClearField(name)
        self._rest = filter_of(rest, str)  # it names no user, so it needs no pseudonyms

    def take(self, event: AuditEvent) -> None:
        if self._trace is None or (self._trace.includes(event) and self._fits(event)):
            self._events[key_of(event)] = event
            if len(self._events) > 2 * self._request.limit:
                self._trim()

    def build_result(self, missing: list[Period]) -> Found:
        self._trim()
        warnings = self._trace.warnings() if self._trace else []
        if self._trace and self._is_cut:
            warnings.append(f"only the last {len(self._events):,} events are shown; raise --limit, or add --until")
        return Found([*self._events.values()], missing=missing, warnings=warnings)

    def _trim(self) -> None:
        self._is_cut |= len(self._events) > self._request.limit
        self._events = {key: self._events[key] for key in sorted(self._events)[-self._request.limit :]}

    def _fits(self, event: AuditEvent) -> bool:
        request = self._request
        texts = ("kind", "pseudonym", "subject", "token_id", "application", "request_id")
        record = EventRecord(event.index, timestamp(event.at_ms), **{name: getattr(event, name) for name in texts})
        return (
            (not request.user_id or stored_name(request.user_id) == event.user_id)
            and request.decision in (0, event.decision)
            and request.reason in (0, event.reason)
            and self._rest.fits(record)
            and self._rest.fits_address(event.address)
        )


async def trace_client(read: Read, client: Client, request: ReadEventsRequest) -> Found:
    """Trace the request's client through the trails of running nodes."""
    request = copy(request)
    if request.client.startswith(STAFF_USER):  # once a user is renamed, nodes show a pseudonym for the former name
        own = await read(client, ReadEventsRequest(client=request.client, limit=1, whole_history=True))
        request.client = next((each.client for each in own.events), request.client)
    selection = Selection(request, trace=True)
    missing = list[Period]()
    count = 0
    with Progress("events read") as progress:
        async for part in read_in_parts(read, client, selection.needed):
            missing += [(0, 0)] if part.missing is None else part.missing
            for event in part.events:
                selection.take(event)
            progress.count(count := count + len(part.events))
    return selection.build_result(merge_periods(missing))
