"""A browser without scripts, and readers for its pages."""

import asyncio
import html
import re
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field

import httpx

from tests.support.web.in_process import BASE, OWN, Web

MARKUP = '"><script>alert(1)</script><b>&'


@dataclass
class Visitor:
    """A browser that keeps its cookies and follows redirects."""

    site: Web
    cookies: httpx.Cookies = field(default_factory=httpx.Cookies)
    language: str = "en"
    agent: str = "Firefox"

    def _send(self, method: str, path: str, data: Mapping[str, str] | None = None) -> httpx.Response:
        async def send() -> httpx.Response:
            transport = httpx.ASGITransport(self.site.client.app, client=("192.0.2.1", 1))
            headers = {**OWN, "accept-language": self.language, "user-agent": self.agent}
            async with httpx.AsyncClient(
                transport=transport, base_url=BASE, cookies=self.cookies, headers=headers, follow_redirects=True
            ) as client:
                answer = await client.request(method, path, data=data)
                self.cookies = client.cookies
                return answer

        return asyncio.run(send())

    def get(self, path: str) -> httpx.Response:
        return self._send("GET", path)

    def post(self, path: str, **fields: str) -> httpx.Response:
        return self._send("POST", path, {"attempt": secrets.token_hex(4), **fields})


def title(answer: httpx.Response) -> str:
    found = re.search(r"<h1[^>]*>(.*?)</h1>", answer.text)
    assert found is not None, answer.text
    return html.unescape(found[1])


def alert(answer: httpx.Response) -> str:
    found = re.search(r'role="(?:alert|status)"[^>]*>(.*?)</p>', answer.text)
    return html.unescape(found[1]) if found else ""
