"""One sign-in for several web applications, and signing out. Only a session that still stands admits anybody."""

import base64
import time
import zlib

import msgspec
import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.hashes import SHA256
from lxml import etree

from cluster.state.browsers.forgetting import web_sessions
from cluster.state.browsers.records import FINISHED, SESSION_MS_MAX
from cluster.state.sign_in.records import ATTEMPTS, REFUSALS
from frontends.errors import NoDecision
from frontends.password.directories import Directories
from frontends.saml.contexts import CLASSES, RESISTANT
from frontends.web.sign_in_cookies import SESSION
from frontends.web_applications import SessionSeconds
from tests.sign_in.employees import FORM, LEFT, SLO, Employee, anna, firm, hired, until_a_second_after
from tests.support.rules.permitting import permit
from tests.support.saml import documents
from tests.support.sign_in.attempts import ADDRESS
from tests.support.sign_in.browser import Tab, http_client
from tests.support.sign_in.company import company
from tests.support.sign_in.paths import portal_session, through_pages, with_passkey, with_password
from tests.support.state.restored import restore
from tests.support.web.in_process import OTHER_SITE
from watchword.methods import APP, BYPASS, CODE, PASSKEY, RECOVERY_CODE

__all__ = ["anna", "firm"]  # the fixtures


async def test_one_sign_in_opens_all_applications_that_have_the_option(anna):
    await until_a_second_after(anna.first)
    claims = await anna.opens("chat")
    assert (claims["auth_time"], claims["amr"]) == (anna.first["auth_time"], ["pwd", "otp", "mfa"]), "it is not true"
    assert (claims["auth_time"] < claims["iat"], claims["email"]) == (True, anna.person.account.mail)
    assert claims["sid"] != anna.first["sid"] == (await anna.opens("wiki", prompt="none"))["sid"]
    for method in ("GET", "POST"):
        response = await anna.sends(documents.request(), method=method)
        assert response.findtext(".//{*}NameID") == anna.person.user, "the post came without a cookie"
        instant = response.find(".//{*}AuthnStatement").get("AuthnInstant")
        assert instant == time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(claims["auth_time"]))
    assert await anna.opens("oidc") is None, FORM
    assert (await anna.sends(documents.request(), "saml/sso")).tag == "none", FORM


async def test_silent_uses_displace_nothing_and_are_recorded_once(anna):
    node, key = anna.firm.org.node, anna.person.user.encode()
    history = {table: node.state.read(table, key) for table in (ATTEMPTS, FINISHED, REFUSALS)}
    before, index = len(node.recorded), node.state.position.index
    for _ in range(3):
        assert (await anna.sends(documents.request())).find(".//{*}NameID") is not None
    assert {table: node.state.read(table, key) for table in history} == history, "the history has changed"
    assert [(each.kind, each.subject) for each in node.recorded[before:]] == [("sign_in_accepted", "session")], (
        "it was recorded again"
    )
    assert node.state.position.index - index == 3, "each use needs one log entry"


@pytest.mark.parametrize("method", [RECOVERY_CODE, BYPASS, "skip", "elsewhere", "another site"])
async def test_only_a_full_sign_in_at_such_an_application_opens_a_session(firm, monkeypatch, method):
    employee = await hired(firm, method if method in {RECOVERY_CODE, BYPASS} else CODE)
    if method == "skip":
        await firm.org.apply('[[rules]]\nname = "office"\napplications = ["wiki"]\naction = "skip"')
    if method == "another site":  # an old browser doesn't say who has posted a form
        monkeypatch.setattr(Tab.open, "__defaults__", ("GET", {}))
    claims = await employee.signs_in("oidc" if method == "elsewhere" else "wiki")
    assert not await employee.is_admitted(), FORM
    assert ("sid" in claims, employee.sessions) == (False, ())


async def _block_and_unblock(anna):
    await anna.firm.org.operator.block_user(anna.person.user, "stolen laptop")
    await anna.firm.org.operator.unblock_user(anna.person.user)


