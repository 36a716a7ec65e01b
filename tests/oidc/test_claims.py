"""Tokens claim only what happened: `acr` and `amr` follow the method, and `sub` names the user who was asked for."""

import json
from pathlib import Path
from typing import Any

import httpx
import jwt
import pytest

from frontends.errors import ConfigurationError
from tests.support.oidc.flow import CODE, TABLES, Flow, answer_in, claims_of
from tests.support.web.in_process import ACCEPTED, accepted_by
from watchword.verification import Verification

REFUSED = "does not accept this method"
UNMET = "unmet_authentication_requirements"


def flow_with(directory: Path, table: str = "", client: str = "", method: str = "CODE") -> Flow:
    tables = TABLES.replace("[oidc]", f'[oidc]\nacr_values = ["phr", "phrh", "possession"]\n{table}')
    flow = Flow.of(directory, tables.replace('id = "wiki"', f'id = "wiki"\n{client}'))
    flow.web.cluster.accepted, flow.web.cluster.passkey_options = accepted_by(method), "{}"
    return flow


def wanting(**claims: dict[str, Any]) -> dict[str, Any]:
    return {"claims": json.dumps({"id_token": claims})}


def essential(*values: str) -> dict[str, Any]:
    return wanting(acr={"essential": True, "values": values})


def sign_in(flow: Flow, field: str = "code", **changes: Any) -> httpx.Response:
    flow.web.cluster.codes.add(CODE)
    return flow.answer(flow.authorize(**changes), **{field: CODE})


def claims_after(flow: Flow, back: httpx.Response) -> dict[str, Any]:
    return claims_of(flow, flow.token(answer_in(back)["code"]).json()["id_token"])


@pytest.mark.parametrize(
    ("method", "acr", "amr"),
    [
        ("PASSKEY", "phr", "fido"),
        ("APP", "possession", "pop"),  # a cluster that is not upgraded yet takes the app's key for a passkey
        ("CODE", "possession", "otp"),
        ("TEXT_MESSAGE", "possession", "sms"),
        ("RECOVERY_CODE", "possession", "recovery_code"),
        ("BYPASS", "possession", "bypass"),
    ],
)
def test_acr_and_amr_follow_the_method(tmp_path: Path, method: str, acr: str, amr: str) -> None:
    flow = flow_with(tmp_path, method=method)
    back = sign_in(flow, "passkey" if method in {"PASSKEY", "APP"} else "code", acr_values="phrh phr")
    claims = claims_after(flow, back)
    assert (claims["acr"], claims["amr"]) == (acr, [amr]), "the token claims more than happened"


@pytest.mark.parametrize("method", ["BYPASS", "RECOVERY_CODE"])
def test_a_fallback_never_earns_a_phishing_resistant_acr(tmp_path: Path, method: str) -> None:
    flow = flow_with(tmp_path, method=method)
    assert REFUSED in sign_in(flow, **essential("phr")).text, "a fallback earned phr"
    flow.web.cluster.accepted = accepted_by("CODE")
    back = sign_in(flow, **essential("phr"))
    assert REFUSED in back.text


def test_the_method_is_known_after_a_pin_change(tmp_path: Path) -> None:
    flow = flow_with(tmp_path)
    flow.web.cluster.accepted = Verification(
        accepted=True, reason="", advice="CHANGE_PIN", token_id="", method="BYPASS"
    )
    page = sign_in(flow)
    flow.web.cluster.accepted, flow.web.cluster.codes = ACCEPTED, {"287082"}
    back = flow.answer(page, new_pin="1379", new_pin_again="1379", code="287082")
    assert claims_after(flow, back)["amr"] == ["bypass"]


def test_an_acr_that_no_available_method_earns_is_an_error(tmp_path: Path) -> None:
    flow = flow_with(tmp_path)
    assert answer_in(flow.authorize(**essential("phrh")))["error"] == UNMET
    flow.web.cluster.passkey_options = ""
    assert answer_in(flow.authorize(**essential("phr")))["error"] == UNMET


def test_the_operator_chooses_the_methods_of_an_acr(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, 'acr_methods = { phrh = ["passkey"], possession = ["passkey", "code"] }', "", "PASSKEY")
    assert claims_after(flow, sign_in(flow, "passkey", **essential("phrh")))["acr"] == "phrh"
    flow.web.cluster.accepted = accepted_by("BYPASS")
    assert "acr" not in claims_after(flow, sign_in(flow))
    for wrong, problem in (('{ phr = ["bypass"] }', "can't earn"), ('{ gold = ["code"] }', "not in acr_values")):
        with pytest.raises(ConfigurationError, match=problem):
            flow_with(tmp_path, f"acr_methods = {wrong}")


def test_a_client_limits_the_methods(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, client='methods = ["code", "recovery_code"]', method="BYPASS")
    assert "Sign in with a passkey" not in flow.authorize().text
    assert REFUSED in sign_in(flow).text, "the client got a method that it excludes"
    flow.web.cluster.accepted = accepted_by("PASSKEY")
    assert REFUSED in sign_in(flow, "passkey").text
    flow.web.cluster.accepted = accepted_by("RECOVERY_CODE")
    assert claims_after(flow, sign_in(flow))["amr"] == ["recovery_code"]


@pytest.mark.parametrize(
    "for_bob",
    [wanting(sub={"value": "bob"}), {"id_token_hint": jwt.encode({"sub": "bob"}, jwt.Key.load("k" * 32, "HS256"))}],
    ids=["claims", "id_token_hint"],
)
def test_a_request_for_one_user_yields_no_other(tmp_path: Path, for_bob: dict[str, Any]) -> None:
    flow = Flow.of(tmp_path)
    for_alice = flow.authorize(**for_bob)
    assert "error=login_required" in for_alice.headers.get("location", ""), "another user is asked"
    assert claims_after(flow, sign_in(flow, without=("login_hint",), **for_bob))["sub"] == "bob"
    assert claims_after(flow, sign_in(flow, login_hint="Bob", **for_bob))["sub"] == "bob"


@pytest.mark.parametrize("wrong", [wanting(sub={"value": 7}), {"id_token_hint": "x"}, {"id_token_hint": "x.W10.x"}])
def test_an_unreadable_subject_is_an_error(tmp_path: Path, wrong: dict[str, Any]) -> None:
    assert answer_in(Flow.of(tmp_path).authorize(**wrong))["error"] == "invalid_request"


def test_a_permanent_id_names_one_user_only(tmp_path: Path) -> None:
    flow = flow_with(tmp_path, client='subject = "permanent_id"')
    tokens = flow.token(answer_in(sign_in(flow))["code"]).json()
    alice = flow.web.cluster.permanent_ids["alice"]
    assert claims_of(flow, tokens["id_token"])["sub"] == alice
    bearer = {"authorization": f"Bearer {tokens['access_token']}"}
    assert flow.web.client.get("/oidc/userinfo", headers=bearer).json() == {"sub": alice}
    assert "code" in answer_in(sign_in(flow, id_token_hint=tokens["id_token"]))
    other = sign_in(flow, login_hint="bob", id_token_hint=tokens["id_token"])
    assert answer_in(other).get("error") == "login_required", "a token for another user"
    page = flow.authorize()
    del flow.web.cluster.permanent_ids["alice"]  # the name passes to a new user while the page is open
    flow.web.cluster.codes.add(CODE)
    assert answer_in(flow.answer(page, code=CODE))["error"] == "login_required"
