"""The portal's pages in this process, with a substitute for the cluster."""

import html
import json
import re
import secrets
import time
from pathlib import Path
from unittest.mock import AsyncMock

import httpx
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from frontends.errors import NoDecision
from frontends.password.results import RefusedPassword, RightPassword
from frontends.portal.notices import DONE, WRONG
from frontends.sign_in import tries
from frontends.sign_in.sessions import Passwords
from frontends.web.form_pages import shown_time
from tests.support.console.desk import browser_for
from tests.support.portal.fake import ALL, CODE, LINK, NOW_MS, FakePortalCluster, a_user, settled_user
from tests.support.portal.visitor import MARKUP, Visitor, alert, title
from tests.support.rules.organization import PHONE, organization
from tests.support.web.in_process import BASE, OWN, Web, web
from watchword import errors
from watchword.challenge import Challenge
from watchword.v1 import people_pb2 as people
from watchword.v1 import self_service_pb2 as self_service
from watchword.v1.self_service_pb2 import SECOND_PROOF_PIN

WITH_LDAP = '[portal.ldap]\nservers = ["ldaps://127.0.0.1"]\nbind_as = "{user}"\n'


@pytest.fixture
def cluster() -> FakePortalCluster:
    return FakePortalCluster(codes={CODE})


@pytest.fixture
def site(tmp_path: Path, cluster: FakePortalCluster) -> Web:
    return web(tmp_path, "posts_per_second = 10000\n[portal]\n", cluster)


def enrolling(site: Web) -> Visitor:
    visitor = Visitor(site)
    visitor.get(f"/enrol?t={LINK}")
    visitor.post("/enrol")
    return visitor


def signed_in(site: Web) -> Visitor:
    visitor = Visitor(site)
    site.cluster.codes.add(CODE)
    visitor.post("/", user="anna")
    assert title(visitor.post("/code", code=CODE)) == "Security info"
    return visitor


def test_a_link_that_is_opened_again_continues_its_session(site: Web, cluster: FakePortalCluster) -> None:
    visitor = enrolling(site)
    assert title(visitor.get(f"/enrol?t={LINK}")).startswith("Choose a sign-in method")
    cluster.sessions.clear()
    assert 'action="/enrol"' in visitor.get(f"/enrol?t={LINK}").text, "an ended session is a dead end"
    visitor.post("/enrol")
    assert title(visitor.get("/enrol?t=another")) == "This link no longer works"


def test_from_the_mail_to_an_app_and_recovery_codes(site: Web, cluster: FakePortalCluster) -> None:
    visitor = Visitor(site)
    assert "<strong>anna</strong>" in visitor.get(f"/enrol?t={LINK}").text
    assert title(visitor.post("/enrol")).startswith("Choose a sign-in method")
    page = visitor.get("/add/app")
    assert "otpauth://" in page.text
    assert "JBSW Y3DP" in page.text
    assert alert(visitor.post("/add/app", token_id="app", code="12")) == WRONG["code_wrong"]
    assert alert(visitor.post("/add/app", token_id="app", code=f"{CODE[:3]} {CODE[3:]}")) == DONE["app_added"]
    another = visitor.get("/add").text
    assert "Step 3 of 3" in another
    assert 'href="/add/second"' in another
    assert "ABCD-0009" in visitor.post("/recovery-codes").text
    assert alert(visitor.post("/done", stored="on")) == DONE["all_set"]
    assert alert(visitor.get("/me")) == ""  # each notice is shown once
    assert title(Visitor(site).get(f"/enrol?t={LINK}")) == "This link no longer works"


def test_only_the_button_uses_a_link_and_only_in_its_browser(site: Web, cluster: FakePortalCluster) -> None:
    first, second = Visitor(site), Visitor(site)
    for _ in range(3):  # mail scanners
        assert title(Visitor(site).get(f"/enrol?t={LINK}")) == "Set up two-step verification"
    first.get(f"/enrol?t={LINK}")
    second.get(f"/enrol?t={LINK}")
    assert title(first.post("/enrol")).startswith("Choose a sign-in method")
    assert title(second.post("/enrol")) == "This link no longer works"
    first.cookies.delete("__Host-portal")  # the browser was closed, and the link is opened again
    first.get(f"/enrol?t={LINK}")
    assert title(first.post("/enrol")).startswith("Choose a sign-in method")


