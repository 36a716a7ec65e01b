"""`[entra]`: the contract of Microsoft's external authentication methods, with a stand-in for Microsoft."""

import itertools
import json
import os
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import jwt
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from joserfc.jwk import RSAKey

from connectors.look import Look
from frontends.entra.clouds import HOSTS, cloud_of
from frontends.entra.options import EntraOptions
from frontends.errors import ConfigurationError
from frontends.web import signing
from frontends.web.look import template_values
from frontends.web.pages import PageRenderer
from tests.support.web.entra import (
    CLIENT,
    ISSUER,
    NOT_GIVEN,
    PERSON,
    REDIRECT,
    TENANT,
    StandIn,
    form_in,
)
from tests.support.web.entra_service import CODE, MICROSOFT, OPTIONS, FromNow, entra
from tests.support.web.in_process import ACCEPTED, BASE, OTHER_SITE, FakeCluster, accepted_by
from watchword import errors
from watchword.verification import Verification

CODE_PAGE = {
    "action": "/",
    "page": "",
    "application": "Microsoft",
    "problem": "",
    "notice": "",
    "view": "CODE",
    "options": ["FALLBACK"],
    "phone": {"reply": False},
    "reload": "",
}
GUEST_TENANT = "14c2f153-0000-4000-8000-9543bf084dad"


def test_a_sign_in(tmp_path: Path) -> None:
    site = entra(tmp_path)
    page = site.page()
    answer = site.answer(page, code="755 224")
    action, fields = form_in(answer.text)
    assert action == REDIRECT
    assert "form-action" not in answer.headers["content-security-policy"]
    assert fields["state"] == site.asked["state"]
    claims = site.claims(fields["id_token"])
    assert claims.pop("exp") - claims.pop("iat") <= 600
    assert claims == {
        "iss": f"{BASE}/entra",
        "aud": CLIENT,
        "sub": "mBfcvuhSHkDWVgV72x2r",
        "nonce": site.asked["nonce"],
        "acr": "possessionorinherence",
        "amr": ["otp"],
    }
    assert site.web.cluster.asked == [
        {"user": "anna@example.org", "passcode": CODE, "application": "Microsoft", "address": "127.0.0.1"}
    ]
    assert "anna" not in site.web.log.getvalue()


def test_the_page_says_who_signs_in_to_what(tmp_path: Path) -> None:
    text = entra(tmp_path).ask(hint={"preferred_username": "<b>anna</b>@example.org"}).text
    assert "&lt;b&gt;anna&lt;/b&gt;@example.org" in text
    assert "Microsoft" in text
    assert "This wasn’t me" in text


def test_discovery_has_what_microsoft_reads(tmp_path: Path) -> None:
    site = entra(tmp_path)
    answer = site.web.client.get("/entra/.well-known/openid-configuration")
    document = answer.json()
    assert int(answer.headers["content-length"]) == len(answer.content)
    assert document["issuer"] == f"{BASE}/entra"
    assert document["authorization_endpoint"] == f"{BASE}/entra/authorize"
    assert document["jwks_uri"] == f"{BASE}/entra/keys"
    assert document["response_types_supported"] == ["id_token"]
    assert document["id_token_signing_alg_values_supported"] == ["RS256"]
    assert document["subject_types_supported"] == ["public"]
    assert "openid" in document["scopes_supported"]
    keys = site.web.client.get("/entra/keys").json()["keys"]
    assert [set(key) >= {"kty", "n", "e", "kid", "x5t", "x5c", "use"} for key in keys] == [True]
    assert "d" not in keys[0]


