"""The complete sign-in, with the real state and a real OpenLDAP server."""

import asyncio
import re
import time
from unittest.mock import AsyncMock, Mock

import pytest

from cluster.state.restored_state import Options, Successor, reincarnate
from connectors.ldap import LdapError, Session
from frontends.password import directory
from frontends.password.access import LdapAccess
from frontends.password.directories import Directories
from frontends.password.options import LdapOptions
from frontends.sign_in import tries
from frontends.sign_in.browser import WebSignIns
from frontends.sign_in.sessions import Passwords
from frontends.sign_in.sign_in import SignInAddress
from frontends.web import first_factor as pages
from tests.support.first_factor.directory import connector, id_of, ldap, passkey_of
from tests.support.first_factor.wiki import CAFE, LET_IN, UNSTATED, Wiki, is_in, is_prompt, says
from tests.support.node.new_member import MEMBER
from tests.support.oidc.flow import TABLES, Flow, answer_in
from tests.support.radius.openldap import PASSWORD, SERVICE_PASSWORD, UMLAUTS
from tests.support.rules.examples import WIKI, rule
from tests.support.rules.organization import unmigrated_node
from watchword.browser_calls import SignInDescription
from watchword.client import Client
from watchword.errors import Unavailable
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

__all__ = ["connector", "ldap"]  # fixtures

PIN = "739184"


@pytest.fixture
async def wiki(org, connector, ldap, tmp_path):
    for name in ("alice", "asmith", "expired", "locked"):
        await connector.put(name, id_of(name))
    await org.operator.set_settings(Settings(directory_lockout_threshold=5))
    await org.manage(oidc=["wiki", "passwordless", "codes"], portal=[])
    table = (
        f'servers = ["{ldap.tls}", "{ldap.plain}"]\nca_file = "{ldap.ca_file}"\n'
        'bind_name = "cn=service,dc=example"\nbase = "dc=example"'
    )
    return Wiki.of(tmp_path, await org.service("oidc"), table, SERVICE_PASSWORD, now_s=lambda: org.node.now_ms / 1000)


@pytest.fixture
def binds(monkeypatch):
    """The users' binds. The server's answer to the password "lost" never arrives."""
    sent, bind = [], Session.bind

    async def recording(session, name, password, **options):
        sent.extend([name] if name.startswith("uid=") else [])
        if password == "slow":
            await asyncio.sleep(0.5)
        if password == "lost":
            raise TimeoutError
        await bind(session, name, password, **options)

    monkeypatch.setattr(Session, "bind", recording)
    return sent


async def test_an_application_that_states_nothing_asks_for_the_password(org, wiki):
    await org.manage(oidc=["unstated"], portal=[])
    await org.add("asmith")
    page = await wiki.arrive("unstated", hint="asmith")
    assert 'type="password"' in page.text, LET_IN
    page = await wiki.send(page, user="asmith", password=UMLAUTS)
    assert is_in(await wiki.send(page, code=org.code("asmith")))


def test_without_a_directory_only_an_application_that_states_nothing_is_refused(tmp_path):
    flow = Flow.of(tmp_path, TABLES + UNSTATED)
    refused = flow.authorize(client_id="unstated")
    assert refused.status_code == 303, LET_IN
    assert answer_in(refused)["error"] == "access_denied"
    assert "first_factor" in answer_in(refused)["error_description"]
    assert "no directory" in flow.web.log.getvalue()
    assert flow.code()


async def test_strangers_get_two_binds_and_the_owner_signs_in(org, wiki, binds):
    await org.add("asmith")
    assert is_in(await wiki.send(await wiki.password("alice@example.test", UMLAUTS), code=org.code("asmith")))
    binds.clear()
    page = await wiki.arrive()
    for name in ("asmith", "asmith", "asmith", "ASmith", "alice@example.test", "example\\asmith"):
        assert says(await wiki.at(CAFE).send(page, user=name, password="guess"), pages.WRONG)
    assert len(binds) == 2, LET_IN
    assert says(await wiki.at(CAFE).password("asmith", UMLAUTS), pages.WRONG)
    assert is_in(await wiki.send(await wiki.password("asmith", UMLAUTS), code=org.code("asmith")))


