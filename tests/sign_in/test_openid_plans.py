"""What OpenID's certification plans Basic and RP-Initiated Logout ask of a provider with registered clients.

Each case has the name of the plan's test, without `oidcc-`. The application has a secret and single sign-on.
docs/oidc.md lists the tests that end with a warning, or that don't apply.
"""

import base64
import json
import secrets

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import rsa

from tests.sign_in.employees import FORM, LEFT, firm, hired, until_a_second_after
from tests.support.oidc import flow
from tests.support.sign_in.browser import http_client
from tests.support.sign_in.paths import through_pages, with_password
from tests.support.sign_in.servers import secret_of
from tests.support.web.in_process import BASE, OTHER_SITE

__all__ = ["firm"]  # the fixture
ISSUER, SECRET = f"{BASE}/oidc", secret_of("wiki")
ALWAYS = {"iss", "sub", "aud", "iat", "exp", "auth_time", "nonce", "acr", "amr", "sid"}
EMAIL, PROFILE = {"email", "email_verified"}, {"preferred_username", "name"}


def unsigned(claims):
    parts = (json.dumps(each).encode() for each in ({"alg": "none"}, claims))
    return b"".join(base64.urlsafe_b64encode(each).rstrip(b"=") + b"." for each in parts).decode()


class Party:
    """The application. It sends no PKCE unless a case does, and checks each answer as the plans do."""

    def __init__(self, employee):
        self.employee, self.tab, self.http = employee, employee.tab, http_client(employee.firm)

    async def asks(self, changes, method="GET"):
        usual = {"client_id": "wiki", "redirect_uri": flow.BACK, "response_type": "code", "scope": "openid"}
        usual |= {"state": secrets.token_urlsafe(96), "nonce": secrets.token_urlsafe(8)}
        self.sent = {name: value for name, value in (changes | usual | changes).items() if value is not None}
        if method == "POST":
            await self.tab.post_from_another_site("/oidc/authorize", self.sent)
        else:
            await self.tab.open("/oidc/authorize", headers=OTHER_SITE, params=self.sent)

    async def signs_in(self, changes, method="GET"):
        await self.asks(changes, method)
        assert self.tab.asks("password"), FORM
        await with_password(self.tab, attempt := self.employee.attempt())
        await through_pages(self.tab, attempt)

    def answer(self):
        url = self.tab.url
        assert str(url.copy_with(query=None)) == flow.BACK, self.tab.text("//main")
        assert (url.params["state"], url.params["iss"]) == (self.sent["state"], ISSUER)
        return url.params

    async def exchanges(self, *, is_posted=False):
        form = {"grant_type": "authorization_code", "code": self.answer()["code"], "redirect_uri": flow.BACK}
        form |= {"code_verifier": flow.VERIFIER} if "code_challenge" in self.sent else {}
        if is_posted:
            return await self.http.post("/oidc/token", data=form | {"client_id": "wiki", "client_secret": SECRET})
        return await self.http.post("/oidc/token", data=form, auth=("wiki", SECRET))

    async def claims(self, **how):
        assert len(self.answer()["code"]) >= 22, "the code has fewer than 128 bits"
        answer = (await self.exchanges(**how)).raise_for_status()
        self.tokens = tokens = answer.json()
        assert (tokens["token_type"], tokens["expires_in"] > 0, "refresh_token" in tokens) == ("Bearer", True, False)
        assert "no-store" in answer.headers["cache-control"]
        keys = jwt.PyJWKSet.from_dict((await self.http.get("/oidc/keys")).json())
        key = keys[jwt.get_unverified_header(tokens["id_token"])["kid"]]
        claims = jwt.decode(tokens["id_token"], key, ["RS256"], audience="wiki", issuer=ISSUER)
        assert claims.get("nonce") == self.sent.get("nonce")
        return claims

    async def user_info(self, method="GET", *, in_form=False):
        token = self.tokens["access_token"]
        where = {"data": {"access_token": token}} if in_form else {"headers": {"authorization": f"Bearer {token}"}}
        answer = (await self.http.request(method, "/oidc/userinfo", **where)).raise_for_status()
        assert answer.headers["content-type"] == "application/json"
        return answer.json()


@pytest.fixture
async def party(firm):
    return Party(await hired(firm, display_name="Anna Berg"))


# The changes to the usual request, and the claims about the user that it gets.
SUCCEED = {
    "server": ({}, set()),
    "ensure-request-without-nonce-succeeds-for-code-flow": ({"nonce": None}, set()),
    "scope-profile": ({"scope": "openid profile"}, PROFILE),
    "scope-email": ({"scope": "openid email"}, EMAIL),
    "scope-address": ({"scope": "openid address"}, set()),
    "scope-phone": ({"scope": "openid phone"}, set()),
    "scope-all": ({"scope": "openid email phone address profile"}, EMAIL | PROFILE),
    "alternate-happy-flow": ({"scope": "email openid", "response_type": "code"}, EMAIL),
    "display-page": ({"display": "page"}, set()),
    "display-popup": ({"display": "popup"}, set()),
    "ensure-request-with-unknown-parameter-succeeds": ({"shoe_size": "44"}, set()),
    "login-hint": ({"login_hint": "somebody@mfa.example.org"}, set()),
    "ui-locales": ({"ui_locales": "se"}, set()),
    "claims-locales": ({"claims_locales": "se"}, set()),
    "claims-essential": ({"claims": '{"userinfo": {"name": {"essential": true}}}'}, {"name"}),
    "refresh-token": ({"scope": "openid offline_access", "prompt": "consent"}, set()),
    "ensure-request-with-valid-pkce-succeeds": (
        {"code_challenge": flow.challenge(), "code_challenge_method": "S256"},
        set(),
    ),
}


