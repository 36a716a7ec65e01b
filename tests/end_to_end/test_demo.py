"""The demo page of `watchword up --web --phones`, used in Chromium as a newcomer would."""

import asyncio
import os
import re
import signal
from contextlib import closing
from pathlib import Path
from urllib.parse import urljoin

import httpx
import pytest
from playwright.sync_api import Page, expect
from starlette.responses import PlainTextResponse

from demo.telephones.handset import Handset
from demo.tour.chart import Mark, chart_of
from demo.tour.sample_program import Measurement
from demo.tour.server import add_request_guard
from tests.end_to_end.ssh_tunnel import tunnel
from tests.support.end_to_end.running import Cluster
from tests.support.end_to_end.tour import (
    WAIT_MS,
    console_page,
    demo_page,
    enrollment_page,
    kill_back_up_and_drill,
    opened,
    sign_ins_go_on,
)
from tests.support.web.accessibility import examine, look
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
        ("GET", {"host": "localhost:7417"}, 307),
        ("POST", {"origin": URL, "content-length": "5000"}, 403),
    ],
)
async def test_only_the_own_page_is_answered(method: str, headers: dict[str, str], status: int) -> None:
    app = add_request_guard(PlainTextResponse("done"), URL, "https://localhost:7418")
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


def test_the_chart_has_the_last_minute() -> None:
    measured = [
        Measurement(1, 5, ""),
        Measurement(70, 0.01, ""),
        Measurement(71, 1, ""),
        Measurement(85, 10, "NO_QUORUM"),
    ]
    chart = chart_of(measured, [Mark("Kill", 2, 2), Mark("Drill", 70)], 100)
    assert [(each.label, each.height) for each in chart.bars] == [("", 25), ("", 75), ("NO_QUORUM", 100)]
    assert (chart.marks, chart.median_ms, chart.slowest_ms) == ([("Drill", 50, 50, 100)], 505, 1000)


def answer_call(demo: Page, page: Page, button: str) -> None:
    """Press the button that causes a call, and answer that on the demo's phone."""
    with page.expect_console_message(lambda message: message.text.startswith("calling")) as shown:
        page.get_by_role("button", name=button, exact=True).click(no_wait_after=True)
    number = shown.value.text.removeprefix("calling")
    demo.bring_to_front()
    demo.get_by_text("Incoming call").first.wait_for()
    press(demo, "Answer")
    instruction = demo.get_by_text(re.compile("To approve the sign-in|Enter the number")).first.inner_text()
    digit = re.findall(r"press (\d), and", instruction)
    for key in (*(digit or number), "#"):
        press(demo, key)
    page.bring_to_front()


def sign_in(demo: Page, page: Page | None = None) -> Page:
    page = page or opened(demo, "Open the application")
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
    page.get_by_role("button", name="Call me", exact=True).click(no_wait_after=True)
    press(demo, "Hang up")  # a missed call
    page.get_by_role("alert").wait_for()
    page.get_by_label("Phone number").fill(demo.locator("#steps .whole").inner_text())
    answer_call(demo, page, "Call me")
    sees(page, "backup method")


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_newcomer_takes_the_whole_tour_twice_through_a_tunnel(tmp_path: Path) -> None:
    for is_second in (False, True):
        take_tour(tmp_path, is_second)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_demo_ends_with_the_cause_if_its_agent_crashes(tmp_path: Path) -> None:
    with closing(Cluster.start(tmp_path / "cluster", "--web", "--phones", "--no-samples", "--nodes", "1")) as cluster:
        os.kill(int((cluster.directory / "agent/pid").read_text()), signal.SIGSEGV)
        assert cluster.up.wait() == 1
        assert "the agent was ended by signal 11" in cluster.up.output
        assert "Fatal Python error: Segmentation fault" in (cluster.directory / "agent/log").read_text()


