"""Requests that an application sends itself (RFC 9126): only after them, phones ring."""

from pathlib import Path

import httpx
import pytest

from frontends.web.forms import FormSealer
from tests.support.oidc.flow import CODE, Flow, answer_in
from tests.support.oidc.pushed import CHECKED, claims, push
from tests.support.web.in_process import BASE
from tests.support.web.phones import ACCEPTED, RINGS, wait_for_phone


@pytest.fixture
def flow(tmp_path: Path) -> Flow:
    flow = Flow.of(tmp_path, CHECKED)
    flow.web.cluster.challenge = RINGS
    return flow


def come(flow: Flow, pushed: httpx.Response, client: str = "wiki") -> httpx.Response:
    """The browser, with the address that the application has got."""
    assert pushed.status_code == 201, pushed.text
    query = {"client_id": client, "request_uri": pushed.json()["request_uri"], "login_hint": "bob"}
    return flow.web.client.get("/oidc/authorize", params=query)


def test_a_call(flow: Flow) -> None:
    page = come(flow, push(flow))
    assert "Answer the call to …4711" in page.text
    assert [user for user, _ in flow.web.cluster.begun] == ["alice"]
    flow.web.cluster.challenge = ACCEPTED
    ended = [wait_for_phone(flow.web, page.text) for _ in range(2)]
    assert ended[0].headers["location"] == ended[1].headers["location"]
    told = claims(flow, answer_in(ended[0])["code"])
    assert (told["sub"], told["amr"]) == ("alice", ["tel"])


def test_no_phone_rings_for_a_name_that_a_browser_brings(flow: Flow) -> None:
    assert "Enter the code from your authenticator app" in flow.authorize().text
    nobody = come(flow, push(flow, login_hint=""))
    assert "Enter the code from your authenticator app" in flow.answer(nobody, user="alice").text
    odd = come(flow, push(flow, login_hint="a\u202eb"))
    assert "Enter the code from your authenticator app" in flow.answer(odd, user="alice").text
    assert flow.web.cluster.begun == []


def test_an_application_that_checks_no_password(tmp_path: Path) -> None:
    flow = Flow.of(tmp_path)
    page = come(flow, push(flow))
    assert answer_in(flow.answer(page, code=CODE))["code"]
    assert (flow.web.cluster.begun, flow.web.cluster.apart) == ([], [True])


@pytest.mark.parametrize(
    ("changes", "status", "error"),
    [
        ({"client_secret": "x"}, 401, "invalid_client"),
        ({"client_secret": "", "client_id": "phone"}, 401, "invalid_client"),
        ({"redirect_uri": "https://other.example/"}, 400, "invalid_request"),
        ({"request_uri": "urn:x"}, 400, "request_uri_not_supported"),
        ({"code_challenge": "x"}, 400, "invalid_request"),
    ],
)
def test_wrong_requests(flow: Flow, changes: dict[str, str], status: int, error: str) -> None:
    refused = push(flow, **changes)
    assert (refused.status_code, refused.json()["error"]) == (status, error)


def test_a_request_is_for_one_client_and_a_minute(flow: Flow, monkeypatch: pytest.MonkeyPatch) -> None:
    pushed = push(flow)
    assert come(flow, pushed, "phone").status_code == 400
    monkeypatch.setattr(FormSealer, "open", lambda *_: None)
    late = come(flow, pushed)
    assert (late.status_code, "has expired" in late.text) == (400, True)
    assert BASE not in late.text