async def _disable_and_enable(anna):
    await anna.firm.org.operator.disable_user(anna.person.user)
    await anna.firm.org.operator.enable_user(anna.person.user)


async def _rename_and_back(anna):
    for name in ("renamed@corp.example", anna.person.user):
        await anna.firm.rename(anna.person, name)


def _in_directory(**changes):
    async def change(anna):
        account, before = anna.person.account, dict(vars(anna.person.account))
        vars(account).update(changes)
        anna.firm.directory.publish()
        assert not await anna.is_admitted(), FORM
        vars(account).update(before)  # as a server that lags would show it
        anna.firm.directory.publish()

    return change


async def _wait_a_night(anna):
    anna.firm.org.node.now_ms += 10 * 3600 * 1000


ENDS = {
    "password reset": _in_directory(password_changed="20310101000000Z"),
    "must change": _in_directory(must_change=True),
    "account disabled": _in_directory(enabled=False),
    "blocked": _block_and_unblock,
    "disabled": _disable_and_enable,
    "renamed": _rename_and_back,
    "expired": _wait_a_night,
    "helpdesk": lambda anna: anna.firm.org.role("operator").forget_browser(anna.person.user, anna.sessions[0].id),
}


@pytest.mark.parametrize("end", ENDS.values(), ids=ENDS)
async def test_a_session_that_has_ended_admits_nobody_even_where_a_rule_exempts(anna, end):
    await anna.firm.org.apply('[[rules]]\nname = "office"\napplications = ["chat"]\naction = "skip"')
    assert await anna.is_admitted()
    await end(anna)
    assert not await anna.is_admitted(), FORM
    assert (anna.tab.asks("password"), anna.sessions) == (True, ())


def test_the_site_file_and_the_cluster_allow_the_same_lifetime():
    assert msgspec.inspect.type_info(SessionSeconds).le * 1000 == SESSION_MS_MAX


async def test_a_restore_ends_all_sessions(anna):
    node = anna.firm.org.node
    assert not web_sessions(restore(node.state, node.now_ms).driver.state, anna.person.user, node.now_ms)


async def test_the_user_sees_the_session_in_the_portal_and_ends_it(anna):
    await anna.opens("chat")
    portal = await portal_session(anna.attempt())
    await portal.open("/me")
    await portal.press("//li[contains(., 'wiki, chat')]//button[.='Sign out']")
    assert not await anna.is_admitted(), FORM


async def test_a_lockout_an_outage_and_a_server_that_lags_end_no_session(anna, monkeypatch):
    async def fail(*_):
        raise NoDecision("down")

    with monkeypatch.context() as patch:
        patch.setattr(Directories, "state_of", fail)
        patch.setattr("tests.support.sign_in.browser.EXPECTED_ERRORS", {503})
        assert not await anna.is_admitted(), FORM
    await anna.firm.org.lock_out(anna.person.user)
    anna.person.account.password_changed = "20200101000000Z"
    anna.firm.directory.publish()
    assert await anna.is_admitted()


async def test_a_session_waits_outside_the_logon_hours(anna):
    for anna.person.account.has_no_hours in (True, False):
        anna.firm.directory.publish()
        assert await anna.is_admitted() != anna.person.account.has_no_hours, FORM
        assert "can’t be used" not in anna.tab.text("//main"), f"{FORM} for the password: the last check has stopped it"


async def test_a_passkey_alone_is_refused_outside_the_logon_hours(firm):
    employee = await hired(firm, PASSKEY)
    await firm.org.operator.link_passkey((await firm.org.operator.get_user(employee.person.user)).tokens[0].token_id)
    employee.person.account.has_no_hours = True
    firm.directory.publish()
    assert await employee.opens("chat") is None
    await with_passkey(employee.tab, employee.attempt())
    assert (employee.sessions, "can’t be used to sign in" in employee.tab.text("//main")) == ((), True), FORM
    employee.person.account.has_no_hours = False
    firm.directory.publish()
    await employee.signs_in("chat", with_passkey)