async def code_first(wiki, name, **typed):
    """Use up the tries of unknown addresses, and then follow the page's offer."""
    for _ in range(3):
        refused = await wiki.password(name, "guess")
    assert says(refused, "Verify with a code first")
    return await wiki.send(await wiki.send(refused, user=name, do="code"), do="code", **typed)


@pytest.mark.parametrize("pin", ["", PIN])
async def test_a_code_opens_further_tries_and_is_the_second_factor(org, wiki, binds, pin):
    await org.add("asmith")
    if pin:
        await org.operator.set_pin("asmith", pin)
        await org.operator.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED))
    behind_proxy = wiki.at("127.0.0.1")  # this address never becomes familiar
    page = await code_first(behind_proxy, "alice@example.test", code=pin + org.code("asmith"))
    assert says(page, "Now enter your password")
    assert says(await behind_proxy.send(page, user="alice", password=PASSWORD), pages.WRONG_PASSWORD), LET_IN
    assert is_in(await behind_proxy.send(page, password=UMLAUTS))
    assert len(binds) == 4


async def test_a_code_leaves_the_last_try_to_the_passkey(org, wiki, binds):
    await passkey_of(org, "alice")
    recovery_code, *_ = await org.operator.issue_recovery_codes("alice")
    page = await code_first(wiki, "alice", other=recovery_code)
    assert says(await wiki.send(page, password="guess"), pages.WRONG_PASSWORD)
    assert says(await wiki.send(page, password="guess"), pages.NO_TRIES), LET_IN
    assert len(binds) == 3


async def test_a_code_that_the_rule_refuses_only_opens_tries_and_only_once(org, wiki):
    await passkey_of(org, "alice")
    await org.add("alice")
    await org.apply(rule('applications = ["wiki"]', 'methods = ["passkey"]'))
    assert says(await code_first(wiki, "alice", code="000000"), pages.CHECK_ENTRY), LET_IN
    page = await code_first(wiki, "alice", code=(code := org.code("alice")))
    assert says(await wiki.send(page, password=PASSWORD), "Use a passkey to sign in"), LET_IN
    assert says(await code_first(wiki, "alice", code=code), pages.CHECK_ENTRY), LET_IN


async def test_wrong_codes_before_the_password_reveal_no_name_and_lock_no_other_sign_in(org, wiki):
    await org.add("alice")
    for name in ("alice", "nobody"):
        page = await wiki.send(await wiki.arrive(), user=name, do="code")
        for guess in (*(f"{number:06}" for number in range(5)), org.code("alice")):
            assert says(await wiki.send(page, do="code", code=guess), pages.CHECK_ENTRY), LET_IN
    assert is_in(await wiki.send(await wiki.password("alice", PASSWORD), code=org.code("alice")))


async def test_a_bypass_that_is_issued_while_the_page_is_open_counts(org, wiki):
    await org.add("alice")
    page = await wiki.send(await wiki.arrive(), user="alice", do="code")
    org.node.now_ms += 60_000
    await org.operator.delete_token((await org.operator.get_user("alice")).tokens[0].token_id)
    bypass = await org.operator.issue_bypass("alice", reason="lost token")
    assert is_in(await wiki.send(await wiki.send(page, do="code", other=bypass.passcode), password=PASSWORD))


async def test_a_code_ends_with_its_token(org, wiki):
    await org.add("alice")
    page = await code_first(wiki, "alice", code=org.code("alice"))
    org.node.now_ms += 1_000
    await org.operator.delete_token((await org.operator.get_user("alice")).tokens[0].token_id)
    assert not is_in(await wiki.send(page, password=PASSWORD)), LET_IN


async def test_an_unanswered_bind_counts_once(wiki, binds):
    for sent in (1, 2):
        assert says(await wiki.password("alice", "lost"), pages.WRONG), LET_IN  # as for a name that nobody has
        assert len(binds) == sent
    assert says(await wiki.password("alice", PASSWORD), pages.WRONG), LET_IN
    assert len(binds) == 2