WRONG_REQUESTS: dict[str, tuple[dict[str, Any], str]] = {
    "another client": ({"client_id": "x"}, "other_client"),
    "no client": ({"client_id": NOT_GIVEN}, "other_client"),
    "another redirect address": ({"redirect_uri": "https://login.entra.localhost/x"}, "other_redirect_uri"),
    "a longer redirect address": ({"redirect_uri": REDIRECT + "/"}, "other_redirect_uri"),
    "a code wanted": ({"response_type": "code"}, "other_response_type"),
    "an answer in the address": ({"response_mode": "fragment"}, "other_response_type"),
    "another scope": ({"scope": "profile"}, "other_scope"),
    "no nonce": ({"nonce": NOT_GIVEN}, "no_nonce"),
    "a long state": ({"state": "s" * 20_000}, "too_long"),
    "only inherence": ({"claims": '{"id_token": {"acr": {"values": ["inherence"]}}}'}, "other_factor"),
    "only a passkey": (
        {"claims": '{"id_token": {"acr": {"values": ["possession"]}, "amr": {"values": ["fido"]}}}'},
        "other_factor",
    ),
    "no claims": ({"claims": NOT_GIVEN}, "other_factor"),
    "claims that are none": ({"claims": "[[[["}, "no_claims"),
    "no hint": ({"id_token_hint": NOT_GIVEN}, "hint_not_signed"),
    "an unsigned hint": ({"id_token_hint": jwt.encode({"tid": TENANT}, None, "none")}, "hint_not_signed"),
    "a hint that is no token": ({"id_token_hint": "....\u00fc"}, "hint_not_signed"),
    "a hint signed by another key": (
        {"id_token_hint": StandIn(RSAKey.generate_key(2048, {"kid": str(MICROSOFT.key.kid)})).hint()},
        "hint_not_signed",
    ),
    "a hint signed by an unknown key": ({"id_token_hint": StandIn().hint(), "nonce": "1"}, "hint_not_signed"),
    "a hint with the public key as a password": (
        {
            "id_token_hint": jwt.encode(
                {"tid": TENANT}, jwt.Key.load("x" * 32, "HS256"), "HS256", {"kid": str(MICROSOFT.key.kid)}
            )
        },
        "hint_not_signed",
    ),
    "another audience": ({"hint": {"aud": "x"}}, "hint_for_another"),
    "no audience": ({"hint": {"aud": NOT_GIVEN}}, "hint_for_another"),
    "several audiences": ({"hint": {"aud": [CLIENT, "x"]}}, "hint_for_another"),
    "no issuer": ({"hint": {"iss": NOT_GIVEN}}, "other_tenant"),
    "no tenant": ({"hint": {"tid": NOT_GIVEN}}, "hint_incomplete"),
    "another issuer": ({"hint": {"iss": "https://sts.example.test/"}}, "other_tenant"),
    "another tenant's issuer": ({"hint": {"iss": ISSUER.replace(TENANT, GUEST_TENANT)}}, "other_tenant"),
    "another tenant": ({"hint": {"tid": GUEST_TENANT}}, "not_bound"),
    "an old hint": ({"hint": {"iat": FromNow(-900)}}, "hint_too_old"),
    "a hint of the future": ({"hint": {"iat": FromNow(3_600)}}, "hint_too_old"),
    "a hint without a time": ({"hint": {"iat": NOT_GIVEN}}, "hint_too_old"),
    "a hint without an object": ({"hint": {"oid": NOT_GIVEN}}, "hint_incomplete"),
    "a hint without a subject": ({"hint": {"sub": NOT_GIVEN}}, "hint_incomplete"),
    "nobody's name": ({"hint": {"upn": NOT_GIVEN}}, "not_bound"),
}


@pytest.mark.parametrize("what", WRONG_REQUESTS)
def test_wrong_requests_go_nowhere(tmp_path: Path, what: str) -> None:
    changes, reason = WRONG_REQUESTS[what]
    site = entra(tmp_path)
    answer = site.ask(**changes)
    assert answer.status_code == 400
    assert "<form" not in answer.text
    assert "location" not in answer.headers
    assert re.search(r"<h1>.+</h1>\s*<p>.+</p>", answer.text)
    refused = json.loads(site.web.log.getvalue().splitlines()[0])
    assert (refused["event"], refused["why"]) == ("sign_in_refused", reason)
    assert refused["correlation_id"] == site.asked["client-request-id"]
    assert site.web.cluster.asked == []


@pytest.mark.parametrize(
    "changes",
    [
        {"response_type": "id_token"},
        {"state": NOT_GIVEN},
        {"response_mode": NOT_GIVEN},
        {"request": "eyJ", "prompt": "none", "max_age": "0", "acr_values": "x", "ui_locales": "de", "unknown": "1"},
        {"hint": {"iat": FromNow(-200), "exp": FromNow(-199)}},
        {"hint": {"iat": FromNow(-600)}},  # dated back, and five minutes old
        {"hint": {"iat": FromNow(30)}},
    ],
)
def test_other_right_requests(tmp_path: Path, changes: dict[str, Any]) -> None:
    site = entra(tmp_path)
    _, fields = form_in(site.answer(site.page(**changes), code=CODE).text)
    assert site.claims(fields["id_token"])["nonce"] == site.asked["nonce"]
    assert fields.get("state") == site.asked.get("state")


