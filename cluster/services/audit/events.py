"""The Events service: a node's audit trail with the names of users, for operators and auditors."""

import asyncio
import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import aclosing
from itertools import accumulate
from typing import Any, Final

from grpc import aio

from cluster.services import limits
from cluster.services.audit.event_source import (
    PSEUDONYM_MARK,
    USERS_FIELD,
    Change,
    EventBatch,
    EventRecord,
    EventSource,
    Missing,
    SourceClosed,
    Wanted,
)
from cluster.services.core import fields
from cluster.services.core.followed_streams import StaleCause, require_current
from cluster.services.core.gate import current_caller
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.state.core.event_kinds import EVENT_KINDS
from cluster.state.core.names import STAFF_USER
from cluster.state.core.pseudonyms import PSEUDONYM_BYTES
from watchword.v1 import authentication_pb2, events_pb2, events_pb2_grpc

type Context = aio.ServicerContext[Any, Any]

DECISION_PREFIX: Final = "DECISION_"
REASON_PREFIX: Final = "REASON_"
GAPS_MAX: Final = 20
EVENT_KINDS_KNOWN: Final = frozenset(EVENT_KINDS)
_PSEUDONYM: Final = re.compile(rf"[0-9a-f]{{{2 * PSEUDONYM_BYTES}}}")


class EventsService(events_pb2_grpc.EventsServicer):
    """Implements Events. `pseudonym` maps a user name to its pseudonym in the trail; `node` is this node's name."""

    def __init__(
        self,
        source: EventSource,
        pseudonym: Callable[[str], str],
        stale_cause: StaleCause = lambda: None,
        *,
        node: str = "",
        write_s: float = limits.DOWNLOAD_WRITE_S_MAX,
    ) -> None:
        self._source = source
        self._pseudonym = pseudonym
        self._stale_cause = stale_cause
        self._node = node
        self._write_s = write_s

    async def Read(  # type: ignore[override]  # noqa: N802 - named as in the contract; it writes its responses itself
        self, request: events_pb2.ReadEventsRequest, context: Context
    ) -> None:
        if request.files:
            await self._send_files(context)
            return
        wanted = wanted_events(request, self._pseudonym)
        limit = fields.check_range("limit", request.limit or limits.EVENTS_DEFAULT, 1, limits.EVENTS_MAX)
        if request.follow or await self._may_lack_end_of_period(wanted):
            require_current(self._stale_cause)
        caller = current_caller()
        batches = self._source.read(wanted, limit=0 if request.only_new else limit, follow=request.follow)
        try:
            async with aclosing(batches):
                async for batch in batches:
                    # If the client's role was revoked, the stream ends, even while there are no events.
                    caller.authorize()
                    await self._send(batch, context)
                    if request.follow:
                        await self._end_if_stale(request, context)
        except SourceClosed:
            advice = "continue at another node, with the last index as after_index"
            raise CallError(ErrorKind.STOPPING, advice=advice) from None

    async def _may_lack_end_of_period(self, wanted: Wanted) -> bool:
        """Whether the answer may lack the period's last events without saying so. A reader would then skip them."""
        if not wanted.until_ms or wanted.whole_history or self._stale_cause() is None:
            return False
        later = [batch async for batch in self._source.read(Wanted(since_ms=wanted.until_ms), limit=1, follow=False)]
        return not any(batch.events for batch in later)

    async def _end_if_stale(self, request: events_pb2.ReadEventsRequest, context: Context) -> None:
        try:
            require_current(self._stale_cause)
        except CallError:
            if request.only_new:
                # Clients repeat a call that has had no message. That would skip the events since this node fell behind.
                await self._write(context, events_pb2.ReadEventsResponse())
            raise

    async def _send_files(self, context: Context) -> None:
        async with aclosing(self._source.files()) as parts:
            async for offset, data in parts:
                current_caller().authorize()
                await self._write(context, events_pb2.ReadEventsResponse(file_offset=offset, file_data=data))

    async def _send(self, batch: EventBatch, context: Context) -> None:
        if batch.missing is not None:
            periods = [
                events_pb2.MissingPeriod(since_ms=e.since_ms, until_ms=e.until_ms) for e in limit_gaps(batch.missing)
            ]
            missing = events_pb2.MissingPeriods(periods=periods)
            await self._write(context, events_pb2.ReadEventsResponse(missing=missing))
        gaps = [events_pb2.EventGap(from_index=gap.from_index, to_index=gap.to_index) for gap in batch.gaps]
        if gaps:
            await self._write(context, events_pb2.ReadEventsResponse(gaps=gaps))
        for start in range(0, len(batch.events), limits.EVENTS_PER_MESSAGE_MAX):
            part = batch.events[start : start + limits.EVENTS_PER_MESSAGE_MAX]
            names = await self._source.names(pseudonyms_in(part))
            messages = [event_message(event, names, self._node) for event in part]
            while messages:
                count = count_fitting(messages)
                await self._write(context, events_pb2.ReadEventsResponse(events=messages[:count]))
                messages = messages[count:]

    async def _write(self, context: Context, response: events_pb2.ReadEventsResponse) -> None:
        try:
            async with asyncio.timeout(self._write_s):
                await context.write(response)
        except TimeoutError:
            raise CallError(ErrorKind.ANSWERS_NOT_READ) from None


