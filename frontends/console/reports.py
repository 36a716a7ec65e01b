"""Reports for auditors and managers, as pages and as spreadsheets."""

import asyncio
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import exemptions
from frontends.console.application_names import names_of
from frontends.console.clock import Clock
from frontends.console.pages import Console, Staff, address, requires_session
from frontends.console.trail_search import gap_text
from frontends.console.workbook import ROWS_MAX, Cell, download, workbook
from frontends.report_columns import arrange_for_reading
from frontends.web.languages import said, translated
from watchword import errors
from watchword.v1 import console_pb2 as console

REPORTS: Final = "/console/reports"
SHOWN: Final = 100
PAGE_MAX: Final = 1_000
DAYS: Final = 30  # the default period of a report
# A period is cut to these days, which can be written in milliseconds since 1970 in every time zone.
FIRST_DAY: Final = date(1970, 1, 2)
LAST_DAY: Final = date(2999, 12, 31)
KINDS: Final = {
    "factors": (console.REPORT_KIND_FACTORS, said("Registered methods")),
    "without-factor": (console.REPORT_KIND_WITHOUT_FACTOR, said("Users without a method")),
    "exemptions": (console.REPORT_KIND_EXEMPTIONS, said("Access without a second factor")),
    "exempt-users": (console.REPORT_KIND_EXEMPT_USERS, said("Exempt users")),
    "bypasses": (console.REPORT_KIND_BYPASSES, said("Bypass codes")),
    "blocks": (console.REPORT_KIND_BLOCKS, said("Blocked users")),
    "staff": (console.REPORT_KIND_STAFF, said("Staff and roles")),
    "leavers": (console.REPORT_KIND_LEAVERS, said("Former users")),
    "drills": (console.REPORT_KIND_DRILLS, said("Restore drills")),
}
SELECTING: Final = ("application", "cause", "rule")  # the columns, and parameters, that name one exemption
CUT_OFF: Final = said("Only the first %(number)s rows were exported. “watchword report” prints all of them.")
OVER_TIME: Final = frozenset({"exemptions", "bypasses", "blocks", "leavers", "drills"})
TIME: Final = "_ms"  # the end of the names of columns with times
COLUMNS: Final = {
    "application": said("Application"),
    "at": said("Time"),
    "cause": said("Cause"),
    "condition": said("Condition"),
    "others": said("Other accounts"),
    "risk": said("Category"),
    "rule": said("Rule"),
    "users": said("Users"),
    "uses": said("Uses"),
    "by": said("By"),
    "change": said("Change"),
    "created": said("Added"),
    "backup_phone": said("Backup phone"),
    "display_name": said("Display name"),
    "language": said("Language"),
    "methods": said("Methods"),
    "phone": said("Phone"),
    "status": said("Status"),
    "devices": said("Devices"),
    "group": said("Group"),
    "kind": said("Type"),
    "link_until": said("Link expires"),
    "mail": said("Email"),
    "phones": said("Phones"),
    "pin": said("PIN"),
    "reason": said("Reason"),
    "recovery_codes": said("Recovery codes"),
    "roles": said("Roles"),
    "signed_in": said("Last sign-in"),
    "since": said("Since"),
    "state": said("Status"),
    "until": said("Until"),
    "user": said("User"),
    "who": said("Name"),
    "applications": said("Applications"),
    "backup": said("Backup"),
    "cluster_id": said("Cluster"),
    "incarnation": said("Incarnation"),
    "problem": said("Problem"),
    "recovery_point": said("Recovery point"),
    "recovery_seconds": said("Recovery time in seconds"),
    "result": said("Result"),
    "source": said("Source"),
    "step": said("Failed step"),
    "tokens": said("Tokens"),
}
# The columns that contain our own keywords, which are translated, and those keywords. Other cells are shown as is.
IN_WORDS: Final = frozenset({"change", "kind", "others", "pin", "result", "source", "state", "status"})
WORDS: Final = (
    *(said("enabled"), said("disabled"), said("yes"), said("no"), said("person"), said("certificate")),
    *(said("valid"), said("ended"), said("revoked"), said("blocked"), said("unblocked")),
    *(said("left"), said("deleted"), said("locked"), said("passed"), said("failed")),
    *(said("stored"), said("offsite"), said("new"), said("given")),
)
METHODS: Final = {
    "passkey": said("Passkey"),
    "Watchword app": said("Watchword app"),
    "approval app": said("Approval app"),
    "authenticator app": said("Authenticator app"),
    "hardware token": said("Hardware token"),
}
_METHOD: Final = re.compile(f"(?:^|(?<=, ))(?:{'|'.join(METHODS)})")