def take_tour(tmp_path, is_second):
    cluster = Cluster.start(tmp_path / "cluster", "--web", "--phones")
    try:
        cluster.up.says("Open the demo")
        lines = [each for each in cluster.up.output.splitlines() if "still starting" not in each]
        (url,) = re.findall(r"https?://\S+", cluster.up.output)
        assert (len(lines) <= 7, lines[-1].endswith(url)) == (True, True), lines
        with tunnel(cluster.up.output, tmp_path) as through, demo_page(cluster, through) as demo:
            if is_second:
                demo.get_by_text("That’s the tour").first.wait_for()
                demo.click("#again")
            demo.context.add_init_script(REPORT_CALLS)
            name = demo.locator("#nodes li").filter(has_text="Leader").locator("strong").inner_text()
            process = Path("/proc", (cluster.directory / name / "pid").read_text().strip())
            kill_back_up_and_drill(demo)
            assert (process.exists(), demo.inner_text("#failed")) == (False, "0")
            assert "Drill passed" in demo.inner_text("#terminal")

            enroll(demo)
            examine(application := sign_in(demo), "demo-signed-in")
            assert f"while {name} was offline" in application.inner_text("main")
            sees(wiki := opened(demo, "Open the wiki"), "You’re signed in")
            press(wiki, "Sign out")
            wiki.get_by_text("You’re signed out.").wait_for()
            application.get_by_text("Watchword has ended your session.").wait_for()
            sign_in(demo, application)  # the fourth call, which the portal's limit must not count
            press(wiki, "Sign in with Watchword")
            sees(wiki, "You’re signed in")
            (console := console_page(demo)).goto(urljoin(console.url, "/console/person?user=alex"))
            assert all(each in console.inner_text("main") for each in ("application, Sample wiki", "· Single sign-on"))
            press(demo, "Disable Alex")
            for each in (application, wiki):
                each.get_by_text("Watchword has ended your session.").wait_for()
            expect(demo.locator("#steps .tag").filter(has_text="Signed out")).to_have_count(2, timeout=WAIT_MS)
            examine(demo, "demo-done")
            assert demo.inner_text("#failed") == "0"
            console.reload()
            examine(console, "console-receipts")

            for other in {"node-1", "node-2", "node-3"} - {name}:  # the demo outlives all nodes
                press(demo, f"Kill {other}")
                demo.evaluate("scrollTo(0, 0)")
                demo.locator(".plot .failure").nth(15).wait_for()
            look(demo, "demo-outage")
            for each in ("node-1", "node-2", "node-3"):
                press(demo, f"Start {each}")
            expect(demo.locator("#nodes .tag").filter(has_text="Follower")).to_have_count(2, timeout=WAIT_MS)
            sign_ins_go_on(demo)
            demo.goto(f"{url}application")
            examine(demo, "demo-application")
        started = [Path("/proc", each.read_text().strip()) for each in cluster.directory.glob("node-*/pid")]
        assert (cluster.stop(), any(map(Path.exists, started))) == (0, False)
    finally:
        cluster.close()


@pytest.mark.long
@pytest.mark.timeout(600)
def test_without_the_sip_library_the_tour_uses_text_messages(tmp_path: Path) -> None:
    def enter_code(page: Page, earlier: str = "none") -> str:
        text = demo.locator(".screen").filter(has_text="Text message", has_not_text=earlier).inner_text()
        page.fill("[name=code]", code := re.findall(r"\d{6}", text)[0])
        page.press("[name=code]", "Enter")
        return code

    (tmp_path / "sitecustomize.py").write_text("import sys\nsys.modules['baresip'] = None\n")
    options, environment = ("--web", "--phones", "--no-samples", "--nodes", "1"), {"PYTHONPATH": str(tmp_path)}
    with (
        closing(Cluster.start(tmp_path / "cluster", *options, environment=environment)) as cluster,
        demo_page(cluster) as demo,
    ):
        assert all("Phone calls are off" in each for each in (cluster.up.output, demo.inner_text("main")))
        press(page := enrollment_page(demo), "Get started")
        press(page, "Add phone number")
        page.get_by_label("Phone number").fill(demo.locator("#steps .whole").inner_text())
        assert "Call me" not in page.inner_text("main")
        press(page, "Text me a code")
        first = enter_code(page)
        press(page := opened(demo, "Open the application"), "Sign in with Watchword")
        page.get_by_label("Password").fill("demo")
        press(page, "Sign in")
        enter_code(page, first)
        sees(page, "You’re signed in")
