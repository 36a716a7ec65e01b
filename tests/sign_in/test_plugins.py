"""Windows logon with the password, and passkeys at plug-ins. The table has the ordinary cases of both."""

import pytest

from cluster.state.first_factor.records import TRIES
from frontends.errors import NoDecision
from frontends.password.directories import Directories
from frontends.plugins import sign_in as requests
from frontends.plugins.options import PluginPrompts
from tests.support.rules.organization import ORIGIN
from tests.support.rules.permitting import permit
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import company
from tests.support.sign_in.directory import DOMAIN, Account
from tests.support.sign_in.paths import provider_of, saml_page, sign_in
from tests.support.sign_in.servers import ORIGINS
from watchword import errors
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.client import Client
from watchword.methods import APP, CODE, PASSKEY
from watchword.v1.settings_pb2 import Settings

PROMPTS = PluginPrompts()


@pytest.fixture
async def firm(tmp_path):
    async with company(tmp_path) as made:
        yield made


async def at_windows(firm, method=CODE):
    person = await firm.hire(method)
    attempt = Attempt(firm, person, method, person.account.logon)
    provider = provider_of("windows", attempt)
    provider.fields["realm"] = DOMAIN
    return attempt, provider


async def asked(application, attempt):
    provider = provider_of(application, attempt)
    await provider.send(attempt.password() if application == "windows" else "")
    return provider


async def test_a_typo_at_windows_logon_costs_one_bind_and_no_code_replaces_the_password(firm):
    attempt, provider = await at_windows(firm)
    attempt.person.account.chosen = "Grüße & 100%25 + mehr"
    for _ in range(2):
        assert PROMPTS.incorrect in await provider.send("a typo")
        assert await provider.send(attempt.passcode()) is False, "it was let in"
    assert attempt.person.account.wrong_passwords == 2
    assert await provider.send(attempt.password()) == PROMPTS.code
    assert await provider.send(attempt.passcode()) is True
    guesser = provider_of("windows", attempt)
    for _ in range(12):
        await guesser.send("a guess")
        await guesser.send("")
    assert attempt.person.account.wrong_passwords == 2 + 10


async def test_wrong_passwords_at_a_page_and_a_typo_do_not_keep_a_user_from_the_pc(firm):
    attempt, provider = await at_windows(firm, PASSKEY)
    for _ in range(3):
        tab = await saml_page("saml", attempt)
        await tab.enter(user=attempt.name, password="a guess")
    assert attempt.person.account.wrong_passwords == 2
    assert PROMPTS.incorrect in await provider.send("a typo")
    assert await sign_in("windows", attempt), "a page has used up the tries of Windows logon"


async def test_only_windows_logon_admits_an_account_with_a_list_of_computers(firm):
    attempt, provider = await at_windows(firm)
    attempt.person.account.has_computer_list = True
    assert PROMPTS.incorrect in await provider.send("a typo")
    for path in ("saml", "radius-ask", "ldap", "portal"):
        assert not await sign_in(path, Attempt(firm, attempt.person, CODE, attempt.person.user)), "it was let in"
    assert await sign_in("windows", attempt)


@pytest.mark.parametrize("typed", ["", "what?", "000000"])
async def test_enter_during_an_approval_keeps_the_number_and_the_polling(firm, typed):
    attempt, provider = await at_windows(firm, APP)
    prompt = await provider.send(attempt.password())
    again = await provider.send(typed)
    assert provider.is_polling, "it is a dead end"
    assert again.endswith(prompt)
    await attempt.confirm("".join(filter(str.isdigit, prompt)))
    assert await provider.poll() is True


async def test_after_a_declined_approval_or_a_typo_enter_returns_to_the_password(firm):
    attempt, provider = await at_windows(firm, APP)
    for first in (attempt.password(), "a typo"):
        if PROMPTS.incorrect not in await provider.send(first):
            await Attempt(firm, attempt.person, APP, attempt.name, wrong="factor").confirm()
        assert await provider.send("") is False
        assert "transaction_id" not in provider.fields, "it is a dead end"
        assert provider.answer["result"]["error"]["message"] == PROMPTS.again


async def test_a_phone_is_asked_only_after_the_password(firm):
    attempt, provider = await at_windows(firm, APP)
    for typed in ("", "app", "a typo", "app"):
        assert await provider.send(typed) is not True
        assert not attempt.is_reached
    prompt = await provider.send(attempt.password())
    await attempt.confirm("".join(filter(str.isdigit, prompt)))
    assert [await provider.poll(), await provider.poll()] == [True, False]


@pytest.mark.parametrize(
    ("owner", "call", "error"),
    [(Directories, "look_up", NoDecision("down")), (Client, "reserve_password_try", errors.NoQuorum("down"))],
)
async def test_an_outage_admits_nobody_and_costs_no_try(firm, monkeypatch, owner, call, error):
    async def fail(*_, **_more):
        raise error

    attempt, provider = await at_windows(firm)
    with monkeypatch.context() as patch:
        patch.setattr(owner, call, fail)
        assert PROMPTS.unavailable in await provider.send(attempt.password())
    assert await provider.send(attempt.passcode()) is False
    assert (attempt.person.account.wrong_passwords, [*firm.org.node.state.keys(TRIES)]) == (0, [])
    await provider.send(attempt.password())
    assert await provider.send(attempt.passcode()) is True


