"""What an expired password earns, and what can go wrong while it is changed. The table has the ordinary cases."""

import asyncio
from copy import copy
from uuid import uuid4

import pytest

from cluster.state.browsers.forgetting import list_remembered
from cluster.state.first_factor import records
from frontends.password.options import LdapOptions
from frontends.radius.options import Prompts
from frontends.web import new_password
from tests.support.sign_in.attempts import ADDRESS, Attempt
from tests.support.sign_in.company import company
from tests.support.sign_in.paths import PROBLEM, change_password, gateway_of, saml_page, sign_in, with_password
from tests.support.sign_in.servers import APPLICATIONS
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.first_factor_calls import ChangeProof
from watchword.methods import CODE
from watchword.password_change import PasswordChange
from watchword.v1 import first_factor_pb2

NEW, PROMPTS, TEXTS = "a new password", Prompts(), new_password.CORRECTABLE | new_password.FINAL
RULE = '[[rules]]\nname = "rule"\napplications = ["saml", "radius-ask"]\n'


@pytest.fixture
async def firm(tmp_path):
    async with company(tmp_path) as made:
        await made.allow_password_changes()
        yield made


async def hired(firm, method=CODE, *, is_expired=True):
    person = await firm.hire(method)
    await firm.org.operator.set_user_role(person.user, 0)  # staff can't enroll themselves
    person.account.is_expired = is_expired
    return Attempt(firm, person, method, person.user), person.account


async def after_password(attempt, tab=None):
    await with_password(tab := tab or await saml_page("saml", attempt), attempt)
    if tab.has(onward := "//form[@data-submit][starts-with(@action, '/')]//button"):
        await tab.press(onward)
    return tab


async def after_code(attempt):
    await (tab := await after_password(attempt)).enter(code=attempt.passcode())
    return tab


async def test_mistakes_can_be_corrected_and_a_repeated_form_is_sent_once(firm):
    attempt, account = await hired(firm)
    tab, old = await after_code(attempt), account.password
    await tab.enter(old_password=old, new_password=NEW, new_password_again="a typo")
    assert tab.text(PROBLEM) == new_password.DIFFERENT
    for _ in range(5):
        await change_password(tab, old, "short")
        assert tab.text(PROBLEM) == TEXTS[PasswordChange.AGAINST_POLICY]
    for typed in ("a typo", old):
        tabs = [tab, copy(tab), copy(tab)]
        await asyncio.gather(*(change_password(each, typed, NEW) for each in tabs))
    assert (account.password, account.changes, account.wrong_passwords) == (NEW, 7, 1), "it was sent"
    assert all(each.value("SAMLResponse") for each in tabs)


async def test_guesses_at_the_old_password_use_the_allowance(firm):
    attempt, account = await hired(firm)
    tab = await after_code(attempt)
    for number in range(6):
        await change_password(tab, f"guess {number}", NEW)
    assert (account.wrong_passwords, tab.text(PROBLEM)) == (4, new_password.NO_TRIES), "it was sent"


async def test_an_expired_password_earns_no_exemption_browser_or_enrollment(firm):
    (attempt, account), (new, _) = await hired(firm, is_expired=False), await hired(firm, "")
    await firm.org.apply(RULE + 'remember = "7d"\nunenrolled = "enroll"')
    url = (await saml_page("saml", attempt)).url
    await (tab := await after_code(attempt)).press("//button[@value='remember']")
    account.is_expired = True
    await tab.open(url)
    await after_password(attempt, tab)
    assert tab.asks("code"), "it was let in"
    await tab.enter(code=attempt.passcode())
    await change_password(tab, account.password, NEW)
    assert not list_remembered(firm.org.node.state, account.name, firm.org.node.now_ms)

    tab = await after_password(new)
    assert not tab.has("//button[@value='enroll']")
    await tab.open("/saml/answer", "POST", data={"step": tab.value("step"), "do": "enroll"})
    assert tab.text("//h1") == "You need a sign-in method", "it was let in"

    account.is_expired = True
    await firm.org.apply(RULE + 'action = "skip"')
    assert (await after_password(attempt)).asks("code")
    assert await gateway_of("radius-ask", attempt)(account.password) == PROMPTS.code
    for path in ("saml", "radius-ask", "portal"):
        assert not await sign_in(path, Attempt(firm, attempt.person, CODE, account.name, "factor"))
    assert account.changes == 1


