"""The method with which a sign-in begins, at each kind of front end. Synchronization stores a default for everyone."""

import secrets

import pytest

from cluster.state.sign_in.problems import Kind, explain
from frontends.plugins.options import PluginPrompts
from tests.support.rules.organization import PHONE
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import SYNCED, company
from tests.support.sign_in.paths import gateway_of, provider_of, saml_page, with_password
from watchword.access import AccessContext
from watchword.methods import API_VALUES, APP, CALL, CODE, OATH_TOKEN, PASSKEY, TEXT
from watchword.v1 import people_pb2 as people
from watchword.v1.settings_pb2 import Settings

PROMPTS = PluginPrompts()


@pytest.fixture
async def firm(tmp_path):
    async with company(tmp_path) as made:
        yield made


async def hired(firm, default, *methods):
    phones = people.Methods(methods=[API_VALUES[each] for each in methods if each in {CALL, TEXT}])
    person = await firm.hire(*methods, method=f"METHOD_{default}", allowed=phones, phone=PHONE * bool(phones.methods))
    return Attempt(firm, person, methods[0], person.user)


async def begun(attempt, *, checked=True, **screen):
    access = AccessContext("plugin", password_checked=checked)
    return await attempt.company.org.frontend.begin(attempt.name, secrets.token_bytes(16), access=access, **screen)


@pytest.mark.parametrize(
    ("default", "methods", "first"),
    [
        (OATH_TOKEN, [APP], APP),
        (OATH_TOKEN, [TEXT], TEXT),
        (OATH_TOKEN, [TEXT, APP], APP),
        (OATH_TOKEN, [CODE, APP], OATH_TOKEN),
        (CALL, [CODE], OATH_TOKEN),
        (CALL, [APP], APP),
        (CALL, [CALL, CODE, APP], CALL),
    ],
)
async def test_a_program_begins_with_a_method_that_the_user_has(firm, default, methods, first):
    challenge = await begun(await hired(firm, default, *methods), shows_number=True)
    assert challenge.method == first, "the user can't use it"
    assert challenge.decision == ("PENDING" if first in {APP, CALL} else "CHALLENGE")


async def test_without_a_password_no_phone_rings_instead_of_a_code(firm):
    attempt = await hired(firm, OATH_TOKEN, APP)
    assert (await begun(attempt, checked=False, shows_number=True)).method == OATH_TOKEN, "a stranger has rung it"
    assert not attempt.is_reached


async def test_the_rule_and_the_screen_limit_the_choice(firm):
    await firm.org.operator.set_settings(Settings(app_number=True))
    assert (await begun(await hired(firm, OATH_TOKEN, APP, TEXT), shows_number=False)).method == TEXT
    await firm.org.apply('[[rules]]\nname = "no app"\nmethods = ["code", "text"]')
    assert (await begun(await hired(firm, OATH_TOKEN, APP, TEXT), shows_number=True)).method == TEXT


async def test_each_front_end_asks_the_app_of_a_user_who_has_nothing_else(firm):
    for application in ("windows", "plugin"):
        attempt = await hired(firm, OATH_TOKEN, APP)
        prompt = await provider_of(application, attempt).send(attempt.password() if application == "windows" else "")
        assert (attempt.is_reached, "app" in prompt, "code" in prompt.lower()) == (True, True, False), prompt
    attempt = await hired(firm, OATH_TOKEN, APP)
    tab = await saml_page("saml", attempt)
    await with_password(tab, attempt)
    assert (attempt.is_reached, tab.asks("code")) == (True, False)
    attempt = await hired(firm, OATH_TOKEN, APP)
    assert await attempt.while_held(gateway_of("radius-hold", attempt)(attempt.password())) is True
    attempt = await hired(firm, OATH_TOKEN, APP)  # this gateway rings no phone unless the user asks for it
    assert await gateway_of("radius-ask", attempt)(attempt.password()) == "Type app:"


@pytest.mark.parametrize(
    ("default", "prompt"),
    [
        (OATH_TOKEN, "Code, or type text or app:"),
        (APP, " (or enter a code, or type text)"),
        (TEXT, " (or enter a code, or type app):"),
    ],
)
async def test_a_plugin_names_the_other_methods(firm, default, prompt):
    attempt = await hired(firm, default, CODE, APP, TEXT)
    assert (await provider_of("windows", attempt).send(attempt.password())).endswith(prompt)


@pytest.mark.parametrize(
    ("default", "methods", "waits"),
    [
        (OATH_TOKEN, [SYNCED], True),
        (OATH_TOKEN, [PASSKEY], True),
        (PASSKEY, [PASSKEY, CODE], True),
        (PASSKEY, [SYNCED, CODE], False),
        (PASSKEY, [SYNCED, APP], False),
        (OATH_TOKEN, [PASSKEY, CODE], False),
        (OATH_TOKEN, [PASSKEY, APP], False),
    ],
)
async def test_windows_logon_waits_only_for_a_security_key_or_the_only_method(firm, default, methods, waits):
    attempt = await hired(firm, default, *methods)
    provider = provider_of("windows", attempt)
    await provider.send(attempt.password())
    assert provider.waits_for_key == waits, "it is a dead end"
    assert provider.passkey_options
    assert attempt.is_reached == (APP in methods)


async def test_a_default_that_the_user_lacks_is_a_problem_only_if_nothing_works(firm):
    def problems(attempt):
        found = explain(firm.org.node.state, attempt.name, firm.org.node.now_ms, lambda _: "DE").problems
        return {each.kind for each in found} - {Kind.NOT_SEEN}

    assert not problems(await hired(firm, CALL, APP))
    assert problems(await hired(firm, CALL, ""))
