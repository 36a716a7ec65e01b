"""Remembered browsers, through the real services: what they are good for, and everything that ends them."""

import asyncio
import secrets
from contextlib import suppress
from dataclasses import replace

import pytest

from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from cluster.state.browsers.records import BROWSERS, BROWSERS_MAX, REMEMBER_WITHIN_MS
from cluster.state.sign_in.records import MAIN_FAILURES
from tests.rules.revocations import block, delete_another_device, disable
from tests.support.rules.examples import WEEK, known, rule
from tests.support.rules.organization import DAY_MS, Organization
from tests.support.state.restored import restore
from watchword import errors
from watchword.access import ALL_METHODS, AccessContext
from watchword.browser_calls import Remembered, SignInDescription
from watchword.v1 import administration_pb2 as administration

ANNA = SignInDescription("anna", AccessContext("wiki", password_checked=True), "The Wiki")
ACCEPTED, REMEMBERED = "the browser was accepted", "the browser was remembered"


@pytest.fixture
async def org(org: Organization) -> Organization:
    await org.add("anna", mail="anna@example.org")
    await org.apply(WEEK)
    return org


async def sign_in(org: Organization, who: SignInDescription = ANNA, passcode: str = "") -> bool:
    passcode = passcode or org.code(who.user_id)
    org.node.now_ms += 1
    return (await org.frontend.verify(who.user_id, passcode, application=who.application, access=who.access)).accepted


async def remember(org: Organization, who: SignInDescription = ANNA, method: str = "CODE") -> bytes:
    """Returns the cookie's secret, or an empty value if the browser is not remembered."""
    secret = secrets.token_bytes(32)
    return secret if await org.frontend.remember_browser(who, secret, method, "Firefox (Linux)") else b""


async def remembered(org: Organization, who: SignInDescription = ANNA) -> bytes:
    assert await sign_in(org, who)
    secret = await remember(org, who)
    assert secret
    return secret


async def use(org: Organization, secret: bytes, who: SignInDescription = ANNA, **limits) -> Remembered | None:
    return await org.frontend.use_browser(who, secret, limits.get("methods", ALL_METHODS), limits.get("max_age_s"))


async def test_a_browser_reports_the_original_sign_in_until_its_fixed_expiry(org: Organization) -> None:
    secret, signed_in_ms = await remembered(org), org.node.now_ms
    assert await org.frontend.remember_browser(ANNA, secret, "CODE") == signed_in_ms + 7 * DAY_MS  # sent twice
    assert all(secret not in packed for _, _, packed in org.node.state.records())
    org.node.now_ms += 7 * DAY_MS - 1
    assert await use(org, secret) == Remembered("CODE", signed_in_ms)
    event = org.node.recorded[-1]
    assert (event.kind, event.token_id, event.rule) == ("exempted", "remembered-browser", "One")
    assert not await remember(org), REMEMBERED
    await org.apply(rule('remember = "30d"'))
    org.node.now_ms += 1
    assert await use(org, secret) is None, ACCEPTED


async def test_a_cookie_is_worth_nothing_elsewhere(org: Organization) -> None:
    await org.add("ben")
    secret = await remembered(org)
    await remembered(org, replace(ANNA, user_id="ben"))
    assert await use(org, secrets.token_bytes(32)) is None, ACCEPTED
    for other in (
        replace(ANNA, user_id="ben"),
        replace(ANNA, access=AccessContext("mail", password_checked=True)),
        replace(ANNA, access=AccessContext("wiki")),
        replace(ANNA, access=AccessContext("portal", password_checked=True)),
        replace(ANNA, needs_factor=True),  # as Entra ID asks, which the rule does not name
    ):
        assert await use(org, secret, other) is None, ACCEPTED
    assert org.node.state.read_packed(MAIN_FAILURES, b"anna") is None
    assert await use(org, secret)


async def test_the_application_limits_the_method_and_the_age(org: Organization) -> None:
    secret = await remembered(org)
    org.node.now_ms += 60_000
    assert await use(org, secret, max_age_s=61)
    for limits in ({"max_age_s": 60}, {"max_age_s": 0}, {"methods": ["PASSKEY"]}):
        assert await use(org, secret, **limits) is None, ACCEPTED


async def test_the_present_rules_decide_each_use(org: Organization) -> None:
    await org.operator.issue_recovery_codes("anna")
    secret = await remembered(org)
    org.node.now_ms += DAY_MS
    for text in (
        "",
        rule('remember = "1d"'),
        rule('remember = "7d"', 'methods = ["passkey", "recovery-code"]'),
        rule('action = "deny"'),
        rule('remember = "7d"', 'networks = ["192.0.2.0/24"]'),
    ):
        await org.apply(text)
        assert await use(org, secret) is None, ACCEPTED
    await org.apply(WEEK)
    assert await use(org, secret)
    await org.lock_out("anna")
    assert await use(org, secret) is None, ACCEPTED