async def test_requests_that_must_succeed(party):
    for name, (changes, released) in SUCCEED.items():
        party.tab.cookies.clear()
        await party.signs_in(changes)
        claims = await party.claims()
        assert claims.keys() - ALWAYS == released, name
        assert await party.user_info() == {each: claims[each] for each in {"sub", *released}}, name


async def test_other_ways_to_ask(party):
    """Also ensure-post-request-succeeds, server-client-secret-post, the three of UserInfo, and that of acr_values."""
    offered = (await party.http.get("/oidc/.well-known/openid-configuration")).json()["acr_values_supported"]
    await party.signs_in({"acr_values": " ".join(offered)}, "POST")
    claims = await party.claims(is_posted=True)
    assert claims["acr"] in offered
    for method, in_form in (("GET", False), ("POST", False), ("POST", True)):
        assert await party.user_info(method, in_form=in_form) == {"sub": claims["sub"]}


# The error that the application gets. Without one, the browser must stay on our page.
REFUSED = {
    "response-type-missing": ({"response_type": None}, "invalid_request"),
    "prompt-none-not-logged-in": ({"prompt": "none"}, "login_required"),
    "unsigned-request-object": ({"request": unsigned({"scope": "openid"})}, "request_not_supported"),
    "request-uri-unsigned": ({"request_uri": "https://wiki.example.org/request"}, "request_uri_not_supported"),
    "ensure-registered-redirect-uri": ({"redirect_uri": f"{flow.BACK}/more"}, ""),
    "ensure-request-object-with-redirect-uri": (
        {"redirect_uri": f"{flow.BACK}/more", "request": unsigned({"redirect_uri": flow.BACK})},
        "",
    ),
}


async def test_requests_that_must_be_refused(party):
    for name, (changes, error) in REFUSED.items():
        await party.asks(changes)
        if error:
            assert (party.answer().get("error"), party.answer().get("code")) == (error, None), name
        else:
            assert "redirect URI isn’t registered" in party.tab.text("//main"), name


async def test_a_second_request_that_gets_no_form(party):
    await party.signs_in({"max_age": "15000"})
    first = await party.claims()
    await until_a_second_after(first)
    for name, changes in {
        "prompt-none-logged-in": {"prompt": "none"},
        "max-age-10000": {"max_age": "10000"},
        "id-token-hint": {"prompt": "none", "id_token_hint": party.tokens["id_token"]},
    }.items():
        await party.asks(changes)
        second = await party.claims()
        assert (second["sub"], second["auth_time"]) == (first["sub"], first["auth_time"]), name


@pytest.mark.parametrize("changes", [{"prompt": "login"}, {"max_age": "1"}], ids=["prompt-login", "max-age-1"])
async def test_a_second_request_that_must_get_the_form(party, changes):
    await party.signs_in({})
    await until_a_second_after(first := await party.claims())
    await party.signs_in(changes)
    assert (await party.claims())["auth_time"] > first["auth_time"]


async def test_a_code_works_once(party):
    """These are codereuse and codereuse-30seconds. The second one warns, because the access token stays valid."""
    await party.signs_in({})
    await party.claims()
    for _ in range(2):
        again = await party.exchanges()
        assert (again.status_code, again.json()["error"]) == (400, "invalid_grant")
        party.employee.firm.org.node.now_ms += 30_000


async def test_discovery_has_the_end_session_endpoint(party):
    found = (await party.http.get("/oidc/.well-known/openid-configuration")).json()
    assert found["end_session_endpoint"] == f"{ISSUER}/logout"
    assert all(url.startswith("https://") for name, url in found.items() if name.endswith(("_endpoint", "_uri")))


def _by_a_stranger(claims):
    return jwt.encode(claims, jwt.Key.load(rsa.generate_private_key(65537, 2048), "RS256"), "RS256")


# By the name after `rp-initiated-logout`: the changes to a complete request, whether the page asks, and the return.
SIGN_OUTS = {
    "complete": ({}, False, f"{LEFT}?state=s"),
    "no-state": ({"state": None}, False, LEFT),
    "no-post-logout-redirect-uri": ({"post_logout_redirect_uri": None}, False, ""),
    "no-params": (dict.fromkeys(("id_token_hint", "post_logout_redirect_uri", "state")), True, ""),
    "only-state": (dict.fromkeys(("id_token_hint", "post_logout_redirect_uri")), True, ""),
    "no-id-token-hint": ({"id_token_hint": None}, True, ""),
    "modified-id-token-hint": ({"id_token_hint": unsigned}, True, ""),
    "bad-id-token-hint": ({"id_token_hint": _by_a_stranger}, True, ""),
    "bad-post-logout-redirect-uri": ({"post_logout_redirect_uri": f"{LEFT}/more"}, True, ""),
    "query-added-to-post-logout-redirect-uri": ({"post_logout_redirect_uri": f"{LEFT}?a=b"}, True, ""),
}


async def test_sign_outs(party):
    tab = party.tab
    for name, (changes, asks, back) in SIGN_OUTS.items():
        await party.signs_in({})
        claims = await party.claims()
        fields = {"id_token_hint": party.tokens["id_token"], "post_logout_redirect_uri": LEFT, "state": "s"} | changes
        fields = {key: each(claims) if callable(each) else each for key, each in fields.items() if each}
        await tab.open("/oidc/logout", headers=OTHER_SITE, params=fields)
        button = "//button[@value='sign-out']"
        assert tab.has(button) == asks, f"{name}: it has not asked, or needlessly"
        if asks:
            await tab.press(button)
        assert (str(tab.url) if back else tab.text("//h1")) == (back or "Signed out"), name
        await party.asks({"prompt": "none"})
        assert party.answer()["error"] == "login_required", name
