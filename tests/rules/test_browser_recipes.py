"""The manual's rules that need a browser, as printed, and enrollment on the way into an application.

The agent of a real node runs the pages from a site file, and Chromium signs in. The browser's own X-Forwarded-For
stands for a load balancer's.
"""

import html
import json
import re
import ssl
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlencode, urlsplit

import httpx
import jwt
import pyotp
import pytest
from playwright.sync_api import Browser, Page
from starlette.applications import Starlette
from starlette.responses import HTMLResponse
from starlette.routing import Route

from frontends.site import reading, texts
from tests.support.chromium import chromium
from tests.support.end_to_end.running import Cluster, code, enrol, free_ports, wait_for
from tests.support.oidc.flow import SECRET, VERIFIER, challenge
from tests.support.portal.authenticator import next_code, scan_app
from tests.support.radius import manual
from tests.support.web.accessibility import look
from tests.support.web.browsers import SyncBrowser
from tests.support.web.browsing import Microsoft, authenticator, press, run, sees, send, served
from tests.support.web.entra import StandIn
from tools.site import changes
from watchword.client import Client
from watchword.v1 import people_pb2 as people

pytestmark = [pytest.mark.timeout(300), pytest.mark.long]
OFFICE, HOME = "192.0.2.7", "198.51.100.7"


def recipe(name: str) -> str:
    page = manual.PAGE.with_name("rules.md").read_text()
    return {each["name"]: each["text"] for each in manual.BLOCK.finditer(page)}[name]


@dataclass
class Company:
    """A site with the applications `wiki` and `microsoft`."""

    cluster: Cluster
    base: str
    wiki: str
    microsoft: Microsoft
    http: httpx.Client
    browser: Browser

    def do(self, work: Callable[[Client], Awaitable[Any]]) -> Any:
        async def with_client() -> Any:
            async with self.cluster.client() as client:
                return await work(client)

        return run(with_client())

    def apply(self, text: str) -> None:
        revision = self.do(lambda client: client.get_rules()).revision
        self.do(lambda client: client.replace_rules(text.encode(), revision))

    def add(self, user: str, **person: Any) -> None:
        change = people.PersonChange(user_id=user, person=people.Person(**person))
        assert self.do(lambda client: client.put_people([change])) == [None]

    def page(self, address: str = HOME) -> Page:
        """A page in a new browser."""
        context = self.browser.new_context(ignore_https_errors=True, extra_http_headers={"x-forwarded-for": address})
        page = context.new_page()
        authenticator(context, page)
        return page

    def open_wiki(self, page: Page, user: str, *, pushed: bool = True, **more: str) -> None:
        """The wiki has checked the user's password, and asks for the second factor."""
        fields = {"client_id": "wiki", "redirect_uri": self.wiki, "response_type": "code", "scope": "openid"}
        fields |= {"code_challenge": challenge(), "code_challenge_method": "S256", "login_hint": user, **more}
        if pushed:
            answer = self.http.post(f"{self.base}/oidc/push", data=fields | {"client_secret": SECRET})
            fields = {"client_id": "wiki", "request_uri": answer.json()["request_uri"]}
        page.goto(f"{self.wiki}?{urlencode({'to': f'{self.base}/oidc/authorize?{urlencode(fields)}'})}")
        press(page, "Sign in")

    def wiki_claims(self, page: Page) -> dict[str, Any]:
        sees(page, "The wiki")
        fields = {"grant_type": "authorization_code", "client_id": "wiki", "client_secret": SECRET}
        fields |= {"redirect_uri": self.wiki, "code_verifier": VERIFIER}
        answer = self.http.post(f"{self.base}/oidc/token", data=fields | parse_qs(urlsplit(page.url).query))
        return jwt.decode(answer.json()["id_token"], options={"verify_signature": False})

    def open_microsoft(self, page: Page, user: str) -> None:
        self.microsoft.stand_in.person = user
        page.goto(self.microsoft.start)
        page.get_by_role("button").click()

    def microsoft_claims(self, page: Page) -> dict[str, Any]:
        page.get_by_role("heading", name="Signed in", exact=True).wait_for()
        return jwt.decode(self.microsoft.answers[-1]["id_token"], options={"verify_signature": False})


async def wiki_page(request: Any) -> HTMLResponse:
    to = request.query_params.get("to")
    return HTMLResponse(f'<a href="{html.escape(to)}">Sign in</a>' if to else "<h1>The wiki</h1>")


