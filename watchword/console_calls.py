"""The client's calls for the helpdesk's console, and for reports."""

import asyncio
import copy
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final, Self, TypeVar

import grpc.aio

from watchword import errors
from watchword.access import AccessContext
from watchword.calls import Calls, Stubs
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import console_pb2 as console
from watchword.verification import describe_client, text

EXEMPTIONS_S: Final = 20.0  # that report examines every user
OTHER_NODE_S: Final = 1.0
OTHER_REPORT_S: Final = 5.0  # a node may read for two seconds, and a command has yet to connect to it
PAGE_ROWS: Final = 100  # unless the request has a size
_Search = console.ListSignInsRequest | console.ListChangesRequest | console.GetReportRequest
_AnyPage = console.ListSignInsResponse | console.ListChangesResponse | console.GetReportResponse
_Page = TypeVar("_Page", console.ListSignInsResponse, console.ListChangesResponse, console.GetReportResponse)


class ConsoleCalls(Calls):
    """A part of `watchword.client.Client`.

    With a certificate of the role `console`, sign a user in, and make all other calls on behalf of that user:

    signed_in = await client.sign_in_staff("bob", passcode="123456")
    user = client.with_session(signed_in.session)
    await person.unlock_user("alice")
    """

    async def sign_in_staff(
        self,
        user_id: str = "",
        *,
        passcode: str = "",
        passkey: str = "",
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        account_name: str = "",
        directory_id: str = "",
        request_id: str | None = None,
    ) -> console.StaffSignInResponse:
        """Open a console session. It is valid only if `decision` is DECISION_ACCEPT."""
        request = console.StaffSignInRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            account_name=text("account_name", account_name),
            directory_id=text("directory_id", directory_id),
        )
        if passkey:
            request.passkey = text("passkey", passkey)
        else:
            request.passcode = text("passcode", passcode)
        describe_client(request.client, application, address, access)
        return await self._call(lambda stubs: stubs.console.SignIn, request)

    async def set_user_role(
        self,
        user_id: str,
        role: administration.Role.ValueType,
        *,
        scope: Sequence[str] = (),
        request_id: str | None = None,
    ) -> None:
        """Grant a user a console role, or revoke it with ROLE_UNSPECIFIED. Requires an operator's certificate.

        `scope` limits a helpdesk to the members of these groups, such as `directory:Berlin`.
        """
        request = console.SetUserRoleRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            role=role,
            scope=[text("scope", group) for group in scope],
        )
        await self._call(lambda stubs: stubs.console.SetUserRole, request)

    async def forget_user(self, user_id: str, *, request_id: str | None = None) -> None:
        """Erase a deleted user, who then can't be restored, and whom reports no longer name."""
        request = console.ForgetUserRequest(request_id=self._request_id(request_id), user_id=text("user_id", user_id))
        await self._call(lambda stubs: stubs.console.ForgetUser, request)

    async def review_fraud_report(self, user_id: str, at_ms: int, *, request_id: str | None = None) -> None:
        """Remove a user's fraud report of this time from the overview."""
        request = console.ReviewFraudReportRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), at_ms=at_ms
        )
        await self._call(lambda stubs: stubs.console.ReviewFraudReport, request)

    async def request_backup(self, *, request_id: str | None = None) -> None:
        """Make the scheduled backup due. The nodes' statuses show when it is written."""
        request = console.RequestBackupRequest(request_id=self._request_id(request_id))
        await self._call(lambda stubs: stubs.console.RequestBackup, request)

    def with_session(self, session: bytes, *, unattended: bool = False) -> Self:
        """Return a client that makes all calls in a user's session. It shares the connections, and needs no `close`.

        Set `unattended` for calls that the user did not trigger, such as those of a page that refreshes automatically.
        They don't keep the session alive.
        """
        session_client = copy.copy(self)
        unattended_metadata = (("watchword-unattended", "1"),) if unattended else ()
        session_client._acting_for = (("watchword-session-bin", session), *unattended_metadata)  # noqa: SLF001 - its own class
        return session_client

    async def find_people(self, request: console.FindPeopleRequest) -> console.FindPeopleResponse:
        return await self._call(lambda stubs: stubs.console.FindPeople, request)

    async def explain_person(self, user_id: str, *, with_bypass: bool = False) -> console.ExplainPersonResponse:
        """Return a user's sign-in problems, the most important first, and how to fix them."""
        request = console.ExplainPersonRequest(user_id=text("user_id", user_id), with_bypass=with_bypass)
        return await self._call(lambda stubs: stubs.console.ExplainPerson, request)

    async def get_overview(self, *, since_ms: int = 0, applications: Sequence[str] = ()) -> console.GetOverviewResponse:
        request = console.GetOverviewRequest(since_ms=since_ms, applications=applications)
        return await self._call(lambda stubs: stubs.console.GetOverview, request)

    async def list_sign_ins(self, request: console.ListSignInsRequest) -> console.ListSignInsResponse:
        """Return a page of sign-ins. If the node's trail has a gap there, a more complete node's page is returned."""
        page = await self._call(lambda stubs: stubs.console.ListSignIns, request)
        return await self._choose_most_complete(page, lambda stubs: stubs.console.ListSignIns, request)

    async def list_changes(self, request: console.ListChangesRequest) -> console.ListChangesResponse:
        """Return a page of changes, from the same node as `list_sign_ins` would."""
        page = await self._call(lambda stubs: stubs.console.ListChanges, request)
        return await self._choose_most_complete(page, lambda stubs: stubs.console.ListChanges, request)

    async def _choose_most_complete(self, page: _Page, method: Callable[[Stubs], Any], request: _Search) -> _Page:
        """If a page has gaps, ask all nodes once, and return the page that lacks the least time.

        If that has gaps too, and the whole result fits on one page, it also gets the rows that only other nodes have.
        """
        if not page.coverage.gaps:
            return page
        timeout_s = OTHER_REPORT_S if isinstance(request, console.GetReportRequest) else OTHER_NODE_S

        async def ask(endpoint: str, stubs: Stubs) -> _Page:
            with suppress(grpc.aio.AioRpcError, errors.OlderIncarnation):
                call = method(stubs)(request, timeout=timeout_s, metadata=self._metadata)
                other: _Page = await call
                self._incarnations.check(await call.trailing_metadata(), endpoint)
                if other.HasField("coverage") and other.coverage.newest_index >= page.coverage.needed_index:
                    return other
            return page

        others: list[Any] = await asyncio.gather(
            *(ask(endpoint, stubs) for endpoint, stubs in self._endpoints_in_order())
        )
        pages: list[_Page] = [page, *others]
        best = min(pages, key=_lacking_ms)
        if best.coverage.gaps and not request.page_token and not best.next_page_token:
            _add_missing_rows(best, pages, request.page_size or PAGE_ROWS)
        return best

    async def get_report(self, request: console.GetReportRequest) -> console.GetReportResponse:
        """Return a page of a report. One that lists events comes from the same node as in `list_sign_ins`."""
        if request.kind == console.REPORT_KIND_EXEMPTIONS:  # its rows are sums, to which no other node can add
            return await self._call(lambda stubs: stubs.console.GetReport, request, attempt_s_max=EXEMPTIONS_S)
        page = await self._call(lambda stubs: stubs.console.GetReport, request)
        return await self._choose_most_complete(page, lambda stubs: stubs.console.GetReport, request)


