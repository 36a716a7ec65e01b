"""A new person with nothing but the mail, in a real browser, with real nodes, portals and authenticators."""

import asyncio
import re
import ssl
import time
from collections.abc import Iterator
from typing import Any

import httpx
import jwt
import pyotp
import pytest
from playwright.sync_api import Page

from tests.support.end_to_end.running import enrol, wait_for
from tests.support.portal.authenticator import next_code, scan_app
from tests.support.web.browsing import Place, authenticator, context, kill, press, run, running, sees, type_when_focused
from watchword.v1 import people_pb2 as people
from watchword.v1 import settings_pb2

pytestmark = pytest.mark.timeout(300)
OWN = {"sec-fetch-site": "same-origin"}


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Place]:
    with running(tmp_path_factory.mktemp("portal") / "cluster", host="localhost", pins=False) as place:
        run(settle(place))
        yield place
        for each in ("anna", "bert", "/enrol", "?t="):
            assert all(each not in text for text in logs(place))


def logs(place: Place) -> list[str]:
    return [*(each.output for each in place.programs), (place.certificate.parent / "haproxy.log").read_text()]


async def settle(place: Place) -> None:
    async with place.cluster.client() as client:
        await client.set_settings(settings_pb2.Settings(passkey_domain="localhost", passkey_origins=place.base))


def link_for(place: Place, user: str, **person: Any) -> str:
    """Add a person, and return the link in the mail."""
    mail = user if "@" in user else f"{user}@example.org"

    async def add() -> None:
        async with place.cluster.client() as client:
            change = people.PersonChange(
                user_id=user,
                presence=people.PRESENCE_NEW,
                person=people.Person(mail=mail, **person),
                welcome=True,
            )
            assert await client.put_people([change]) == [None]

    run(add())
    with context(place) as browser:
        page = browser.new_page()
        page.goto(f"{place.base}/mailbox")
        mail = page.get_by_role("article").filter(has_text=mail)
        mail.wait_for()
        return re.sub("^https://[^/]+", place.base, mail.get_by_role("link").inner_text())


def open_link(page: Page, link: str) -> None:
    """Without a leader for a moment, the page says that it is not possible now."""
    wait_for(lambda: page.goto(link).ok, "the page of the link")
    sees(page, "Set up two-step verification")


@pytest.mark.long
def test_from_the_mail_to_two_factors_while_a_node_and_a_portal_are_killed(place: Place) -> None:
    link = link_for(place, "anna")
    with context(place, width=1200) as browser:
        page = browser.new_page()
        authenticator(browser, page)
        open_link(page, link)
        press(page, "Get started")
        press(page, "Set up authenticator app")
        app = scan_app(page)
        kill(place.programs[0])
        place.cluster.kill(run(place.cluster.leader()))
        page.get_by_label("Enter the code shown").fill(app.now())
        press(page, "Continue")
        sees(page, "Add a backup method")
        press(page, "Add sign-in method")
        press(page, "Create a passkey")
        sees(page, "Add a backup method")  # the passkey may be on the same phone
        press(page, "Create recovery codes")
        recovery_code = page.get_by_role("listitem").first.inner_text()
        with page.expect_download() as download:
            press(page, "Download")
        assert recovery_code in download.value.path().read_text()
        page.get_by_role("checkbox").check()
        press(page, "Done")
        page.get_by_text("You’re all set").wait_for()
        press(page, "Sign out")
        press(page, "Sign in with a passkey")
        sees(page, "Security info")
        press(page, "Sign out")
        place.code_page(page, "anna")  # Microsoft's page takes the same passkey
        page.get_by_text("Other options").click()
        press(page, "Sign in with a passkey")  # it starts at once
        sees(page, "Signed in")
    sign_in_without_scripts(place, next_code(app), recovery_code)
    assert any("portal_me" in each for each in logs(place)), "the fixture looks for names in these logs"