async def test_while_binds_keep_failing_every_name_is_told_and_no_try_is_used(wiki, binds, monkeypatch):
    monkeypatch.setattr(directory, "time", clock := Mock(time=time.time, monotonic=lambda: 0))
    for name in ("asmith", "asmith", "locked"):
        await wiki.password(name, "lost")
    for name in ("alice", "alice", "nobody"):
        assert says(await wiki.password(name, "lost"), pages.NO_ANSWER)
    clock.monotonic = lambda: directory.PAUSE_S
    assert not says(await wiki.password("alice", PASSWORD), pages.WRONG)
    assert len(binds) == 4


@pytest.mark.parametrize("code", ["51f", "569"])
async def test_a_password_that_no_domain_controller_has_checked_uses_no_try(wiki, monkeypatch, code):
    async def bind(session, name, password, **options):
        if password == PASSWORD:
            raise LdapError(49, f"80090308: LdapErr: DSID-0C09044E, comment: AcceptSecurityContext error, data {code}")
        await real_bind(session, name, password, **options)

    real_bind = Session.bind
    with monkeypatch.context() as failing:
        failing.setattr(Session, "bind", bind)
        for _ in range(2):  # the whole allowance
            assert says(await wiki.password("alice", PASSWORD), pages.WRONG), LET_IN
    assert not says(await wiki.password("alice", PASSWORD), pages.WRONG), "it has used a try"


async def test_a_locked_account_loses_no_tries(wiki, binds):
    for _ in range(3):
        assert says(await wiki.password("locked", PASSWORD), pages.WRONG)
    assert len(binds) == 3


async def test_a_passkey_earns_a_try_for_its_own_user(org, wiki):
    device = await passkey_of(org, "alice")
    page = await wiki.passkey(device, "wiki")
    assert says(page, "Now enter your password"), LET_IN
    for _ in range(4):
        await wiki.password("alice", "guess")
    assert is_in(await wiki.at(CAFE).send(page, password=PASSWORD))
    assert says(await wiki.send(page, user="asmith", password=UMLAUTS), pages.WRONG_PASSWORD)
    await org.operator.disable_user("alice")
    assert (await wiki.send(page, password=PASSWORD)).status_code == 410, LET_IN


async def test_a_repeated_passkey_keeps_the_time_of_its_proof(org, wiki):
    signed = await wiki.signed(await passkey_of(org, "alice"))
    first = await org.frontend.identify_by_passkey(SignInDescription("", WIKI, "Wiki"), signed, request_id="repeated")
    org.node.now_ms += 5_000
    await org.add("later")
    again = await org.frontend.identify_by_passkey(SignInDescription("", WIKI, "Wiki"), signed, request_id="repeated")
    assert first.accepted
    assert again == first, "the proof would outlive a revocation"


async def test_a_restore_with_an_earlier_clock_forgets_tries_from_the_future(org, wiki):
    await org.add("alice")
    true_ms = org.node.now_ms
    org.node.now_ms += 30 * 86_400_000
    for _ in range(4):
        await wiki.password("alice", "guess")
    assert not is_prompt(await wiki.password("alice", PASSWORD))
    successor = Successor(2, "02" * 16, "ab" * 16, MEMBER, true_ms)
    org.node.state, _ = reincarnate(org.node.state, successor, Options(accept_earlier_clock=True))
    org.node.now_ms = true_ms + 3_600_000
    assert is_prompt(await wiki.password("alice", PASSWORD)), "the user is kept out"


async def test_only_the_password_of_the_bound_account_counts(org, connector, wiki, binds):
    await org.apply(rule('action = "skip"'))
    await org.add("thomas")
    await connector.put("tmeier", id_of("a former employee"))
    await connector.put("former-name", id_of("jmueller"))
    assert says(await wiki.password("thomas", PASSWORD), pages.WRONG), LET_IN
    assert says(await wiki.password("tmeier", UMLAUTS), pages.WRONG), LET_IN
    assert not binds
    assert is_in(await wiki.password("jmueller", UMLAUTS))


