"""Applications without a secret, native or in a browser, and browsers that send few headers."""

from pathlib import Path

import pytest

from tests.support.oidc.flow import CODE, TABLES, Flow, action_of, answer_in, hidden


@pytest.mark.parametrize(
    ("uri", "is_registered"),
    [
        ("http://127.0.0.1:50123/", True),
        ("http://127.0.0.1/", True),
        ("http://127.0.0.1:50123/other", False),
        ("http://127.0.0.1:99999/", False),
        ("http://127.0.0.1:1@example.test/", False),
        ("http://127.0.0.1.example.test:7777/", False),
        ("http://localhost:7777/", False),
    ],
)
def test_a_native_application_chooses_its_loopback_port(tmp_path: Path, uri: str, is_registered: bool) -> None:
    flow = Flow.of(tmp_path)
    page = flow.authorize(client_id="phone", redirect_uri=uri)
    assert page.status_code == (200 if is_registered else 400)
    if is_registered:
        code = answer_in(flow.answer(page, code=CODE))["code"]
        assert flow.token(code, client_id="phone", client_secret="", redirect_uri=uri).status_code == 200


def test_a_client_with_a_secret_keeps_its_port(tmp_path: Path) -> None:
    flow = Flow.of(tmp_path, TABLES.replace("https://wiki.example.org/other?a=1", "http://127.0.0.1:7777/"))
    assert flow.authorize(redirect_uri="http://127.0.0.1:7778/").status_code == 400


def test_scripts_of_public_clients_may_read_the_answers(tmp_path: Path) -> None:
    origin = "https://spa.example.org"
    browser = Flow.of(tmp_path, TABLES.replace("http://127.0.0.1:7777/", f"{origin}:443/back")).web.client

    def allowed(method: str, path: str, headers: dict[str, str]) -> str | None:
        answer = browser.request(method, f"/oidc/{path}", headers=headers)
        assert "access-control-allow-credentials" not in answer.headers
        return dict(answer.headers).get("access-control-allow-origin")

    assert allowed("POST", "token", {"origin": origin}) == origin
    assert allowed("POST", "token", {"origin": "https://wiki.example.org"}) is None
    preflight = {"access-control-request-method": "GET", "access-control-request-headers": "authorization"}
    assert allowed("OPTIONS", "userinfo", {"origin": origin, **preflight}) == origin
    for path in ("keys", ".well-known/openid-configuration"):
        assert allowed("GET", path, {"origin": origin}) == "*"
    assert allowed("GET", "authorize", {"origin": origin}) is None


def test_the_forms_work_without_origin_and_sec_fetch_site(tmp_path: Path) -> None:
    flow = Flow.of(tmp_path)
    page = flow.authorize(("login_hint",))
    for typed in ({"user": "alice"}, {"code": CODE}):
        page = flow.web.post(action_of(page), {"page": hidden(page), **typed}, {})
    assert answer_in(page)["code"]
