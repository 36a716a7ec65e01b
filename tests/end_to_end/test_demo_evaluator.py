"""An evaluator's round through the demo, in a browser that has no passkeys."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from urllib.parse import urljoin

import pytest
from playwright.sync_api import Error, Page, expect

from frontends.mailbox.service import codes_of
from tests.support.end_to_end.running import Cluster, wait_for
from tests.support.end_to_end.tour import WAIT_MS, console_page, demo_page, go_to, opened
from tests.support.web.accessibility import examine
from tests.support.web.browsing import press, sees

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with closing(Cluster.start(tmp_path_factory.mktemp("evaluator") / "cluster", "--web", "--phones")) as running:
        yield running


@pytest.fixture(scope="module")
def demo(cluster: Cluster) -> Iterator[Page]:
    with demo_page(cluster) as page:
        yield page


@pytest.fixture
def console(demo: Page) -> Iterator[Page]:
    with closing(console_page(demo)) as page:
        yield page


async def has_pending_groups(cluster: Cluster) -> bool:
    async with cluster.client() as client:
        rules = await client.get_rules()
    return any(each.kind == "permitted_groups_wait" for each in rules.warnings)


def test_protecting_a_vpn(cluster: Cluster, demo: Page, console: Page) -> None:
    def connect(user: str) -> str:
        with gateway.expect_navigation():
            press(gateway, f"Connect as {user}")
        return gateway.locator(".note").inner_text()

    gateway = demo.context.new_page()
    gateway.goto(demo.url)
    press(gateway, "Protect a VPN")
    go_to(console, "Applications")
    press(console, "Add application")
    press(console, "Add RADIUS")
    console.get_by_label("Name", exact=True).fill("Office VPN")
    console.get_by_label("IP addresses").fill("127.0.0.1")
    press(console, "Add application")
    console.locator("#servers code").first.wait_for()
    gateway.get_by_label("RADIUS secret").fill(console.locator("dt:text-is('Secret') + dd code").inner_text())
    assert connect("Karla") == "Karla is connected."
    console.context.clear_cookies()  # the console asks for the passkey again, and then continues
    press(console, "Limit to permitted groups…")
    press(console, "Use the demo operator’s passkey")
    console.get_by_label("Groups").fill("Remote")
    console.get_by_role("option", name="Remote workers").click()
    press(console, "Review changes…")
    press(console, "Save")
    console.get_by_text("The permitted groups were saved").wait_for()
    with ThreadPoolExecutor(1) as thread:  # Playwright has this thread's event loop
        wait_for(lambda: not thread.submit(asyncio.run, has_pending_groups(cluster)).result(), "the new groups")
    assert connect("Lena") == "Lena is connected."
    wait_for(lambda: "only once" not in connect("Karla"), "Karla's next code")
    assert "she isn’t in a permitted group" in gateway.inner_text(".note")
    examine(gateway, "demo-vpn")
    adds_a_stricter_rule_and_a_denial(console)
    wait_for(lambda: "only once" not in connect("Karla"), "Karla's next code")
    assert "she isn’t in a permitted group" in gateway.inner_text(".note")
    go_to(console, "Audit trail")
    expect(
        console.get_by_role("row").filter(has_text="Permitted groups").filter(has_text="Office VPN").last
    ).to_contain_text("operator")


def adds_a_stricter_rule_and_a_denial(console: Page) -> None:
    """The first rule must not open the VPN, and must not overrule the second."""
    go_to(console, "Rules")
    press(console, "Add rule")
    console.get_by_label("Name", exact=True).fill("No calls or texts")
    for method in ("Passkey", "Code"):
        console.get_by_label(method, exact=True).check()
    console.get_by_label("Position in the list").fill("1")
    press(console, "Review changes…")
    console.get_by_role("heading", name="Who is affected").wait_for()
    assert not console.get_by_role("row").filter(has_text="Office VPN").filter(has_text="Gain access").count()
    examine(console, "demo-review")
    press(console, "Save rules")
    press(console, "Add rule")
    console.get_by_label("Name", exact=True).fill("Block all contractors")
    console.get_by_label("Groups").fill("directory:Contractors")
    console.keyboard.press("Tab")
    console.locator("[name=action]").select_option("deny")
    press(console, "Review changes…")
    console.get_by_role("row").filter(has_text="Lose access").first.wait_for()
    assert not console.get_by_text("matches first").count()
    press(console, "Cancel")


def test_investigating_the_sample_history(console: Page) -> None:
    go_to(console, "Sign-ins")
    press(console, "Yesterday")
    console.get_by_label("User", exact=True).fill("maria.rossi")
    console.keyboard.press("Tab")
    console.get_by_label("Result").select_option("refused")
    with console.expect_navigation():
        press(console, "Show")
    assert console.locator("tbody tr").count() == console.locator("tbody tr", has_text="Maria Rossi").count() > 0
    go_to(console, "Audit trail")
    console.get_by_label("Category").select_option("rules")
    press(console, "Show")
    console.get_by_role("row").filter(has_text="no contractors").filter(has_text="priya.novak").first.wait_for()


def test_branding_the_pages(demo: Page, console: Page) -> None:
    def is_branded() -> bool:
        with suppress(Error):  # the only web server restarts
            return "Northwind" in demo.request.get(urljoin(console.url, "/")).text()
        return False

    go_to(console, "Branding")
    console.get_by_label("Organization name").fill("Northwind")
    press(console, "Save")
    console.locator(".note.done").wait_for()
    wait_for(is_branded, "the new name")
    demo.get_by_text("More to try").click()
    expect(opened(demo, "the sign-in page").locator("header")).to_contain_text("Northwind", timeout=WAIT_MS)


def test_verifying_a_caller_who_has_only_an_authenticator_app(cluster: Cluster, console: Page) -> None:
    def prove(user: str, code: str) -> str:
        caller.get_by_label("User name").fill(user)
        caller.get_by_label("Code").fill(code)
        with caller.expect_navigation():
            press(caller, "Continue")
        return caller.inner_text("main")

    console.goto(urljoin(console.url, "/console/person?user=dora"))  # who is locked out of the VPN
    press(console, "Verify caller…")
    press(console, "Use an authenticator app, token or passkey")
    caller = console.context.new_page()
    caller.goto(console.locator("main code").inner_text())
    assert prove("dora", "12345") == prove("nobody", "12345")
    prove("dora", codes_of(cluster.directory / "web" / "apps.json")["dora"])
    examine(caller, "caller-word")
    examine(console, "console-verify-word")
    for word, answer in (("wrong", "not verified"), (caller.inner_text(".number"), "verified")):
        console.get_by_label("The caller’s word").fill(word)
        press(console, "Continue")
        console.get_by_text(f"The caller is {answer}.").wait_for()
    caller.goto(urljoin(caller.url, "/me"))
    sees(caller, "Sign in")