async def add_applications(cluster: Cluster, wiki: str, stand_in: StandIn) -> None:
    async with cluster.client() as client:
        site = await client.get_site()
        entra = reading.parse_site_file(site.file)["applications"]["entra"]
        text = texts.without_application(site.file.decode(), "entra")
        tables = reading.parse_site_file(text.encode())
        tables["web"] |= {"proxies": ["127.0.0.1", "::1"], "posts_per_second": 1000}
        own = {"name": "Wiki", "secret": "secret:wiki", "redirect_uris": [wiki], "password_checked": True}
        tables["applications"] |= {"microsoft": entra, "wiki": {"kind": "oidc", **own}}
        entra["stand_in"]["keys_file"] = "secret:stand-in"
        await client.set_secret("stand-in", stand_in.key_set().encode(), 0)
        await client.set_secret("wiki", SECRET.encode(), 0)
        await changes.activate(client, texts.with_tables(text, tables), site.revision)


@pytest.fixture(scope="module")
def company(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Company]:
    directory: Path = tmp_path_factory.mktemp("company") / "cluster"
    with ExitStack() as stack:
        cluster = Cluster.start(directory, "--web", "--nodes", "1")
        stack.callback(cluster.close)
        addresses, port = json.loads((directory / "web" / "addresses.json").read_text()), free_ports()
        base, wiki = addresses["base"].replace("127.0.0.1", "localhost"), f"https://127.0.0.1:{port}/"
        run(add_applications(cluster, wiki, StandIn.of(addresses)))
        tls = (directory / "web" / "web.pem", directory / "web" / "web.key")
        microsoft = Microsoft(StandIn.of(addresses), f"{base}/entra/authorize")
        stack.enter_context(served(microsoft.app(), urlsplit(microsoft.start).port, *tls))
        stack.enter_context(served(Starlette(routes=[Route("/", wiki_page)]), port, *tls))
        http = stack.enter_context(SyncBrowser(verify=ssl.create_default_context(cafile=tls[0]), timeout=30))

        def knows_the_wiki() -> bool:
            with suppress(httpx.TransportError):
                asked = {"client_id": "wiki", "client_secret": SECRET}
                return http.post(f"{base}/oidc/push", data=asked).status_code == 400
            return False

        wait_for(knows_the_wiki, "the new applications")
        browser = stack.enter_context(chromium())
        yield Company(cluster, base, wiki, microsoft, http, browser)


def test_passkeys_for_administrators(company: Company) -> None:
    root, page = "root@example.org", company.page()
    company.add(root, group="Administrators", mail=root)
    company.apply(recipe("passkeys-for-administrators"))
    company.open_wiki(page, root)
    sees(page, "You need a sign-in method")
    page.goto(f"{company.base}/enrol?t={company.do(lambda client: client.show_link(root)).secret}")
    press(page, "Get started")
    press(page, "Create a passkey")
    press(page, "Add sign-in method")
    press(page, "Set up authenticator app")
    app = scan_app(page)
    send(page, "Continue", code=app.now())
    sees(page, "Add a backup method")
    for open_, claims in ((company.open_wiki, company.wiki_claims), (company.open_microsoft, company.microsoft_claims)):
        open_(page, root)
        sees(page, "Use a passkey to sign in")
        assert not page.get_by_text("Other options").count()
        press(page, "Sign in with a passkey")
        assert claims(page)["amr"] == ["fido"]
    company.open_wiki(page, root, pushed=False)  # without a password, the page can't tell that codes are refused
    send(page, "Continue", code=next_code(app))
    page.get_by_role("alert").wait_for()


def test_no_second_factor_in_the_office(company: Company) -> None:
    otto, office, home = "otto@example.org", company.page(OFFICE), company.page()
    company.do(lambda client: enrol(client, otto))
    company.apply(recipe("no-factor-in-the-office"))
    company.open_wiki(office, otto)
    claims = company.wiki_claims(office)
    assert (claims["sub"], "amr" in claims, "acr" in claims) == (otto, False, False)
    company.open_wiki(office, otto, pushed=False)
    sees(office, "Enter your code")
    company.open_wiki(home, otto)
    send(home, "Continue", code=code(0))
    assert company.wiki_claims(home)["amr"] == ["otp"]
    company.apply(recipe("no-factor-in-the-office").replace('"vpn"', '"microsoft"'))
    company.open_microsoft(office, otto)
    sees(office, "Enter your code")