def test_the_address_of_a_page_after_the_link_has_no_secret(site: Web) -> None:
    answer = site.client.get(f"/enrol?t={LINK}")
    assert (answer.status_code, answer.headers["location"]) == (303, "/enrol")
    assert LINK not in answer.headers["set-cookie"]
    for cookie in answer.headers.get_list("set-cookie"):
        assert cookie.startswith("__Host-")
        assert {"HttpOnly", "Secure", "Path=/", "SameSite=lax"} <= set(cookie.split("; "))


@pytest.mark.parametrize(
    ("host", "path", "leads_to"),
    [
        ("mfa.example.org", "/", None),
        ("192.0.2.21:8443", "/", "/?sent-on=1"),
        ("mfa", f"/enrol?t={LINK}", f"/enrol?t={LINK}&sent-on=1"),
        ("mfa.example.org", f"/enrol?t={LINK}&sent-on=1", f"/enrol?t={LINK}"),
        ("web1.internal", "/?sent-on=1", None),  # a load balancer has changed the name
        ("[", "/?a=%0d%0ab&a=//example.test", "/?a=%0D%0Ab&a=%2F%2Fexample.test&sent-on=1"),
    ],
)
def test_browsers_that_came_by_another_name_are_sent_to_the_portals(
    site: Web, host: str, path: str, leads_to: str | None
) -> None:
    headers = {"host": host, "sec-fetch-mode": "navigate"}
    answer = site.client.get(path, headers=headers)
    assert answer.headers.get("location") == (BASE + leads_to if leads_to else None)
    # Forms work at each name, and so does everything for programs.
    assert site.post("/", {"user": "anna"}, {**OWN, **headers}).headers["location"] == "/code"
    assert site.client.get("/", headers={"host": host}).status_code == 200


def test_enrollment_asks_for_a_pin_if_one_is_required(site: Web, cluster: FakePortalCluster) -> None:
    cluster.own.needs_pin = True
    visitor = enrolling(site)
    assert title(visitor.post("/add/app", token_id="app", code=CODE)) == "Choose a PIN"
    assert alert(visitor.post("/pin", new_pin="2581", new_pin_again="2582")) == WRONG["pins_differ"]
    cluster.pin_outcome = self_service.SetOwnPinResponse.OUTCOME_SEQUENTIAL
    assert alert(visitor.post("/pin", new_pin="1234", new_pin_again="1234")) == WRONG["pin_sequential"]
    cluster.pin_outcome = self_service.SetOwnPinResponse.OUTCOME_SET
    assert title(visitor.post("/pin", new_pin="2581", new_pin_again="2581")) == "Add a backup method"


def test_names_that_nobody_has_get_the_same_pages(site: Web) -> None:
    def texts(user: str) -> list[str]:
        visitor = Visitor(site)
        answers = [visitor.post("/", user=user), visitor.post("/code", code="000000"), visitor.get("/me")]
        return [re.sub('name="attempt" value="[0-9a-f]+"', "", each.text).replace(user, "") for each in answers]

    assert texts("anna") == texts("zoe") == texts("bert")


def test_a_form_that_is_sent_twice_is_one_attempt(site: Web, cluster: FakePortalCluster) -> None:
    visitor = Visitor(site)
    visitor.post("/", user="anna")
    for _ in range(2):
        visitor.post("/code", code="000000", attempt="a")
    visitor.post("/code", code="000000", attempt="b")
    visitor.post("/code", code="000001", attempt="a")
    seen = [each[-1] for each in cluster.calls if each[0] == "open_session"]
    assert len(seen) == 4
    assert [seen.index(each) for each in seen] == [0, 0, 2, 3]


