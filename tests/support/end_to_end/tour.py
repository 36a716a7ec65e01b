"""Steps in the demo page of `watchword up --web --phones`, and in the console that it opens."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from playwright.sync_api import Page

from tests.support.chromium import chromium
from tests.support.end_to_end.running import Cluster
from tests.support.web.browsing import press, sees

WAIT_MS = 60_000


@contextmanager
def demo_page(cluster: Cluster) -> Iterator[Page]:
    cluster.up.says("Open the demo")
    with chromium() as browser:
        context = browser.new_context(ignore_https_errors=True)
        context.set_default_timeout(WAIT_MS)
        page = context.new_page()
        page.goto(re.findall(r"http://\S+", cluster.up.output)[0])
        yield page


def opened(page: Page, link: str) -> Page:
    """The tab that a link opens."""
    with page.context.expect_page() as new:
        press(page, link)
    return new.value


def enrollment_page(demo: Page) -> Page:
    press(demo, "Send a setup link")
    with demo.context.expect_page() as new:
        demo.frame_locator("iframe").get_by_role("link").first.click()
    return new.value


def console_page(demo: Page) -> Page:
    page = opened(demo, "Open the console as operator")
    page.get_by_text("Sample data", exact=True).wait_for()
    return page


def go_to(console: Page, name: str) -> None:
    console.get_by_role("navigation", name="Main navigation").get_by_role("link", name=name, exact=True).click()
    sees(console, name)