def test_a_remembered_browser(company: Company) -> None:
    rita, page, other = "rita@example.org", company.page(), company.page()
    company.do(lambda client: enrol(client, rita))
    company.apply(recipe("remembered-browser"))
    company.open_wiki(page, rita)
    send(page, "Continue", code=code(0))
    press(page, "Yes, this is my device")
    first = company.wiki_claims(page)
    company.open_wiki(page, rita)
    again = company.wiki_claims(page)
    assert (again["amr"], again["auth_time"] <= first["auth_time"]) == (["otp"], True)
    for where, more in ((other, {}), (page, {"prompt": "login"}), (page, {"max_age": "0"}), (page, {"pushed": False})):
        company.open_wiki(where, rita, **more)
        sees(where, "Enter your code")
    other.goto(company.base)
    send(other, "Continue", user=rita)
    send(other, "Continue", code=code(1))
    other.get_by_role("button", name=re.compile("Forget: .* · Wiki")).click()
    other.get_by_text("The browser is no longer remembered.").wait_for()
    company.open_wiki(page, rita)
    sees(page, "Enter your code")
    send(page, "Continue", code=code(2))
    press(page, "Yes, this is my device")
    company.wiki_claims(page)
    forget_at_the_helpdesk(company, rita)
    company.open_wiki(page, rita)
    sees(page, "Enter your code")


def forget_at_the_helpdesk(company: Company, user: str) -> None:
    console = company.page("10.0.0.2")
    helpdesk = json.loads((company.cluster.directory / "web" / "apps.json").read_text())["helpdesk"]
    console.goto(f"{company.base}/console")
    send(console, "Continue", user="helpdesk", code=pyotp.TOTP(helpdesk).now())
    console.goto(f"{company.base}/console/person?user={user}")
    look(console, "console-remembered-browser")
    console.get_by_role("button", name=re.compile("Forget .* · Wiki")).click()
    console.get_by_text("The browser is no longer remembered.").wait_for()


def test_entra_is_remembered_by_a_rule_that_names_it(company: Company) -> None:
    emma, page = "emma@example.org", company.page()
    company.do(lambda client: enrol(client, emma))
    company.apply(recipe("remembered-browser").replace('"wiki"', '"microsoft"'))
    company.open_microsoft(page, emma)
    send(page, "Continue", code=code(0))
    press(page, "Yes, this is my device")
    assert "auth_time" not in company.microsoft_claims(page)
    company.open_microsoft(page, emma)
    assert company.microsoft_claims(page).keys() >= {"auth_time", "amr"}


def test_from_an_application_through_enrollment_back_into_it(company: Company) -> None:
    page = company.page()
    company.add("nina")
    company.apply('[[rules]]\nname = "Enroll"\nunenrolled = "enroll"\nmethods = ["code", "recovery-code"]')
    company.open_wiki(page, "nina")
    sees(page, "You haven’t set up two-step verification")
    press(page, "Set up now")
    press(page, "Get started")
    sees(page, "Choose a sign-in method")
    assert page.get_by_role("listitem").count() == 1
    press(page, "Set up authenticator app")
    app = scan_app(page)
    send(page, "Continue", code=app.now())
    send(page, "Save PIN", new_pin="735219", new_pin_again="735219")  # she has no email address for a second proof
    press(page, "Create recovery codes")
    page.get_by_role("checkbox").check()
    press(page, "Done")
    page.get_by_text("Setup is complete").wait_for()
    send(page, "Continue", code=next_code(app))
    claims = company.wiki_claims(page)
    assert (claims["sub"], claims["amr"]) == ("nina", ["otp"])


def test_from_microsoft_by_an_emailed_link_and_then_into_a_lockout(company: Company) -> None:
    tilda, page = "tilda@example.org", company.page()
    company.add(tilda, mail=tilda)
    company.apply("")
    company.open_microsoft(page, tilda)
    press(page, "Email me a setup link")
    sees(page, "Check your email")
    portal = company.page()
    mail = portal.get_by_role("article").filter(has_text=tilda)
    wait_for(lambda: bool(portal.goto(f"{company.base}/mailbox") and mail.count()), "the email")
    portal.goto(re.search(r"https://\S+/enrol\?t=[\w=-]+", mail.inner_text())[0])
    press(portal, "Get started")
    press(portal, "Set up authenticator app")
    send(portal, "Continue", code=scan_app(portal).now())
    sees(portal, "Add a backup method")
    press(page, "Continue")
    for number in range(company.do(lambda client: client.get_settings()).lockout_failures):
        send(page, "Continue", code=f"{number:06}")
    sees(page, "Your account is temporarily locked")
    press(page, "Back to Microsoft")
    sees(page, "Not signed in")