async def test_a_password_does_not_pass_to_the_next_user_of_the_name(org, connector, wiki):
    await org.apply(rule('unenrolled = "enroll"'))
    page = await wiki.password("alice", PASSWORD)
    assert (await wiki.send(page, do="enroll")).headers["location"].startswith("/enrol")
    await connector.put("married", id_of("alice"), former="alice")
    org.node.now_ms += 1
    await connector.put("alice", id_of("newcomer"))
    assert (await wiki.send(page, do="enroll")).status_code == 410, LET_IN
    await org.apply(rule('action = "skip"'))
    assert (await wiki.send(page, do="again")).status_code == 410, LET_IN


async def test_refusals_do_not_reveal_who_exists(wiki, monkeypatch):
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0.2)
    seen = set()
    for name in ("alice", "alice", "alice", "nobody", "thomas", "locked", "expired", "jmueller@twins.test"):
        began_s = time.monotonic()
        answer = await wiki.password(name, "guess")
        assert time.monotonic() - began_s >= 0.2, LET_IN
        seen.add((answer.status_code, re.sub(r'value="[^"]*"', "", answer.text)))
    assert len(seen) == 1
    page = await wiki.arrive()
    monkeypatch.setattr(Client, "_call", AsyncMock(side_effect=Unavailable("no quorum")))
    for name in ("alice", "nobody"):
        monkeypatch.setattr(tries.RefusalPace, "wait", wait := AsyncMock())
        assert says(await wiki.send(page, user=name, password="guess"), pages.NO_ANSWER), LET_IN
        assert wait.await_count == 1, LET_IN


async def test_a_slow_bind_slows_the_refusal_of_unknown_names_too(wiki, binds):
    for name in ("alice", "nobody"):
        began_s = time.monotonic()
        assert says(await wiki.password(name, "slow"), pages.WRONG)
        assert time.monotonic() - began_s >= 0.5, LET_IN
    assert len(binds) == 1


async def test_only_a_user_whom_a_passkey_has_identified_is_told_of_an_unanswered_bind(org, wiki, binds):
    page = await wiki.passkey(await passkey_of(org, "alice"), "wiki")
    assert says(await wiki.send(page, password="lost"), pages.NO_ANSWER)
    assert binds


async def test_an_expired_password_is_explained_and_costs_no_try(wiki):
    for _ in range(3):
        assert says(await wiki.password("expired", PASSWORD), pages.PASSWORD_EXPIRED)


async def test_malformed_input_is_refused_and_cancel_returns(wiki, binds):
    page = await wiki.arrive()
    for name in ("", "a" * 300, "a\0b"):
        assert says(await wiki.send(page, user=name, password=PASSWORD), pages.NO_NAME)
    for password in ("", "\0", "p" * 1025):
        assert says(await wiki.send(page, user="alice", password=password), pages.WRONG)
    assert says(await wiki.send(page, passkey="{"), pages.NOT_BY_PASSKEY)
    assert not binds
    assert "error=access_denied" in (await wiki.send(page, do="back")).headers["location"]


async def test_a_pin_is_only_for_users_without_an_account_and_unlocks_no_rule(org, wiki):
    async def by_pin(user):
        return await wiki.send(await wiki.arrive(), user=user, do="pin")

    await org.add("guest", token=False)
    device = await passkey_of(org, "guest")
    for name in ("guest", "alice"):
        await org.add(name)
        await org.operator.set_pin(name, PIN, must_change=False)
    assert says(await wiki.send(await by_pin("guest"), code=org.code("guest")), pages.NOT_BY_PIN), LET_IN
    await org.operator.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED))
    assert is_in(await wiki.send(await by_pin("guest"), code=PIN + org.code("guest")))
    assert says(await wiki.send(await by_pin("alice"), code=PIN + org.code("alice")), pages.NOT_BY_PIN), LET_IN
    assert not is_in(await wiki.send(await by_pin("guest"), passkey=await wiki.signed(device))), LET_IN
    await org.add("new", token=False)
    await org.operator.set_pin("new", PIN, must_change=False)
    for line in ('action = "skip"', f'unenrolled = "allow"\nuntil = {org.date(5)}', 'unenrolled = "enroll"'):
        await org.apply(rule(line))
        assert is_prompt(page := await by_pin("new")), LET_IN
        assert is_prompt(await wiki.send(page, code=PIN)), LET_IN


