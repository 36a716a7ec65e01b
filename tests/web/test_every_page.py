"""No page of the portal or of a sign-in has a barrier that axe finds, is too wide, or needs a mouse."""

import asyncio
import re
from dataclasses import replace
from pathlib import Path

import pytest

from frontends.sign_in import tries
from frontends.web import sign_in_cookies
from frontends.web.pages import TEMPLATES
from tests.support.chromium import chromium
from tests.support.console.fake import FakeConsoleCluster
from tests.support.oidc.flow import TABLES, Flow
from tests.support.portal.fake import ALL, CODE, LINK, NOW_MS, FakePortalCluster, a_user, settled_user
from tests.support.portal.visitor import Visitor
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import company
from tests.support.sign_in.paths import sign_in
from tests.support.web.accessibility import LOOKS, keyboard_problems, problems_of
from tests.support.web.entra import form_in
from tests.support.web.entra_service import entra
from tests.support.web.in_process import FakeCluster, web
from tests.support.web.phones import RINGS, calling
from tests.web.every_page import Seen
from tests.web.sign_in_page import LDAP, arrive, cookies_of, flow_with, press
from watchword import methods
from watchword.access import ALL_METHODS, Requirement
from watchword.v1 import people_pb2 as people
from watchword.v1.self_service_pb2 import SECOND_PROOF_EMAIL, SECOND_PROOF_PASSKEY, SECOND_PROOF_PIN
from watchword.verification import Verification

# Parts of other pages.
SHARED = {"layout", "base", "brand", "form-page", "ways", "icons", "exits", "new-password-fields"}
PHONES = [people.METHOD_PHONE_CALL, people.METHOD_TEXT_MESSAGE]


def walk_through_the_portal(directory: Path, tables: str = "[portal]\nphones = true\n") -> None:
    cluster = FakePortalCluster(codes={CODE}, own=a_user(phone_methods=PHONES, needs_pin=True))
    visitor = Visitor(web(directory, f"posts_per_second = 10000\n{tables}", cluster))
    for code in ("1", CODE):
        visitor.post("/verify", user="anna", code=code)
    visitor.get(f"/enrol?t={LINK}")
    visitor.post("/enrol")
    visitor.get("/add/app")
    visitor.post("/add/app", token_id="app", code="1")
    visitor.get("/add/phone-app")
    visitor.post("/add/phone", number="12", call="1")
    visitor.post("/add/phone", number="+493012345", call="1")
    visitor.post("/add/phone", number="+493012345", text="1")
    visitor.post("/add/app", token_id="app", code=CODE)
    visitor.post("/pin", new_pin="1", new_pin_again="2")
    visitor.get("/add/second")
    visitor.post("/recovery-codes")
    visitor.post("/done")
    visitor.get("/add")
    visitor.get("/pin")
    cluster.own = settled_user()
    cluster.own.browsers.add(name="Edge (Windows)", application="Wiki", signed_in_ms=NOW_MS, until_ms=NOW_MS + 10**9)
    cluster.own.web_sessions.append(cluster.own.browsers[0])
    visitor.get("/me")
    device = cluster.own.devices[0].token_id
    visitor.get(f"/not-me?at_ms={cluster.own.sign_ins[0].at_ms}")
    for path in (f"/device?id={device}", f"/remove?id={device}", "/remove?phone=first", "/recovery-codes"):
        visitor.get(path)
    cluster.own.may.CopyFrom(ALL.__class__())
    visitor.get("/me")
    visitor.get("/add")
    cluster.own.needs_second_proof, cluster.own.confirmed = True, False
    visitor.get("/me")
    visitor.get("/confirm")
    cluster.own.second_proofs[:] = [SECOND_PROOF_PIN, SECOND_PROOF_PASSKEY]
    visitor.post("/confirm", pin="1")
    cluster.own.second_proofs[:] = [SECOND_PROOF_EMAIL]
    visitor.post("/confirm/email")
    visitor.get("/nothing")
    visitor.post("/sign-out")
    visitor.get(f"/enrol?t={LINK}")
    visitor.post("/", user="")
    visitor.post("/", user="anna")
    visitor.post("/code", code="1")
    visitor.get("/code?use=fallback")
    visitor.get("/phone")
    visitor.post("/phone", secret="1")
    cluster.challenge = RINGS
    visitor.post("/phone", secret="2468", call="1")
    cluster.link_is_over, cluster.holder, cluster.begun = False, b"", []
    cluster.pin_methods = [people.METHOD_OATH_TOKEN, people.METHOD_PASSKEY, *PHONES, people.METHOD_APP]
    visitor.get(f"/enrol?t={LINK}")
    visitor.post("/enrol/confirm", code="1")
    cluster.pin_methods = PHONES
    visitor.get("/enrol")
    visitor.post("/enrol/confirm", text="1")
    visitor.post("/enrol/confirm", code=CODE)


