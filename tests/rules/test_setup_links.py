"""Setup links that users without a factor ask for on a sign-in page, and how far their devices are trusted."""

from dataclasses import replace

from cluster.state.mail.records import USER_MAILS
from cluster.state.tokens.records import TOKENS, AddedBy
from tests.support.rules.examples import rule
from tests.support.rules.organization import Organization
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.client import Client
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import self_service_pb2 as self_service
from watchword.v1 import settings_pb2

GINA = SignInDescription("gina", AccessContext("wiki", password_checked=True), "The Wiki")
ENROLL = rule('unenrolled = "enroll"')
GRANTED = "a link was granted"


async def pages(org: Organization) -> Client:
    """The OpenID Connect service of a site."""
    await org.add("gina", token=False, mail="gina@example.org")
    await org.manage(oidc=["wiki"], portal=[], mail=[])
    return await org.service("oidc")


async def session_for(org: Organization, secret: str) -> bytes:
    return (await org.role("portal").open_session(link=self_service.Link(secret=secret, browser=bytes(16)))).session


async def test_a_link_is_emailed_by_default_and_not_too_often(org: Organization) -> None:
    oidc = await pages(org)
    assert not (await oidc.request_setup_link(GINA, by_email=False)).granted, GRANTED
    links = [await oidc.request_setup_link(GINA, by_email=True) for _ in range(4)]
    assert [(each.granted, each.secret) for each in links] == [(True, "")] * 3 + [(False, "")], GRANTED
    assert org.node.state.read(USER_MAILS, b"gina")


async def test_no_link_without_a_password_or_for_staff_or_after_a_factor(org: Organization) -> None:
    oidc = await pages(org)
    await org.add("anna", mail="anna@example.org")
    await org.add("boss", token=False, mail="boss@example.org")
    await org.operator.set_user_role("boss", administration.ROLE_HELPDESK)
    await org.operator.delete_token((await org.operator.list_tokens("anna"))[0].token_id)
    others = [replace(GINA, user_id=each) for each in ("anna", "boss", "nobody")]
    for text, by_email in ((ENROLL, False), ("", True)):
        await org.apply(text)
        for who in (*others, replace(GINA, access=AccessContext("wiki"))):
            assert not (await oidc.request_setup_link(who, by_email=by_email)).granted, GRANTED
    await org.apply(rule('unenrolled = "enroll"', 'methods = ["passkey"]'))
    assert not (await oidc.request_setup_link(GINA, by_email=False)).granted, GRANTED


async def test_no_link_is_offered_where_it_would_not_work(org: Organization) -> None:
    oidc = await pages(org)
    await org.operator.set_settings(settings_pb2.Settings(self_enrolment=False))
    assert (await org.assess("gina", "wiki", client=oidc)).kind == "NO_FACTOR"
    await org.operator.set_settings(settings_pb2.Settings(self_enrolment=True))
    assert (await org.assess("gina", "wiki", client=oidc)).kind == "EMAIL_LINK"
    await org.manage(oidc=["wiki"])
    assert (await org.assess("gina", "wiki", client=oidc)).kind == "NO_FACTOR"


async def test_all_devices_that_rest_on_a_password_need_approval_for_the_console(org: Organization) -> None:
    oidc = await pages(org)
    await org.apply(ENROLL)
    link = await oidc.request_setup_link(GINA, by_email=False)
    browser, first = await org.add_passkey(await session_for(org, link.secret))
    opened = await org.role("portal").open_session(passkey=await org.signed(browser, "portal"))
    _, second = await org.add_passkey(opened.session)
    await org.operator.set_user_role("gina", administration.ROLE_HELPDESK)
    waiting = [each for user in await org.operator.list_approvals("gina") for each in user.token_ids]
    origins = {org.node.state.read(TOKENS, each.encode()).added_by for each in (first, second)}
    assert (waiting, origins) == ([first, second], {AddedBy.SELF_ENROLLED}), "a device opens the console"


async def test_a_link_from_staff_ends_what_the_password_began(org: Organization) -> None:
    oidc = await pages(org)
    await org.apply(ENROLL)
    secret = (await oidc.request_setup_link(GINA, by_email=False)).secret
    await org.operator.send_enrolment("gina")
    assert not await session_for(org, secret), "the earlier link works"
    _, token_id = await org.add_passkey(await org.session_by_link("gina"))
    assert org.node.state.read(TOKENS, token_id.encode()).added_by is AddedBy.LINK
