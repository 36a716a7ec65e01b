"""In Chromium, with a real node: saves keep what others did, pages keep what was typed, and every way out works."""

import asyncio
import re
import subprocess
import sys
from contextlib import ExitStack, asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from urllib.parse import urlencode, urlsplit

import httpx
import pytest
import uvicorn
from anyio.from_thread import start_blocking_portal
from playwright.sync_api import expect
from starlette.requests import Request
from starlette.responses import Response

from cluster.state.mail.records import MAILS, MailKind
from frontends.web.signing import new_key_file
from tests.support.chromium import chromium
from tests.support.console.desk import PHONE_OF_PAULA, SITE, running_desk, running_portal
from tests.support.oidc.flow import Flow
from tests.support.sign_in.browser import http_client
from tests.support.sign_in.company import company
from tests.support.web.accessibility import examine
from tests.support.web.browsing import press, sees
from tests.support.web.in_process import BASE
from tools.site import changes
from watchword.methods import APP, CODE, PASSKEY
from watchword.v1.people_pb2 import METHOD_APP, METHOD_PHONE_CALL, METHOD_TEXT_MESSAGE, Methods
from watchword.v1.settings_pb2 import Settings

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]
GATEWAY = """[applications.gateway]
kind = "radius"
addresses = ["192.0.2.10"]
secret = "secret:gateway"
password = "passcode"
"""
WAIT_MS = 60_000


@asynccontextmanager
async def served(app, folder):
    """Yield the rule with which Chromium finds `app` at BASE."""
    (folder / "tls.pem").write_bytes(new_key_file("test", datetime.now(UTC)))
    options = {"log_config": None, "lifespan": "off", "timeout_graceful_shutdown": 1, "interface": "asgi3"}
    server = uvicorn.Server(uvicorn.Config(app, port=0, ssl_certfile=folder / "tls.pem", **options))
    serving = asyncio.create_task(server.serve())
    while not server.started:  # noqa: ASYNC110 - uvicorn offers no event
        await asyncio.sleep(0.01)
    host, port = server.servers[0].sockets[0].getsockname()
    yield f"--host-resolver-rules=MAP {urlsplit(BASE).hostname} {host}:{port}, MAP * ~NOTFOUND"
    server.should_exit = True
    await serving


class Stage:
    """Servers on an event loop of their own, and one tab."""

    def __init__(self, stack, folder):
        self._stack, self.folder = stack, folder
        self._loop = stack.enter_context(start_blocking_portal())

    def enter(self, context):
        return self._stack.enter_context(self._loop.wrap_async_context_manager(context))

    def call(self, function, *arguments, **options):
        return self._loop.call(partial(function, *arguments, **options))

    def open(self, app, cookies=()):
        browser = self._stack.enter_context(chromium(self.enter(served(app, self.folder))))
        context = browser.new_context(ignore_https_errors=True, viewport={"width": 320, "height": 800})
        context.set_default_timeout(WAIT_MS)
        context.add_cookies(
            [{"name": each.name, "value": each.value, "url": f"{BASE}{each.path}", "secure": True} for each in cookies]
        )
        return context.new_page()


@pytest.fixture
def stage(tmp_path):
    with ExitStack() as stack:
        yield Stage(stack, tmp_path)


def says(page, text):
    page.get_by_text(text).first.wait_for()


def test_settings_are_checked_at_their_fields_and_undo_nothing(stage):
    desk = stage.enter(running_desk(stage.folder))
    page = stage.open(desk.site.client.app, desk.browser.cookies.jar)
    page.goto(f"{BASE}/console/settings")
    page.fill("#lockout_duration_ms", "17m")
    page.get_by_role("link", name="Deutsch").click()
    expect(page.locator("#lockout_duration_ms")).to_have_value("17m", timeout=WAIT_MS)
    page.fill("#lockout_failures", "abc")
    press(page, "Änderungen überprüfen…")
    expect(page.locator("#lockout_failures")).to_have_attribute("aria-invalid", "true", timeout=WAIT_MS)
    expect(page.locator("#lockout_duration_ms")).to_have_value("17 min")
    examine(page, "settings-refused")

    page.fill("#lockout_failures", "5")
    stage.call(desk.operator.set_settings, Settings(lockout_failures=7))
    press(page, "Änderungen überprüfen…")
    press(page, "Einstellungen speichern")
    page.get_by_role("status").wait_for()
    stored = stage.call(desk.operator.get_settings)
    assert (stored.lockout_failures, stored.lockout_duration_ms) == (7, 17 * 60_000), "a save has undone another's"


def test_an_application_keeps_the_address_that_a_colleague_has_added(stage):
    desk = stage.enter(running_desk(stage.folder))
    stage.call(desk.operator.set_secret, "gateway", b"the secret of the gateway", 0)
    stage.call(changes.activate, desk.operator, SITE + GATEWAY, 1)
    stage.call(desk.cluster.machine, "dmz-1", "radius")
    page = stage.open(desk.site.client.app, desk.browser.cookies.jar)
    page.goto(f"{BASE}/console/application/edit?name=gateway")
    stage.call(changes.activate, desk.operator, SITE + GATEWAY.replace('10"', '10", "192.0.2.11"'), 2)
    page.fill("#display_name", "Berlin")
    press(page, "Save")
    sees(page, "Berlin")
    says(page, "haven’t applied the latest change yet: dmz-1")
    examine(page, "application-pending")
    assert stage.call(desk.applications)["gateway"]["addresses"] == ["192.0.2.10", "192.0.2.11"]


