"""`make audit`, against a stand-in for PyPI's JSON API."""

import runpy

import httpx
import pytest

from tests.packaging.environments import ROOT

audit = runpy.run_path(str(ROOT / "packaging/audit.py"))["audit"]
CLEAN = {"vulnerabilities": []}
AFFECTED = {"vulnerabilities": [{"id": "PYSEC-1", "fixed_in": ["1.1"], "withdrawn": None}]}
WITHDRAWN = {"vulnerabilities": [{"id": "PYSEC-2", "fixed_in": [], "withdrawn": "2026-01-01T00:00:00Z"}]}


@pytest.mark.parametrize(
    ("control", "library", "code", "words"),
    [
        (AFFECTED, CLEAN, 0, "Checked 1 of 1"),
        (AFFECTED, WITHDRAWN, 0, "Advisories: 0"),
        (AFFECTED, AFFECTED, 1, "ours 1.0: PYSEC-1, fixed in 1.1"),
        (AFFECTED, {"info": {}}, 3, "ours 1.0: not checked"),
        (AFFECTED, 404, 3, "not checked (HTTP 404)"),
        (CLEAN, CLEAN, 3, "No library was checked"),
        (None, None, 3, "No library was checked"),
    ],
)
def test_only_a_complete_answer_passes(control, library, code, words):
    def answer(request):
        given = library if request.url.path == "/pypi/ours/1.0/json" else control
        if given is None:
            raise httpx.ConnectError("refused")
        return httpx.Response(given) if isinstance(given, int) else httpx.Response(200, json=given)

    with httpx.Client(base_url="https://index.example", transport=httpx.MockTransport(answer)) as index:
        found, lines = audit(index, [("ours", "1.0")])
    assert (found, words in lines[0]) == (code, True), lines
