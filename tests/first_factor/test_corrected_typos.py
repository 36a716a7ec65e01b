"""A wrong password that is followed by a sign-in is neither password spraying nor a problem for the helpdesk."""

import pytest

from cluster.state.sign_in.problems import Kind, explain
from cluster.state.sign_in.records import WRONG_PASSWORDS
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.browser import Tab
from tests.support.sign_in.company import company
from tests.support.sign_in.paths import saml_page, with_passkey
from watchword.access import AccessContext
from watchword.methods import CODE, PASSKEY
from watchword.v1.first_factor_pb2 import RefusedSignIn


def alarms(org, user):
    problems = explain(org.node.state, user, org.node.now_ms, str).problems
    return org.node.state.count(WRONG_PASSWORDS), sum(each.kind is Kind.REFUSED for each in problems)


async def mistype(org, user):
    await org.frontend.record_refusals([RefusedSignIn(cause="wrong_password", user_id=user)])
    org.node.now_ms += 1000
    assert alarms(org, user) == (1, 1)


@pytest.mark.parametrize(("page", "method"), [("portal", CODE), ("saml", PASSKEY)])
async def test_a_typo_after_the_second_factor_ends_with_the_sign_in(tmp_path, page, method):
    async with company(tmp_path) as firm:
        person = await firm.hire(method)
        attempt = Attempt(firm, person, method, person.user)
        if page == "saml":
            await with_passkey(tab := await saml_page(page, attempt), attempt)
        else:
            await (tab := Tab(firm, attempt.address)).open("/")
            await tab.enter(user=person.user)
            await tab.enter(code=attempt.passcode())
        await mistype(firm.org, person.user)
        await tab.enter(password=attempt.password())
        assert tab.url.path == "/me" or tab.value("SAMLResponse")
        assert alarms(firm.org, person.user) == (0, 0), "a false alert"


@pytest.mark.parametrize("is_enrolled", [False, True])
async def test_a_typo_ends_when_a_gateway_admits_a_user_who_has_no_token_yet(org, is_enrolled):
    await org.add("nina", token=is_enrolled)
    await mistype(org, "nina")
    await org.frontend.assess("nina", access=AccessContext("vpn", "", True), only_by_rule=True)
    assert alarms(org, "nina") == (is_enrolled, is_enrolled), "a false alert"