def wanted_events(request: events_pb2.ReadEventsRequest, pseudonym: Callable[[str], str]) -> Wanted:
    """The filter of a request. Raises CallError (INVALID_ARGUMENT)."""
    own = request.pseudonym
    if request.user_id:
        own = pseudonym(fields.user_id(request.user_id))
        if request.pseudonym and request.pseudonym != own:
            raise invalid("pseudonym", "must be that of user_id, or empty")
    if len(request.kinds) > limits.EVENT_KINDS_MAX:
        raise invalid("kinds", f"must be at most {limits.EVENT_KINDS_MAX}")
    if not EVENT_KINDS_KNOWN.issuperset(request.kinds):
        raise invalid("kinds", f"must be of {', '.join(EVENT_KINDS)}")
    if own and not _PSEUDONYM.fullmatch(own):
        raise invalid(
            "pseudonym",
            f"must be {2 * PSEUDONYM_BYTES} hexadecimal digits, as `watchword events search --json` shows them",
        )
    if request.since_ms < 0 or request.until_ms < 0:
        raise invalid("since_ms" if request.since_ms < 0 else "until_ms", "must not be negative")
    return Wanted(
        pseudonym=own,
        kinds=frozenset(request.kinds),
        decision=choice("decision", authentication_pb2.Decision, request.decision, DECISION_PREFIX),
        reason=choice("reason", authentication_pb2.Reason, request.reason, REASON_PREFIX),
        token_id=_text(request, "token_id"),
        client=client_wanted(_text(request, "client"), pseudonym),
        application=_text(request, "application"),
        request_id=_text(request, "by_request_id"),
        subject=_text(request, "subject"),
        since_ms=request.since_ms,
        until_ms=request.until_ms,
        after_index=request.after_index,
        address=_text(request, "address"),
        whole_history=request.whole_history,
    )


def limit_gaps(missing: Sequence[Missing]) -> list[Missing]:
    """At most GAPS_MAX periods, newest first. The last one includes any further gaps."""
    found = sorted(set(missing), key=lambda each: (not each.until_ms, each.until_ms, each), reverse=True)
    if len(rest := found[GAPS_MAX - 1 :]) > 1:
        found[GAPS_MAX - 1 :] = [rest[0]._replace(since_ms=min(each.since_ms for each in rest), old_side=False)]
    return found


