"""Which clients open and use sessions of single sign-on, through the real services."""

import secrets

import pytest

from cluster.state.disconnects.records import NAMES_MAX, SIGNED_IN, SIGNED_IN_MAX
from tests.support.rules.directory import Connector
from tests.support.rules.permitting import permit
from tests.support.services.site import CSR, leaf_of
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.v1 import browsers_pb2 as browsers
from watchword.v1.administration_pb2 import ROLE_FRONTEND, ROLE_SESSIONS, TOKEN_TYPE_TOTP

SHARED = {"kind": "saml", "single_sign_on": True}
OPENED = "a session without the right to one"


def at(application):
    """All applications have the same display name."""
    return SignInDescription("anna", AccessContext(application, "", True, ("CODE",)), "Sign-in")


@pytest.fixture
async def saml(org):
    await permit(org, {}, {"wiki": SHARED}, saml=["wiki", "gate"], oidc=["chat"], radius=["vpn"], directory=[])
    assert not await (await Connector.of(org)).put("anna", "id-anna")
    await org.operator.add_token("anna", TOKEN_TYPE_TOTP, secret=org._secret("anna"))
    return await org.service("saml")


async def verify(org, client, application):
    assert (
        await client.verify("anna", org.code("anna"), application="Sign-in", access=at(application).access)
    ).accepted


async def finish(org, client, application, first, **session):
    request = browsers.FinishSignInRequest(
        method="PROOF_CODE",
        sign_in_id=secrets.token_bytes(8),
        first=f"FIRST_PROOF_{first}",
        permanent_id=await org.frontend.get_permanent_id("anna"),
        directory_id="id-anna",
        account_check=browsers.ACCOUNT_CHECK_PASSED,
        single_sign_on=browsers.SingleSignOn(lifetime_seconds=3600, password_ms=1, **session),
    )
    return await client.finish_sign_in(at(application), request)


async def sign_in(org, client, application):
    """The user always gets in. Returns the cookie, if there is a session."""
    await verify(org, client, application)
    finished = await finish(org, client, application, "PASSWORD", new_secret=(cookie := secrets.token_bytes(32)))
    assert finished.accepted
    assert finished.sessions_refused != bool(finished.session_index)
    return cookie if finished.session_index else b""


async def counts(org, client, application, cookie):
    found = await client.use_web_session(at(application), browsers.UseWebSessionRequest(secret=cookie))
    assert (await finish(org, client, application, "SESSION", secret=cookie, by_session=True)).accepted == found.is_open
    return found.is_open


async def test_a_service_has_sessions_only_at_its_own_applications_with_the_option(org, saml):
    cookie, radius = await sign_in(org, saml, "wiki"), await org.service("radius")
    assert await counts(org, saml, "wiki", cookie)
    for client, name in ((saml, "gate"), (saml, "shop"), (radius, "vpn"), (radius, "wiki"), (org.frontend, "wiki")):
        assert not await sign_in(org, client, name), OPENED
        assert not await counts(org, client, name, cookie), OPENED
    await permit(org, {}, {"gate": SHARED})
    assert [await counts(org, saml, each, cookie) for each in ("wiki", "gate")] == [False, True]


async def test_a_factor_counts_only_for_its_client_and_application(org, saml):
    await verify(org, org.frontend, "wiki")
    assert await saml.recheck_sign_in(at("wiki"), "CODE", 0) is None, "a borrowed factor"
    assert not (await finish(org, saml, "wiki", "PASSWORD", new_secret=bytes(32))).accepted, "a borrowed factor"
    await verify(org, saml, "gate")
    assert not (await finish(org, saml, "wiki", "PASSWORD", new_secret=bytes(32))).session_index, OPENED


@pytest.mark.parametrize("services", [["saml"], ["oidc", "saml"]])
async def test_a_sign_in_moves_between_machines(org, saml, services):
    await verify(org, await org.service(*services), "wiki")
    assert (await finish(org, saml, "wiki", "PASSWORD", new_secret=bytes(32))).session_index


async def test_pages_with_the_role_share_the_sessions_of_the_site(org, saml):
    pages = org.client(leaf_of(await org.operator.add_client("pages", [ROLE_FRONTEND, ROLE_SESSIONS], CSR)))
    assert await counts(org, saml, "wiki", await sign_in(org, pages, "shop"))
    assert await counts(org, pages, "shop", await sign_in(org, saml, "wiki"))


async def test_other_front_ends_have_no_sessions_outside_the_site_file(org, saml):
    assert not await sign_in(org, org.frontend, "shop"), OPENED
    assert not await counts(org, org.frontend, "shop", await sign_in(org, saml, "wiki")), OPENED


async def test_a_namesake_gets_neither_a_session_nor_a_factor_of_the_former_user(org, saml):
    cookie = await sign_in(org, saml, "wiki")
    await org.operator.delete_user("anna")
    await org.add("anna")
    await org.operator.set_local("anna")
    assert not await counts(org, saml, "wiki", cookie), OPENED
    assert await saml.recheck_sign_in(at("wiki"), "CODE", 0) is None, "a borrowed factor"


@pytest.mark.usefixtures("saml")
async def test_no_client_displaces_the_names_of_another(org):
    await (await org.service("radius")).record_signed_in("anna", "vpn", b"anna", b"")
    for client in (org.frontend, org.role("everything")):
        await client.record_signed_in("anna", "shop", b"anna", b"")
    for number in range(NAMES_MAX):
        await org.frontend.record_signed_in("anna", "shop", b"anna%d" % number, b"")
    for number in range(SIGNED_IN_MAX):
        await org.frontend.record_signed_in("anna", f"invented-{number}", b"anna", b"")
    kept = [(each.application, each.name) for each in org.node.state.read(SIGNED_IN, b"anna").signed_in]
    assert (kept[:2], len(kept)) == ([("vpn", b"anna"), ("shop", b"anna")], SIGNED_IN_MAX + 2), "displaced"