async def test_only_a_recent_second_factor_at_this_client_is_remembered_and_only_once(org: Organization) -> None:
    code = org.code("anna")
    assert await sign_in(org, replace(ANNA, application="Another"), code)
    assert not await sign_in(org, passcode=code)  # the record of a replay names the device
    assert not await remember(org), REMEMBERED
    recovery_code = (await org.operator.issue_recovery_codes("anna"))[0]
    bypass = (await org.operator.issue_bypass("anna", "lost", seconds=3600)).passcode
    for passcode in (recovery_code, bypass):
        assert await sign_in(org, passcode=passcode)
    for method in ("RECOVERY_CODE", "BYPASS", "CODE"):
        assert not await remember(org, method=method), REMEMBERED
    await org.apply(rule('action = "skip"'))
    assert (await org.frontend.assess("anna", access=ANNA.access, application=ANNA.application)).accepted
    await org.apply(WEEK)
    assert not await remember(org), REMEMBERED
    assert (await org.role("everything").verify("anna", org.code("anna"), application=ANNA.application)).accepted
    assert await sign_in(org, replace(ANNA, application="Another"))
    assert not await remember(org), REMEMBERED
    assert await sign_in(org)
    org.node.now_ms += REMEMBER_WITHIN_MS
    assert not await remember(org), REMEMBERED
    assert await remembered(org)
    assert not await remember(org), REMEMBERED


async def test_a_user_has_at_most_ten(org: Organization) -> None:
    oldest, *others = [await remembered(org) for _ in range(BROWSERS_MAX + 1)]
    assert await use(org, oldest) is None, ACCEPTED
    assert await use(org, others[0])


async def give_a_role(org: Organization) -> None:
    await org.operator.set_user_role("anna", administration.ROLE_HELPDESK)


async def report_fraud(org: Organization) -> None:
    portal = org.role("portal")
    session = (await portal.open_session("anna", passcode=org.code("anna"))).session
    await portal.report_sign_in(session, (await portal.get_self(session)).sign_ins[-1].at_ms)


async def forget_in_the_portal(org: Organization) -> None:
    portal = org.role("portal")
    session = (await portal.open_session("anna", passcode=org.code("anna"))).session
    (browser,) = (await portal.get_self(session)).browsers
    assert (browser.name, browser.application) == ("Firefox (Linux)", "The Wiki")
    await portal.forget_own_browser(session, browser.browser_id)


async def forget_at_the_helpdesk(org: Organization) -> None:
    (browser,) = BROWSERS.decode(org.node.state.read_packed(BROWSERS, b"anna")).browsers
    with pytest.raises(errors.NotAllowed):
        await org.frontend.forget_browser("anna", browser.id)
    await org.role("helpdesk").forget_browser("anna", browser.id)


@pytest.mark.parametrize(
    "revoke",
    [disable, block, delete_another_device, give_a_role, report_fraud, forget_in_the_portal, forget_at_the_helpdesk],
)
async def test_revocation_ends_browsers_and_sign_ins_that_could_still_add_one(org: Organization, revoke) -> None:
    secret = await remembered(org)
    assert await sign_in(org)  # this user has not yet answered "Remember this browser?"
    await revoke(org)
    assert await use(org, secret) is None, ACCEPTED
    assert not await remember(org), REMEMBERED
    assert await use(org, await remembered(org))


async def test_a_node_that_is_cut_off_accepts_no_browser(org: Organization) -> None:
    """The other nodes may have revoked it."""
    secret = await remembered(org)

    def no_quorum() -> None:
        raise Unavailable(UnavailableCause.NO_QUORUM)

    org.node.before, found = no_quorum, None
    with suppress(errors.Unavailable, TimeoutError):
        found = await asyncio.wait_for(use(org, secret), 1)
    assert found is None, ACCEPTED


async def test_a_restore_ends_browsers(org: Organization) -> None:
    await remembered(org)
    assert restore(org.node.state, org.node.now_ms).driver.state.read_packed(BROWSERS, b"anna") is None, (
        "it was restored"
    )


async def test_the_last_method_is_told_only_after_a_password(org: Organization) -> None:
    assert (await org.assess("anna", "wiki")).last_method == ""
    assert await sign_in(org)
    assert (await org.assess("anna", "wiki")).last_method == "CODE"
    assert await org.assess("anna", "wiki", password_checked=False) == await org.assess(
        "nobody", "wiki", password_checked=False
    )


async def test_a_passkey_that_a_rule_refuses_is_not_remembered_for_it(org: Organization) -> None:
    strict = rule('remember = "7d"', 'methods = ["passkey"]', name="Strict")
    await org.add("gina", token=False)
    await org.add_passkey(await org.session_by_link("gina"))
    await org.apply(strict + "applications = ['mail']\n" + WEEK + known("wiki"))
    await org.operator.set_pin("gina", "735219")
    portal, gina = org.role("portal"), replace(ANNA, user_id="gina")
    code = (await org.operator.issue_recovery_codes("gina"))[0]
    session = (await portal.open_session("gina", passcode=code)).session
    assert await portal.confirm_session(session, pin="735219")
    browser, _ = await org.add_passkey(session)
    org.node.now_ms += 1
    answer = await org.signed(browser)
    assert (
        await org.frontend.verify("gina", passkey=answer, application=gina.application, access=gina.access)
    ).accepted
    secret = await remember(org, gina, "PASSKEY")
    assert await use(org, secret, gina)
    await org.apply(strict)
    assert await use(org, secret, gina) is None, ACCEPTED