async def test_a_directory_that_shows_no_password_change_gets_no_sessions(firm):
    employee = await hired(firm)
    for employee.person.account.password_changed, warned in (("", ["wiki"]), ("20250101000000Z", [])):
        firm.directory.publish()
        await employee.signs_in()
        assert await employee.is_admitted() == (not warned), FORM
        assert (await firm.org.operator.get_site()).without_sessions == warned


async def test_each_use_is_decided_by_the_applications_own_rules_groups_and_lifetime(anna):
    org = anna.firm.org
    await org.apply('[[rules]]\nname = "no"\napplications = ["chat"]\naction = "deny"')
    assert (await anna.opens("chat"), anna.tab.text("//h1")) == (None, "You don’t have access"), FORM
    await permit(org, {"wiki": ["local:it"]}, anna.firm.site)
    assert (await anna.opens("wiki"), anna.tab.text("//h1")) == (None, "You don’t have access"), FORM
    assert await anna.opens("payroll")
    org.node.now_ms += 600_000
    assert (await anna.opens("payroll"), anna.tab.asks("password")) == (None, True), FORM
    assert (await anna.sends(documents.request())).find(".//{*}NameID") is not None


async def test_a_stricter_rule_asks_only_for_the_missing_factor_and_rings_after_a_click(firm):
    employee = await hired(firm, CODE, APP)
    first = await employee.signs_in()
    await firm.org.apply('[[rules]]\nname = "app"\napplications = ["chat"]\nmethods = ["app"]\nremember = "8h"')
    attempt = employee.attempt(APP)
    assert (await employee.opens("chat", prompt="none"), employee.tab.url.params["error"]) == (None, "login_required")
    assert (await employee.opens("chat"), employee.tab.asks("password")) == (None, False), FORM
    assert not attempt.is_reached, "a link has rung the phone"
    await through_pages(employee.tab, attempt)
    claims = await employee.claims("chat")
    assert (claims["amr"], claims["auth_time"]) == (["pwd", "app", "mfa"], first["auth_time"])
    assert (await employee.opens("chat"))["amr"] == claims["amr"]


async def test_a_phishing_resistant_class_needs_a_fresh_passkey_and_a_session_that_still_stands(firm):
    employee = await hired(firm, PASSKEY)
    await employee.signs_in()
    resistant = next(name for name, proof in CLASSES.items() if proof == RESISTANT)
    assert (await employee.sends(documents.request(documents.context(resistant)))).tag == "none", FORM
    await with_passkey(employee.tab, employee.attempt(PASSKEY))
    assert resistant.encode() in base64.b64decode(employee.tab.value("SAMLResponse"))
    await employee.sends(documents.request(documents.context(resistant)))
    await firm.org.operator.forget_browser(employee.person.user, employee.sessions[0].id)
    await with_passkey(employee.tab, employee.attempt(PASSKEY))
    assert (employee.tab.value("SAMLResponse"), employee.tab.asks("password")) == ("", True), FORM


async def test_a_passkey_alone_counts_only_where_it_may_replace_the_password(firm):
    employee = await hired(firm, PASSKEY)
    await firm.org.operator.link_passkey((await firm.org.operator.get_user(employee.person.user)).tokens[0].token_id)
    await employee.signs_in("chat", with_passkey)
    assert (await employee.opens("chat"))["amr"] == ["mfa"]
    assert (await employee.opens("wiki"), employee.tab.asks("password")) == (None, True), FORM
    await employee.tab.enter(password=employee.person.account.password)
    assert (await employee.claims("wiki"))["amr"] == ["pwd", "mfa"]
    assert await employee.opens("payroll")


