"""Steps in the demo page of `watchword up --web --phones`, and in the console that it opens."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from playwright.sync_api import Page

from tests.support.chromium import chromium
from tests.support.end_to_end.running import Cluster, wait_for
from tests.support.web.browsing import press, sees

WAIT_MS = 60_000


@contextmanager
def demo_page(cluster: Cluster, *browser_options: str) -> Iterator[Page]:
    cluster.up.says("Open the demo")
    with chromium(*browser_options) as browser:
        context = browser.new_context(ignore_https_errors=True)
        context.set_default_timeout(WAIT_MS)
        page = context.new_page()
        page.goto(re.findall(r"http://\S+", cluster.up.output)[0].replace("127.0.0.1", "localhost"))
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


def sign_ins_go_on(demo: Page, count: int = 4) -> None:
    """Wait until the sample program has signed in so many more times."""
    demo.evaluate("scrollTo(0, 0)")
    wanted = int(demo.inner_text("#succeeded")) + count
    wait_for(lambda: int(demo.inner_text("#succeeded")) >= wanted, "the sample program's sign-ins")


def kill_back_up_and_drill(demo: Page) -> None:
    for step in ("Kill the leader", "Take a backup", "Run a drill"):
        sign_ins_go_on(demo)
        press(demo, step)
    demo.locator("#operations").get_by_text("The drill has passed").wait_for(timeout=3 * WAIT_MS)
