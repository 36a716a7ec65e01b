"""A company whose web applications have single sign-on, and users who keep their browsers."""

import asyncio
import base64
import secrets
import time

import jwt
import pytest
from lxml import etree

from cluster.state.browsers.forgetting import web_sessions
from tests.support.oidc import flow
from tests.support.saml import documents
from tests.support.sign_in.attempts import ADDRESS, Attempt
from tests.support.sign_in.browser import Tab, http_client
from tests.support.sign_in.company import company
from tests.support.sign_in.paths import through_pages, with_password
from tests.support.sign_in.servers import APPLICATIONS, secret_of
from tests.support.web.in_process import OTHER_SITE
from watchword.methods import CODE

LEFT, SLO = "https://wiki.example.org/goodbye", "https://vpn.example.org/slo"
SHARED = {"first_factor": "directory", "single_sign_on": True}
FURTHER = {
    "oidc": {
        "wiki": SHARED | {"post_logout_redirect_uris": [LEFT]},
        "chat": SHARED | {"passwordless": True},
        "payroll": SHARED | {"session_lifetime_s": 600},
    },
    "saml": {"intranet": SHARED | {"slo_url": SLO}},
}
FORM = "the browser got in without a form"


@pytest.fixture
async def firm(tmp_path, monkeypatch):
    for service, applications in FURTHER.items():
        monkeypatch.setitem(APPLICATIONS, service, APPLICATIONS[service] | applications)
    async with company(tmp_path) as made:
        for service in FURTHER:
            await made.servers.port(service)  # its certificate is dated by the node's clock, which will run ahead
        yield made


class Employee:
    """A user with one browser. `tokens` has the latest ID token of each application."""

    def __init__(self, firm, person, method):
        self.firm, self.person, self.method, self.tab, self.tokens = firm, person, method, Tab(firm, ADDRESS), {}

    def attempt(self, method=""):
        return Attempt(self.firm, self.person, method or self.method, self.person.user)

    async def opens(self, application, **query):
        """Returns the ID token's claims, if no page has stopped the browser."""
        own = {"client_id": application, "scope": "openid email", "state": secrets.token_hex(8), "login_hint": ""}
        await self.tab.open("/oidc/authorize", headers=OTHER_SITE, params=flow.Flow(None).question | own | query)
        return await self.claims(application)

    async def claims(self, application):
        if not (code := self.tab.url.params.get("code")):
            return None
        grant = {"grant_type": "authorization_code", "code_verifier": flow.VERIFIER, "redirect_uri": flow.BACK}
        client = {"client_id": application, "client_secret": secret_of(application), "code": code}
        answer = (await http_client(self.firm).post("/oidc/token", data=grant | client)).raise_for_status()
        self.tokens[application] = answer.json()["id_token"]
        return jwt.decode(self.tokens[application], options={"verify_signature": False})

    async def signs_in(self, application="wiki", begin=with_password, **query):
        assert await self.opens(application, **query) is None, FORM
        await begin(self.tab, attempt := self.attempt())
        await through_pages(self.tab, attempt)
        claims = await self.claims(application)
        assert claims, self.tab.text("//main")
        return claims

    async def sends(self, document, path="intranet/sso", method="GET"):
        """Bring a SAML request. Returns the response that the page would post, if there is one."""
        if method == "GET":
            fields = {"SAMLRequest": documents.encoded(documents.deflated(document)), "RelayState": "a b"}
            await self.tab.open(f"/saml/{path}", headers=OTHER_SITE, params=fields)
        else:
            await self.tab.post_from_another_site(f"/saml/{path}", {"SAMLRequest": documents.encoded(document)})
        return etree.fromstring(base64.b64decode(self.tab.value("SAMLResponse")) or b"<none/>")

    @property
    def sessions(self):
        return web_sessions(self.firm.org.node.state, self.person.user, self.firm.org.node.now_ms)

    async def is_admitted(self):
        return await self.opens("chat") is not None


async def hired(firm, method=CODE, *others, **details):
    return Employee(firm, await firm.hire(method, *others, **details), method)


@pytest.fixture
async def anna(firm):
    employee = await hired(firm)
    employee.first = await employee.signs_in()
    return employee


async def until_a_second_after(claims):
    """Wait until the sign-in is more than a second old. `auth_time` is rounded down."""
    while time.time() < claims["auth_time"] + 2:  # noqa: ASYNC110 - it waits for the clock
        await asyncio.sleep(0.05)
