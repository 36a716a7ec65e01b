"""An employee's browser and authenticator app."""

import shlex
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pyotp
from playwright import sync_api

from tests.install import domain
from tests.install.gateway import Token
from tests.install.machines import Machine, wait_for
from tests.support.chromium import chromium
from tests.support.web.browsing import authenticator, press, sees


class App:
    """An authenticator app, whose user waits for a code that is not used yet."""

    def __init__(self, secret: str) -> None:
        self._codes, self._used = pyotp.TOTP(secret), 0

    def code(self) -> str:
        wait_for(lambda: time.time() // 30 >= self._used, "the next code")
        self._used = max(self._used + 1, int(time.time() // 30))
        return self._codes.at(self._used * 30)


def enter(page: sync_api.Page, **fields: str) -> None:
    for name, text in fields.items():
        page.locator(f"input[name={name}]:visible").fill(text)
    with page.expect_navigation():
        page.keyboard.press("Enter")


class Browser:
    """Each visit begins without cookies or open connections. Nothing is tried twice."""

    def __init__(self, browser: sync_api.Browser) -> None:
        self._browser = browser

    @contextmanager
    def visit(self, url: str) -> Iterator[sync_api.Page]:
        # It lacks the company's CA; `Site.has_pages_everywhere` checks the certificate.
        with self._browser.new_context(ignore_https_errors=True) as context:
            page = context.new_page()
            page.goto(url)
            try:
                yield page
            except sync_api.Error as error:
                error.add_note(f"{page.url} shows:\n{page.inner_text('body')}")
                raise

    def enroll(self, link: str) -> App:
        with self.visit(link) as page:
            press(page, "Get started")
            page.get_by_label("password").fill(domain.PASSWORD)
            page.keyboard.press("Enter")
            press(page, "Set up authenticator app")
            app = App(page.locator(".secret").text_content().replace(" ", ""))
            page.get_by_label("Enter the code shown").fill(app.code())
            press(page, "Continue")
            press(page, "Create recovery codes")
        return app

    def create_passkey(self, link: str) -> dict:
        with self.visit(link) as page:
            key = authenticator(page.context, page)
            press(page, "Get started")
            enter(page, password=domain.PASSWORD)
            press(page, "Create a passkey")
            sees(page, "Add a backup method")
            return key("getCredentials")["credentials"][0]

    def use_passkey(self, url: str, user: str, passkey: dict, ends_at: str) -> str:
        """Chooses a passkey in place of the code that is offered first. Returns the application's page as text."""
        with self.visit(url) as page:
            enter(page, user=user, password=domain.PASSWORD)
            authenticator(page.context, page)("addCredential", credential=passkey)
            page.get_by_text("Other options").click()
            press(page, "Sign in with a passkey")
            page.wait_for_url(ends_at)
            return page.inner_text("body")

    def sign_in(self, url: str, user: str, app: App | Token, ends_at: str) -> str:
        """Signs in with the password and a code, and returns the text of the application's page."""
        code = app.code()
        with self.visit(url) as page:
            page.locator("input[name=user]").fill(user)
            for field, text in (("password", domain.PASSWORD), ("code", code)):
                page.locator(f"input[name={field}]:visible").fill(text)
                page.keyboard.press("Enter")
            page.wait_for_url(ends_at)
            return page.inner_text("body")


@contextmanager
def browser_at(machine: Machine, hosts: str = "") -> Iterator[Browser]:
    """The host's Chromium, with the network and the name server of a machine. `hosts`: a line of its hosts file."""
    resolver = str(machine.home / "changes/etc/resolv.conf")
    within = ("nsenter", f"--net=/run/netns/{machine.namespace}", "unshare", "--mount")
    mounts = 'mount --bind "$0" /etc/resolv.conf'
    if hosts:
        (file := machine.home / "browser-hosts").write_text(f"{hosts}\n")
        mounts += f"; mount --bind {shlex.quote(str(file))} /etc/hosts"
    with chromium(within=(*within, "sh", "-ec", f'{mounts}; exec "$@"', resolver)) as browser:
        yield Browser(browser)