def test_a_passkey_of_the_portal_is_the_second_factor_at_microsoft(place: Place) -> None:
    link = link_for(place, "erna@example.org")
    with context(place) as browser:
        page = browser.new_page()
        authenticator(browser, page)
        open_link(page, link)
        press(page, "Get started")
        press(page, "Create a passkey")
        sees(page, "Add a backup method")
        place.code_page(page, "erna@example.org")
        press(page, "Sign in with a passkey")
        page.get_by_role("heading", name="Signed in", exact=True).wait_for()
    token = place.microsoft.answers[-1]["id_token"]
    assert jwt.decode(token, options={"verify_signature": False})["amr"] == ["fido"]


def sign_in_without_scripts(place: Place, code: str, recovery_code: str) -> None:
    """By keyboard alone, with a code; then by hand, with a recovery code."""
    with context(place, javascript=False) as browser:
        page = browser.new_page()
        page.goto(place.base)
        page.get_by_label("User name").focus()
        page.keyboard.type("anna")
        page.keyboard.press("Enter")
        sees(page, "Enter your code")
        type_when_focused(page.locator("#code"), code)
        page.keyboard.press("Enter")
        sees(page, "Security info")
        press(page, "Sign out")
        page.get_by_label("User name").fill("anna")
        press(page, "Continue")
        page.get_by_text("Other options").click()
        press(page, "Use a recovery or bypass code")
        page.get_by_label("Recovery code").fill(recovery_code)
        page.keyboard.press("Enter")
        sees(page, "Security info")
        assert page.get_by_text("9 of 10 left").is_visible()


def test_the_base_of_up_leads_to_a_name_for_which_browsers_have_passkeys(place: Place) -> None:
    """The program of `up --web` itself. Its link in the mailbox does so, too."""
    base = place.addresses["base"]
    port = int(base.removeprefix("https://127.0.0.1:"))
    with context(place) as browser:
        page = browser.new_page()
        page.goto(base)
        assert page.url == f"https://localhost:{port}/"
        press(page, "Sign in with a passkey")
        page.goto(f"{base}/mailbox")
        page.get_by_role("link", name=f"{base}/enrol?t=").first.click()
        assert page.url == f"https://localhost:{port}/enrol"
        page.get_by_role("heading", level=1).wait_for()


@pytest.mark.long
def test_enrollment_without_scripts(place: Place) -> None:
    """Everything but passkeys: the secret is typed, and nothing moves by itself."""
    link = link_for(place, "carla")
    with context(place, javascript=False) as browser:
        page = browser.new_page()
        open_link(page, link)
        press(page, "Get started")
        sees(page, "Choose a sign-in method")
        assert page.get_by_text("This browser can’t create passkeys.").is_visible()
        press(page, "Set up authenticator app")
        page.get_by_text("Can’t scan the QR code?").click()
        app = pyotp.TOTP(page.locator(".secret").inner_text().replace(" ", ""))
        page.get_by_label("Enter the code shown").fill("000000")
        press(page, "Continue")
        page.get_by_text("That code is incorrect").wait_for()
        page.get_by_label("Enter the code shown").fill(app.now())
        press(page, "Continue")
        press(page, "Create recovery codes")
        assert page.locator(".codes li").count() == 10
        page.get_by_role("checkbox").check()
        press(page, "Done")
        page.get_by_text("You’re all set").wait_for()
        press(page, "Sign out")
        sees(page, "Sign in")


def enroll_with_an_app(page: Page, link: str) -> pyotp.TOTP:
    open_link(page, link)
    press(page, "Get started")
    press(page, "Set up authenticator app")
    app = scan_app(page)
    page.get_by_label("Enter the code shown").fill(app.now())
    press(page, "Continue")
    return app


def sign_in_for_changes(place: Place, page: Page, user: str, app: pyotp.TOTP) -> None:
    """Sign in with a code, which allows no change, and go on to the second proof."""
    page.context.clear_cookies()
    page.goto(place.base)
    page.get_by_label("User name").fill(user)
    press(page, "Continue")
    sees(page, "Enter your code")
    type_when_focused(page.locator("#code"), next_code(app))
    page.keyboard.press("Enter")
    sees(page, "Security info")
    assert not page.get_by_role("link", name="Add sign-in method").count()
    page.goto(f"{place.base}/add/app")
    sees(page, "Verify your identity")


