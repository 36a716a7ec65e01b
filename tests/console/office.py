"""A site of real processes, and an administrator's browser at its console."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass

import pyotp
import pytest
from playwright.sync_api import Browser, Page

from tests.support.chromium import chromium
from tests.support.end_to_end.running import Cluster, wait_for
from tests.support.web.accessibility import examine
from tests.support.web.browsing import authenticator, press, run, sees
from watchword.v1 import people_pb2 as people
from watchword.v1.administration_pb2 import ROLE_OPERATOR


@dataclass
class Office:
    cluster: Cluster
    browser: Browser
    url: str
    apps: dict[str, pyotp.TOTP]

    def page(self) -> Page:
        """A new browser that can make passkeys."""
        context = self.browser.new_context(ignore_https_errors=True)
        context.set_default_timeout(90_000)
        authenticator(context, page := context.new_page())
        return page

    def call(self, name: str, *arguments, **named):
        async def call():
            async with self.cluster.client() as client:
                return await getattr(client, name)(*arguments, **named)

        return run(call())

    def link_to(self, page: Page, address: str) -> str:
        """The setup link in an email to this address."""
        link = page.get_by_role("article").filter(has_text=address).locator('a[href*="/enrol"]').first
        wait_for(lambda: page.goto(f"{self.url}/mailbox") and link.count(), "the email")
        return self.url + re.sub("^https://[^/]+", "", link.get_attribute("href") or "")


@pytest.fixture(scope="module")
def office(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Office]:
    cluster = Cluster.start(
        tmp_path_factory.mktemp("walks") / "cluster", "--nodes", "1", "--web", "--phones", "--no-samples"
    )
    try:
        web = cluster.directory / "web"
        apps = {name: pyotp.TOTP(secret) for name, secret in json.loads((web / "apps.json").read_text()).items()}
        url = json.loads((web / "addresses.json").read_text())["base"].replace("127.0.0.1", "localhost")
        with chromium("--ignore-certificate-errors") as browser:
            yield Office(cluster, browser, url, apps)
    finally:
        cluster.close()


def seen(page: Page, name: str) -> None:
    examine(page, f"console-{name}")


def as_administrator(office: Office, name: str = "ada") -> Page:
    """The console of a new operator, who has enrolled a passkey from the welcome email."""
    change = people.PersonChange(user_id=name, person=people.Person(mail=f"{name}@example.org"), welcome=True)
    office.call("put_people", [change])
    office.call("set_user_role", name, ROLE_OPERATOR)
    page = office.page()
    page.goto(office.link_to(page, f"{name}@example.org"))
    press(page, "Get started")
    press(page, "Create a passkey")
    sees(page, "Add a backup method")
    page.goto(f"{office.url}/console")
    press(page, "Sign in with a passkey")
    sees(page, "Dashboard")
    return page


def go_on(page: Page, name: str) -> None:
    """Open a form. On a busy machine, the passkey is needed again."""
    press(page, name)
    if page.get_by_role("heading", name="Confirm your identity").is_visible():
        press(page, "Sign in with a passkey")
