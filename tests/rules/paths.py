"""Every front end in the test's process, each with its own code and the certificate that the site gives it."""

import secrets
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import httpx

from cluster.state.challenges.records import CHALLENGES, USER_CHALLENGES, UserChallenges
from tests.support.ldap_proxy import proxy
from tests.support.oidc import flow
from tests.support.oidc.pushed import CHECKED
from tests.support.radius.asking import ACCEPT, CHALLENGE
from tests.support.radius.freeradius import PASSWORD
from tests.support.radius.in_process import client
from tests.support.radius.openldap import PEOPLE, OpenLdap
from tests.support.rules.front_ends import Plugin, asked, radius
from tests.support.rules.organization import DAY_MS, PHONE, Organization
from tests.support.web import entra_service
from tests.support.web.browsers import AsyncBrowser
from tests.support.web.entra import TENANT, StandIn, form_in
from tests.support.web.in_process import BASE, OWN, web
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import people_pb2 as people
from watchword.v1.cluster_pb2 import GetStatusResponse

# Anna has a token and a passkey, Ben a passkey, and Carl a token and a phone.
GROUPS = {"anna": ["sales", "vpn"], "ben": ["vpn"], "carl": [], "new": ["sales"], "disabled": ["vpn"], "nobody": []}
ALONE = "PASSWORD"  # the password was enough
EVERY = {"CODE", "PASSKEY", "TEXT_MESSAGE"}
# The applications, and the methods that are tried at each.
TRIED = {
    "vpn": {"CODE"},
    "adfs": {"CODE"},
    "appliance": {"CODE"},
    "wiki": EVERY,
    "microsoft": EVERY,
    "portal": {"CODE", "PASSKEY"},
    "console": {"CODE", "PASSKEY"},
    "script": EVERY,
    "earlier": {"CODE"},
}
WITHOUT_ADDRESS = {"appliance"}
WITHOUT_PASSWORD = {"script", "earlier"}  # they don't ask what the user must do, so no rule exempts anyone there
PROXY = "10.1.0.1"  # all browsers come through it; rules may name its network
_TOP = f'proxies = ["{PROXY}"]\nposts_per_second = 1000\n'

Attempt = Callable[[str, str, str], Awaitable[str]]


