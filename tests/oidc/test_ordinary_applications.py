"""Claims, optional PKCE, form_post and the prompt's exits, with the real state and a real OpenLDAP server."""

import base64
import json
from dataclasses import dataclass
from unittest.mock import AsyncMock

import httpx
import pytest

from cluster.state.core.results import Reason
from cluster.state.sign_in.records import ATTEMPTS, ATTEMPTS_KEPT, MAIN_FAILURES
from cluster.state.users.records import FRAUD_REPORTS
from frontends import web_applications
from frontends.errors import ConfigurationError
from frontends.sign_in.questions import FirstFactorKind, FirstFactorRecord, SignInQuestion, SignInResult
from frontends.web import claims
from tests.support.first_factor.directory import connector, id_of, ldap
from tests.support.first_factor.wiki import Wiki, is_in, is_prompt, says
from tests.support.oidc import flow
from tests.support.radius.in_process import written
from tests.support.radius.openldap import PASSWORD, SERVICE_PASSWORD
from tests.support.rules.examples import rule
from tests.support.rules.fixtures import org
from tests.support.rules.organization import Organization, problems
from tests.support.web.entra import form_in
from tests.support.web.in_process import web
from watchword.client import Client
from watchword.errors import InvalidArgument, Unavailable
from watchword.v1.settings_pb2 import Settings

__all__ = ["connector", "ldap", "org"]
TOLD, LET_IN = "the application was told", "it was let in"
GROUPS = 'groups = ["directory:R&D <Zürich>", "directory:Admins", "local:Pilots"]'
CLIENTS = {
    "wiki": f'secret = "file:wiki"\nfirst_factor = "directory"\nsubject = "permanent_id"\n{GROUPS}',
    "public": 'first_factor = "directory"',
    "earlier": 'secret = "file:wiki"\npassword_checked = true',
    "hour": 'secret = "file:wiki"\nfirst_factor = "directory"\ntoken_lifetime_s = 3600',
}
NO_PKCE = {"code_challenge": "", "code_challenge_method": ""}


@dataclass(kw_only=True)
class Application(Wiki):
    org: Organization
    cookie: str = ""

    async def _request(self, method, path, **more):
        return await super()._request(method, path, **{"headers": {"cookie": self.cookie}} | more)

    async def ask(self, **changes: str) -> httpx.Response:
        asked = flow.Flow(None).question | {"scope": "openid email profile"} | changes
        return await self._request(
            "GET", "/oidc/authorize", params={name: each for name, each in asked.items() if each}
        )

    async def prompt(self, **changes: str) -> httpx.Response:
        page = await self.ask(**changes)
        return page if is_prompt(page) else await self.send(page, user="alice", password=PASSWORD)

    async def sign_in(self, **changes: str) -> httpx.Response:
        return await self.send(await self.prompt(**changes), code=self.org.code("alice"))

    async def tokens(self, answer: httpx.Response, **changes: str) -> dict:
        fields = {"grant_type": "authorization_code", "redirect_uri": flow.BACK, "code_verifier": flow.VERIFIER}
        fields |= {"client_id": "wiki", "client_secret": flow.SECRET, "code": flow.answer_in(answer)["code"]}
        return (await self._request("POST", "/oidc/token", data=fields | changes)).json()

    async def user_info(self, client_id: str = "wiki", **changes: str) -> dict:
        """Sign in, and return the UserInfo, which the ID token must repeat."""
        tokens = await self.tokens(await self.sign_in(client_id=client_id, **changes), client_id=client_id)
        headers = {"authorization": f"Bearer {tokens['access_token']}"}
        info = (await self._request("GET", "/oidc/userinfo", headers=headers)).json()
        assert info.items() <= id_token(tokens).items()
        return info


async def passkey_of(org, user):
    device, token_id = await org.add_passkey(await org.session_by_code(user))
    await org.operator.approve_devices(user, [token_id])
    return device


def id_token(tokens):
    return json.loads(base64.urlsafe_b64decode(tokens["id_token"].split(".")[1] + "=="))