def test_a_form_that_is_sent_twice(tmp_path: Path) -> None:
    """Also to another web program: one token, and one attempt. A wrong code counts once, too."""
    cluster = FakeCluster(codes={CODE})
    first, second = entra(tmp_path, cluster), entra(tmp_path, cluster)
    page = first.page()
    wrong = [each.answer(page, code="111111").text for each in (first, second, first)]
    assert all("didn’t work" in text for text in wrong)
    assert cluster.failures == 1
    tokens = [form_in(each.answer(page, code=CODE).text)[1]["id_token"] for each in (first, second, first)]
    assert len(set(tokens)) == 1
    assert cluster.failures == 1


def test_the_back_button_after_minutes(tmp_path: Path) -> None:
    """The cluster has forgotten the request id by then, and would count the used code as a failure."""
    site = entra(tmp_path)
    page = site.page()
    token = form_in(site.answer(page, code=CODE).text)[1]["id_token"]
    site.web.cluster.answers.clear()
    later = entra(tmp_path, site.web.cluster, later_s=120)
    assert form_in(later.answer(page, code=CODE).text)[1]["id_token"] == token
    assert site.web.cluster.failures == 0
    too_late = entra(tmp_path, site.web.cluster, later_s=301).answer(page, code=CODE)
    assert too_late.status_code == 410
    assert "<form" not in too_late.text


def test_a_recovery_code_has_a_field_of_its_own(tmp_path: Path) -> None:
    """Phones show digits only for the other one."""
    site = entra(tmp_path, FakeCluster(codes={"h7k2m9qx"}))
    assert "id_token" in form_in(site.answer(site.page(), code="", other="h7k2 m9qx").text)[1]


def test_it_was_not_me(tmp_path: Path) -> None:
    site = entra(tmp_path)
    answer = site.answer(site.page(), not_me="1", code="")
    assert site.web.cluster.reported == [], "it asks first"
    answer = site.web.post("/entra/answer", form_in(answer.text)[1] | {"do": "report"})
    back = site.web.post("/entra/answer", form_in(answer.text)[1] | {"do": "back"})
    assert form_in(back.text) == (REDIRECT, {"error": "access_denied", "state": site.asked["state"]})
    assert "data-submit" not in answer.text, "the person must be able to read the advice"
    assert "sign_in_denied" in site.web.log.getvalue()
    assert [application for _, application in site.web.cluster.reported] == ["Microsoft"]
    assert site.web.cluster.asked == []


def test_a_new_pin_is_asked_for(tmp_path: Path) -> None:
    due = Verification(accepted=True, reason="", advice="CHANGE_PIN", token_id="")
    cluster = FakeCluster(codes={"2468" + CODE, "287082", "338314"}, accepted=due)
    site = entra(tmp_path, cluster)
    asked = site.answer(site.page(), code="2468 755224")
    _, page = form_in(asked.text)
    assert {"new_pin", "new_pin_again", "code"} <= page.keys()
    assert "2468" not in asked.text
    differ = site.answer(page, new_pin="1379", new_pin_again="1378", code="287082")
    assert "don’t match" in differ.text
    assert cluster.pins == []
    cluster.pin_fails = errors.InvalidArgument("too simple", field="new_pin")
    refused = site.answer(page, new_pin="1111", new_pin_again="1111", code="287082")
    assert "isn’t allowed" in refused.text
    cluster.accepted = ACCEPTED
    cluster.pin_fails = errors.NoQuorum("no majority")
    uncertain = site.answer(form_in(refused.text)[1], new_pin="1379", new_pin_again="1379", code="287082")
    assert "the same code again" in uncertain.text
    cluster.pin_fails = None
    _, page = form_in(uncertain.text)
    done = [site.answer(page, new_pin="1379", new_pin_again="1379", code="287082").text for _ in range(2)]
    assert form_in(done[0]) == form_in(done[1])
    assert site.claims(form_in(done[0])[1]["id_token"])["amr"] == ["otp"]
    assert cluster.pins[-1] == ("anna@example.org", "2468", "287082", "1379")
    assert cluster.failures == 0