class Paths:
    """Each method that is named after an application returns the method that got the user in, or an empty string."""

    async def start(self, org: Organization, folder: Path, stack: AsyncExitStack) -> None:
        self.org, self._browsers = org, {}
        kinds = {"radius": ["vpn"], "plugins": ["adfs"], "ldap": ["appliance"], "oidc": ["wiki"]}
        await org.manage(**kinds, entra=["microsoft"], portal=[], console=[], api=[])
        await self._add_users()
        self._plugin = Plugin(await org.service("plugins"), folder, "password_checked = true", "trust_address = true")
        gateway = radius(await org.service("radius"), folder, client('password = "ignored"'))
        self._port = await stack.enter_async_context(gateway)

        entry = "\ndn: uid={0},dc=example\nobjectClass: inetOrgPerson\ncn: {0}\nsn: s\nuserPassword: " + PASSWORD + "\n"
        (own := folder / "ldap").mkdir()
        slapd = OpenLdap(own, PEOPLE + "".join(map(entry.format, GROUPS)))
        stack.callback(slapd.close)
        running = proxy.running(folder, slapd, await org.service("ldap"), time.time, name="appliance", phones=False)
        self._proxy = await stack.enter_async_context(running)

        flow.oidc_files(folder)
        self._apps = {
            service: web(folder, _TOP + tables, await org.service(service)).client.app
            for service, tables in (("oidc", CHECKED), ("portal", "[portal]"), ("console", "[console]"))
        }
        org.node.cluster_status = lambda: GetStatusResponse(command_version=7)  # the API asks for it
        self._apps["api"] = web(folder, "[api]", await org.service("api")).client.app
        options = _TOP + entra_service.OPTIONS.replace("[entra]", '[entra]\napplication_key = "microsoft"')
        bound = "".join(f"{TENANT},{_object_id(each)},{each}\n" for each in GROUPS)
        self._apps["entra"] = entra_service.entra(folder, await org.service("entra"), bound, options).web.client.app
        self._key, *_ = await org.operator.add_api_key(
            "script", [administration.ROLE_FRONTEND], lifetime_ms=800 * DAY_MS
        )

    async def _add_users(self) -> None:
        org = self.org
        for user, groups in GROUPS.items():
            if user != "nobody":
                await org.add(user, token=False, group="; ".join(groups).upper(), mail=f"{user}@example.org")
            if user in {"anna", "ben"}:
                self._browsers[user], _ = await org.add_passkey(await org.session_by_link(user))
            if user in {"anna", "carl", "disabled"}:
                await org.add(user)
            if user not in {"new", "nobody"}:
                await org.operator.set_user_role(user, administration.ROLE_AUDITOR)
        await org.add("carl", token=False, phone=PHONE, allowed=people.Methods(methods=[people.METHOD_TEXT_MESSAGE]))
        await org.operator.disable_user("disabled")

    async def next_day(self) -> None:
        """Let failures and rate limits expire."""
        self.org.node.now_ms = (self.org.node.now_ms // DAY_MS + 1) * DAY_MS
        await self.org.open_phones()

    async def accepted(self, user: str, application: str, address: str) -> set[str]:
        """What lets the user in. The user also tries the methods that a page does not offer."""
        attempt: Attempt = getattr(self, application)
        methods = sorted(TRIED[application] - (set() if user in self._browsers else {"PASSKEY"}))
        return {await attempt(user, address, each) for each in methods} - {""}

    async def vpn(self, user: str, address: str, method: str) -> str:
        first = await asked(self._port, user, "password", address)
        if first.code != CHALLENGE:
            return ALONE * (first.code == ACCEPT)
        return method * ((await asked(self._port, user, self.org.code(user), address, first)).code == ACCEPT)

    async def adfs(self, user: str, address: str, method: str) -> str:
        if (await self._plugin.check(user, client=address))[0] == "ACCEPT":
            return ALONE
        return method * ((await self._plugin.check(user, self.org.code(user), client=address))[0] == "ACCEPT")

    async def appliance(self, user: str, _address: str, method: str) -> str:
        connection, name = await self._proxy.connect(), f"uid={user},dc=example"
        try:
            if await connection.bind(name, PASSWORD) == 0:
                return ALONE
            return method * (await connection.bind(name, f"{PASSWORD},{self.org.code(user)}") == 0)
        finally:
            connection.close()

    async def wiki(self, user: str, address: str, method: str) -> str:
        question = flow.Flow(None).question | {"login_hint": user, "state": secrets.token_hex(8)}
        async with self._browser("oidc", address) as browser:
            pushed = await browser.post("/oidc/push", data=question | {"client_secret": flow.SECRET})
            query = {"client_id": "wiki", "request_uri": pushed.json()["request_uri"]}
            return await self._on_page(browser, browser.get("/oidc/authorize", params=query), user, method)

    async def microsoft(self, user: str, address: str, method: str) -> str:
        form = StandIn(entra_service.MICROSOFT.key, person=f"{user}@example.org").form(hint={"oid": _object_id(user)})
        async with self._browser("entra", address) as browser:
            return await self._on_page(browser, browser.post("/entra/authorize", data=form), user, method)

    async def _on_page(self, browser: httpx.AsyncClient, arriving: Awaitable[Any], user: str, method: str) -> str:
        async def send(page: httpx.Response, **typed: str) -> httpx.Response:
            action, fields = form_in(page.text)
            return await browser.post(action, data=fields | typed)

        def has(page: httpx.Response, field: str) -> bool:
            return field in form_in(page.text)[1]

        def is_in(page: httpx.Response) -> bool:
            return "?code=" in page.headers.get("location", "") or has(page, "id_token")

        texted = self._texts(user)
        page = await arriving
        if has(page, "step"):  # the browser is asked for its cookies, or the page shows an obstacle again
            page = await send(page)
        if not has(page, "page"):
            return ALONE * is_in(page)
        if method == "TEXT_MESSAGE" and not texted():
            page = await send(page, way=method)
        if has(page, "page") and (proof := await self._proof(user, method, texted())):
            page = await send(page, **proof)
        return method * is_in(await send(page, do="forget") if has(page, "step") else page)

    async def portal(self, user: str, address: str, method: str) -> str:
        async with self._browser("portal", address) as browser:
            await browser.post("/", data={"user": user})
            return await self._opens(browser, "/passkey" if method == "PASSKEY" else "/code", user, method)

    async def console(self, user: str, address: str, method: str) -> str:
        async with self._browser("console", address) as browser:
            path = "/console/passkey" if method == "PASSKEY" else "/console/sign-in"
            return await self._opens(browser, path, user, method)

    async def _opens(self, browser: httpx.AsyncClient, path: str, user: str, method: str) -> str:
        """The cluster opens the session, and the pages can do nothing without one."""
        before = len(self.org.node.recorded)
        proof = await self._proof(user, method, role="console" if path.startswith("/console") else "portal")
        form = {"user": user, "attempt": secrets.token_hex(8), **proof}
        assert (await browser.post(path, data=form)).status_code == 303
        return method * any(each.kind.endswith("_opened") for each in self.org.node.recorded[before:])

    async def script(self, user: str, address: str, method: str) -> str:
        """A script of the HTTP API."""
        about = {"userId": user, "client": {"applicationKey": "script", "userAddress": address}}
        transport, texted = httpx.ASGITransport(self._apps["api"], client=(PROXY, 1)), self._texts(user)
        headers = {"authorization": f"Bearer {self._key}"}
        async with httpx.AsyncClient(transport=transport, base_url=f"{BASE}/api/v1/", headers=headers) as api:
            if method == "TEXT_MESSAGE":
                wanted = {"session": secrets.token_urlsafe(16), "method": "METHOD_TEXT_MESSAGE"}
                (await api.post("Challenges/Begin", json=about | wanted)).raise_for_status()
            if not (proof := await self._proof(user, method, texted())):
                return ""
            given = {"passcode": proof["code"]} if "code" in proof else proof
            answer = (await api.post("Authentication/Verify", json=about | given)).raise_for_status()
        return method * (answer.json()["decision"] == "DECISION_ACCEPT")

    async def earlier(self, user: str, address: str, method: str) -> str:
        """A program that was written for release 0.2.0."""
        answer = await self.org.frontend.verify(user, self.org.code(user), application="Earlier", address=address)
        return method * answer.accepted

    def _browser(self, service: str, address: str) -> httpx.AsyncClient:
        transport = httpx.ASGITransport(self._apps[service], client=(PROXY, 1))
        headers = OWN | ({"x-forwarded-for": address} if address else {})
        return AsyncBrowser(transport=transport, base_url=BASE, headers=headers)

    def _texts(self, user: str) -> Callable[[], str]:
        """Returns a function that gives the code which has been texted to the user since now, if there is one."""

        def latest() -> bytes:
            return (self.org.node.state.read(USER_CHALLENGES, user.encode()) or UserChallenges()).latest

        before = latest()
        return lambda: "" if latest() == before else self.org.node.state.read(CHALLENGES, latest()).answer

    async def _proof(self, user: str, method: str, texted: str = "", role: str = "frontend") -> dict[str, str]:
        if method == "PASSKEY":
            return {"passkey": await self.org.signed(self._browsers[user], role)}
        code = texted if method == "TEXT_MESSAGE" else self.org.code(user)
        return {"code": code} if code else {}


def _object_id(user: str) -> str:
    return f"00000000-0000-4000-8000-{list(GROUPS).index(user):012}"
