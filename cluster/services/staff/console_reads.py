"""The queries behind the console's pages. None returns all users at once or delays a sign-in: see `core.slices`."""

import asyncio
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from dataclasses import replace
from time import monotonic
from typing import Any, Final

from grpc import aio

from cluster.services import limits
from cluster.services.audit.event_source import (
    EARLIER,
    EventPage,
    EventPlace,
    EventRecord,
    Missing,
    PagedEvents,
    Wanted,
)
from cluster.services.audit.events import client_shown, count_fitting, pseudonyms_in
from cluster.services.core import fields
from cluster.services.core.deadline import budget_s
from cluster.services.core.gate import current_caller
from cluster.services.core.paging import decode_page_token, encode_page_token
from cluster.services.core.slices import run_in_slices
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.owned import listing as owned_listing
from cluster.services.problems.listing import Listing
from cluster.services.rules import exemptions, policies, population, traits
from cluster.services.rules.exemption_causes import RISKS
from cluster.services.staff import exemption_report, helpdesk_scope, history, overview, reports
from cluster.services.staff.groups import GROUP_NAME_BYTES_MAX
from cluster.services.staff.user_index import NO_PIN, STATES, Found, UserIndex, build_search, signed_in_ms
from cluster.services.views import group_messages
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core.owned_names import is_owned
from cluster.state.core.records import Role
from cluster.state.tokens import reads as token_reads
from cluster.state.users.owned_users import count_site_users
from cluster.state.users.reads import get_details
from watchword.health import for_dashboard
from watchword.v1 import console_pb2 as messages
from watchword.v1 import console_pb2_grpc

# ruff: noqa: ARG002, N802 - methods have names and arguments as in the contract

type Context = aio.ServicerContext[Any, Any]

KEPT_UP_S: Final = 10.0
PAUSE_S: Final = 0.002  # after each slice of background work
COUNTED_WITHIN_S: Final = 1.0  # after this, the page is returned without the counts of users
PAGE_S: Final = 2.0  # the time limit for reading the audit trail; the next page continues from there
USES_S: Final = 5.0  # the same for counting the uses of exemptions
SEARCH_S: Final = 0.7  # the same for the lists of sign-ins and changes, whose pages say how far they got
ROW_TOKEN_CHARACTERS_MAX: Final = 4_096
FOLLOW_S: Final = 20.0
FOLLOW_AGAIN_S: Final = 0.5