@pytest.mark.long
def test_after_a_code_an_emailed_one_allows_changes(place: Place) -> None:
    link = link_for(place, "fiona")
    with context(place) as browser:
        page, mailbox = browser.new_page(), browser.new_page()
        sign_in_for_changes(place, page, "fiona", enroll_with_an_app(page, link))
        press(page, "Email me a code")
        mailbox.goto(f"{place.base}/mailbox")
        mail = mailbox.get_by_role("article").filter(has_text="Your confirmation code")
        page.get_by_label("Code from the email").fill(re.search(r"\b\d{8}\b", mail.inner_text())[0])
        press(page, "Continue")
        page.get_by_role("link", name="Add sign-in method").wait_for()


@pytest.mark.long
def test_a_user_without_email_gets_a_shown_link_and_chooses_a_pin_for_later_changes(place: Place) -> None:
    async def shown() -> str:
        async with place.cluster.client() as client:
            await client.add_user("gerd")
            return (await client.show_link("gerd")).secret

    with context(place) as browser:
        page = browser.new_page()
        app = enroll_with_an_app(page, f"{place.base}/enrol?t={run(shown())}")
        sees(page, "Choose a PIN")
        page.get_by_label("New PIN", exact=True).fill("735219")
        page.get_by_label("Confirm PIN").fill("735219")
        press(page, "Save PIN")
        sign_in_for_changes(place, page, "gerd", app)
        page.get_by_label("Your PIN").fill("735219")
        press(page, "Continue")
        page.get_by_role("link", name="Add sign-in method").wait_for()


@pytest.mark.long
def test_thirty_presses_of_one_link_at_three_portals_let_one_in(place: Place) -> None:
    """Each in a browser of its own, which asks one portal for the page, and presses the button at the next one."""
    link = link_for(place, "bert")
    portals = place.portals()
    trusted = ssl.create_default_context(cafile=place.certificate)

    async def press_all() -> list[str]:
        async def one(number: int) -> str:
            first, second = (portals[each % len(portals)] for each in (number, number + 1))
            async with httpx.AsyncClient(verify=trusted, headers=OWN, follow_redirects=True, timeout=60) as client:
                await client.get(link.replace(place.base, first))
                return (await client.post(f"{second}/enrol", data={"attempt": "a"})).text

        return await asyncio.gather(*(one(number) for number in range(30)))

    pages = run(press_all())
    assert len(portals) == 3
    assert sum("Set up authenticator app" in page for page in pages) == 1
    elsewhere = sum("Continue in the browser where you started" in page for page in pages)
    assert elsewhere > 0
    assert elsewhere + sum("This link no longer works" in page for page in pages) == 29


def test_a_wrong_code_takes_as_long_for_a_name_that_nobody_has(place: Place) -> None:
    """Both kinds of names take turns, so that other work on this machine delays them alike. The times of equal work
    win as often as they lose: the measure is then 0.5, with a standard deviation of 0.05.
    """
    portal = place.portals()[1]
    known = [f"known-{number}" for number in range(10)]
    run(enroll_all(place, known))
    trusted = ssl.create_default_context(cafile=place.certificate)
    times: dict[bool, list[float]] = {True: [], False: []}
    with httpx.Client(verify=trusted, headers=OWN, timeout=60) as client:
        for number in range(100):
            is_known = number % 2 == 0
            user = known[number // 2 % len(known)] if is_known else f"nobody-{number}"
            address = {"x-forwarded-for": f"192.0.2.{number}"}  # each may send only some posts a second
            client.post(f"{portal}/", data={"user": user}, headers=address)
            begun = time.perf_counter()
            answer = client.post(f"{portal}/code", data={"code": f"{number:06}"}, headers=address)
            times[is_known].append(time.perf_counter() - begun)
            assert answer.headers["location"] == "/code"
    wins = sum(each > other for each in times[True] for other in times[False])
    assert 0.2 < wins / (len(times[True]) * len(times[False])) < 0.8


async def enroll_all(place: Place, users: list[str]) -> None:
    async with place.cluster.client() as client:
        for user in users:
            await enrol(client, user)