async def test_a_gateways_exceptions_do_not_apply_and_its_prompts_allow_corrections(firm, monkeypatch):
    lenient = {"password": "ldap", "require_token": False, "exempt_networks": [ADDRESS], "on_unavailable": "accept"}
    monkeypatch.setitem(APPLICATIONS["radius"], "radius-ask", lenient)
    (attempt, account), (new, _) = await hired(firm), await hired(firm, "")
    assert await gateway_of("radius-ask", new)(new.password()) is False

    async def twice():
        return [firm.servers, firm.servers]

    firm.route, send, account.chosen = twice, gateway_of("radius-ask", attempt), "o" * 128
    for typed, answer in (
        (account.password, PROMPTS.code),
        (attempt.passcode(), PROMPTS.change),
        ("12345678", PROMPTS.change_refused),
        ("short", PROMPTS.change_again),
        ("short", PROMPTS.change_refused),
        (NEW, PROMPTS.change_again),
        ("a typo", PROMPTS.change_differs),
        ("n" * 128, PROMPTS.change_again),
        ("n" * 128, True),
    ):
        assert await send(typed) == answer
    assert (account.password, account.changes, account.wrong_passwords) == ("n" * 128, 2, 0)
    assert await send(account.password) is True, "the exceptions don't work at all"
    account.is_expired = True
    answers = [await send(each) for each in (account.password, *[attempt.passcode()] * 6)]
    assert answers[-2:] == [PROMPTS.change_refused, False]


async def test_only_a_second_factor_that_stands_earns_one_change_of_its_own_account(firm):
    async def begin(directory_id, client=firm.org.frontend, application="vpn", session=b""):
        asking = SignInDescription(account.name, AccessContext(application, "", True), application)
        proof, request_id = ChangeProof(directory_id, CODE, firm.org.node.now_ms, session), uuid4().hex
        state = await client.begin_password_change(asking, proof, uuid4().bytes, request_id=request_id)
        await client.finish_password_change(account.name, request_id, PasswordChange.ACCEPTED)
        return state is PasswordChange.SEND

    (attempt, account), (_, other), portal = await hired(firm), await hired(firm, ""), firm.org.role("portal")
    assert not await begin(account.id), "it was sent"
    await firm.org.frontend.verify(account.name, attempt.passcode(), application="vpn")
    assert not await begin(other.id), "it was sent"
    assert not await begin(account.id, application="wiki"), "it was sent"
    assert not await begin(account.id, portal), "it was sent"
    assert not await begin(account.id, portal, session=await firm.org.session_by_link(other.name)), "it was sent"
    assert [await begin(account.id), await begin(account.id)] == [True, False], "it was sent"
    firm.org.node.now_ms += 1000
    assert not await begin(account.id), "it was sent with a later check of the same factor"
    assert [each.kind for each in firm.org.node.recorded].count("password_changed") == 1

    tab = await after_code(attempt)
    firm.org.node.now_ms += 1
    await firm.org.operator.delete_token((await firm.org.operator.get_user(account.name)).tokens[0].token_id)
    await change_password(tab, account.password, NEW)
    assert (account.changes, tab.text(PROBLEM)) == (0, TEXTS[PasswordChange.NOT_ALLOWED]), "it was sent"


async def test_a_link_that_the_user_has_requested_changes_no_password(firm):
    attempt, account = await hired(firm, "", is_expired=False)
    await firm.org.apply(RULE + 'unenrolled = "enroll"')
    await (tab := await after_password(attempt)).press("//button[@value='enroll']")
    account.is_expired = True
    await tab.press("//main//form//button")
    await tab.enter(password=account.password)
    await change_password(tab, account.password, NEW)
    assert (account.changes, tab.text(PROBLEM)) == (0, TEXTS[PasswordChange.NOT_ALLOWED]), "it was sent"
    await tab.open("/add")
    assert tab.asks("password")


async def test_the_new_password_must_bind(firm):
    attempt, account = await hired(firm)
    tab, account.enabled = await after_code(attempt), False
    await change_password(tab, account.password, NEW)
    assert tab.text(PROBLEM) == TEXTS[PasswordChange.CHANGED], "it was let in"
    assert firm.emails(attempt.person)[-1] == "UPDATED_USER"


async def test_an_unanswered_change_goes_to_no_other_server(firm, monkeypatch):
    def hang_up(body, change=firm.directory.change_password):
        change(body)
        raise ConnectionResetError

    monkeypatch.setattr(firm.directory, "change_password", hang_up)
    attempt, account = await hired(firm)
    tab, old = await after_code(attempt), account.password
    for each in (copy(tab), tab):
        await change_password(each, old, NEW)
        assert (account.changes, each.text(PROBLEM)) == (1, TEXTS[PasswordChange.UNKNOWN]), "it was sent"
    await with_password(tab, attempt)
    await tab.enter(code=attempt.passcode())
    assert tab.value("SAMLResponse")


@pytest.mark.parametrize(
    ("server", "options", "need"),
    [
        ("ldap://dc", {"bind_name": "reader", "allow_plain": True}, "TLS"),
        ("ldaps://dc:3269", {"bind_name": "reader"}, "global catalog"),
        ("ldaps://dc", {"bind_as": "{user}"}, "bind_name"),
    ],
)
def test_the_option_is_refused_where_it_cannot_work(server, options, need):
    with pytest.raises(ValueError, match=need):
        LdapOptions((server,), change_passwords=True, **options)


def test_the_contract_the_state_and_the_client_have_the_same_numbers():
    for states in (PasswordChange, records.PasswordChange):
        assert [(f"PASSWORD_CHANGE_{each.name}", each) for each in states] == first_factor_pb2.PasswordChange.items()