@pytest.fixture
async def wiki(org, connector, ldap, tmp_path):
    await connector.put("alice", id_of("alice"))
    await org.add("alice", mail="Alice@example.org", display_name="Alice <A>", group="admins; pilots; unlisted")
    await connector.store_groups({"alice": ["r&d <zürich>", "pilots"]}, ["r&d <zürich>", "admins", "pilots"])
    await org.manage(f"[applications.wiki]\n{GROUPS}", oidc=list(CLIENTS), portal=[])
    flow.oidc_files(tmp_path)
    written(tmp_path / "reader", SERVICE_PASSWORD)
    tables = (
        'posts_per_second = 1000\nportal_elsewhere = true\n[oidc]\nsigning_keys = ["file:oidc.pem"]\n'
        'acr_values = ["phrh", "phr", "possession"]\nacr_methods.phrh = ["code"]\n'
        f'[oidc.ldap]\nservers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\ntimeout_s = 30\n'
        'bind_name = "cn=service,dc=example"\npassword = "file:reader"\nbase = "dc=example"\n'
    )
    for name, more in CLIENTS.items():
        tables += f'[[oidc.clients]]\nid = "{name}"\nname = "Wiki"\nredirect_uris = ["{flow.BACK}"]\n{more}\n'
    served = web(tmp_path, tables, await org.service("oidc"), now_s=lambda: org.node.now_ms / 1000)
    return Application(served.client.app, org=org)


async def test_an_application_gets_what_it_asks_for_and_its_own_groups(org, wiki):
    always = {"sub": (await org.operator.get_identity("alice")).permanent_id, "groups": ["R&D <Zürich>", "Pilots"]}
    asked = {"email": "Alice@example.org", "email_verified": True, "name": "Alice <A>", "preferred_username": "alice"}
    assert await wiki.user_info() == always | asked, TOLD
    assert await wiki.user_info(scope="openid", claims='{"userinfo": {"name": null}}') == always | {"name": "Alice <A>"}
    assert await wiki.user_info("earlier", scope="openid email groups") == {"sub": "alice"}, TOLD


async def test_first_and_last_names_belong_to_the_profile_and_only_requested_scopes_are_named(org, wiki):
    names = {"given_name": "Alice", "family_name": "Ärmel"}
    await org.add("alice", token=False, **names)
    assert names.items() <= (await wiki.user_info()).items()
    for scope in ("openid email", "openid groups"):
        tokens = await wiki.tokens(await wiki.sign_in(scope=scope))
        assert (tokens["scope"], "given_name" in id_token(tokens)) == (scope, False)


async def test_userinfo_refuses_a_user_who_has_lost_access(org, wiki, monkeypatch):
    async def status(**more):
        return (
            await wiki._request("POST", "/oidc/userinfo", data={"access_token": tokens["access_token"]}, **more)
        ).status_code

    tokens = await wiki.tokens(await wiki.sign_in(client_id="hour"), client_id="hour")
    assert tokens["expires_in"] == id_token(tokens)["exp"] - id_token(tokens)["iat"] == 3600
    org.node.now_ms += 3_601_000
    assert await status() == 401, TOLD
    tokens = await wiki.tokens(await wiki.sign_in(client_id="hour"), client_id="hour")
    org.node.now_ms += 3_500_000
    assert (await status(), await status(headers={"authorization": "Bearer other"})) == (200, 400)
    with monkeypatch.context() as patched:
        patched.setattr(Client, "is_user_active", AsyncMock(side_effect=Unavailable("no quorum")))
        assert await status() == 503, TOLD
    await org.operator.disable_user("alice")
    assert await status() == 401, TOLD
    await org.operator.enable_user("alice")
    await org.operator.block_user("alice", "a test")
    assert await status() == 401, TOLD
    await org.operator.delete_user("alice")
    await org.add("alice", token=False)
    assert await status() == 401, TOLD


@pytest.mark.parametrize("calls", ["disable_user enable_user", "report_lost", "delete_user restore_user enable_user"])
async def test_an_access_token_ends_for_good_with_a_revocation(org, wiki, calls):
    async def new_token():
        return (await wiki.tokens(await wiki.sign_in(client_id="hour"), client_id="hour"))["access_token"]

    async def status(token):
        return (await wiki._request("POST", "/oidc/userinfo", data={"access_token": token})).status_code

    await org.operator.set_settings(Settings(deleted_users_days=30))
    earlier = await new_token()
    org.node.now_ms += 1_800_000
    for call in calls.split():
        await getattr(org.operator, call)("alice")
    assert await status(earlier) == 401, TOLD
    if calls != "report_lost":
        assert (await status(await new_token()), await status(earlier)) == (200, 401), TOLD


