"""The code flow, by the checks of OpenID's "Basic OP" plan that fit a provider of second factors."""

import base64
import json
from pathlib import Path

import pytest

from tests.support.oidc.flow import BACK, CODE, SECRET, TABLES, Flow, answer_in, claims_of
from tests.support.web.in_process import BASE, OTHER_SITE
from watchword import errors

ISSUER = f"{BASE}/oidc"


@pytest.fixture
def flow(tmp_path: Path) -> Flow:
    return Flow.of(tmp_path)


def test_a_sign_in(flow: Flow) -> None:
    page = flow.authorize()
    assert "The Wiki" in page.text
    assert "form-action" not in page.headers["content-security-policy"]
    back = flow.answer(page, code=CODE)
    assert back.headers["location"].startswith(f"{BACK}?")
    answer = answer_in(back)
    assert (answer["state"], answer["iss"]) == ("s&t=<b>", ISSUER)
    got = flow.token(answer["code"]).json()
    claims = claims_of(flow, got["id_token"])
    assert {name: claims[name] for name in ("iss", "sub", "aud", "nonce", "acr", "amr")} == {
        "iss": ISSUER,
        "sub": "alice",
        "aud": "wiki",
        "nonce": "n",
        "acr": "possession",
        "amr": ["otp"],
    }
    assert claims["iat"] == claims["auth_time"] < claims["exp"]
    assert got["token_type"] == "Bearer"
    user = flow.web.client.get("/oidc/userinfo", headers={"authorization": f"Bearer {got['access_token']}"})
    assert user.json() == {"sub": "alice"}
    assert flow.web.cluster.apart == [True], "nobody has checked a password"


def test_a_code_works_once(flow: Flow) -> None:
    code = flow.code()
    assert [flow.token(code).status_code for _ in range(2)] == [200, 400]


def test_a_guessed_code_is_refused_before_the_cluster_is_asked(flow: Flow) -> None:
    """The id of a record in the cluster can be guessed in part, and taking it would spend it."""
    code = flow.code()
    other = code[:-4] + ("AAAA" if code[-4:] != "AAAA" else "BBBB")
    assert [flow.token(each).status_code for each in (other, code)] == [400, 200]


def test_a_form_that_is_sent_twice_yields_one_code(flow: Flow) -> None:
    page = flow.authorize()
    assert len({flow.answer(page, code=CODE).headers["location"] for _ in range(2)}) == 1


@pytest.mark.parametrize(
    "changes",
    [
        {"code_verifier": "w" * 64},
        {"code_verifier": ""},
        {"redirect_uri": "https://wiki.example.org/other?a=1"},
        {"redirect_uri": ""},
        {"client_id": "phone", "client_secret": ""},
        {"code": "x"},
        {"code": "A" * 64},
        {"code": ""},
    ],
)
def test_a_code_is_for_one_client_address_and_verifier(flow: Flow, changes: dict[str, str]) -> None:
    refused = flow.token(flow.code(), **changes)
    assert (refused.status_code, refused.json()["error"]) == (400, "invalid_grant")


def test_clients_authenticate_in_the_header_or_the_form(flow: Flow) -> None:
    def with_header(user: str, password: str, **fields: str) -> int:
        text = base64.b64encode(f"{user}:{password}".encode()).decode()
        data = {
            "grant_type": "authorization_code",
            "code": flow.code(),
            "redirect_uri": BACK,
            "code_verifier": "v" * 64,
        }
        headers = {"authorization": f"Basic {text}"}
        flow.web.cluster.codes.add(CODE)
        return flow.web.client.post("/oidc/token", data=data | fields, headers=headers).status_code

    assert with_header("wiki", SECRET.replace(" ", "+").replace(",", "%2C")) == 200
    assert with_header("wiki", "another secret") == 401
    assert with_header("wiki", SECRET, client_secret=SECRET) == 401
    assert flow.token(flow.code(), client_secret="another").status_code == 401
    assert flow.token("x", client_id="nobody").json()["error"] == "invalid_client"
    assert flow.token("x", grant_type="password").json()["error"] == "unsupported_grant_type"


def test_a_client_without_a_secret(flow: Flow) -> None:
    where = {"client_id": "phone", "redirect_uri": "http://127.0.0.1:7777/"}
    assert flow.token(flow.code(**where), client_secret="", **where).status_code == 200


@pytest.mark.parametrize(
    "changes",
    [
        {"client_id": "nobody"},
        {"redirect_uri": "https://evil.example/"},
        {"redirect_uri": BACK + "/"},
        {"state": "s" * 3000},
    ],
)
def test_an_unknown_application_or_address_gets_nothing(flow: Flow, changes: dict[str, str]) -> None:
    page = flow.authorize(**changes)
    assert page.status_code == 400
    assert "location" not in page.headers
    assert "evil" not in page.text


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"response_type": "token"}, "unsupported_response_type"),
        ({"response_type": "code id_token"}, "unsupported_response_type"),
        ({"response_mode": "fragment"}, "invalid_request"),
        ({"scope": "profile"}, "invalid_scope"),
        ({"prompt": "none"}, "login_required"),
        ({"request": "e30.e30."}, "request_not_supported"),
        ({"request_uri": "https://wiki.example.org/request"}, "request_uri_not_supported"),
        ({"code_challenge_method": "plain"}, "invalid_request"),
        ({"code_challenge": "short"}, "invalid_request"),
        ({"nonce": "n" * 600}, "invalid_request"),
        ({"login_hint": "n" * 300}, "invalid_request"),
        (
            {"claims": json.dumps({"id_token": {"acr": {"essential": True, "values": ["face"]}}})},
            "unmet_authentication_requirements",
        ),
    ],
)
def test_a_question_that_can_not_be_answered(flow: Flow, changes: dict[str, str], error: str) -> None:
    answer = answer_in(flow.authorize(**changes))
    assert (answer["error"], answer["state"]) == (error, "s&t=<b>")