class ConsoleReads(console_pb2_grpc.ConsoleServicer):
    def __init__(
        self, gateway: StateGateway, problems: Callable[[], Listing], trail: PagedEvents, wall_ms: Callable[[], int]
    ) -> None:
        self._gateway = gateway
        self._problems = problems
        self._trail = trail
        self._wall_ms = wall_ms
        self._index = UserIndex()
        self._hours = overview.Hours()
        self._refreshing: asyncio.Task[None] | None = None
        self._waiting = 0  # calls that wait for the index

    async def keep_up(self) -> None:
        """Keep the indexes up to date while the cluster has a console, so that no search has to wait for them.

        The first run takes several seconds with 100,000 users, mostly in pauses.
        """
        while True:
            if has_console(self._gateway.state):
                await asyncio.wait({self._begin_reading()})  # ignores errors: the next call retries
                await run_in_slices(self._hours.refresh(self._gateway.state, self._wall_ms()), pause_s=self._pause_s)
                await self._trail.update_index()
            await asyncio.sleep(KEPT_UP_S)

    def _begin_reading(self) -> asyncio.Task[None]:
        """Start indexing the users that have changed, unless that is already in progress."""
        if self._refreshing is None or self._refreshing.done():
            work = self._index.refresh(self._gateway.state)
            self._refreshing = asyncio.ensure_future(run_in_slices(work, pause_s=self._pause_s))
        return self._refreshing

    def _pause_s(self) -> float:
        return 0.0 if self._waiting else PAUSE_S

    async def _refresh(self) -> None:
        """Update the index. The work continues if the caller gives up, so that the next caller finds it done."""
        self._waiting += 1
        try:
            if self._refreshing is not None and not self._refreshing.done():
                await asyncio.shield(self._refreshing)  # it indexes an earlier state
            await asyncio.shield(self._begin_reading())
        finally:
            self._waiting -= 1

    async def samples(self, apart: set[bytes]) -> traits.Samples:
        """Return users who stand for all users in a dry run of access rules."""
        if not has_console(self._gateway.state):  # then the index is not kept up, and building it would take longer
            return traits.everyone(self._gateway.state, apart)
        await self._refresh()
        return self._index.samples(apart)

    async def FindPeople(self, request: messages.FindPeopleRequest, context: Context) -> messages.FindPeopleResponse:
        if not set(request.states) <= set(STATES):
            raise invalid("states", "must be values defined in watchword.v1")
        text = fields.check_max_bytes("text", request.text, limits.USER_ID_BYTES_MAX)
        group = fields.check_max_bytes("group", request.group, GROUP_NAME_BYTES_MAX)
        source = fields.check_max_bytes("group_source", request.group_source, limits.USER_TEXT_BYTES_MAX)
        search = build_search(text, group, request.states, source)
        limit = _page_size(request.page_size, 50)
        after = decode_page_token(request.page_token)
        await self._refresh()
        state = self._gateway.state
        now_ms = self._wall_ms()
        if is_owned(text):
            found = await run_in_slices(owned_listing.find_users(state, request, after, limit))
        else:
            found = await run_in_slices(self._index.find(state, search, after, limit, now_ms))
        if not found.total and not group and not request.states:
            token = token_reads.find_token(state, "".join(text.split()))
            found = Found((token.user_id,), True, 1) if token is not None and token.user_id else found
        users = await run_in_slices(self._describe_users(state, found.user_ids, now_ms))
        following = "" if found.is_last else encode_page_token(found.user_ids[-1])
        return messages.FindPeopleResponse(people=users, next_page_token=following, total=found.total)

    def _describe_users(
        self, state: State, user_ids: tuple[str, ...], now_ms: int
    ) -> Generator[None, None, list[messages.FoundPerson]]:
        users = []
        for user_id in user_ids:
            details = get_details(state, user_id)
            users.append(
                messages.FoundPerson(
                    user_id=user_id,
                    display_name=details.display_name,
                    mail=details.mail,
                    phone=details.phone,
                    group=details.group,
                    groups=group_messages(state, user_id),
                    states=map(messages.PersonState.ValueType, self._index.states_of(state, user_id, now_ms)),
                    signed_in_ms=signed_in_ms(state, user_id.encode()),
                )
            )
            yield
        return users

    async def GetOverview(self, request: messages.GetOverviewRequest, context: Context) -> messages.GetOverviewResponse:
        """Return the overview. Just after a node starts, it may lack the counts of users, which take seconds."""
        known = messages.GetOverviewResponse()
        applications = history.applications_in(request.applications)
        with suppress(TimeoutError):
            await asyncio.wait_for(self._refresh(), COUNTED_WITHIN_S)
            known = await self._count()
        state = self._gateway.state
        found = for_dashboard((await run_in_slices(self._problems())).problems)
        now_ms = self._wall_ms()
        answer = await run_in_slices(self._hours.figures(state, request.since_ms, now_ms, applications))
        answer.problems.extend(found)
        is_own = helpdesk_scope.make_own_user_test(state, current_caller().identity)
        reported, answer.fraud_report_count = await run_in_slices(overview.fraud_reports(state, now_ms, is_own))
        answer.fraud_reports.extend(reported)
        answer.MergeFrom(known)
        return answer

    async def _count(self) -> messages.GetOverviewResponse:
        """Count users in each state."""
        state = self._gateway.state
        counts = await run_in_slices(self._index.count(state, self._wall_ms()))
        states = [
            messages.StateCount(state=messages.PersonState.ValueType(each), count=counts[each])
            for each in STATES
            if counts[each] or each != NO_PIN  # irrelevant if PINs are not required
        ]
        return messages.GetOverviewResponse(people=count_site_users(state), states=states)

    # The audit trail

    async def ListSignIns(self, request: messages.ListSignInsRequest, context: Context) -> messages.ListSignInsResponse:
        search = history.sign_ins_wanted(self._gateway.state, request)
        is_own = helpdesk_scope.make_own_user_test(self._gateway.state, current_caller().identity)
        if is_own and request.user_id and not is_own(fields.user_id(request.user_id)):
            raise CallError(ErrorKind.OUTSIDE_SCOPE)
        limit = _page_size(request.page_size, 100)
        before = _place(request.page_token)
        within_s = min(FOLLOW_S, budget_s(context.time_remaining)) if request.after_index else 0.0
        until = monotonic() + within_s
        page = await self._sign_ins(search, before, limit, is_own)
        while not page.events and monotonic() + FOLLOW_AGAIN_S < until:
            await asyncio.sleep(FOLLOW_AGAIN_S)
            page = await self._sign_ins(search, before, limit, is_own)
        names = await self._names(page.events)
        older = page.older if not request.after_index else None
        return messages.ListSignInsResponse(
            sign_ins=await run_in_slices(history.sign_in_rows(self._gateway.state, page.events, names)),
            next_page_token=_token(older),
            newest_index=max(page.newest_index, request.after_index),
            coverage=history.coverage(page),
        )

    async def _sign_ins(
        self, search: Wanted, before: EventPlace | None, limit: int, is_own: helpdesk_scope.IsOwn | None
    ) -> EventPage:
        until = monotonic() + SEARCH_S
        events = list[EventRecord]()
        missing = list[Missing]()
        newest = 0
        while True:
            page = await self._trail.page(search, before, limit, max(0.0, until - monotonic()))
            found = await run_in_slices(history.sign_ins_among(self._gateway.state, page.events, search.method))
            events += (
                await run_in_slices(history.select_own_events(found, await self._names(found), is_own))
                if is_own
                else found
            )
            missing += page.missing
            before = page.older
            newest = newest or page.newest_index
            if len(events) > limit:
                last = events[limit - 1]
                return EventPage(events[:limit], last.place, newest, missing, last.at_ms)
            if before is None or len(events) == limit or monotonic() >= until:
                return EventPage(events, before, newest, missing, page.older_ms)

    async def ListChanges(self, request: messages.ListChangesRequest, context: Context) -> messages.ListChangesResponse:
        search = history.changes_wanted(self._gateway.state, request)
        page = await self._trail.page(search, _place(request.page_token), _page_size(request.page_size, 100), SEARCH_S)
        if not request.user_id and not request.by:
            page = replace(page, events=owned_listing.without_owners_changes(self._gateway.state, page.events))
        rows = await run_in_slices(history.change_rows(page.events, await self._names(page.events)))
        if (count := count_fitting(rows)) < len(rows):
            last = page.events[count - 1]
            rows = rows[:count]
            page = replace(page, older=last.place, older_ms=last.at_ms)
        return messages.ListChangesResponse(
            changes=rows,
            next_page_token=_token(page.older),
            coverage=history.coverage(page),
        )

    async def _names(self, events: Sequence[EventRecord]) -> dict[str, str]:
        """The names of users who exist, by pseudonym."""
        known = pseudonyms_in(events)
        if not known:
            return {}
        await self._refresh()
        state = self._gateway.state
        return {each: name for each in known if (name := self._index.name_of(state, each))}

    # Reports

    async def _build_user_report(self, report: reports.OfUsers, after: bytes, limit: int, now_ms: int) -> reports.Page:
        state = self._gateway.state
        keys = traits.users_after(state, after)
        most = reports.SCANNED_MAX
        if (selects := report.selects) is not None and has_console(state):
            await self._refresh()
            found = await run_in_slices(self._index.first_with(lambda key: selects(state, key, now_ms), after, limit))
            keys = iter(found)
            most = limit
        return await run_in_slices(reports.build_user_page(state, report, keys, limit, now_ms, most))

    async def _ways_in(
        self, state: State
    ) -> tuple[population.Sides, dict[str, dict[exemptions.Way, exemptions.Reach]]]:
        policy = policies.policy_in_effect(state, now_ms := state.position.stamp_ms)
        sides = await asyncio.to_thread(population.sides_of, policy, policy)
        samples = await self.samples(await run_in_slices(traits.find_special_users(state, state, policy.index, now_ms)))
        return sides, await run_in_slices(exemptions.examine_applications(sides, samples, now_ms))

    async def _exempt_users(
        self, request: messages.GetReportRequest, limit: int, context: Context
    ) -> messages.GetReportResponse:
        """The page token is the last row, so that a change between two pages skips nobody."""
        token = decode_page_token(request.page_token, ROW_TOKEN_CHARACTERS_MAX)
        one = request.exemption
        after = tuple(token.split("\0")) if token else ()
        columns = exemption_report.USER_COLUMNS
        if after and (len(after) != len(columns) or after[0] not in RISKS):
            raise invalid("page_token", "must be the next_page_token of the previous response")
        _, found = await self._ways_in(state := await self._gateway.read_latest_state(context))
        only = (one.application, one.cause, one.rule) if request.HasField("exemption") else ()
        rows = await asyncio.to_thread(exemption_report.user_rows, found, only, after, limit + 1)
        following = encode_page_token("\0".join(rows[limit - 1])) if rows[limit:] else ""
        named = [(*row, get_details(state, row[-1]).display_name) for row in rows[:limit]]
        return _report((*columns, "display_name"), named, following)

    async def _exemptions(
        self, request: messages.GetReportRequest, limit: int, context: Context
    ) -> messages.GetReportResponse:
        """The rows are few, but each page examines all users again."""
        if not (first := decode_page_token(request.page_token) or "0").isdecimal():
            raise invalid("page_token", "must be the next_page_token of the previous response")
        state = await self._gateway.read_latest_state(context)
        sides, found = await self._ways_in(state)
        within_s = min(USES_S, budget_s(context.time_remaining) / 2)
        uses = await exemption_report.uses_in(self._trail, request.since_ms, request.until_ms, within_s)
        rows = await asyncio.to_thread(list, exemption_report.rows_of(sides.before, found, uses))
        rows += await run_in_slices(exemption_report.credential_rows(state, self._wall_ms()))
        end = int(first) + limit
        following = encode_page_token(str(end)) if rows[end:] else ""
        page = _build_trail_report(
            exemption_report.COLUMNS, rows[int(first) : end], following, uses.page, state.position.stamp_ms
        )
        shown = [tuple(row.cells[:3]) for row in page.rows]
        named = await asyncio.to_thread(exemption_report.named_users, found, shown)
        for row, user_ids in zip(page.rows, named, strict=True):
            row.user_ids.extend(user_ids)
        return page

    async def GetReport(self, request: messages.GetReportRequest, context: Context) -> messages.GetReportResponse:
        limit = _page_size(request.page_size, 100)
        state = self._gateway.state
        now_ms = self._wall_ms()
        if request.since_ms < 0 or request.until_ms < 0:
            raise invalid("since_ms" if request.since_ms < 0 else "until_ms", "must not be negative")
        if request.kind == messages.REPORT_KIND_STAFF:
            if current_caller().is_api_key:
                raise CallError(ErrorKind.NOT_WITH_KEY)
            rows = await run_in_slices(reports.list_staff_rows(state, now_ms))
            return _report(reports.STAFF_COLUMNS, rows)
        if request.kind == messages.REPORT_KIND_EXEMPTIONS:
            return await self._exemptions(request, limit, context)
        if request.kind == messages.REPORT_KIND_EXEMPT_USERS:
            return await self._exempt_users(request, limit, context)
        if (of_users := reports.OF_USERS.get(request.kind)) is not None:
            page = await self._build_user_report(
                of_users, decode_page_token(request.page_token).encode(), limit, now_ms
            )
            return _report(of_users.columns, page.rows, "" if page.after is None else encode_page_token(page.after))
        if (of_events := reports.OF_EVENTS.get(request.kind)) is None:
            raise invalid("kind", "must be one of the values defined in watchword.v1")
        search = Wanted(kinds=of_events.kinds, since_ms=request.since_ms, until_ms=request.until_ms)
        found = await self._trail.page(search, _place(request.page_token), limit, PAGE_S)
        names = await self._names(found.events)
        rows = [
            of_events.row(event, names.get(event.pseudonym, f"~{event.pseudonym}"), client_shown(event.client, names))
            for event in found.events
        ]
        columns = of_events.columns
        if "user" in columns:
            columns = (*columns, "display_name")
            rows = [(*row, get_details(state, row[1]).display_name) for row in rows if not is_owned(row[1])]
        return _build_trail_report(columns, rows, _token(found.older), found, now_ms)