def test_the_portal_says_what_it_replaces_and_keeps_its_place_in_another_language(stage):
    desk = stage.enter(running_desk(stage.folder))
    site, browser = stage.enter(running_portal(desk.cluster, stage.folder))
    page = stage.open(site.client.app, browser.cookies.jar)
    page.goto(f"{BASE}/recovery-codes")
    press(page, "Create new codes")
    sees(page, "Your recovery codes")
    assert page.get_by_role("link", name="Deutsch").count() == 0, "the link would discard the codes"

    page.goto(f"{BASE}/add")
    press(page, "Change phone number")
    says(page, re.compile(f"The new number will replace .*{PHONE_OF_PAULA[-2:]}"))
    examine(page, "portal-phone-replaced")
    press(page, "Add it as a backup phone instead")
    sees(page, "Backup phone")
    page.fill("#number", "+49 30 1")
    page.get_by_role("link", name="Deutsch").click()
    sees(page, "Alternatives Telefon")
    expect(page.locator("#number")).to_have_value("+49 30 1")
    page.goto(f"{BASE}/me")
    examine(page, "portal-german")
    page.locator("a[href^='/not-me']").first.click()
    sees(page, "Diese Anmeldung melden?")
    examine(page, "portal-report")


@pytest.mark.parametrize("user", ["anna", "nobody"])
def test_the_portal_warns_of_a_lock_whether_or_not_the_user_exists(stage, user):
    desk = stage.enter(running_desk(stage.folder))
    site, _ = stage.enter(running_portal(desk.cluster, stage.folder))
    stage.call(desk.cluster.role("mailer").acquire_lease, "mail", 3600)
    page = stage.open(site.client.app)
    page.goto(BASE)
    page.fill("#user", user)
    press(page, "Continue")
    for number in range(1, 6):
        page.fill("#code", f"{number:06}")
        with page.expect_navigation():
            press(page, "Continue")
        says(page, "will temporarily lock your account" if number >= 4 else "Wait for a new code")
    state = desk.cluster.node.state
    kinds = [state.read(MAILS, key).kind for key in state.keys(MAILS)]
    assert (MailKind.LOCKED_OUT in kinds) == (user == "anna")


def begin_sign_in(stage, firm, person):
    """Give the password at an application that uses OpenID Connect."""
    client = stage.enter(http_client(firm))

    async def forward(scope, receive, send):
        request = Request(scope, receive)
        sent = httpx.Request(
            request.method, str(request.url), headers=request.headers.raw, content=await request.body()
        )
        sent.extensions["timeout"] = client.timeout.as_dict()
        answer = await client.send(sent)
        response = Response(answer.content, answer.status_code)
        response.raw_headers = answer.headers.raw
        await response(scope, receive, send)

    page = stage.open(forward)
    page.goto(f"{BASE}/oidc/authorize?{urlencode(Flow(None).question | {'client_id': 'oidc', 'login_hint': ''})}")
    page.fill("[name=user]:visible", person.user)
    page.fill("[name=password]", person.account.password)
    page.keyboard.press("Enter")
    return page


def test_a_locked_user_with_a_passkey_learns_of_the_lock_and_its_end(stage):
    firm = stage.enter(company(stage.folder))
    page = begin_sign_in(stage, firm, stage.call(firm.hire, PASSKEY, CODE))
    for number in range(1, 6):
        page.fill("#code", f"{number:06}")
        with page.expect_navigation():
            press(page, "Continue")
    sees(page, "Use a passkey to sign in")
    expect(page.get_by_role("alert")).to_contain_text("only the methods on this page work")
    assert page.locator("[role=alert] time").count() == 1
    examine(page, "locked-with-passkey")


@pytest.fixture(params=[0, 2], ids=["idle", "busy"])
def busy_processes(request):
    processes = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(request.param)]
    yield
    for process in processes:
        process.kill()
        process.wait()


@pytest.mark.usefixtures("busy_processes")
def test_every_way_out_of_the_waiting_page_works(stage):
    firm = stage.enter(company(stage.folder))
    allowed = Methods(methods=[METHOD_APP, METHOD_PHONE_CALL, METHOD_TEXT_MESSAGE])
    person = stage.call(firm.hire, APP, phone="+493023125001", method=METHOD_APP, allowed=allowed)
    page = begin_sign_in(stage, firm, person)
    for option, heading in (("Text me a code", "Enter your code"), ("Call me", "We’re calling you")):
        sees(page, "Check your phone")
        page.get_by_text("Other options").click()
        press(page, option)
        sees(page, heading)
        assert page.get_by_role("alert").count() == 0, "the poll has overridden the form"
        page.get_by_text("Other options").click()
        press(page, "Approve in the Watchword app")
    sees(page, "Check your phone")
    press(page, "This wasn’t me")
    sees(page, "Report this sign-in?")
    examine(page, "prompt-report")
    assert "fraud_reported" not in {event.kind for event in firm.org.node.recorded}
    press(page, "Report sign-in")
    says(page, "We reported this sign-in")


@pytest.mark.usefixtures("busy_processes")
def test_cancel_on_the_waiting_page_returns_to_the_application(stage):
    firm = stage.enter(company(stage.folder))
    page = begin_sign_in(stage, firm, stage.call(firm.hire, APP, method=METHOD_APP))
    sees(page, "Check your phone")
    with page.expect_request(lambda request: "error=access_denied" in request.url):
        press(page, "Cancel")
