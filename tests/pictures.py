"""Takes the manual's pictures in a new demo, and saves them in `docs/images/`. `make pictures` runs it."""

import time
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urljoin

import pyotp
from playwright.sync_api import Page

from tests.support.end_to_end.running import Cluster, wait_for
from tests.support.end_to_end.tour import (
    console_page,
    demo_page,
    enrollment_page,
    go_to,
    kill_back_up_and_drill,
    opened,
    sign_ins_go_on,
)
from tests.support.web.browsing import press, sees

IMAGES = Path(__file__).parents[1] / "docs/images"
DESKTOP = (1280, 800)


def take(page: Page, name: str, size: tuple[int, int]) -> None:
    page.bring_to_front()
    page.set_viewport_size({"width": size[0], "height": size[1]})
    page.mouse.move(0, 0)
    page.screenshot(path=IMAGES / f"{name}.png")


def enroll(demo: Page) -> pyotp.TOTP:
    page = enrollment_page(demo)
    press(page, "Get started")
    sees(page, "Choose a sign-in method")
    take(page, "enrollment", (430, 810))
    press(page, "Set up authenticator app")
    page.get_by_text("Can’t scan the QR code?").click()
    app = pyotp.TOTP(page.locator(".secret").inner_text().replace(" ", ""))
    page.get_by_label("Enter the code shown").fill(app.now())
    press(page, "Continue")
    press(page, "Create recovery codes")
    page.get_by_role("checkbox").check()
    press(page, "Done")
    sees(page, "Security info")
    page.reload()  # without the notice
    take(page, "portal", (760, 615))
    return app


def sign_in(demo: Page, app: pyotp.TOTP) -> None:
    page = opened(demo, "Open the application")
    password = page.inner_text("#password")
    press(page, "Sign in with Watchword")
    page.get_by_label("Password").fill(password)
    press(page, "Sign in")
    page.get_by_text("Other options").click()
    page.get_by_label("Code", exact=True).focus()
    take(page, "sign-in", (430, 760))
    page.get_by_label("Code", exact=True).fill(app.at(int(time.time()) + app.interval))  # the present code is used up
    press(page, "Continue")
    sees(page, "You’re signed in")
    sees(opened(demo, "Open the wiki"), "You’re signed in")


def operate(demo: Page, console: Page) -> None:
    press(demo, "Resume")
    sign_ins_go_on(demo, 80)  # so that the chart is full
    kill_back_up_and_drill(demo)
    sign_ins_go_on(demo, 40)  # so that the three marks are in its middle
    demo.evaluate("scrollTo(0, 0)")
    take(demo, "demo", (1280, 950))
    chart = demo.get_by_role("region", name="Live sign-ins by gRPC")
    chart.screenshot(path=IMAGES / "chart.png")
    demo.get_by_role("button", name="Start node-").click()
    go_to(console, "Backups")
    console.locator("[data-verdict=OK]").wait_for()
    take(console, "backups", DESKTOP)
    go_to(console, "Dashboard")
    press(console, "30 days")
    take(console, "dashboard", (1280, 900))


def use_console(console: Page) -> None:
    console.goto(urljoin(console.url, "/console/person?user=dora"))
    take(console, "console", DESKTOP)

    go_to(console, "Rules")
    press(console, "Add rule")
    console.get_by_label("Name", exact=True).fill("No contractors")
    console.get_by_label("Groups").fill("directory:Contractors")
    console.keyboard.press("Tab")
    console.locator("[name=action]").select_option("deny")
    press(console, "Review changes…")
    console.get_by_role("heading", name="Who is affected").wait_for()
    take(console, "review", DESKTOP)

    console.goto(urljoin(console.url, "/console/person?user=alex"))
    press(console, "Disable…")
    press(console, "Disable")
    sees(console, "Alex Morgan")
    wait_for(lambda: console.reload() and console.get_by_text("Disconnected").count() >= 2, "the receipts")
    take(console, "disconnects", DESKTOP)


def main() -> None:
    with (
        TemporaryDirectory() as folder,
        closing(Cluster.start(Path(folder, "demo"), "--web", "--phones")) as cluster,
        demo_page(cluster) as demo,
    ):
        press(demo, "Pause")
        sign_in(demo, enroll(demo))
        use_console(console := console_page(demo))
        operate(demo, console)


if __name__ == "__main__":
    main()
