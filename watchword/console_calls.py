"""The client's calls that search users and sign-ins, and for reports."""

import asyncio
import copy
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final

import grpc.aio

from watchword import errors
from watchword.calls import Calls, Stubs
from watchword.v1 import console_pb2 as console

EXEMPTIONS_S: Final = 20.0  # that report examines every user
OTHER_NODE_S: Final = 1.0
OTHER_REPORT_S: Final = 5.0  # a node may read for two seconds, and a command has yet to connect to it
PAGE_ROWS: Final = 100  # unless the request has a size
_Search = console.ListSignInsRequest | console.ListChangesRequest | console.GetReportRequest
_AnyPage = console.ListSignInsResponse | console.ListChangesResponse | console.GetReportResponse


class ConsoleCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def find_people(self, request: console.FindPeopleRequest) -> console.FindPeopleResponse:
        return await self._call(lambda stubs: stubs.console.FindPeople, request)

    async def list_sign_ins(self, request: console.ListSignInsRequest) -> console.ListSignInsResponse:
        """Return a page of sign-ins. If the node's trail has a gap there, a more complete node's page is returned."""
        page = await self._call(lambda stubs: stubs.console.ListSignIns, request)
        return await self._choose_most_complete(page, lambda stubs: stubs.console.ListSignIns, request)

    async def _choose_most_complete[
        Page: (console.ListSignInsResponse, console.ListChangesResponse, console.GetReportResponse)
    ](self, page: Page, method: Callable[[Stubs], Any], request: _Search) -> Page:
        """If a page has gaps, ask all nodes once, and return the page that lacks the least time.

        If that has gaps too, and the whole result fits on one page, it also gets the rows that only other nodes have.
        """
        if not page.coverage.gaps:
            return page
        timeout_s = OTHER_REPORT_S if isinstance(request, console.GetReportRequest) else OTHER_NODE_S

        async def ask(endpoint: str, stubs: Stubs) -> Page:
            with suppress(grpc.aio.AioRpcError, errors.OlderIncarnation):
                call = method(stubs)(request, timeout=timeout_s, metadata=self._metadata)
                other: Page = await call
                self._incarnations.check(await call.trailing_metadata(), endpoint)
                if other.HasField("coverage") and other.coverage.newest_index >= page.coverage.needed_index:
                    return other
            return page

        others: list[Any] = await asyncio.gather(
            *(ask(endpoint, stubs) for endpoint, stubs in self._endpoints_in_order())
        )
        pages: list[Page] = [page, *others]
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