def has_console(state: State) -> bool:
    """Whether a certificate with the role `console` exists."""
    clients = (state.read(ROLES, key) for key in state.keys(ROLES))
    return any(each is not None and Role.CONSOLE in each.roles and not each.revoked_ms for each in clients)


def _page_size(asked: int, default: int) -> int:
    return fields.check_range("page_size", asked or default, 1, limits.PAGE_SIZE_MAX)


def _build_trail_report(
    columns: reports.Cells, rows: list[reports.Cells], token: str, page: EventPage, now_ms: int
) -> messages.GetReportResponse:
    answer = _report(columns, rows, token)
    answer.complete_since_ms = max((gap.until_ms or now_ms for gap in page.missing), default=0)
    answer.coverage.CopyFrom(history.coverage(page))
    return answer


def _report(columns: reports.Cells, rows: list[reports.Cells], token: str = "") -> messages.GetReportResponse:
    return messages.GetReportResponse(
        columns=columns,
        rows=[messages.ReportRow(cells=cells) for cells in rows],
        next_page_token=token,
    )


def _token(place: EventPlace | None) -> str:
    return "" if place is None else encode_page_token(f"{place.entry} {place.number} {place.earlier}".rstrip())


def _place(token: str) -> EventPlace | None:
    """Decode a page token into a position in the audit trail. Raises CallError (INVALID_ARGUMENT)."""
    if not token:
        return None
    entry, _, rest = decode_page_token(token).partition(" ")
    number, _, earlier = rest.partition(" ")
    if not (entry.isdecimal() and number.isdecimal()) or (earlier and not EARLIER.fullmatch(earlier)):
        raise invalid("page_token", "must be the next_page_token of the previous response")
    return EventPlace(int(entry), int(number), earlier)
