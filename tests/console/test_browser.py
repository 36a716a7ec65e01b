"""The console in a real browser, with a substitute for the cluster. test_helpdesk.py has real nodes."""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock
from urllib.parse import urlsplit

import pytest
import uvicorn
from playwright.sync_api import Browser, Page, expect

from frontends.web.signing import new_key_file
from tests.console.backup_sites import report
from tests.console.visits import PAGES
from tests.support.chromium import chromium
from tests.support.console.fake import ALL_MAY, CODE, LOCKED, NOW_MS, FakeConsoleCluster, a_memory, explained
from tests.support.end_to_end.running import wait_for
from tests.support.web.accessibility import LOOKS, examine, look, problems_of
from tests.support.web.browsing import type_when_focused
from tests.support.web.in_process import BASE, Web, web
from watchword import errors
from watchword.v1 import administration_pb2 as administration
from watchword.v1.console_pb2 import GetReportResponse

pytestmark = pytest.mark.timeout(300)


@dataclass
class Desk:
    """The console, and a browser for which `BASE` is there."""

    site: Web
    cluster: FakeConsoleCluster
    browser: Browser

    @contextmanager
    def page(self, **options: Any) -> Iterator[Page]:
        """Signed in, by keyboard alone. `options`: of the browser's context."""
        with self.browser.new_context(ignore_https_errors=True, **options) as context:
            page = context.new_page()
            page.goto(f"{BASE}/console")
            type_when_focused(page.locator("#user"), "boss")
            page.keyboard.press("Tab")
            page.keyboard.type(CODE)
            page.keyboard.press("Enter")
            page.wait_for_url(f"{BASE}/console")
            yield page


@contextmanager
def running(directory: Path) -> Iterator[Desk]:
    """Serves the pages on loopback."""
    anna = explained("anna", LOCKED)
    anna.may[:] = ALL_MAY
    people = {"anna": anna, **{name: explained(name) for name in ("bert", "carla")}}
    cluster = FakeConsoleCluster(codes={CODE}, people=people, memory=a_memory(), role=administration.ROLE_OPERATOR)
    texts = 'organisation = "Example Ltd"\ncontact = "Helpdesk, extension 1234"\n'
    site = web(directory, f"posts_per_second = 10000\n{texts}[console]\n", cluster, now_s=lambda: NOW_MS / 1000)
    (directory / "tls.pem").write_bytes(new_key_file("test", datetime.now(UTC)))
    server = uvicorn.Server(
        uvicorn.Config(site.client.app, port=0, ssl_certfile=directory / "tls.pem", log_config=None, lifespan="off")
    )
    thread = threading.Thread(target=lambda: asyncio.run(server.serve()), daemon=True)
    thread.start()
    wait_for(lambda: server.started, "the console")
    host, port = server.servers[0].sockets[0].getsockname()
    rules = f"MAP {urlsplit(BASE).hostname} {host}:{port}, MAP * ~NOTFOUND"
    with chromium(f"--host-resolver-rules={rules}") as browser:
        yield Desk(site, cluster, browser)
    server.should_exit = True
    thread.join(10)


