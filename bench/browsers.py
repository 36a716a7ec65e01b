"""Load generators that sign users in by SAML and OpenID Connect: the first page, the password, and then a code.

Each sign-in has a new TLS connection, and the next of many loopback addresses. Styles and scripts count as cached.
Cookies are kept, and redirects between pages are followed. Requests are built by hand, as in `callers`, and signatures
are left to the tests.
"""

import asyncio
import base64
import re
import secrets
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, closing
from dataclasses import dataclass
from itertools import cycle
from typing import Any
from urllib.parse import unquote, urlencode

from bench.callers import ANSWER_S, ANY_CERTIFICATE, CONTENT_LENGTH
from bench.population import PASSWORD, IdleUsers
from bench.ports import LOOPBACK
from frontends.oidc.service import AUTHORIZE, TOKEN
from frontends.saml import names
from tests.support.oidc.flow import BACK, VERIFIER, challenge
from tests.support.saml import documents

APPLICATIONS: dict[str, dict[str, Any]] = {
    "wiki": {"kind": "oidc", "redirect_uris": [BACK], "secret": "secret:wiki", "first_factor": "directory"},
    "gate": {
        "kind": "saml",
        "entity_ids": [documents.ENTITY],
        "acs_urls": [documents.ACS],
        "first_factor": "directory",
    },
}
WITH_SESSIONS: dict[str, dict[str, Any]] = {
    name: APPLICATIONS["gate"] | {"entity_ids": [f"https://{name}.example.org"], "single_sign_on": True}
    for name in ("intranet", "mail")
}


@dataclass(frozen=True, slots=True)
class Connection:
    port: int
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    cookies: dict[str, str]

    async def ask(self, path: str, form: Mapping[str, str] | None = None) -> str:
        """Get a page, or post a form. Returns the response with its head."""
        body = urlencode(form or {})
        head = f"{'POST' if form else 'GET'} {path} HTTP/1.1\r\nHost: localhost:{self.port}\r\nUser-Agent: bench\r\n"
        head += "Accept: text/html,*/*;q=0.8\r\n"
        if self.cookies:
            head += f"Cookie: {'; '.join(f'{name}={value}' for name, value in self.cookies.items())}\r\n"
        if form:
            head += "Sec-Fetch-Site: same-origin\r\nContent-Type: application/x-www-form-urlencoded\r\n"
            head += f"Content-Length: {len(body)}\r\n"
        self.writer.write(f"{head}\r\n{body}".encode())
        answer = await self.reader.readuntil(b"\r\n\r\n")
        length = CONTENT_LENGTH.search(answer)
        assert length is not None, f"a response has no length: {answer.splitlines()[0].decode()}"
        fields, body = answer.decode(), (await self.reader.readexactly(int(length[1]))).decode()
        for name, value, attributes in re.findall(r"(?im)^set-cookie: *([^=]+)=([^;]*)(.*)", fields):
            self.cookies[name] = value
            if "max-age=0" in attributes.lower():
                del self.cookies[name]
        if own_page := re.search(r"(?im)^location: *(/\S*)", fields):
            return await self.ask(own_page[1])
        return fields + body


def _found(pattern: str, response: str, after: str) -> str:
    if found := re.search(pattern, response):
        return found[1]
    shown = re.findall(r'(?:<h1[^>]*>|id="problem"[^>]*>|error=|"error": ?")([^<&"\r]*)', response)
    raise AssertionError(f"after {after}: {response.splitlines()[0]} {shown}")


class Browsers:
    """`secret` is that of the OpenID Connect application."""

    def __init__(self, people: IdleUsers, port: int, secret: str) -> None:
        self._people, self._port, self._secret = people, port, secret
        self._addresses = cycle(f"127.1.{high}.{low}" for high in range(8) for low in range(1, 251))

    async def by_saml(self, _caller: int, application: str = "gate", cookies: dict[str, str] | None = None) -> None:
        """`cookies` gets those of the browser. If it has some already, their session must be enough."""
        (issuer,) = (APPLICATIONS | WITH_SESSIONS)[application]["entity_ids"]
        request = documents.request(issuer=issuer, ID=f"_{secrets.token_hex(16)}")
        path = names.urls_of("", application).sign_in_url
        query = {"SAMLRequest": documents.encoded(documents.deflated(request))}
        if cookies:
            async with self._connected(next(self._addresses), cookies) as browser:
                page = await browser.ask(f"{path}?{urlencode(query)}")
        else:
            page = await self._sign_in(path, query, cookies)
        response = base64.b64decode(_found(r'name="SAMLResponse" value="([^"]+)"', page, "the code"))
        assert b"status:Success" in response, "the SAML response is a refusal"

    async def by_oidc(self, _caller: int) -> None:
        client = {"client_id": "wiki", "redirect_uri": BACK}
        question = {"response_type": "code", "scope": "openid profile email", "nonce": secrets.token_hex(16)}
        question |= {"code_challenge": challenge(), "code_challenge_method": "S256"}
        code = unquote(_found(r"[?&]code=([^&\s]+)", await self._sign_in(AUTHORIZE, client | question), "the code"))
        grant = {"grant_type": "authorization_code", "code": code, "code_verifier": VERIFIER}
        async with self._connected(LOOPBACK) as application:
            tokens = await application.ask(TOKEN, client | grant | {"client_secret": self._secret})
        _found('("id_token")', tokens, "the token request")

    async def _sign_in(self, path: str, query: Mapping[str, str], cookies: dict[str, str] | None = None) -> str:
        """Returns the response to the code."""
        with self._people.one() as person:
            async with self._connected(next(self._addresses), cookies) as browser:
                page = await browser.ask(f"{path}?{urlencode(query)}")
                first = _found(r'name="first" value="([^"]+)"', page, "the request")
                action = _found(r'<form method="post" action="([^"?]+)', page, "the request")
                page = await browser.ask(action, {"first": first, "user": person.user_id, "password": PASSWORD})
                sealed = _found(r'name="page" value="([^"]+)"', page, "the password")
                return await browser.ask(action, {"page": sealed, "code": person.next_code()})

    @asynccontextmanager
    async def _connected(self, source: str, cookies: dict[str, str] | None = None) -> AsyncIterator[Connection]:
        async with asyncio.timeout(ANSWER_S):
            reader, writer = await asyncio.open_connection(
                LOOPBACK, self._port, ssl=ANY_CERTIFICATE, server_hostname="localhost", local_addr=(source, 0)
            )
            with closing(writer):
                yield Connection(self._port, reader, writer, {} if cookies is None else cookies)
