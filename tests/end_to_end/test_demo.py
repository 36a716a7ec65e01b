"""The demo page of `watchword up --web --phones`, used in Chromium as a newcomer would."""

import asyncio
import re
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import Page, expect
from starlette.responses import PlainTextResponse

from demo.telephones.handset import Handset
from demo.tour.server import guarded
from tests.support.end_to_end.running import Cluster, wait_for
from tests.support.end_to_end.tour import WAIT_MS, demo_page, enrollment_page, opened
from tests.support.web.accessibility import examine
from tests.support.web.browsing import press, sees

URL = "http://127.0.0.1:7417"
# A page that waits for a call has a navigation pending, during which Playwright can't read it.
REPORT_CALLS = """document.addEventListener("readystatechange", () => {
  const number = document.querySelector(".number")?.textContent ?? "";
  if (document.querySelector("h1")?.textContent.includes("calling")) console.log("calling" + number);
})"""


@pytest.mark.parametrize(
    ("method", "headers", "status"),
    [
        ("GET", {}, 200),
        ("POST", {"origin": URL}, 200),
        ("GET", {"host": "rebound.example.org:7417"}, 403),
        ("POST", {"host": "rebound.example.org:7417", "origin": URL}, 403),
        ("POST", {"origin": "http://127.0.0.1:8000"}, 403),
        ("POST", {"origin": "null"}, 403),
        ("POST", {}, 403),
        ("POST", {"origin": URL, "content-length": "5000"}, 403),
    ],
)
async def test_only_the_own_page_is_answered(method: str, headers: dict[str, str], status: int) -> None:
    app = guarded(PlainTextResponse("done"), URL, "https://localhost:7418")
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url=URL) as http:
        answer = await http.request(method, "/", headers=headers)
    assert answer.status_code == status
    assert "frame-ancestors 'none'" in answer.headers["content-security-policy"]


def test_keys_count_only_during_a_call() -> None:
    phone = Handset()
    phone.press("#")
    with phone.call("+493023125000") as actions:
        assert (phone.state, actions.empty()) == ("ringing", True)
        phone.press("#")
        assert (phone.state, actions.get_nowait()) == ("answered", "#")
    phone.hang_up()
    with pytest.raises(asyncio.QueueEmpty):
        actions.get_nowait()


def answer_call(demo: Page, page: Page, button: str) -> None:
    """Press the button that causes a call, and answer that on the demo's phone."""
    with page.expect_console_message(lambda message: message.text.startswith("calling")) as shown:
        page.get_by_role("button", name=button, exact=True).click(no_wait_after=True)
    number = shown.value.text.removeprefix("calling")
    demo.bring_to_front()
    demo.get_by_text("Incoming call").first.wait_for()
    for key in ("Answer", *number, "#"):
        press(demo, key)
    page.bring_to_front()


def sign_in(demo: Page) -> Page:
    page = opened(demo, "Open the application")
    password = page.inner_text("#password")
    press(page, "Sign in with Watchword")
    page.get_by_label("Password").fill(password)
    answer_call(demo, page, "Sign in")
    sees(page, "You’re signed in")
    assert "Alex Morgan with a password and a phone call" in page.inner_text("main")
    return page


def enroll(demo: Page) -> None:
    page = enrollment_page(demo)
    examine(demo, "demo-invited")
    press(page, "Get started")
    press(page, "Add phone number")
    page.get_by_label("Phone number").fill(demo.locator("#steps .whole").inner_text())
    answer_call(demo, page, "Call me")
    sees(page, "backup method")


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_newcomer_enrolls_opens_two_applications_kills_the_leader_and_is_disabled(tmp_path: Path) -> None:
    cluster = Cluster.start(tmp_path / "cluster", "--web", "--phones")
    try:
        cluster.up.says("Open the demo")
        lines = cluster.up.output.splitlines()
        (url,) = re.findall(r"https?://\S+", cluster.up.output)
        assert (len(lines) <= 5, lines[-1].endswith(url)) == (True, True), lines
        with demo_page(cluster) as demo:
            demo.context.add_init_script(REPORT_CALLS)
            enroll(demo)
            examine(sign_in(demo), "demo-signed-in")
            sees(wiki := opened(demo, "Open the wiki"), "You’re signed in")

            leader = demo.locator("#nodes li").filter(has_text="Leader")
            name = leader.locator("strong").inner_text()
            process = Path("/proc", (cluster.directory / name / "pid").read_text().strip())
            press(demo, f"Kill {name}")
            wait_for(lambda: not process.exists(), "the end of the leader")
            leader.filter(has_not_text=name).wait_for()
            application = sign_in(demo)
            assert f"while {name} was offline" in application.inner_text("main")
            demo.locator("#steps").get_by_text("You signed in while a server was down").wait_for()
            press(demo, "Disable Alex")
            for each in (application, wiki):
                each.get_by_text("Watchword has ended your session.").wait_for()
            expect(demo.locator("#steps .tag").filter(has_text="Signed out")).to_have_count(2, timeout=WAIT_MS)
            examine(demo, "demo-done")

            for other in {"node-1", "node-2", "node-3"} - {name}:  # the demo outlives all nodes
                press(demo, f"Kill {other}")
            for each in ("node-1", "node-2", "node-3"):
                press(demo, f"Start {each}")
            expect(demo.locator("#nodes .tag").filter(has_text="Follower")).to_have_count(2, timeout=WAIT_MS)
            demo.goto(f"{url}application")
            examine(demo, "demo-application")
        started = [Path("/proc", each.read_text().strip()) for each in cluster.directory.glob("node-*/pid")]
        assert (cluster.stop(), any(map(Path.exists, started))) == (0, False)
    finally:
        cluster.close()