@pytest.fixture(scope="module")
def desk(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:
    with running(tmp_path_factory.mktemp("console")) as desk:
        yield desk


def test_no_page_has_a_barrier_or_breaks_the_policy(desk: Desk) -> None:
    """In German, whose words are the longest. Here axe checks three kinds of pages, and in `test_walks.py` all."""
    with desk.page(locale="de-DE") as page:
        said: list[str] = []
        page.on("console", lambda message: said.append(message.text))
        for name, path in PAGES.items():
            assert page.goto(f"{BASE}/console{path}").ok, name
            with_axe = name in {"today", "users", "person"}
            assert [*problems_of(page, f"console-{name}", LOOKS[1:3], with_axe=with_axe)] == []
        page.goto(f"{BASE}/console{PAGES['change']}")
        page.fill("#phone", "0170 1234567")
        page.fill("#mail", "anna@example")
        page.keyboard.press("Enter")
        page.get_by_role("alert").wait_for()
        look(page, "console-change-refused")
        assert said == []


def test_by_keyboard_alone_and_without_scripts(desk: Desk) -> None:
    with desk.page(java_script_enabled=False) as page:
        type_when_focused(page.get_by_label("Search users"), "anna")
        page.keyboard.press("Enter")
        page.get_by_text("Locked until").wait_for()
        page.keyboard.press("Tab")
        page.keyboard.press("Enter")  # past the navigation
        page.keyboard.press("Tab")
        assert page.locator(":focus").inner_text() == "Unlock"
        page.keyboard.press("Enter")
        page.get_by_role("status").wait_for()
        assert desk.cluster.calls == [("unlock_user", "anna")]


def test_the_navigation_is_a_menu_on_a_phone_and_needs_no_script(desk: Desk) -> None:
    with desk.page(java_script_enabled=False) as page:
        navigation = page.get_by_role("navigation", name="Main navigation")
        assert navigation.get_by_role("link", name="Users").is_visible()
        page.set_viewport_size({"width": 390, "height": 800})
        assert navigation.get_by_role("link").count() == 0
        assert page.locator("main").bounding_box()["y"] < 130
        navigation.get_by_role("button", name="Menu").click()
        navigation.get_by_role("link", name="Users").click()
        page.wait_for_url(f"{BASE}/console/people")
        assert navigation.locator("[aria-current]").text_content() == "Users"


def test_new_sign_ins_appear_by_themselves_unless_somebody_pauses(desk: Desk) -> None:
    with desk.page(timezone_id="Asia/Tokyo") as page:
        page.goto(f"{BASE}/console/sign-ins")
        assert page.get_by_text("Asia/Tokyo").is_visible()
        desk.cluster.people["dora"] = explained("dora")
        page.get_by_role("link", name="dora").wait_for()
        page.get_by_role("button", name="Pause").click()
        assert page.get_by_role("button", name="Resume").is_visible()


@pytest.mark.long
@pytest.mark.parametrize("case", ["new", "year", "gap"])
def test_the_page_backups_has_no_barrier(desk: Desk, monkeypatch: pytest.MonkeyPatch, case: str) -> None:
    report(desk.cluster, monkeypatch, case)
    with desk.page() as page:
        examine(page, f"console-dashboard-{case}")
        page.goto(f"{BASE}/console/backups")
        examine(page, f"console-backups-{case}")
        page.get_by_text("Show as a table").press("Enter")
        look(page, f"console-backups-{case}-table")


def test_the_restore_drills_fit_the_page(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    backup = "/mnt/backups/watchword/watchword-0c5a7e11-1-20270109T033000Z-00000000000000123456.backup"
    tested = "stored", "0c5a7e11" * 4, "1", backup, "1200", "1530", "12", str(NOW_MS - 2000), "4.2", "", ""
    columns = ["at_ms", "result", "by", "source", "cluster_id", "incarnation", "backup", "users", "tokens"]
    found = GetReportResponse(columns=[*columns, "applications", "recovery_point_ms", "recovery_seconds"])
    found.columns.extend(["step", "problem"])
    problem = f"a copy was skipped: {backup} is damaged; check the storage and the keys"
    found.rows.add(cells=[str(NOW_MS), "failed", "client/root@vpn-1", "stored", *[""] * 8, "verify", problem])
    found.rows.add(cells=[str(NOW_MS), "passed", "client/root@vpn-2", *tested])
    monkeypatch.setattr(desk.cluster, "get_report", AsyncMock(return_value=found))
    with desk.page() as page:
        page.goto(f"{BASE}/console/reports?kind=drills")
        look(page, "console-drills")
        for width in (390, 1280):
            page.set_viewport_size({"width": width, "height": 800})
            table = page.locator("main table").bounding_box()
            assert table["x"] + table["width"] <= width
        assert all(each in page.inner_text("main") for each in (problem, backup, "1530", "4.2", "verify"))


def test_a_time_is_picked_by_mouse_and_by_keyboard(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    report(desk.cluster, monkeypatch, "gap")
    with desk.page(timezone_id="Asia/Tokyo", locale="de-DE") as page:
        page.goto(f"{BASE}/console/backups")
        page.locator(".timeline .gap").click()
        page.locator("#restore .wrong a").click()
        expect(page.locator("#restore code")).to_contain_text("--at")
        day = datetime.fromtimestamp(NOW_MS / 1000 - 86_400, UTC).date()
        page.fill("#at", f"{day}T09:30:05")
        page.press("#at", "Enter")
        expect(page.locator("#restore code")).to_contain_text(f"--at {day}T00:30:05Z")
        look(page, "console-backups-picked")


def test_a_page_without_answers_says_so_and_is_not_green(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    def color() -> str:
        return page.evaluate("getComputedStyle(document.querySelector('.verdict')).borderLeftColor")

    def pass_time_until(alerts: int) -> None:
        wait_for(lambda: page.clock.fast_forward(1_000) or page.get_by_role("alert").count() == alerts, "the refresh")

    _, site, _ = report(desk.cluster, monkeypatch, "year")
    with desk.page() as page:
        page.clock.install()
        page.goto(f"{BASE}/console/backups")
        page.get_by_text("Show as a table").click()
        green, desk.cluster.list_machines.side_effect = color(), errors.Unavailable("no node answers")
        pass_time_until(alerts=1)
        assert ("No answer since" in page.get_by_role("alert").inner_text(), color() == green) == (True, False)
        look(page, "console-backups-no-answer")
        desk.cluster.list_machines.side_effect, site.offsite.age_ms = None, 47_000
        pass_time_until(alerts=0)
        page.emulate_media(color_scheme="light")
        assert (color(), page.locator("details[open]").count()) == (green, 1)
        assert "47 s ago" in page.inner_text("#facts")