async def test_rules_exempt_after_the_password_but_an_expired_one_needs_the_users_method(firm):
    (enrolled, provider), (new, _) = await at_windows(firm), await at_windows(firm, "")
    assert PROMPTS.no_factor in (await asked("windows", new)).detail["message"]
    await firm.org.apply('[[rules]]\nname = "office"\napplications = ["windows"]\naction = "skip"')
    assert await provider.send(enrolled.password()) is True
    assert await provider_of("windows", enrolled).send("a typo") is not True
    enrolled.person.account.is_expired = new.person.account.is_expired = True
    assert await provider.send(enrolled.password()) == PROMPTS.code, "it was let in"
    assert await provider.send(enrolled.passcode()) is True
    await firm.org.apply('[[rules]]\nname = "rollout"\napplications = ["windows"]\nunenrolled = "allow"')
    assert await provider_of("windows", new).send(new.password()) is True


async def test_a_name_that_windows_may_take_for_another_account_is_refused(firm):
    attempt, provider = await at_windows(firm)
    own = attempt.person.account
    for name in (own.mail, f"unmapped\\{own.logon}"):
        assert not await sign_in("windows", Attempt(firm, attempt.person, CODE, name)), "it was let in"

    class Namesake(Account):
        name, distinguished_name = "other@corp.example", own.distinguished_name.replace("uid=", "cn=")

    firm.directory.accounts.append(Namesake(own.logon))
    firm.directory.publish()
    assert PROMPTS.incorrect in await provider.send(attempt.password()), "it was let in"


async def test_the_password_of_a_logon_ages_and_is_not_the_next_users(firm, monkeypatch):
    attempt, _ = await at_windows(firm)
    late, replaced = await asked("windows", attempt), await asked("windows", attempt)
    with monkeypatch.context() as patch:
        patch.setattr(requests, "VALID_S", 0)
        assert await late.send(attempt.passcode()) is False, "it was let in"
    await firm.org.operator.delete_user(attempt.person.user)
    await firm.org.add(attempt.person.user)
    assert await replaced.send(firm.org.code(attempt.person.user)) is False, "it was let in"


@pytest.mark.parametrize(("own", "other"), [("windows", "adfs"), ("adfs", "windows")])
async def test_an_assertion_for_one_plugin_is_good_nowhere_else(firm, own, other):
    org, (attempt, _), (colleague, _) = firm.org, await at_windows(firm, PASSKEY), await at_windows(firm, PASSKEY)
    here, there, user = await asked(own, attempt), await asked(other, attempt), attempt.person.user
    assert here.detail["preferred_client_mode"] == "webauthn"
    for origin in (ORIGIN, ORIGINS[other], "PC-01", "ts-01://x", "https://adfs.corp.example.net"):
        signed = attempt.signed(here.passkey_options, origin)
        assert not await here.send_passkey(signed), "it was let in"
        assert not await there.send_passkey(signed), "it was let in"
        assert not (await org.frontend.verify(user, "", passkey=signed)).accepted, "it was let in"
        assert not (await org.role("portal").open_session(passkey=signed)).session, "it was let in"
    for options in (await org.frontend.begin_passkey(), (await asked(own, colleague)).passkey_options):
        for signer in (attempt, colleague):
            assert not await here.send_passkey(signer.signed(options, ORIGINS[own])), "it was let in"
    assert await here.send_passkey(signed := attempt.signed(here.passkey_options, ORIGINS[own]))
    assert not await (again := await asked(own, attempt)).send_passkey(signed), "it was let in"

    await org.operator.delete_token((await org.operator.get_user(user)).tokens[0].token_id)
    assert not await again.send_passkey(attempt.signed(again.passkey_options, ORIGINS[own])), "it was let in"
    assert not (await asked(own, attempt)).passkey_options


async def test_passkeys_are_listed_only_after_the_password_and_where_they_work(firm):
    org, (attempt, provider) = firm.org, await at_windows(firm, PASSKEY)
    await firm.enroll(attempt.person, CODE)
    await provider.send("a typo")
    assert not provider.passkey_options
    assert not (await asked("plugin", attempt)).passkey_options
    assert not await org.frontend.begin_users_passkey(SignInDescription(attempt.person.user, AccessContext("adfs"), ""))
    with pytest.raises(errors.InvalidArgument):
        await org.role("portal").begin_users_passkey(
            SignInDescription(attempt.person.user, AccessContext("adfs", "", True), "")
        )
    await org.apply('[[rules]]\nname = "codes"\napplications = ["adfs"]\nmethods = ["code"]')
    assert not (await asked("adfs", attempt)).passkey_options
    begun = await asked("windows", attempt)
    for malformed in ({"clientdata": "%"}, {"user": ""}, {"transaction_id": "none"}):
        await begun.send("", credentialid="x", **malformed)
        assert "result" not in begun.answer
    await permit(org, {})  # a site file without the origins
    assert not await begun.send_passkey(attempt.signed(begun.passkey_options, ORIGINS["windows"]))


async def test_a_long_lock_is_named_after_a_refused_code_and_a_recovery_code_works(firm):
    attempt, _ = await at_windows(firm)
    org, user = firm.org, attempt.person.user
    await org.operator.set_settings(Settings(long_locks=True, lockout_failures=20))
    for number in range(15):
        await org.frontend.verify(user, f"{number:06}", access=AccessContext("windows", password_checked=True))
    told, real = [], requests.refusal
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(requests, "refusal", lambda attempt, text: told.append(text) or real(attempt, text))
        assert await (await asked("windows", attempt)).send(attempt.passcode()) is not True
    assert told[0].startswith(PROMPTS.locked.partition("{")[0])
    code, *_ = await org.operator.issue_recovery_codes(user)
    assert await (await asked("windows", attempt)).send(code) is True
