"""`watchword report`: all pages as a table, as JSON, and as a file that a spreadsheet opens with texts as texts."""

import csv
import io
import json

import pytest

from tests.support.client.fake_cluster import FakeNode
from tests.tools.in_process import Run, node, watchword
from watchword.v1 import console_pb2 as console

__all__ = ["node", "watchword"]  # fixtures

COLUMNS = ("at_ms", "user", "by", "reason")
COMPLETE_MS = 1_795_000_000_000
ROWS = [
    ("1796000000000", "=HYPERLINK(1)", "person/anna", "INC-7"),
    ("1796000060000", "+49301234", "client/desk", "1-2"),
    ("0", "jürgen", "client/desk", "'lost', \"broken\""),
]


@pytest.fixture(autouse=True)
def answers(node: FakeNode) -> None:
    rows = [console.ReportRow(cells=row) for row in ROWS]
    node.answers["GetReport"] = [
        console.GetReportResponse(columns=COLUMNS, rows=rows[:2], next_page_token="next"),
        console.GetReportResponse(
            columns=COLUMNS,
            rows=rows[2:],
            complete_since_ms=COMPLETE_MS,
            coverage={"gaps": [{"until_ms": COMPLETE_MS}]},
        ),
    ]


def test_all_pages_of_a_period(watchword: Run, node: FakeNode) -> None:
    code, out, err = watchword("report", "bypasses", "--from", "2026-11-01", "--json")
    assert code == 0
    assert json.loads(out)["rows"] == [dict(zip(COLUMNS, row, strict=True)) for row in ROWS]
    first, second, *_ = node.asked("GetReport")  # after a gap, the client looks for a more complete trail
    assert (first.kind, first.since_ms, second.page_token) == (
        console.REPORT_KIND_BYPASSES,
        1_793_491_200_000,
        "next",
    )
    assert err == ""


def test_a_table_tells_what_is_missing(watchword: Run) -> None:
    code, out, err = watchword("report", "bypasses")
    assert (code, out.splitlines()[1]) == (0, "2026-11-30 00:53:20Z\t=HYPERLINK(1)\tperson/anna\tINC-7")
    assert "may be missing before 2026-11-18" in err


def test_texts_stay_texts_in_a_spreadsheet(watchword: Run) -> None:
    code, out, _ = watchword("report", "bypasses", "--csv")
    assert (code, out[0]) == (0, "\ufeff")
    heading, *rows = csv.reader(io.StringIO(out[1:], newline=""))
    assert heading == ["at (UTC)", "user", "by", "reason"]
    assert rows[0] == ["2026-11-30 00:53:20", "'=HYPERLINK(1)", "person/anna", "INC-7"]
    assert rows[1][1:] == ["'+49301234", "client/desk", "'1-2"]
    assert (rows[2][0], rows[2][1]) == ("", "jürgen")


@pytest.mark.parametrize("wrong", [("--csv", "--json"), ("--from", "2026-12-01", "--to", "2026-11-01")])
def test_what_contradicts_itself_is_refused(watchword: Run, wrong: tuple[str, ...]) -> None:
    assert watchword("report", "bypasses", *wrong)[0] == 2