async def test_passwordless_needs_the_directory_to_say_enabled(org, connector, wiki, monkeypatch):
    await connector.put("thomas", id_of("a former employee"))
    for name in ("locked", "thomas"):
        assert says(await wiki.passkey(await passkey_of(org, name)), pages.NOT_ENABLED), LET_IN
    device = await passkey_of(org, "alice")
    signed = await wiki.signed(device)
    assert is_in(await wiki.send(await wiki.arrive("passwordless"), passkey=signed))
    assert not is_in(await wiki.send(await wiki.arrive("passwordless"), passkey=signed)), LET_IN
    monkeypatch.setattr(Session, "find", AsyncMock(side_effect=TimeoutError))
    assert says(await wiki.passkey(device), pages.NO_ANSWER), LET_IN


@pytest.mark.parametrize(("user", "text"), [("alice", "Now enter your password"), ("guest", pages.NOT_ALONE)])
@pytest.mark.parametrize("org", [unmigrated_node], indirect=True)  # later, one proof adds nothing
async def test_a_passkey_that_one_proof_has_added_needs_approval(org, wiki, user, text):
    await org.add(user)
    session = (await org.role("portal").open_session(user, passcode=org.code(user))).session
    device, token_id = await org.add_passkey(session)
    assert says(await wiki.passkey(device), text), LET_IN
    await org.operator.approve_devices(user, [token_id])
    assert is_in(await wiki.passkey(device))


async def test_a_passkey_that_is_not_allowed_here_earns_only_a_try(org, wiki):
    device = await passkey_of(org, "alice")
    await org.add("alice")
    for client in ("codes", "passwordless"):
        assert says(page := await wiki.passkey(device, client), "Now enter your password"), LET_IN
        assert is_prompt(await wiki.send(page, password=PASSWORD)), LET_IN
        await org.apply(rule('methods = ["code"]'))
    signed = await wiki.signed(device)
    await wiki.send(await wiki.arrive(), passkey=signed)
    assert says(await wiki.send(await wiki.arrive(), passkey=signed), pages.NOT_BY_PASSKEY), LET_IN


async def test_two_browsers_with_the_same_request_do_not_share_a_call(org, wiki, monkeypatch):
    await org.add("alice")
    monkeypatch.setattr(Client, "begin", begin := AsyncMock(side_effect=Unavailable("no quorum")))
    for _ in range(2):
        await wiki.password("alice", PASSWORD)
    assert len({each.args[1] for each in begin.call_args_list}) == 2, LET_IN


@pytest.fixture
async def passwords(org, ldap):
    options = LdapOptions((ldap.tls,), bind_name="cn=service,dc=example", base="dc=example", timeout_s=30)
    return Passwords(
        Directories([options], [LdapAccess(ldap.ca_file, SERVICE_PASSWORD)]),
        WebSignIns(org.role("portal"), None),
        "portal",
    )


async def test_the_portal_refuses_the_password_of_a_new_account_with_the_users_name(org, connector, passwords):
    await connector.put("thomas", id_of("a former employee"))
    await connector.put("alice", id_of("alice"))
    await org.operator.set_settings(Settings(passwords_by_name=False))
    assert await passwords.refusal("alice", PASSWORD, SignInAddress("", ""), await org.session_by_link("alice")) is None
    session = await org.session_by_link("thomas")
    assert await passwords.refusal("thomas", PASSWORD, SignInAddress("", ""), session), LET_IN
    await org.operator.set_settings(Settings(passwords_by_name=True))
    assert await passwords.refusal("thomas", PASSWORD, SignInAddress("", ""), session) is None


async def test_the_portal_binds_only_to_the_users_own_account_and_within_the_allowance(org, wiki, passwords, binds):
    await org.add("alice@example.test", token=False)  # the email address of asmith
    await wiki.password("asmith", "guess")
    for user, total in (("alice@example.test", 1), ("asmith", 4)):
        session = await org.session_by_link(user)
        for _ in range(4):
            assert await passwords.refusal(user, "guess", SignInAddress("", ""), session)
        assert len(binds) == total, LET_IN