@dataclass(frozen=True, slots=True)
class Reports:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(REPORTS, self.console_reports),
            *self.console.route(f"{REPORTS}/table", self.console_report_table),
        )

    @requires_session
    async def console_reports(self, request: Request, staff: Staff) -> Response:
        query = request.query_params
        kind = query.get("kind", "")
        kind = kind if kind in KINDS else next(iter(KINDS))
        first, last = period(query, staff.clock)
        wanted = request_of(kind, query, staff.clock)
        wanted.page_size = SHOWN
        wanted.page_token = query.get("page", "")
        problem = ""
        found = console.GetReportResponse()
        try:
            found = await staff.client.get_report(wanted)
        except errors.NotAllowed:
            problem = "not_for_helpdesk"
        columns, rows = await _readable(staff, kind, found)
        chosen = {"kind": kind, "first": first.isoformat(), "last": last.isoformat(), **_filters_in(query)}
        return self.console.page(
            "reports",
            staff,
            kind=kind,
            kinds={name: title for name, (_, title) in KINDS.items()},
            over_time=OVER_TIME,
            first=first.isoformat(),
            last=last.isoformat(),
            columns=[heading(each) for each in columns],
            rows=[_format_row(columns, row, staff.clock) for row in rows],
            people=[place for place, each in enumerate(columns) if each == "user"],
            scope=exemptions.SCOPE if kind == "exemptions" else "",
            gaps=_gaps(kind, found, staff.clock),
            following=address(REPORTS, **chosen, page=found.next_page_token) if found.next_page_token else "",
            table=address(f"{REPORTS}/table", **chosen),
            refusal=problem,
            drills=_name_cells(columns, rows, staff.clock) if kind == "drills" else [],
            headings={each: heading(each) for each in columns},
            sections=_sections(found, columns, rows, staff.clock) if kind == "exemptions" and "risk" in columns else {},
        )

    @requires_session
    async def console_report_table(self, request: Request, staff: Staff) -> Response:
        query = request.query_params
        kind = query.get("kind", "")
        if kind not in KINDS:
            return self.console.go(REPORTS, staff.visit.but(next=""))
        wanted = request_of(kind, query, staff.clock)
        wanted.page_size = PAGE_MAX
        rows: list[list[Cell]] = []
        gaps: list[str] = []
        while True:
            found = await staff.client.get_report(wanted)
            columns, page = await _readable(staff, kind, found)
            rows += [_cells(columns, row, staff.clock) for row in page]
            gaps += _gaps(kind, found, staff.clock)
            wanted.page_token = found.next_page_token
            if not found.next_page_token or len(rows) >= ROWS_MAX:
                break
        gaps += [translated(CUT_OFF) % {"number": len(rows)}] * bool(wanted.page_token)
        rows += [[translated(exemptions.SCOPE)]] * (kind == "exemptions")
        rows += [[each] for each in dict.fromkeys(gaps)]
        table = await asyncio.to_thread(workbook, [heading(each) for each in columns], rows)
        return download(table, f"{kind}-incomplete" if gaps else kind)


async def _readable(
    staff: Staff, kind: str, page: console.GetReportResponse
) -> tuple[tuple[str, ...], list[tuple[str, ...]]]:
    columns, rows = arrange_for_reading(page.columns, (row.cells for row in page.rows))
    if kind not in ("exemptions", "exempt-users") or not rows:
        return columns, rows
    labels = await names_of(staff)
    return columns, [exemptions.translate_row(columns, each, labels) for each in rows]