async def test_an_email_address_that_another_user_has_is_withheld(org, wiki):
    for name, email in (("bob", "ALICE@example.org"), ("carl", "alíce@example.org")):
        await org.add(name, mail=email)
    for name in ("bob", "carl"):
        assert not {"email", "email_verified"} & (await wiki.user_info()).keys(), TOLD
        await org.operator.delete_user(name)
    assert "email" in await wiki.user_info()


async def test_an_unread_group_ends_the_sign_in_and_is_reported(org, connector, wiki):
    assert (await org.role("connector").get_wanted_groups("directory")).names == ["admins", "r&d <zürich>"]
    await connector.store_groups({"alice": []}, ["r&d <zürich>"])
    assert says(await wiki.sign_in(), "can’t check your groups"), LET_IN
    assert "application_group_unread" in problems(org)
    await connector.store_groups({}, ["r&d <zürich>", "admins"])
    await org.add("alice", token=False, group="")
    assert (await wiki.user_info())["groups"] == []
    assert "application_group_unread" not in problems(org)
    with pytest.raises(InvalidArgument, match="8,000 bytes"):
        await org.manage(f"[applications.wiki]\ngroups = {[f'local:{each:0900}' for each in range(9)]}")


async def test_claims_are_read_only_after_a_sign_in_and_not_by_a_namesake(org, connector):
    await org.add("guest")
    await connector.store_groups({"guest": ["admins"]}, ["admins"])
    await org.verify("guest", "at another client")
    for name in ("guest", "nobody"):
        assert not (await org.frontend.get_claims(name)).ListFields(), TOLD
    await org.frontend.verify("guest", org.code("guest"))
    for _ in range(ATTEMPTS_KEPT):
        await org.verify("guest", "a stranger", "000000")
    found = await org.frontend.get_claims("guest", ["directory:Admins", "drectory:Staff"])
    assert (found.signed_in, found.groups, found.unknown_groups) == (True, [], ["drectory:Staff"]), TOLD
    await org.operator.disable_user("guest")
    assert not (await org.frontend.get_claims("guest")).signed_in, TOLD


@pytest.mark.parametrize(
    "groups", [["local:admins", "directory: Admins"], ["Admins", "local:admins"], ["local:"], ["local:" + "ü" * 1024]]
)
def test_each_group_needs_its_own_name(groups):
    with pytest.raises(ConfigurationError):
        web_applications.check_groups(groups, "wiki")


async def test_pkce_is_optional_only_with_a_secret_and_cannot_be_removed(wiki):
    assert "id_token" in await wiki.tokens(await wiki.sign_in(**NO_PKCE), code_verifier="")
    assert "error" in await wiki.tokens(await wiki.sign_in(**NO_PKCE)), LET_IN
    assert "error" in await wiki.tokens(await wiki.sign_in(), code_verifier=""), LET_IN
    for changes in (
        NO_PKCE | {"client_id": "public"},
        NO_PKCE | {"client_id": "earlier"},
        {"code_challenge_method": ""},
    ):
        assert "PKCE" in (await wiki.ask(**changes)).headers.get("location", ""), LET_IN


async def test_form_post_carries_codes_and_errors(wiki):
    action, fields = form_in((await wiki.sign_in(response_mode="form_post")).text)
    assert (action, fields.keys(), fields["state"]) == (flow.BACK, {"code", "state", "iss"}, "s&t=<b>")
    assert form_in((await wiki.ask(response_mode="form_post", prompt="none")).text)[1]["error"] == "login_required"


async def test_any_number_of_sign_ins_in_a_row_works(org, wiki):
    device = await passkey_of(org, "alice")

    async def sign_in(state):
        org.node.now_ms += 100
        return await wiki.send(await wiki.ask(client_id="earlier", state=state), passkey=await wiki.signed(device))

    for number in range(6):
        for answer in [await sign_in(f"{number}{tab}") for tab in "ab"]:
            assert "id_token" in await wiki.tokens(answer, client_id="earlier"), "a code was displaced"