def test_without_the_cluster_the_user_may_try_again(tmp_path: Path) -> None:
    site = entra(tmp_path)
    page = site.page()
    site.web.cluster.fails = errors.NoQuorum("no majority")
    assert site.ask().status_code == 503
    answer = site.answer(page, code=CODE)
    assert answer.status_code == 503
    assert "temporarily unavailable" in answer.text
    site.web.cluster.fails = None
    assert "id_token" in form_in(site.answer(form_in(answer.text)[1], code=CODE).text)[1]


@pytest.mark.parametrize(
    ("people", "hint", "user"),
    [
        (f"{TENANT},{PERSON},anna\n", {}, "anna"),
        (f"{TENANT.upper()},{PERSON.upper()},anna\n", {"upn": "renamed@example.org"}, "anna"),
        (f"{GUEST_TENANT},{PERSON},guest\n", {"tid": GUEST_TENANT}, "guest"),
        (f"{TENANT},{PERSON},guest\n", {"iss": ISSUER.replace(TENANT, GUEST_TENANT)}, "guest"),
        # Another person has the name now, whose account is not bound.
        (f"{TENANT},951ddb04-0000-4000-8000-000000000000,Anna@example.org\n", {}, None),
        ("", {"tid": GUEST_TENANT, "upn": "anna@example.org"}, None),
        ("", {"upn": "ANNA@example.org"}, "ANNA@example.org"),
    ],
)
def test_users_are_known_by_their_accounts(tmp_path: Path, people: str, hint: dict[str, str], user: str | None) -> None:
    site = entra(tmp_path, people=people)
    answer = site.ask(hint=hint)
    if user is None:
        assert answer.status_code == 400
        assert "isn’t registered" in answer.text
        return
    site.answer(form_in(answer.text)[1], code=CODE)
    assert site.web.cluster.asked[0]["user"] == user


def test_a_guest_needs_an_issuer_in_microsofts_cloud(tmp_path: Path) -> None:
    site = entra(tmp_path, people=f"{TENANT},{PERSON},guest\n")
    for issuer in (ISSUER.replace("entra", "other"), ISSUER.replace(TENANT, "common"), f"{ISSUER}/x"):
        assert site.ask(hint={"iss": issuer}).status_code == 400


def test_a_reused_name_does_not_get_the_former_holders_factors(tmp_path: Path) -> None:
    site = entra(tmp_path, FakeCluster(codes={CODE, "287082", "359152"}))
    successor = site.page(hint={"oid": GUEST_TENANT})
    assert "didn’t work" in site.answer(successor, code="000000").text  # a failure binds nothing
    assert "id_token" in site.answer(site.page(), code=CODE).text
    assert "id_token" not in site.answer(successor, code="287082").text, "another account got in by an open page"
    assert site.ask(hint={"oid": GUEST_TENANT}).status_code == 400, "another account is asked for the user's code"
    assert site.web.log.getvalue().count("bound_otherwise") == 2
    assert "id_token" in site.answer(site.page(hint={"upn": "renamed@example.org"}), code="359152").text
    assert site.web.cluster.asked[-1]["user"] == "anna@example.org"


def test_the_sign_in_window_of_windows_can_post_the_code(tmp_path: Path) -> None:
    """It sends neither Sec-Fetch-Site nor Origin."""
    site = entra(tmp_path)
    form = {"page": site.page()["page"], "code": CODE}
    assert site.web.post("/entra/answer", form, OTHER_SITE).status_code == 403
    assert "id_token" in site.web.post("/entra/answer", form, {}).text


@pytest.mark.parametrize("method", ["BYPASS", "RECOVERY_CODE"])
def test_a_fallback_is_reported_as_a_passcode_unless_it_is_excluded(tmp_path: Path, method: str) -> None:
    site = entra(tmp_path, FakeCluster(codes={"h7k2m9qx"}, accepted=accepted_by(method)))
    assert site.claims(form_in(site.answer(site.page(), other="h7k2m9qx").text)[1]["id_token"])["amr"] == ["otp"]
    site.web.cluster.codes.add("h7k2m9qx")
    site = entra(tmp_path, site.web.cluster, options=OPTIONS.replace("[entra]", '[entra]\nmethods = ["code"]'))
    page = site.page()
    assert "other" not in page
    assert "does not accept this method" in site.answer(page, code="h7k2m9qx").text
    assert site.web.cluster.codes == {"h7k2m9qx"}, "it is not used up"