def _filters_in(query: QueryParams) -> dict[str, str]:
    return {name: query[name] for name in SELECTING if name in query}


def _name_cells(columns: Sequence[str], rows: Sequence[Sequence[str]], clock: Clock) -> list[dict[str, str]]:
    """The rows for a page that arranges their cells itself."""
    return [dict(zip(columns, _format_row(columns, row, clock), strict=True)) for row in rows]


def _sections(
    page: console.GetReportResponse, columns: Sequence[str], rows: Sequence[Sequence[str]], clock: Clock
) -> dict[tuple[str, str], list[dict[str, Any]]]:
    """The exemptions by their risk, each with its first users and the link to all of them."""
    found: dict[str, list[dict[str, Any]]] = {risk: [] for risk in exemptions.RISKS}
    for row, worded in zip(page.rows, rows, strict=True):
        raw = dict(zip(page.columns, row.cells, strict=True))
        link = address(REPORTS, kind="exempt-users", **{name: raw[name] for name in SELECTING})
        shown = dict(zip(columns, _format_row(columns, worded, clock), strict=True))
        found[raw["risk"]].append({**shown, "names": row.user_ids, "link": link, "has_others": raw["others"] == "yes"})
    return {exemptions.RISKS[risk]: each for risk, each in found.items() if each}


def _gaps(kind: str, page: console.GetReportResponse, clock: Clock) -> list[str]:
    """Describe the missing periods."""
    found = [gap_text(each, clock) for each in page.coverage.gaps]
    if kind == "exemptions" and page.coverage.searched_since_ms:
        found.append(
            translated(exemptions.NOT_COUNTED) % {"time": clock.text(clock.at(page.coverage.searched_since_ms))}
        )
    return found


def period(query: QueryParams, clock: Clock) -> tuple[date, date]:
    """Return the first and last day of the requested period."""
    today = clock.now.date()

    def day(name: str, otherwise: date) -> date:
        try:
            return min(max(date.fromisoformat(query.get(name, "")), FIRST_DAY), LAST_DAY)
        except ValueError:
            return otherwise

    last = day("last", today)
    return min(day("first", today - timedelta(days=DAYS)), last), last


def request_of(kind: str, query: QueryParams, clock: Clock) -> console.GetReportRequest:
    """Build the request. Days begin and end in the reader's time zone."""
    wanted = console.GetReportRequest(kind=KINDS[kind][0])
    if "cause" in query:
        wanted.exemption.CopyFrom(wanted.Exemption(**_filters_in(query)))
    if kind in OVER_TIME:
        first, last = period(query, clock)
        wanted.since_ms = clock.start_ms(first)
        wanted.until_ms = clock.start_ms(last + timedelta(days=1))
    return wanted


def heading(column: str) -> str:
    """Return a column's heading. An unknown column from a newer release is shown under its own name."""
    name = column.removesuffix(TIME)
    return translated(COLUMNS.get(name, name.replace("_", " ")))


def _format_row(columns: Sequence[str], cells: Sequence[str], clock: Clock) -> list[str]:
    """A row for the page."""
    return [
        clock.text(each) if isinstance(each, datetime) else str(each or "") for each in _cells(columns, cells, clock)
    ]


def _cells(columns: Sequence[str], cells: Sequence[str], clock: Clock) -> list[Cell]:
    """A row for a spreadsheet, with real times."""
    return [_cell(name, cell, clock) for name, cell in zip(columns, cells, strict=True)]


def _cell(column: str, text: str, clock: Clock) -> Cell:
    if column.endswith(TIME):
        return clock.at(int(text)) if text.isdecimal() and int(text) else None
    if column == "methods":
        return _METHOD.sub(lambda found: translated(METHODS[found[0]]), text)
    return translated(text) if column in IN_WORDS else text