def test_a_passkey_signs_in_without_a_name(site: Web) -> None:
    visitor = Visitor(site)
    assert visitor.get("/passkey").json()["challenge"]
    assert alert(visitor.post("/passkey", passkey='{"right": false}')) == WRONG["passkey_failed"]
    assert title(visitor.post("/passkey", passkey='{"right": true}')) == "Security info"


@pytest.mark.parametrize(
    ("attachment", "agent", "name"),
    [("platform", "Mozilla/5.0 (Windows NT 10.0)", "Windows"), ("cross-platform", "Mozilla/5.0 (Windows NT 10.0)", "")],
)
def test_a_new_passkey_is_named_after_its_system(
    site: Web, cluster: FakePortalCluster, attachment: str, agent: str, name: str
) -> None:
    visitor = enrolling(site)
    headers = {**OWN, "user-agent": agent, "cookie": "; ".join(f"{k}={v}" for k, v in visitor.cookies.items())}
    answer = json.dumps({"authenticatorAttachment": attachment})
    assert site.post("/add/passkey", {"passkey": answer}, headers).status_code == 303
    assert ("confirm_device", "", name) in cluster.calls


def test_signing_out_ends_the_session_in_the_cluster(site: Web, cluster: FakePortalCluster) -> None:
    visitor = signed_in(site)
    stolen = Visitor(site, httpx.Cookies(visitor.cookies))
    assert title(stolen.get("/me")) == "Security info"
    assert alert(visitor.post("/sign-out")) == DONE["signed_out"]
    assert not cluster.sessions
    assert alert(stolen.get("/me")) == WRONG["session_over"]


def test_each_proof_gives_a_new_cookie(site: Web) -> None:
    """Nobody can give a person a cookie, and be signed in with it later."""
    visitor = Visitor(site)
    visitor.post("/", user="anna")
    before = visitor.cookies["__Host-portal"]
    visitor.post("/code", code=CODE)
    assert title(Visitor(site, httpx.Cookies({"__Host-portal": before})).get("/me")) == "Sign in"


@pytest.mark.parametrize(
    ("reason", "page", "notice"),
    [
        ("SESSION_OVER", "Sign in", "session_over"),
        ("NOT_BY_ONESELF", "Security info", "not_by_oneself"),
        ("LAST_WAY", "Security info", "last_way"),
    ],
)
def test_refusals_of_the_cluster(site: Web, cluster: FakePortalCluster, reason: str, page: str, notice: str) -> None:
    cluster.own = settled_user()
    visitor = signed_in(site)
    cluster.fails_once = errors.FailedPrecondition("no", reason=reason)
    answer = visitor.post("/device", token_id="t1", remove="1")
    assert (title(answer), alert(answer)) == (page, WRONG[notice])


def test_a_change_that_needs_a_second_proof_asks_for_it(site: Web, cluster: FakePortalCluster) -> None:
    cluster.own = a_user(needs_second_proof=True, second_proofs=[SECOND_PROOF_PIN])
    visitor = signed_in(site)
    cluster.fails_once = errors.FailedPrecondition("no", reason="PASSWORD_NEEDED")
    assert title(visitor.post("/device", token_id="t1", remove="1")) == "Verify your identity"
    assert alert(visitor.post("/confirm", pin="1")) == WRONG["not_confirmed"]
    assert alert(visitor.post("/confirm/email")) == WRONG["not_mailed"]
    assert title(visitor.post("/confirm", pin=CODE)) == "Security info"


