"""`watchword report`, for auditors and managers, and `watchword user forget`, which erases a name from reports."""

import csv
import io
import sys
from collections.abc import Callable
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

import typer

from frontends.report_columns import arrange_for_reading
from tools.output import ExitCode, Output
from tools.session import Session, command
from tools.times import moment, moment_ms
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from watchword.v1.console_pb2 import GetReportResponse

TIME = "_ms"  # the end of the names of columns with times
PAGE = 1_000
CORE = ("AT", "USER", "WHO", "CHANGE", "DEVICES", "METHODS", "ROLES", "STATE", "STATUS", "REASON", "BY")
CORE_OF_EXEMPTIONS = ("APPLICATION", "CAUSE", "RULE", "USER", "USERS", "OTHERS", "USES", "RISK")
CORE_OF_DRILLS = ("AT", "RESULT", "SOURCE", "USERS", "RECOVERY SECONDS", "PROBLEM")
SCOPE = (
    "This report covers only sign-ins that ask Watchword. Systems that don't ask it are not covered, and neither are "
    "the options of servers that are configured by hand."
)


class ReportName(StrEnum):
    FACTORS = "factors"
    WITHOUT_FACTOR = "without-factor"
    EXEMPTIONS = "exemptions"
    EXEMPT_USERS = "exempt-users"
    BYPASSES = "bypasses"
    BLOCKS = "blocks"
    STAFF = "staff"
    LEAVERS = "leavers"
    DRILLS = "drills"


def register(app: typer.Typer) -> None:
    command(app, "report", has_table=True)(report)


async def report(
    session: Session,
    kind: Annotated[ReportName, typer.Argument(metavar="REPORT", show_default=False)],
    since: Annotated[
        str, typer.Option("--from", metavar="TIME", help="The start time: 2026-11-01, or 30d for 30 days ago.")
    ] = "",
    until: Annotated[
        str, typer.Option("--to", metavar="TIME", help="The end time (exclusive), in the same format.")
    ] = "",
    as_csv: Annotated[bool, typer.Option("--csv", help="Print CSV for a spreadsheet.")] = False,
) -> ExitCode:
    """Report on factors, exemptions, bypasses, staff and more.

    REPORT is factors (each user's factors), without-factor, exemptions, exempt-users, bypasses, blocks, staff (users
    and certificates with their roles), leavers or drills (restore drills, with what each has tested). The factors,
    without-factor and staff reports show the current state.
    The exemptions report shows every way in without a second factor, with its uses in the period, and exempt-users
    names its users; docs/exemptions.md explains both. The others cover a period, newest first. They come from the most
    complete audit trail, and any missing period is named.
    Users deleted more than former_names_days days ago appear under a pseudonym. Requires the operator or auditor role.

    With --json: {"columns": [NAME], "rows": [{NAME: text}], "complete_since_ms"} and any "missing":
    [{"since_ms", "until_ms"}]; for exemptions also "scope" and "counted_since_ms"; times are milliseconds since 1970

    For example: watchword report bypasses --from 30d --csv > bypasses.csv
    """
    from tools.cluster.history import merge_periods, missing_document, missing_line
    from watchword.v1 import console_pb2 as console

    if as_csv and session.output.as_json:
        return session.output.wrong_use("--csv and --json cannot be combined", "choose one of them")
    request = console.GetReportRequest(
        kind=console.ReportKind.Value(f"REPORT_KIND_{kind.name}"),
        since_ms=moment_ms("from", since),
        until_ms=moment_ms("to", until),
        page_size=PAGE,
    )
    if request.until_ms and request.until_ms <= request.since_ms:
        raise InvalidArgument("--to must be after --from", field="to", advice="exchange the two")
    pages: list[GetReportResponse] = []
    async with session.client() as client:
        while not pages or pages[-1].next_page_token:
            request.page_token = pages[-1].next_page_token if pages else ""
            pages.append(await client.get_report(request))
    columns = tuple(pages[0].columns)
    rows = [tuple(row.cells) for page in pages for row in page.rows]
    complete_ms = max(page.complete_since_ms for page in pages)
    missing = merge_periods((gap.since_ms, gap.until_ms) for page in pages for gap in page.coverage.gaps)
    is_exemptions = kind is ReportName.EXEMPTIONS
    counted_ms = max(page.coverage.searched_since_ms for page in pages) if is_exemptions else 0
    if session.output.as_json:
        found = [dict(zip(columns, row, strict=True)) for row in rows]
        document = {"columns": list(columns), "rows": found, "complete_since_ms": complete_ms or None}
        document |= {"scope": SCOPE, "counted_since_ms": counted_ms or None} if is_exemptions else {}
        session.output.answer(document | ({"missing": [*map(missing_document, missing)]} if missing else {}))
        return ExitCode.OK
    if is_exemptions:
        session.output.note(SCOPE)
    if as_csv:
        _print_csv(columns, rows)
    else:
        core = CORE_OF_DRILLS if kind is ReportName.DRILLS else CORE
        _print_table(session.output, columns, rows, CORE_OF_EXEMPTIONS if "cause" in columns else core)
    for period in missing:
        session.output.note(missing_line(period))
    if counted_ms:
        session.output.note(f"warning: uses before {moment(counted_ms)} were not all counted; choose a shorter period")
    return ExitCode.OK


def _names(columns: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(name.removesuffix(TIME).replace("_", " ") for name in columns)


def _print_table(output: Output, columns: tuple[str, ...], rows: list[tuple[str, ...]], core: tuple[str, ...]) -> None:
    columns, rows = arrange_for_reading(columns, rows)
    cells = [_cells(columns, row, moment) for row in rows]
    if "uses" in columns:
        cells = [
            tuple(e or "unknown" * (name == "uses") for name, e in zip(columns, row, strict=True)) for row in cells
        ]
    output.table(tuple(map(str.upper, _names(columns))), cells, core, empty="nothing to report")


def _cells(
    columns: tuple[str, ...],
    row: tuple[str, ...],
    time: Callable[[int], str],
    text: Callable[[str], str] = str,
) -> tuple[str, ...]:
    pairs = zip(columns, row, strict=True)
    return tuple(time(int(cell or 0)) if name.endswith(TIME) else text(cell) for name, cell in pairs)


def _print_csv(columns: tuple[str, ...], rows: list[tuple[str, ...]]) -> None:
    """Print CSV with a byte-order mark, so that Excel detects UTF-8. Excel reads all cells except times as text."""
    from connectors.imports.tables.cells import protect_from_spreadsheet

    table = io.StringIO(newline="")
    writer = csv.writer(table)
    writer.writerow(
        f"{name} (UTC)" if column.endswith(TIME) else name
        for column, name in zip(columns, _names(columns), strict=True)
    )
    for row in rows:
        cells = _cells(
            columns,
            row,
            lambda at_ms: moment(at_ms).rstrip("Z"),
            lambda cell: protect_from_spreadsheet(cell) if cell else "",
        )
        writer.writerow(cells)
    sys.stdout.flush()
    sys.stdout.buffer.write(f"\ufeff{table.getvalue()}".encode())