async def test_only_a_passkey_is_phishing_resistant(org, wiki):
    async def reported(answer, **changes):
        token = id_token(await wiki.tokens(answer, **changes))
        return token["acr"], *token["amr"]

    assert await reported(await wiki.sign_in()) == ("possession", "pwd", "otp", "mfa"), TOLD
    assert await reported(await wiki.sign_in(client_id="earlier"), client_id="earlier") == (
        "phrh",
        "otp",
    )  # by acr_methods
    signed = await wiki.signed(await passkey_of(org, "alice"))
    await org.apply(rule('applications = ["wiki"]', 'remember = "7d"'))
    org.node.now_ms += 1000
    page = await wiki.send(await wiki.prompt())  # the page that collects the cookies
    answer = await wiki.send(await wiki.send(page, passkey=signed), do="remember")
    assert await reported(answer) == ("phr", "pwd", "fido", "mfa")
    wiki.cookie = answer.headers["set-cookie"].partition(";")[0]
    assert await reported(await wiki.send(await wiki.prompt())) == ("possession", "pwd", "mfa"), TOLD
    assert is_prompt(await wiki.prompt(claims='{"id_token": {"acr": {"essential": true, "value": "phr"}}}'))
    org.node.now_ms += 86_400_000
    for essential, days in (("false", 0), ("true", 1)):
        page = await wiki.prompt(
            claims=f'{{"id_token": {{"acr": {{"essential": {essential}, "value": "possession"}}}}}}'
        )
        token = id_token(await wiki.tokens(await wiki.send(page)))
        assert round((token["iat"] - token["auth_time"]) / 86_400) == days


@pytest.mark.parametrize(
    ("first", "method", "amr"),
    [
        ("PASSWORD", "APP", "pwd app mfa"),
        ("PASSWORD", "", "pwd"),
        ("PASSWORD", "BYPASS", "pwd bypass"),
        ("PIN", "CODE", "pin otp mfa"),
        ("PASSKEY", "PASSKEY", "fido mfa"),
    ],
)
def test_amr_claims_only_what_happened(first, method, amr):
    question = SignInQuestion("alice", "alice", "Wiki", first=FirstFactorRecord(b"", False, FirstFactorKind[first]))
    assert claims.amr_of(SignInResult(True, question, 0, method)) == amr.split(), TOLD


async def test_blocked_and_disabled_users_are_told_only_after_their_password(org, wiki):
    page = await wiki.prompt()
    await org.operator.block_user("alice", "a test")
    assert says(await wiki.prompt(), "Your account is blocked")
    assert [each.reason for each in org.node.state.read(ATTEMPTS, b"alice")] == [Reason.BLOCKED]
    assert not org.node.state.count(MAIN_FAILURES)
    await org.operator.disable_user("alice")
    assert says(page := await wiki.send(page, code=org.code("alice")), "Your account is disabled")
    assert flow.answer_in(await wiki.send(page, do="back"))["error"] == "access_denied"
    assert is_prompt(await wiki.sign_in(client_id="earlier"))
    assert not (await org.assess("alice", "vpn", password_checked=False)).disabled, TOLD


async def test_fraud_is_reported_only_after_a_password_and_cancel_reports_nothing(org, wiki, monkeypatch):
    page, unproved = await wiki.prompt(), await wiki.prompt(client_id="earlier")
    assert (says(page, "Manage devices"), says(unproved, "Cancel"), says(unproved, "wasn’t me")) == (True, True, False)
    for answer in (await wiki.send(page, cancel="1"), await wiki.send(unproved, not_me="1")):
        assert not org.node.state.count(FRAUD_REPORTS), "fraud was reported"
        assert not says(answer, "Report sign-in"), "a report was offered"
        assert flow.answer_in(answer)["error"] == "access_denied"
    assert says(
        confirmed := await wiki.send(await wiki.send(page, not_me="1"), do="report"), "We reported this sign-in"
    )
    assert org.node.state.read(FRAUD_REPORTS, b"alice").application == "Wiki"
    assert not is_in(await wiki.send(confirmed, do="back"))
    monkeypatch.setattr(Client, "report_fraud", AsyncMock(side_effect=Unavailable("no quorum")))
    assert says(await wiki.send(await wiki.send(page, not_me="1"), do="report"), "We couldn’t report")