@pytest.mark.parametrize("query", [{"max_age": "1"}, {"prompt": "login"}])
async def test_an_application_can_demand_the_whole_sign_in_which_gets_a_new_secret(anna, query):
    await until_a_second_after(anna.first)
    stolen = anna.tab.cookies[SESSION]
    assert await anna.opens("wiki", max_age="10000")
    claims = await anna.signs_in(**query)
    assert (claims["auth_time"] > anna.first["auth_time"], claims["sid"]) == (True, anna.first["sid"])
    assert (anna.tab.cookies[SESSION] != stolen, len(anna.sessions)) == (True, 1)
    assert (await anna.sends(documents.request(ForceAuthn="true"))).tag == "none", FORM


async def test_a_hint_that_names_another_user_ignores_the_session_which_that_user_then_replaces(anna):
    ben = await hired(anna.firm)
    for own in (anna.person.user, anna.person.account.logon, anna.person.account.mail):
        assert await anna.opens("chat", login_hint=own, id_token_hint=anna.tokens["wiki"])
    ben.tab = anna.tab
    claims = await ben.signs_in("chat", login_hint=ben.person.user)
    assert ((await anna.opens("wiki"))["sub"], anna.sessions) == (claims["sub"], ())


async def test_a_hint_is_not_guessed(anna):
    logon, mail = anna.person.account.logon, anna.person.account.mail
    request = documents.request(f"<Subject><NameID>{logon}</NameID></Subject>")
    assert ((await anna.sends(request)).tag, anna.tab.asks("password")) == ("none", True), FORM
    await anna.firm.org.add(mail, token=False)
    assert await anna.opens("chat", login_hint=mail) is None, FORM


async def test_a_passive_request_gets_no_form(firm):
    employee, passive = await hired(firm), documents.request(IsPassive="true")
    assert (await employee.opens("wiki", prompt="none"), employee.tab.url.params["error"]) == (None, "login_required")
    assert b"NoPassive" in etree.tostring(await employee.sends(passive, method="POST"))
    await employee.signs_in()
    assert (await employee.sends(passive, method="POST")).findtext(".//{*}NameID") == employee.person.user
    assert b"NoPassive" in etree.tostring(await employee.sends(passive, "saml/sso"))


async def test_a_signed_hint_signs_out_only_the_browser_that_brings_it(anna):
    other = Employee(anna.firm, anna.person, CODE)
    await other.signs_in()
    asked = {"id_token_hint": anna.tokens["wiki"], "post_logout_redirect_uri": LEFT, "state": "a b"}
    await other.tab.open("/oidc/logout", headers=OTHER_SITE, params=asked)
    assert (other.tab.text("//h1"), len(anna.sessions)) == ("Sign out?", 2), "it has not asked"
    stolen = anna.tab.cookies[SESSION]
    await anna.tab.post_from_another_site("/oidc/logout", asked)
    assert (str(anna.tab.url), SESSION in anna.tab.cookies) == (f"{LEFT}?state=a+b", False)
    anna.tab.cookies.set(SESSION, stolen)
    assert (await anna.is_admitted(), await other.is_admitted()) == (False, True), FORM


@pytest.mark.parametrize("fault", ["none", "forged", "other client", "unregistered"])
async def test_any_other_request_asks_first_and_returns_nowhere(anna, fault):
    head, claims, _ = anna.tokens["wiki"].split(".")
    asked = {
        "none": {},
        "forged": {"id_token_hint": f"{head}.{claims}.AAAA"},
        "other client": {"id_token_hint": anna.tokens["wiki"], "client_id": "chat"},
        "unregistered": {"client_id": "wiki", "post_logout_redirect_uri": f"{LEFT}?a"},
    }[fault]
    for button, is_admitted in (("stay", True), ("sign-out", False)):
        await anna.tab.open("/oidc/logout", headers=OTHER_SITE, params={"post_logout_redirect_uri": LEFT} | asked)
        assert anna.tab.text("//h1") == "Sign out?", "it has not asked"
        await anna.tab.press(f"//button[@value='{button}']")
        assert (anna.tab.url.host, await anna.is_admitted()) == ("mfa.example.org", is_admitted)