def test_what_is_missing(flow: Flow) -> None:
    assert answer_in(flow.authorize(("response_type",)))["error"] == "invalid_request"
    public = {"client_id": "phone", "redirect_uri": "http://127.0.0.1:7777/"}
    without_pkce = flow.authorize(("code_challenge", "code_challenge_method"), **public)
    assert answer_in(without_pkce)["error"] == "invalid_request"
    answer = answer_in(flow.answer(flow.authorize(("state", "nonce")), code=CODE))
    assert "state" not in answer
    assert "nonce" not in claims_of(flow, flow.token(answer["code"]).json()["id_token"])


@pytest.mark.parametrize(
    ("changes", "acr"),
    [
        ({"acr_values": "gold possession"}, "possession"),
        ({"acr_values": "gold"}, "possession"),
        ({"claims": '{"id_token": {"acr": {"essential": true, "values": ["mfa"]}}}'}, "mfa"),
        ({"claims": "[" * 1000, "acr_values": "mfa"}, "mfa"),
        ({"unknown": "1", "display": "popup", "ui_locales": "xx", "max_age": "0", "prompt": "login"}, "possession"),
    ],
)
def test_the_application_says_what_it_wants(tmp_path: Path, changes: dict[str, str], acr: str) -> None:
    flow = Flow.of(tmp_path, TABLES.replace("[oidc]", '[oidc]\nacr_values = ["possession", "mfa"]'))
    claims = claims_of(flow, flow.token(flow.code(**changes)).json()["id_token"])
    assert claims["acr"] == acr


def test_a_post_from_the_application(flow: Flow) -> None:
    page = flow.web.post("/oidc/authorize", flow.question, OTHER_SITE)
    assert answer_in(flow.answer(page, code=CODE))["code"]


def test_a_user_whom_the_application_does_not_know(flow: Flow) -> None:
    page = flow.authorize(("login_hint",))
    assert "User name" in page.text
    page = flow.answer(page, user=" ")
    assert "Enter your user name" in page.text
    page = flow.answer(page, user="\u202ealice")
    assert "isn’t a valid user name" in page.text
    page = flow.answer(page, user=r"CORP\Alice")
    code = answer_in(flow.answer(page, code=CODE))["code"]
    assert claims_of(flow, flow.token(code).json()["id_token"])["sub"] == "alice@corp.example"


def test_it_was_not_me(flow: Flow) -> None:
    answer = answer_in(flow.answer(flow.authorize(), not_me="1"))
    assert (answer["error"], "code" in answer) == ("access_denied", False)


def test_a_wrong_code(flow: Flow) -> None:
    page = flow.answer(flow.authorize(), code="000000")
    assert "didn’t work" in page.text
    assert answer_in(flow.answer(page, code=CODE))["code"]


def test_text_stays_text(flow: Flow) -> None:
    assert "<b>x" not in flow.authorize(login_hint="<b>x").text


def test_without_the_cluster(flow: Flow) -> None:
    code = flow.code()
    flow.web.cluster.fails = errors.NoQuorum("no majority answers")
    assert flow.token(code).status_code == 503


def test_discovery_names_what_there_is(flow: Flow) -> None:
    known = flow.web.client.get("/oidc/.well-known/openid-configuration").json()
    assert known["issuer"] == ISSUER
    for name in ("authorization_endpoint", "token_endpoint", "userinfo_endpoint", "jwks_uri"):
        assert flow.web.client.get(known[name].removeprefix(BASE)).status_code != 404, name
    assert flow.web.client.get("/oidc/userinfo").status_code == 401


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (('id = "phone"', 'id = "wiki"'), "two clients of this id"),
        (("http://127.0.0.1:7777/", "http://phone.example.org/"), "write https://HOST/PATH"),
        (("http://127.0.0.1:7777/", "https://a.example/#x"), "write https://HOST/PATH"),
        (("http://127.0.0.1:7777/", "javascript:alert(1)"), "write https://HOST/PATH"),
    ],
)
def test_wrong_options_are_named(tmp_path: Path, change: tuple[str, str], message: str) -> None:
    with pytest.raises(Exception, match=message):
        Flow.of(tmp_path, TABLES.replace(*change))


def test_a_name_in_merged_domains_is_denied(tmp_path: Path) -> None:
    flow = Flow.of(tmp_path, TABLES.replace('corp = "corp.example"', 'corp = "corp.example", lab = "corp.example"'))
    assert answer_in(flow.authorize(login_hint="LAB\\alice"))["error"] == "access_denied"