def _lacking_ms(page: _AnyPage) -> list[int]:
    """The time that a page lacks of the present cluster, which matters most, and of replaced ones."""
    return [
        sum(abs((gap.until_ms or 2**63) - gap.since_ms) + 1 for gap in page.coverage.gaps if gap.old_side == old_side)
        for old_side in (False, True)
    ]


def _rows_of(page: _AnyPage) -> Any:
    if isinstance(page, console.GetReportResponse):
        return page.rows
    return page.changes if isinstance(page, console.ListChangesResponse) else page.sign_ins


def _add_missing_rows(best: _AnyPage, pages: Sequence[_AnyPage], rows_max: int) -> None:
    """Add the rows of the other pages to `best`, newest first, unless that would make more than `most`."""
    rows_by_key: dict[tuple[Any, ...], Any] = {}
    columns = getattr(best, "columns", ())  # only reports have any
    comparable_pages = [page for page in pages if getattr(page, "columns", ()) == columns]
    for page in (best, *comparable_pages):
        seen = Counter[tuple[Any, ...]]()  # a report may have equal rows
        for row in _rows_of(page):
            is_report = isinstance(row, console.ReportRow)
            key = (int(row.cells[0]), *row.cells) if is_report else (row.at_ms, row.index, row.number)
            seen[key] += 1
            rows_by_key.setdefault((*key, seen[key]), row)
    if len(_rows_of(best)) < len(rows_by_key) <= rows_max:
        rows = [copy.copy(rows_by_key[key]) for key in sorted(rows_by_key, reverse=True)]
        del _rows_of(best)[:]
        _rows_of(best).extend(rows)
        if isinstance(best, console.ListSignInsResponse):  # a caller that follows the trail gets no row twice
            best.newest_index = max(best.newest_index, *(each.coverage.newest_index for each in pages))