def test_the_own_page_shows_everything_and_its_forms_work(site: Web, cluster: FakePortalCluster) -> None:
    cluster.own = settled_user()
    visitor = signed_in(site)
    page = html.unescape(visitor.get("/me").text)
    for each in (
        "Anna’s phone",
        "GALT 1234567",
        "3 of 10 left",
        "…4711",
        "VPN · 192.0.2.7",
        "Reported by you",
        "Failed",
    ):
        assert each in page
    cluster.calls.clear()
    visitor.post("/device", token_id="t1", name="Old phone")
    visitor.post("/device", token_id="t1", name="Old phone", remove="1")
    visitor.post("/not-me", at_ms=str(NOW_MS))
    visitor.post("/settings", method=str(people.METHOD_PHONE_CALL), language="en")
    visitor.post("/settings", without_phone="backup")
    done = [each for each in cluster.calls if each[0] != "get_self"]
    assert done == [
        ("rename_device", "t1", "Old phone"),
        ("remove_device", "t1"),
        ("report_sign_in", NOW_MS),
        (
            "set_own_person",
            {"language": "en", "method": "PHONE_CALL", "without_phone": self_service.PHONE_PLACE_UNSPECIFIED},
        ),
        (
            "set_own_person",
            {"language": None, "method": "", "without_phone": self_service.PHONE_PLACE_BACKUP},
        ),
    ]


def test_users_see_no_button_for_what_they_may_not_do(site: Web, cluster: FakePortalCluster) -> None:
    cluster.own = settled_user()
    cluster.own.may.CopyFrom(self_service.Permissions())
    page = signed_in(site).get("/me").text
    for each in ('"/device', '"/recovery-codes"', '"/pin"', '"/add', '"/remove'):
        assert each not in page


def test_removing_a_method_and_replacing_recovery_codes_need_confirmation(
    site: Web, cluster: FakePortalCluster
) -> None:
    cluster.own = settled_user()
    visitor = signed_in(site)
    page = visitor.get("/me").text
    assert not re.search('action="/(device|recovery-codes)"|without_phone', page)
    links = re.findall(r'href="(/remove[^"]*|/recovery-codes)"', page)
    assert {title(visitor.get(each)) for each in links} == {
        "Remove this sign-in method?",
        "Replace your recovery codes?",
    }
    assert {each[0] for each in cluster.calls} <= {"get_self", "open_session"}
    assert title(visitor.get("/remove?id=of-another-user")) == "Security info"


def test_enrollment_points_out_what_the_methods_are_not_good_for(tmp_path: Path, cluster: FakePortalCluster) -> None:
    visitor = Visitor(web(tmp_path, "posts_per_second = 1000\n[portal]\n", cluster))
    visitor.get(f"/enrol?t={LINK}")
    visitor.post("/enrol")
    passkey = self_service.Device(type=self_service.DEVICE_TYPE_PASSKEY, enabled=True)
    cluster.own.devices.append(passkey)
    assert "For most VPNs" in visitor.get("/add/second").text
    cluster.own.devices[0].app.SetInParent()
    assert "can’t sign in to this portal" in visitor.post("/done").text
    cluster.own.devices.append(passkey)
    assert title(visitor.get("/add/second")) == "Add a backup method"  # both may be on one phone
    cluster.own.recovery_codes = 10
    assert title(visitor.get("/add/second")) == "You have a backup method"
    assert title(visitor.post("/done")) == "Security info"


def test_a_phone_counts_after_a_call_or_a_text(site: Web, cluster: FakePortalCluster) -> None:
    cluster.own = a_user(phone_methods=[people.METHOD_PHONE_CALL, people.METHOD_TEXT_MESSAGE])
    visitor = signed_in(site)
    assert alert(visitor.post("/add/phone", number="12", call="1")) == WRONG["number_refused"]
    assert title(visitor.post("/add/phone", number="+493012345", call="1")) == "We’re calling you"
    cluster.phone_answers = False
    assert alert(visitor.post("/add/phone/test")) == WRONG["no_answer"]
    cluster.phone_answers = True
    assert title(visitor.post("/add/phone", number="+493012345", text="1")) == "Enter your code"
    assert alert(visitor.post("/add/phone/test", code="1")) == WRONG["text_over"]
    cluster.is_texting = True
    visitor.post("/add/phone", number="+493012345", text="1")
    assert alert(visitor.post("/add/phone/test", code="1")) == WRONG["text_wrong"]
    cluster.codes.add("123456")
    assert alert(visitor.post("/add/phone/test", code="123 456")) == DONE["phone_added"]


