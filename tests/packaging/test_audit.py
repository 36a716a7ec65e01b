"""`make audit`, against a stand-in for OSV's API."""

import runpy

import httpx
import pytest

from tests.support.packaging.environments import ROOT

audit = runpy.run_path(str(ROOT / "packaging/audit.py"))["audit"]
CLEAN = {}
AFFECTED = {"vulns": [{"id": "PYSEC-1", "summary": "A flaw"}]}
WITHDRAWN = {"vulns": [{"id": "PYSEC-2", "withdrawn": "2026-01-01T00:00:00Z"}]}


@pytest.mark.parametrize(
    ("control", "library", "code", "words"),
    [
        (AFFECTED, CLEAN, 0, "Checked 1 of 1"),
        (AFFECTED, WITHDRAWN, 0, "Advisories: 0"),
        (AFFECTED, AFFECTED, 1, "ours 1.0: PYSEC-1 A flaw"),
        (AFFECTED, {"info": {}}, 3, "ours 1.0: not checked"),
        (AFFECTED, {"next_page_token": "x"}, 3, "incomplete"),
        (AFFECTED, 404, 3, "not checked (HTTP 404)"),
        (CLEAN, CLEAN, 3, "No library was checked"),
        (None, None, 3, "No library was checked"),
    ],
)
def test_only_a_complete_answer_passes(control, library, code, words):
    def answer(request):
        given = library if b'"ours"' in request.content else control
        if given is None:
            raise httpx.ConnectError("refused")
        return httpx.Response(given) if isinstance(given, int) else httpx.Response(200, json=given)

    with httpx.Client(base_url="https://database.example", transport=httpx.MockTransport(answer)) as database:
        found, lines = audit(database, [("ours", "1.0")])
    assert (found, words in lines[0]) == (code, True), lines
