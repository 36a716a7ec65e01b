"""The console in front of a real node in this process, with an operator who has signed in."""

import html
import re
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import httpx
import pytest

from demo.telephones.passkey import Browser
from frontends.site.reading import parse_site_file
from tests.support.console.fake import MARKUP
from tests.support.portal.visitor import title
from tests.support.rules.organization import PHONE, Organization, organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode
from tests.support.web.in_process import BASE, OWN, Web, web
from tools.site import changes
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import people_pb2 as people

PHONE_OF_PAULA = "+493023125077"
SITE = """[web]
address = "https://mfa.example.org"

[applications.campus]
kind = "radius"
password = "passcode"
addresses = ["198.51.100.0/24"]
secret = "secret:campus"
on_unavailable = "accept"
"""
RULES = """# Who may do what

# Asked for by the auditors
[[rules]]
name = "Administrators"
groups = ["administrators"]
methods = ["passkey", "oath-token"]

[[rules]]
name = "Nobody on campus"
applications = ["campus"]
action = "deny"  # for now
"""


class Desk:
    """Olga, an operator, has signed in with her passkey."""

    passkey: Browser
    site: Web

    def __init__(self, cluster: Organization, browser: httpx.AsyncClient) -> None:
        self.cluster, self.operator, self.browser = cluster, cluster.operator, browser

    async def get(self, path: str) -> httpx.Response:
        return await self.browser.get(f"/console{path}")

    async def post(self, path: str, **fields: str) -> httpx.Response:
        return await self.browser.post(f"/console{path}", data={"attempt": secrets.token_hex(4), **fields})

    async def send(self, page: httpx.Response, path: str, **fields: str | None) -> httpx.Response:
        """Send a page's form with its hidden and checked fields. None clears a check box."""
        given = {name: value for name, value in (fields_in(page, path) | fields).items() if value is not None}
        return await self.post(path, **given)

    async def upload(self, file: bytes | None = None, **fields: str) -> httpx.Response:
        files = {name: (None, value.encode()) for name, value in fields.items()}
        files |= {} if file is None else {"file": ("users.csv", file)}
        return await self.browser.post("/console/people/import", files=files)

    async def applications(self) -> dict:
        return parse_site_file((await self.operator.get_site()).file)["applications"]


def fields_in(page: httpx.Response, path: str) -> dict[str, str]:
    form = page.text.partition(f'method="post" action="/console{path}"')[2].partition("</form>")[0]
    hidden = re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', form)
    checked = re.findall(r'<input type="checkbox" name="([^"]+)" checked', form)
    return {name: html.unescape(value) for name, value in hidden} | dict.fromkeys(checked, "on")


def text_of(page: httpx.Response) -> str:
    return " ".join(html.unescape(re.sub("<[^>]+>", " ", page.text)).split())


def browser_for(site: Web) -> httpx.AsyncClient:
    transport = httpx.ASGITransport(site.client.app, client=("192.0.2.1", 1))
    return httpx.AsyncClient(transport=transport, base_url=BASE, headers=OWN, follow_redirects=True)


@asynccontextmanager
async def signed_in(cluster: Organization, site: Web, passkey: Browser) -> AsyncIterator[Desk]:
    async with browser_for(site) as browser:
        desk = Desk(cluster, browser)
        desk.site, desk.passkey = site, passkey
        assert title(await desk.post("/passkey", passkey=await cluster.signed(passkey, "console"))) == "Dashboard"
        yield desk


@asynccontextmanager
async def running_desk(folder: Path) -> AsyncIterator[Desk]:
    async with organization(folder, RecordingNode(roles=CLIENT_ROLES)) as cluster:
        await cluster.add("olga", token=False)
        passkey, _ = await cluster.add_passkey(await cluster.session_by_link("olga"))
        await cluster.add("anna", mail="anna@example.org", phone=PHONE, group="vpn", display_name=f"Anna {MARKUP}")
        await cluster.operator.set_user_role("olga", administration.ROLE_OPERATOR)
        await cluster.operator.approve_devices(
            "olga", [each.token_id for each in await cluster.operator.list_tokens("olga")]
        )
        await cluster.operator.set_secret("campus", b"the secret of the campus", 0)
        await changes.activate(cluster.operator, SITE, 0)
        site = web(folder, "posts_per_second = 10000\n[console]\n", cluster.role("console"))
        async with signed_in(cluster, site, passkey) as desk:
            yield desk


@asynccontextmanager
async def running_portal(cluster: Organization, folder: Path) -> AsyncIterator[tuple[Web, httpx.AsyncClient]]:
    """The portal, and the browser of Paula, who has a phone, and has signed in with her passkey."""
    await cluster.open_phones()
    await cluster.add("paula", token=False, mail="paula@example.org")
    passkey, _ = await cluster.add_passkey(await cluster.session_by_link("paula"))
    number = people.PersonChange(user_id="paula", person=people.Person(phone=PHONE_OF_PAULA))
    assert await cluster.operator.put_people([number]) == [None]
    site = web(folder, "posts_per_second = 10000\n[portal]\n", cluster.role("portal"))
    async with browser_for(site) as browser:
        page = await browser.post("/passkey", data={"passkey": await cluster.signed(passkey, "portal")})
        assert title(page) == "Security info"
        yield site, browser


@pytest.fixture
async def desk(tmp_path: Path) -> AsyncIterator[Desk]:
    async with running_desk(tmp_path) as made:
        yield made
