"""A helpdesk finds out why people can't sign in, and mends it: with a real browser, web program and nodes."""

import json
from collections.abc import Iterator
from pathlib import Path

import pyotp
import pytest
from playwright.sync_api import Page

from tests.console.visits import sign_in
from tests.support.chromium import chromium
from tests.support.end_to_end.running import Cluster
from tests.support.portal.authenticator import next_code
from tests.support.web.browsing import run
from watchword.v1 import settings_pb2

pytestmark = pytest.mark.timeout(300)

# What the first sentence says about each person whom `up --web` prepares.
REASONS = {
    "dora": "Locked until",
    "emil": "Disabled.",
    "fritz": "Blocked until",
    "gina": "No sign-in method.",
    "hugo": "The device’s clock seems to be wrong.",
    "ida": "is disabled.",
    "jonas": "The last code had already been used.",
    "karla": "No sign-in problems found.",
    "lena": "No sign-in attempts were received.",
    "max": "No sign-in method.",
    "nora": "was never confirmed.",
}


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster.start(tmp_path / "cluster", "--web")
    yield cluster
    cluster.close()


@pytest.mark.long
def test_a_morning_at_the_helpdesk(cluster: Cluster) -> None:
    web = cluster.directory / "web"
    apps = {name: pyotp.TOTP(secret) for name, secret in json.loads((web / "apps.json").read_text()).items()}
    address = json.loads((web / "addresses.json").read_text())["base"]
    with chromium() as browser:
        page = browser.new_context(ignore_https_errors=True).new_page()
        page.goto(f"{address}/console")  # leads on to the name of the site
        sign_in(page, "helpdesk", apps["helpdesk"].now())
        page.get_by_role("heading", name="Dashboard").wait_for()
        for name, reason in REASONS.items():
            find(page, name)
            assert reason in page.locator(".hindrance").first.inner_text(), name
        find(page, "dora")
        page.get_by_role("button", name="Unlock").click()
        page.get_by_role("status").wait_for()
        assert signs_in(cluster, "dora", apps["dora"].now())
        find(page, "max")
        page.get_by_role("link", name="Create a bypass code").click()
        page.get_by_label("Reason").fill("ticket 4711")
        page.get_by_role("button", name="Create code").click()
        assert signs_in(cluster, "max", page.locator(".number").inner_text())
        chooses_a_pin(page, cluster, f"{address}/mailbox", next_code(apps["karla"]))
        page.get_by_role("button", name="Sign out").click()
        sign_in(page, "lena", apps["lena"].now())
        page.get_by_text("You have no role in this console.").wait_for()


def chooses_a_pin(page: Page, cluster: Cluster, mailbox: str, code: str) -> None:
    """PINs are required from one moment to the next. Karla gets hers by a link; the others need none any more."""
    require_pins(cluster, settings_pb2.OATH_PIN_REQUIRED)
    find(page, "karla")
    assert "No PIN." in page.locator(".hindrance").first.inner_text()
    page.get_by_role("button", name="Send a link to choose a PIN").click()
    page.get_by_role("status").wait_for()
    with page.context.expect_page() as opened:
        page.evaluate("address => { open(address) }", mailbox)
    portal = opened.value
    mail = portal.get_by_role("article").filter(has_text="karla@example.org")
    mail.wait_for()
    portal.goto(mail.get_by_role("link").inner_text())
    portal.get_by_label("Code from your authenticator").fill(code)
    portal.keyboard.press("Enter")
    portal.get_by_label("New PIN", exact=True).fill("2468")
    portal.get_by_label("Confirm PIN").fill("2468")
    portal.keyboard.press("Enter")
    portal.get_by_text("Your PIN is set.").wait_for()
    find(page, "karla")
    assert "No sign-in problems found." in page.locator(".hindrance").first.inner_text()
    require_pins(cluster, settings_pb2.OATH_PIN_OFF)


def require_pins(cluster: Cluster, oath_pin: settings_pb2.OathPin.ValueType) -> None:
    async def change() -> None:
        async with cluster.client() as client:
            await client.set_settings(settings_pb2.Settings(oath_pin=oath_pin))

    run(change())


def find(page: Page, name: str) -> None:
    page.get_by_label("Search users").fill(name)
    page.keyboard.press("Enter")
    page.get_by_role("heading", level=1, name=name).wait_for()


def signs_in(cluster: Cluster, user: str, code: str) -> bool:
    async def verify() -> bool:
        async with cluster.client() as client:
            return (await client.verify(user, code, application="VPN")).accepted

    return run(verify())
