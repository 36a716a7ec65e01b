"""An OpenID Connect application with the complete sign-in, and a browser without scripts in front of it."""

import html
import re
from dataclasses import dataclass
from http.cookiejar import CookieJar
from pathlib import Path
from typing import Any

import httpx

from demo.telephones.passkey import Browser
from tests.support.oidc import flow
from tests.support.radius.in_process import written
from tests.support.web.in_process import BASE, OWN, web

HOME, CAFE = "198.51.100.7", "203.0.113.9"
LET_IN = "it was let in"
CLIENTS = "".join(
    f'[[oidc.clients]]\nid = "{name}"\nname = "Wiki"\nsecret = "file:wiki"\nredirect_uris = ["{flow.BACK}"]\n'
    f'first_factor = "directory"\n{more}\n'
    for name, more in (
        ("wiki", ""),
        ("passwordless", "passwordless = true"),
        ("shared", "single_sign_on = true"),
        ("codes", 'passwordless = true\nmethods = ["code"]'),
    )
)
UNSTATED = f'[[oidc.clients]]\nid = "unstated"\nname = "Wiki"\nsecret = "file:wiki"\nredirect_uris = ["{flow.BACK}"]\n'


@dataclass
class Wiki:
    app: Any
    address: str = HOME
    cookies: CookieJar | None = None  # without it, none are kept

    @classmethod
    def of(cls, folder: Path, cluster: Any, ldap: str, password: str, **options: Any) -> Wiki:
        flow.oidc_files(folder)
        written(folder / "reader", password)
        tables = f'posts_per_second = 1000\n[oidc]\nsigning_keys = ["file:oidc.pem"]\n{CLIENTS}{UNSTATED}'
        tables += f'[oidc.ldap]\npassword = "file:reader"\ntimeout_s = 30\n{ldap}'
        return cls(web(folder, tables, cluster, **options).client.app)

    def at(self, address: str) -> Wiki:
        return Wiki(self.app, address)

    async def _request(self, method: str, path: str, **more: Any) -> httpx.Response:
        transport = httpx.ASGITransport(self.app, client=(self.address, 1))
        client = httpx.AsyncClient(transport=transport, base_url=BASE, headers=OWN, cookies=self.cookies)
        return await client.request(method, path, **more)

    async def arrive(self, client: str = "wiki", hint: str = "") -> httpx.Response:
        asked = flow.Flow(None).question | {"client_id": client, "login_hint": hint}
        return await self._request("GET", "/oidc/authorize", params=asked)

    async def send(self, page: httpx.Response, **typed: str) -> httpx.Response:
        sealed = dict(re.findall(r'name="(first|page|step)" value="([^"]*)"', page.text))
        return await self._request("POST", "/oidc/answer", data=sealed | typed)

    async def password(self, user: str, password: str) -> httpx.Response:
        return await self.send(await self.arrive(), user=user, password=password)

    async def signed(self, device: Browser) -> str:
        return device.get((await self._request("GET", "/oidc/answer?passkey")).text)

    async def passkey(self, device: Browser, client: str = "passwordless") -> httpx.Response:
        return await self.send(await self.arrive(client), passkey=await self.signed(device))


def is_in(answer: httpx.Response) -> bool:
    return "?code=" in answer.headers.get("location", "")


def is_prompt(answer: httpx.Response) -> bool:
    return 'name="page"' in answer.text


def says(answer: httpx.Response, text: str) -> bool:
    return text in html.unescape(answer.text)