async def test_a_frame_is_not_told_that_the_session_has_ended(anna):
    frame = Tab(anna.firm, ADDRESS)  # it gets no cookies
    asked = {"id_token_hint": anna.tokens["wiki"], "post_logout_redirect_uri": LEFT}
    await frame.open("/oidc/logout", headers=OTHER_SITE | {"sec-fetch-dest": "iframe"}, params=asked)
    assert frame.text("//h1") == "We couldn’t sign you out", "it was told so"


async def test_an_old_form_does_not_undo_a_sign_out(firm):
    employee = await hired(firm)
    await employee.opens("wiki")
    await with_password(employee.tab, attempt := employee.attempt())
    last = {"page": employee.tab.value("page"), "code": attempt.passcode()}
    for _ in range(2):  # a second click
        (tab := Tab(firm, ADDRESS)).cookies.clear()
        await tab.open("/oidc/answer", "POST", data=last)
        assert (SESSION in tab.cookies, len(employee.sessions)) == (True, 1)
    await firm.org.operator.forget_browser(employee.person.user, employee.sessions[0].id)
    await employee.tab.open("/oidc/answer", "POST", data=last)
    assert not await employee.is_admitted(), FORM


def logout_request(index):
    document = documents.request(f"<NameID>anna</NameID><p:SessionIndex>{index}</p:SessionIndex>")
    return document.replace(b"AuthnRequest", b"LogoutRequest")


@pytest.mark.parametrize(("path", "method"), [("intranet/sso", "GET"), ("intranet/signed-out", "POST")])
async def test_saml_answers_a_logout_request_with_a_signature(anna, path, method):
    index = (await anna.sends(documents.request())).find(".//{*}AuthnStatement").get("SessionIndex")
    certificate = (await http_client(anna.firm).get("/saml/intranet/certificate")).content
    await anna.sends(logout_request(f"_s{anna.first['sid']}"), path, method)
    assert anna.tab.text("//h1") == "Sign out?", "it has not asked"
    await anna.sends(logout_request(index), path, method)
    fields, signed = anna.tab.url.params, anna.tab.url.query.partition(b"&Signature=")[0]
    key = x509.load_pem_x509_certificate(certificate).public_key()
    key.verify(base64.b64decode(fields["Signature"]), signed, PKCS1v15(), SHA256())
    response = etree.fromstring(zlib.decompress(base64.b64decode(fields["SAMLResponse"]), -zlib.MAX_WBITS))
    assert (fields.get("RelayState"), response.find(".//{*}Signature")) == ("a b" if method == "GET" else None, None)
    assert (response.get("InResponseTo"), response.get("Destination")) == ("_1", SLO)
    assert not await anna.is_admitted(), FORM


async def test_an_application_without_the_option_can_sign_out_too(anna):
    await anna.sends(logout_request("_s1"), "saml/sso")
    await anna.tab.press("//button[@value='sign-out']")
    assert (anna.tab.text("//h1"), anna.sessions) == ("Close your browser", ())


async def test_a_saml_application_that_gets_no_response_is_not_called_signed_out(capsys, tmp_path):
    requests = {
        "has no slo_url": logout_request("_s1"),
        "not in entity_ids": logout_request("_s1").replace(documents.ENTITY.encode(), b"urn:other"),
        "SAMLRequest: ": logout_request("1" * 17_000),
    }
    async with company(tmp_path) as firm:  # here, so that its log is captured
        anna = await hired(firm)
        for cause, document in requests.items():
            await anna.sends(document, "saml/signed-out")
            assert anna.tab.text("//h1") == "Close your browser"
            assert cause in capsys.readouterr().out


async def test_each_user_without_a_time_of_the_password_change_is_told_apart(firm):
    anna, ben = await hired(firm), await hired(firm)
    for changed in ("", "20250101000000Z"):
        anna.person.account.password_changed = changed
        firm.directory.publish()
        for each in (anna, ben):
            await each.signs_in(prompt="login")
        explained = [await firm.org.operator.explain_person(each.person.user) for each in (anna, ben)]
        assert [each.lacks_password_time for each in explained] == [not changed, False]