def test_the_portal_says_why_a_number_gets_no_calls(
    site: Web, cluster: FakePortalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.own = settled_user()
    cluster.own.phone_barred = True
    cluster.own.phone_methods[:] = [people.METHOD_PHONE_CALL]
    visitor = signed_in(site)
    assert "Reported lost" in visitor.get("/me").text
    for reason, button, notice in (
        ("METHOD_NOT_ALLOWED", "call", "number_barred"),
        ("METHOD_NOT_ALLOWED", "text", "method_closed"),
        ("COUNTRY_CLOSED", "call", "country_closed"),
    ):
        refusal = Challenge(accepted=False, decision="REJECT", reason=reason)
        monkeypatch.setattr(cluster, "begin_phone", AsyncMock(return_value=refusal))
        assert alert(visitor.post("/add/phone", number="+493012345", **{button: "1"})) == WRONG[notice]


def test_a_phone_becomes_an_app_while_the_page_waits(
    site: Web, cluster: FakePortalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("frontends.portal.phone_app.BETWEEN_S", 0)
    visitor = signed_in(site)
    page = visitor.get("/add/phone-app").text
    assert "K7QM-3RXP" in page
    assert "open app.example.org on your phone" in page
    waits = "/add/phone-app/done?have=0"
    assert f'data-wait="{waits}"' in page
    assert visitor.get(waits).status_code == 202
    cluster.own.devices.add(token_id="t1", type=self_service.DEVICE_TYPE_PASSKEY, name="Android", enabled=True)
    assert visitor.get(waits).status_code == 202
    cluster.own.devices[0].app.push = True
    assert alert(visitor.get(waits)) == DONE["phone_app_added"]
    assert "Watchword app" in visitor.get("/me").text
    visitor.get("/add/phone-app")
    requests = [each[1] for each in cluster.calls if each[0] == "issue_own_activation"]
    assert len(set(requests)) == 2  # another phone gets another code


class Directory:
    """`right`: the password. `asked`: how often."""

    def __init__(self) -> None:
        self.right, self.asked, self.is_there = "a password", 0, True

    async def look_up(self, _user: str, _typed: str) -> RightPassword:
        return RightPassword()

    async def check(self, _user: str, password: str, _typed: str, before_bind) -> RightPassword | RefusedPassword:
        if not self.is_there:
            raise NoDecision("no directory answers")
        if because := await before_bind(RightPassword()):
            return RefusedPassword(because)
        self.asked += 1
        return RightPassword() if password == self.right else RefusedPassword()


@pytest.fixture
def directory() -> Directory:
    return Directory()


@pytest.fixture
def with_password(
    tmp_path: Path, cluster: FakePortalCluster, directory: Directory, monkeypatch: pytest.MonkeyPatch
) -> Web:
    monkeypatch.setattr(Passwords, "from_options", lambda _tables, _folder, *rest: Passwords(directory, *rest))
    return web(tmp_path, WITH_LDAP, cluster)


def test_the_directory_is_asked_after_the_code_and_never_before(
    with_password: Web, cluster: FakePortalCluster, directory: Directory
) -> None:
    visitor = Visitor(with_password)
    visitor.post("/", user="anna")
    visitor.post("/password", password="a password")
    visitor.post("/code", code="000000")
    visitor.post("/password", password="a password")
    assert directory.asked == 0
    assert title(visitor.post("/code", code=CODE)) == "Enter your Windows password"
    for path in ("/me", "/add", "/add/app", "/pin"):
        assert title(visitor.get(path)) == "Enter your Windows password"
    assert alert(visitor.post("/password", password="wrong")) == WRONG["password_wrong"]
    directory.is_there = False
    assert alert(visitor.post("/password", password="a password")) == WRONG["no_directory"]
    assert cluster.calls.count(("begin_password",)) == 1  # only the wrong password has used a try
    directory.is_there, cluster.password_allowed = True, False
    assert alert(visitor.post("/password", password="a password")) == WRONG["password_wrong"]
    assert directory.asked == 1
    cluster.password_allowed = True
    assert title(visitor.post("/password", password="a password")) == "Security info"


def test_a_caller_may_enter_a_logon_name(with_password: Web, cluster: FakePortalCluster, directory: Directory) -> None:
    directory.look_up = AsyncMock(return_value=RightPassword(name="anna@example.org", directory_id="1"))
    cluster.prove_caller = AsyncMock(wraps=cluster.prove_caller)
    Visitor(with_password).post("/verify", user="anna", code=CODE)
    sent = cluster.prove_caller.call_args.kwargs
    assert (sent["account_name"], sent["directory_id"]) == ("anna@example.org", "1")


def test_a_proof_of_the_user_needs_no_password(with_password: Web, cluster: FakePortalCluster) -> None:
    cluster.confirmed = True
    assert title(Visitor(with_password).post("/passkey", passkey='{"right": true}')) == "Security info"


def test_a_failed_call_is_answered_alike_and_after_as_long(
    tmp_path: Path,
    cluster: FakePortalCluster,
    with_password: Web,
    directory: Directory,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The directory is asked only for people with a phone. Its time, and its silence, would tell who has one."""
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0.3)
    visitor = Visitor(web(tmp_path, "[portal]\nphones = true\n" + WITH_LDAP, cluster))
    visitor.post("/", user="anna")
    for allowed, is_there, asked in ((True, True, 1), (True, False, 0), (False, True, 0)):
        cluster.password_allowed, directory.is_there, directory.asked = allowed, is_there, 0
        begun = time.monotonic()
        assert alert(visitor.post("/phone", secret="wrong", call="1")) == WRONG["not_reached"]
        assert time.monotonic() - begun >= 0.3
        assert directory.asked == asked


@pytest.mark.parametrize("typed", ["", " - "])
def test_an_empty_pin_rings_no_phone(
    tmp_path: Path, cluster: FakePortalCluster, monkeypatch: pytest.MonkeyPatch, typed: str
) -> None:
    """The cluster takes a request without a PIN to mean that the portal has checked a password."""
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0)
    visitor = Visitor(web(tmp_path, "[portal]\nphones = true\n", cluster))
    visitor.post("/", user="anna")
    cluster.challenge = Challenge(accepted=False, decision="PENDING", challenge_id="call", where="…4711")
    answer = visitor.post("/phone", secret=typed, call="1")
    assert cluster.begun == [], "a name alone made the phone ring"
    assert alert(answer) == WRONG["not_reached"]
    assert title(visitor.post("/phone", secret="2468", call="1")) == "We’re calling you"


def test_a_call_signs_users_in_after_their_password(
    tmp_path: Path, cluster: FakePortalCluster, with_password: Web, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0)
    site = web(tmp_path, "[portal]\nphones = true\n" + WITH_LDAP, cluster)
    visitor = Visitor(site)
    visitor.post("/", user="anna")
    assert 'href="/phone"' in visitor.get("/code").text
    assert alert(visitor.post("/phone", secret="wrong", call="1")) == WRONG["not_reached"]
    assert cluster.begun == []
    cluster.challenge = Challenge(accepted=False, decision="PENDING", challenge_id="call", where="…4711")
    assert title(visitor.post("/phone", secret="a password", call="1")) == "We’re calling you"
    assert len(cluster.begun) == 1
    cluster.challenge = Challenge(accepted=True, decision="ACCEPT", challenge_id="call")
    assert title(visitor.post("/phone/answer")) == "Security info"  # without the password once more


async def test_a_lock_is_named_only_after_the_password(
    tmp_path: Path, with_password: Web, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0)
    async with organization(tmp_path) as org:
        await org.open_phones()
        await org.add("anna", phone=PHONE, allowed=people.Methods(methods=[people.METHOD_PHONE_CALL]))
        site = web(tmp_path, "posts_per_second = 10000\n[portal]\nphones = true\n" + WITH_LDAP, org.role("portal"))
        async with browser_for(site) as browser:

            async def send(path: str, **fields: str) -> httpx.Response:
                return await browser.post(path, data={"attempt": secrets.token_hex(4), **fields})

            await send("/", user="anna")
            for number in range(5):
                await send("/code", code=f"{number:06}")
            assert alert(await send("/phone", secret="wrong", call="1")) == WRONG["entry_too_often"]
            told = alert(await send("/phone", secret="a password", call="1"))
            until_ms = org.node.now_ms + (await org.operator.get_settings()).lockout_duration_ms
            assert "Your account is locked until" in told
            assert shown_time(until_ms)["text"] in told
            assert alert(await browser.get("/phone")) == ""


def test_the_app_signs_users_in_after_password_and_pin(
    tmp_path: Path, cluster: FakePortalCluster, with_password: Web, directory: Directory
) -> None:
    """Nobody types the password twice. After another beginning, it comes first again."""
    visitor = Visitor(web(tmp_path, "[portal]\nphones = true\n" + WITH_LDAP, cluster))
    visitor.post("/", user="anna")
    cluster.challenge = Challenge(accepted=False, decision="REJECT", method="APP", advice="ASK_PIN")
    assert "Your PIN" in visitor.post("/phone", secret="a password", app="1").text
    cluster.challenge = Challenge(accepted=False, decision="PENDING", challenge_id="q", method="APP", number="47")
    page = visitor.post("/phone", secret="24 68", app="1")
    assert title(page) == "Check your phone"
    assert '<p class="number">47</p>' in page.text
    assert cluster.ways == [("APP", ""), ("APP", "2468")]
    assert "Your Windows password" in visitor.get("/phone").text
    cluster.challenge = Challenge(accepted=True, decision="ACCEPT", challenge_id="q", method="APP")
    assert title(visitor.post("/phone/answer")) == "Security info"


def test_no_page_leads_to_another_site(site: Web) -> None:
    visitor = signed_in(site)
    for path in ("/?next=https://example.test", "/me?language=de&next=//example.test", "//example.test"):
        for answer in (*visitor.get(path).history,):
            assert answer.headers["location"].startswith("/")
            assert not answer.headers["location"].startswith("//")


def test_the_language_is_the_browsers_then_the_users(site: Web, cluster: FakePortalCluster) -> None:
    assert title(Visitor(site, language="fr-CH, de;q=0.5").get("/")) == "Se connecter"
    assert title(Visitor(site, language="it, de;q=0.5, en;q=0.1").get("/")) == "Anmelden"
    assert title(Visitor(site, language="it").get("/")) == "Sign in"
    visitor = Visitor(site)
    assert title(visitor.get("/?language=de")) == "Anmelden"
    assert title(visitor.get("/")) == "Anmelden"
    visitor = signed_in(site)
    cluster.own.language = "fr"
    assert title(visitor.get("/me")) == "Informations de sécurité"


@settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(text=st.text(min_size=1, max_size=30).map(lambda text: text + MARKUP), path=st.sampled_from(["/", "/code"]))
def test_what_users_type_stays_text(site: Web, text: str, path: str) -> None:
    visitor = Visitor(site)
    visitor.post("/", user=text)
    answer = visitor.post(path, user=text, code=text, other=text, attempt=text, passkey=text)
    assert answer.status_code in {200, 400}
    assert "<script>" not in answer.text
    assert "<b>" not in answer.text


def test_names_and_notes_of_the_cluster_stay_text(site: Web, cluster: FakePortalCluster) -> None:
    own = settled_user()
    own.user_id = own.phone = own.backup_phone = own.language = MARKUP
    for device in own.devices:
        device.name = device.serial = device.token_id = MARKUP
    for each in own.sign_ins:
        each.client.application = each.client.address = MARKUP
    visitor = signed_in(site)
    cluster.own = own
    for path in ("/me", "/add", "/add/second", "/add/app", "/pin", "/add/phone"):
        page = visitor.get(path).text
        assert "<script>alert" not in page
        assert "<b>" not in page


def test_no_log_has_a_name_a_code_or_a_secret(site: Web) -> None:
    visitor = enrolling(site)
    visitor.post("/add/app", token_id="app", code=CODE)
    signed_in(site).get("/me")
    log = site.log.getvalue()
    assert "portal_me" in log
    for each in ("anna", CODE, LINK, "/enrol", "JBSW"):
        assert each not in log


def test_the_cluster_is_away(site: Web, cluster: FakePortalCluster) -> None:
    visitor = signed_in(site)
    cluster.fails = errors.Unavailable("no quorum")
    answer = visitor.get("/me")
    assert answer.status_code == 503
    assert title(answer) == "Sign-in is temporarily unavailable"


def test_all_permissions_are_known() -> None:
    assert {each.name for each in ALL.DESCRIPTOR.fields} == {
        "devices", "passkeys", "recovery_codes", "pin", "phones", "method", "app",
    }  # fmt: skip


def test_the_portal_says_beforehand_what_needs_approval_and_which_keys_work(
    site: Web, cluster: FakePortalCluster
) -> None:
    cluster.own = settled_user()
    visitor = signed_in(site)
    assert "U2F" in re.search('data-failed="([^"]*)"', visitor.get("/add").text)[1]
    pages = ("/add", "/add/phone", "/me")
    assert not any("Some applications" in visitor.get(each).text for each in pages)
    cluster.own.approval_needed_for.extend(["PROOF_PASSKEY", "PROOF_PHONE_CALL", "PROOF_RECOVERY_CODE"])
    cluster.own.devices[0].needs_approval = True
    assert all("Some applications" in visitor.get(each).text for each in pages)
    assert visitor.get("/me").text.count("Needs approval") == 1


def test_a_passkey_is_not_offered_as_the_default_for_vpns(site: Web, cluster: FakePortalCluster) -> None:
    visitor = signed_in(site)
    option = f'<option value="{people.METHOD_PASSKEY}"'
    cluster.own = settled_user()
    cluster.own.methods.append(people.METHOD_PASSKEY)
    assert option not in visitor.get("/me").text
    cluster.own.method = people.METHOD_PASSKEY
    assert f"{option} selected" in visitor.get("/me").text


@pytest.mark.parametrize("path", ["/add/app", "/add/phone-app"])
def test_a_phone_is_not_asked_to_scan_its_own_screen(site: Web, path: str) -> None:
    visitor = enrolling(site)
    assert title(visitor.get(path)).startswith("Scan the QR code")
    visitor.agent = "Mozilla/5.0 (iPhone; CPU iPhone OS 18_0 like Mac OS X) Safari/604.1"
    page = visitor.get(path)
    assert "Scan" not in title(page)
    assert page.text.index("Open the app on this device") < page.text.index('class="qr"')


def test_a_vpn_user_is_recommended_a_method_that_works_there(site: Web, cluster: FakePortalCluster) -> None:
    def recommended() -> list[str]:
        items = visitor.get("/add").text.split("<li")
        return [
            name
            for each in items
            for name in ("Passkey", "Authenticator app")
            if name in each and "Recommended" in each
        ]

    visitor = enrolling(site)
    assert recommended() == ["Passkey"]
    cluster.own.uses_gateway = True
    assert recommended() == ["Authenticator app"]
    visitor.post("/add/app", token_id="app", code=CODE)
    assert recommended() == []


def test_further_authenticator_apps_get_names_that_tell_them_apart(site: Web, cluster: FakePortalCluster) -> None:
    visitor = enrolling(site)
    notices = [alert(visitor.post("/add/app", token_id=each, code=CODE)) for each in ("app", "f4hc7k", "9xq2mm")]
    assert notices == [DONE["app_added"], DONE["further_app_added"], DONE["further_app_added"]]
    assert [each.name for each in cluster.own.devices] == ["", "Phone (f4hc)", "Phone (9xq2)"]