def sign_in_to_microsoft(directory: Path) -> None:
    site = entra(directory)
    site.answer(site.page(), code="")
    site.answer(site.page(), not_me="1")
    site.answer(site.page(), code=CODE)
    site.ask(client_id="x")
    cluster = FakeCluster(codes={CODE}, accepted=Verification(True, "", "CHANGE_PIN", ""))
    site = entra(directory, cluster)
    _, new_pin = form_in(site.answer(site.page(), code=CODE).text)
    site.answer(new_pin, new_pin="1", new_pin_again="2")
    ended = replace(RINGS, decision="REJECT", advice="TRY_AGAIN")
    for challenge in (
        RINGS,
        replace(RINGS, number="42"),
        ended,
        replace(ended, method="TEXT_MESSAGE", advice="ASK_PIN"),
        replace(RINGS, decision="CHALLENGE", method="TEXT_MESSAGE", reply=True),
    ):
        calling(directory, challenge).ask()


def meet_the_rules(directory: Path) -> None:
    for kind in ("DENY", "LOCKED", "NO_FACTOR", "ENROLL", "EMAIL_LINK"):
        flow = flow_with(directory, Requirement(kind, locked_until_ms=NOW_MS))
        page = arrive(flow)
    for button in ("enroll", "email"):
        press(flow.web, page, button)
    flow = flow_with(directory, Requirement(methods=frozenset(ALL_METHODS), last_method="PASSKEY", remember_ms=10**9))
    flow.web.cluster.challenge = replace(RINGS, method="APP", number="47", others=("PHONE_CALL", "TEXT_MESSAGE"))
    page = arrive(flow)
    for way in ("FALLBACK", "APP"):
        flow.answer(page, way=way)
    flow.answer(page, code=CODE)
    site = entra(directory, FakeCluster(requirement=Requirement("ENROLL")))
    cookies = cookies_of(press(site.web, site.ask(), "enroll"))
    press(site.web, site.ask(), "back")
    site.web.cluster.requirement = Requirement()
    site.web.client.get("/entra/answer?enrolled", headers=cookies)


def give_the_console_a_password(directory: Path) -> None:
    """tests/console/test_walks.py sees the console's other pages, with a real cluster."""
    cluster = FakeConsoleCluster(codes={CODE}, confirmed=False)
    site = web(directory, f"[console]\n{LDAP.replace('portal', 'console')}", cluster)
    answer = site.post("/console/sign-in", {"user": "boss", "code": CODE, "attempt": "1"})
    site.client.get("/console/password", headers=cookies_of(answer))


@pytest.mark.long
def test_the_checks_find_barriers() -> None:
    with chromium() as browser:
        page = browser.new_page()
        page.set_content(
            '<input id="fine" style="width: 500px"><button id="skipped" tabindex="-1">A</button>'
            '<a id="unmarked" href="#" style="outline: none">B</a>'
        )
        found = " ".join(problems_of(page, "barriers", LOOKS[:1]))
        assert ("label: <input" in found, "wider than 390" in found) == (True, True)
        assert re.findall(r'id="(\w+)"', " ".join(keyboard_problems(page, "barriers"))) == ["skipped", "unmarked"]


@pytest.mark.timeout(300)
def test_the_pages_of_a_sign_in(tmp_path: Path) -> None:
    seen = Seen()
    with seen.watching():
        meet_the_rules(tmp_path)
    assert seen.look(thorough=False) == []


async def change_expired_passwords(directory: Path) -> None:
    async with company(directory) as firm:
        await firm.allow_password_changes()
        for path in ("oidc", "portal"):
            person = await firm.hire(methods.CODE)
            person.account.is_expired = True
            await sign_in(path, Attempt(firm, person, methods.CODE, person.user))


@pytest.mark.long
@pytest.mark.timeout(1800)  # more than a hundred pages, in four looks each
def test_every_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tries, "REFUSED_AFTER_S", 0)
    seen = Seen()
    with seen.watching():
        walk_through_the_portal(tmp_path)
        walk_through_the_portal(tmp_path, f"[portal]\nphones = true\n{LDAP}")
        sign_in_to_microsoft(tmp_path)
        meet_the_rules(tmp_path)
        give_the_console_a_password(tmp_path)
        (tmp_path / "company").mkdir()
        asyncio.run(change_expired_passwords(tmp_path / "company"))
        flow = Flow.of(tmp_path)
        flow.authorize(without=("login_hint",))
        complete = "pins = true" + TABLES.replace('"application"', '"directory"', 1)
        flow = Flow.of(tmp_path, complete)
        action, fields = form_in(flow.authorize().text)
        flow.web.post(action, fields | {"user": "alice", "do": "code"})
        session = (bytes(sign_in_cookies.SECRET_BYTES) + b"alice").hex().upper()
        for headers in ({"cookie": f"{sign_in_cookies.SESSION}={session}"}, {}):
            flow.web.client.get("/oidc/logout", headers=headers)
    services = {service: TEMPLATES / service / "pages" for service in ("portal", "web", "entra", "oidc")}
    there = {f"{service}/pages/{each.name}" for service, folder in services.items() for each in folder.iterdir()}
    assert seen.templates >= {each for each in there if Path(each).stem not in SHARED} - {"web/pages/sign-in.html"}
    assert "console/pages/password.html" in seen.templates
    assert seen.look(thorough=True) == []