def test_microsoft_may_want_a_passkey(tmp_path: Path) -> None:
    site = entra(tmp_path, FakeCluster(codes={CODE, "{}"}, passkey_options="{}"))
    page = site.page(claims='{"id_token": {"acr": {"values": ["possession"]}, "amr": {"values": ["fido"]}}}')
    assert page.keys() == {"page", "passkey"}
    assert "does not accept this method" in site.answer(page, code=CODE).text
    assert site.claims(form_in(site.answer(page, passkey="{}").text)[1]["id_token"])["amr"] == ["fido"]


def test_the_file_of_users_is_read_again(tmp_path: Path) -> None:
    site = entra(tmp_path)
    file, text = tmp_path / "people.csv", f"tenant_id;object_id;user\r\n{{{TENANT}}};{PERSON};anna\r\n;;\r\n"
    long_ago = itertools.count(1_700_000_000)
    for changed in (text, "tenant_id\n", text + f"{TENANT};{PERSON};berta\n"):
        file.write_text(changed)
        os.utime(file, (0, next(long_ago)))
        site.answer(site.page(), code=CODE)
    file.write_text(text.replace("anna", "ann"))  # somebody may still be writing it
    site.answer(site.page(), code=CODE)
    assert [each["user"] for each in site.web.cluster.asked] == ["anna"] * 4
    assert "must begin with the line" in site.web.log.getvalue()
    assert "another user above" in site.web.log.getvalue()


def test_a_new_key_is_published_for_two_days_first(tmp_path: Path) -> None:
    now = datetime.now(UTC).replace(microsecond=0)
    for name, days in {"old": 400, "new": 0}.items():
        (tmp_path / f"{name}.pem").write_bytes(signing.new_key_file(name, now - timedelta(days=days)))
        (tmp_path / f"{name}.pem").chmod(0o600)

    def keys(later: timedelta, *files: str) -> signing.SigningKeys:
        at_s = (now + later).timestamp()
        return signing.SigningKeys.load([f"file:{each}.pem" for each in files], tmp_path, "signing_keys", lambda: at_s)

    old, new = (keys(timedelta(0), each).current_key().key.kid for each in ("old", "new"))
    assert old != new, "a key that stands alone signs at once"
    for files in (("old", "new"), ("new", "old")):
        both = keys(timedelta(days=2, seconds=-1), *files)
        assert {key["kid"] for key in both.public_key_set()["keys"]} == {old, new}
        assert both.current_key().key.kid == old
        assert keys(timedelta(days=2), *files).current_key().key.kid == new


@pytest.mark.parametrize("cloud", HOSTS)
def test_microsofts_clouds(cloud: Any) -> None:
    options = EntraOptions(tenant_id=TENANT.upper(), client_id=CLIENT, signing_keys=("file:x",), cloud=cloud)
    found = cloud_of(options)
    assert found.redirect_uri == f"https://{HOSTS[cloud]}/common/federation/externalauthprovider"
    assert found.issuer == f"https://{HOSTS[cloud]}/{TENANT}/v2.0"


@pytest.mark.parametrize("host", ["login.example.org", "localhost.example.org", "192.0.2.1", "127.0.0.1.example.org"])
def test_a_stand_in_is_on_this_machine(tmp_path: Path, host: str) -> None:
    with pytest.raises(ConfigurationError, match="not this machine"):
        entra(tmp_path, options=OPTIONS.replace(REDIRECT, f"https://{host}/x"))


@settings(max_examples=40, deadline=None)
@given(shown=st.text(max_size=60), state=st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\r\n\0")))
def test_text_from_outside_stays_text(shown: str, state: str) -> None:
    """No name or state adds an element to a page, or comes back changed."""
    pages = PageRenderer(**template_values(Look()), pins=False, has_portal=True, may_report=True)
    plain = pages.answer("web/pages/code.html", **CODE_PAGE, shown="x")
    page = pages.answer("web/pages/code.html", **CODE_PAGE, shown=shown)
    assert page.body.count(b"<") == plain.body.count(b"<")
    back = pages.answer("entra/pages/accepted.html", action=REDIRECT, fields={"state": state})
    assert form_in(bytes(back.body).decode()) == (REDIRECT, {"state": state})