def client_wanted(client: str, pseudonym: Callable[[str], str]) -> str:
    """Convert a caller to the trail's form: `vpn` to `client/vpn`, and the name in `person/anna` to a pseudonym."""
    if client.startswith(STAFF_USER):
        return STAFF_USER + pseudonym(fields.user_id(client.removeprefix(STAFF_USER)))
    return client if not client or "/" in client else f"client/{client}"


def user_in(client: str) -> str:
    """Return the pseudonym of the console user who made the call, or an empty string for a certificate."""
    return client.removeprefix(STAFF_USER) if client.startswith(STAFF_USER) else ""


def count_fitting(messages: Sequence[events_pb2.AuditEvent]) -> int:
    """How many of these events fit into one response. Those with old and new values can have several kilobytes."""
    sizes = accumulate(each.ByteSize() for each in messages)
    return max(1, sum(size <= limits.MESSAGE_SENT_BYTES_MAX // 2 for size in sizes))


def pseudonyms_in(events: Iterable[EventRecord]) -> frozenset[str]:
    """The users whom these events name."""
    found = set[str]()
    for event in events:
        found.update((event.pseudonym, user_in(event.client)))
        for change in event.changes:
            if change.field == USERS_FIELD:
                ends = (each.rpartition(PSEUDONYM_MARK)[2] for each in (*change.old, *change.new))
                found.update(filter(_PSEUDONYM.fullmatch, ends))
    return frozenset(found - {""})


def _change_message(change: Change, names: dict[str, str]) -> events_pb2.ValueChange:
    def resolve_pseudonym(text: str) -> str:
        prefix, _, pseudonym = text.rpartition(PSEUDONYM_MARK)
        return prefix + names[pseudonym] if change.field == USERS_FIELD and pseudonym in names else text

    return events_pb2.ValueChange(
        field=change.field,
        old=map(resolve_pseudonym, change.old),
        new=map(resolve_pseudonym, change.new),
        unchanged=change.unchanged,
        omitted=change.omitted,
    )


def client_shown(client: str, names: dict[str, str]) -> str:
    """Return the caller for display, with a console user's name instead of the pseudonym if it is still known."""
    details = user_in(client)
    return STAFF_USER + names.get(details, details) if details else client


def _text(request: events_pb2.ReadEventsRequest, field: str) -> str:
    return fields.check_max_bytes(field, getattr(request, field), limits.EVENT_TEXT_BYTES_MAX)


def choice(field: str, choices: Any, value: int, prefix: str) -> str:
    """The value of an enumeration as the audit trail spells it; empty if it is unspecified."""
    if value not in choices.values():
        raise invalid(field, f"must be one of {', '.join(choices.keys())}")
    return "" if value == 0 else str(choices.Name(value)).removeprefix(prefix)


def event_message(event: EventRecord, names: dict[str, str], node: str) -> events_pb2.AuditEvent:
    decisions = authentication_pb2.Decision
    reasons = authentication_pb2.Reason
    return events_pb2.AuditEvent(
        index=event.index,
        at_ms=event.at_ms,
        kind=event.kind,
        decision=enum_number(decisions, DECISION_PREFIX, event.decision),
        reason=enum_number(reasons, REASON_PREFIX, event.reason),
        user_id=names.get(event.pseudonym, ""),
        pseudonym=event.pseudonym,
        subject=event.subject,
        token_id=event.token_id,
        client=client_shown(event.client, names),
        application=event.application,
        request_id=event.request_id,
        number=event.number,
        of=event.of,
        address=event.address,
        changed=event.changed,
        rule=event.rule,
        revision=event.revision,
        count=event.count,
        changes=[_change_message(each, names) for each in event.changes],
        by_user=event.by_user,
        node=node,
        chain=event.chain,
    )


def enum_number(choices: Any, prefix: str, name: str) -> Any:
    """The number of an enumeration's name; 0 for an empty name, and for a name that only newer nodes know."""
    return choices.Value(prefix + name) if name and prefix + name in choices.keys() else 0  # noqa: SIM118 - no mapping
