"""RADIUS and plug-ins ask alike when a user has several methods. tests/sign_in compares each method alone."""

import pytest

from cluster.state.challenges.records import CHALLENGES, USER_CHALLENGES
from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT
from tests.support.radius.in_process import client
from tests.support.rules.front_ends import Plugin, asked, message_of, radius
from tests.support.rules.organization import PHONE
from watchword.v1.people_pb2 import METHOD_TEXT_MESSAGE
from watchword.v1.settings_pb2 import Settings

PIN = "739184"


@pytest.fixture
async def plugin(org, tmp_path):
    return Plugin(org.frontend, tmp_path, "password_checked = true")


@pytest.fixture(params=["radius", "plugin"])
async def enter(request, org, plugin, tmp_path):
    """Answers the open prompt, or else begins a sign-in. Gives the decision and the message."""
    prompt = None

    async def at_the_gateway(typed):
        nonlocal prompt
        answer = await asked(port, "anna", typed, after=prompt)
        prompt = answer if answer.code == CHALLENGE else None
        return {ACCEPT: "ACCEPT", REJECT: "REJECT", CHALLENGE: "CHALLENGE"}[answer.code], message_of(answer)

    async def at_the_plugin(typed):
        nonlocal prompt
        decision, detail = await plugin.check("anna", typed, transaction_id=prompt or "")
        prompt = detail.get("transaction_id")
        return decision, detail["message"]

    async with radius(org.frontend, tmp_path, client('password = "ignored"')) as port:
        yield at_the_gateway if request.param == "radius" else at_the_plugin


async def add_with_texts(org, **person):
    await org.open_phones()
    await org.add("anna", phone=PHONE, method=METHOD_TEXT_MESSAGE, **person)
    await org.operator.set_pin("anna", PIN, must_change=False)


def texted(org):
    return org.node.state.read(CHALLENGES, org.node.state.read(USER_CHALLENGES, b"anna").latest).answer


async def test_a_text_message_follows_the_right_pin(org, enter):
    await add_with_texts(org, pin_mode=True)
    for pin, decision in (("481937", "REJECT"), (PIN, "CHALLENGE")):
        await enter("password")
        assert await enter("text") == ("CHALLENGE", "Your PIN:")
        assert (await enter(pin))[0] == decision
    assert (await enter(texted(org)))[0] == "ACCEPT"


async def test_a_user_whose_default_method_needs_a_pin_can_still_type_a_code(org, enter):
    await add_with_texts(org, pin_mode=True)
    await enter("password")
    assert (await enter(org.code("anna")))[0] == "ACCEPT"


async def test_a_plugin_asks_a_user_without_codes_for_the_pin_and_still_takes_a_bypass(org, plugin):
    await add_with_texts(org, pin_mode=True, token=False)
    _, detail = await plugin.check("anna")
    assert detail["message"] == "Your PIN:"
    bypass = await org.operator.issue_bypass("anna", "lost phone")
    assert (await plugin.check("anna", bypass.passcode, transaction_id=detail["transaction_id"]))[0] == "ACCEPT"


@pytest.mark.parametrize(("replies", "modes"), [(True, ["poll", "interactive"]), (False, ["interactive"])])
async def test_a_plugin_polls_if_the_user_may_reply_to_the_text_message(org, plugin, replies, modes):
    await org.operator.set_settings(Settings(text_replies=replies))
    await add_with_texts(org)
    _, detail = await plugin.check("anna")
    assert [each["client_mode"] for each in detail["multi_challenge"]] == modes
    assert (await plugin.check("anna", texted(org), transaction_id=detail["transaction_id"]))[0] == "ACCEPT"
