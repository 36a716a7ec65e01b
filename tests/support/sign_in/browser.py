"""A browser behind a load balancer. It keeps cookies, follows our redirects, and sends only what a page offers."""

from collections.abc import Collection
from typing import Any

import httpx
from lxml import html

from cluster.state.site.declarations import ROUTES
from tests.support.end_to_end.running import WAIT_S
from tests.support.sign_in.company import Company
from tests.support.web.browsers import ACCEPT
from tests.support.web.in_process import BASE, OTHER_SITE, OWN

_SERVICE_AT = {path.lstrip("/"): service for service, path in ROUTES.items()}
EXPECTED_ERRORS: Collection[int] = ()  # any other server error fails the test


class _Balancer(httpx.AsyncBaseTransport):
    def __init__(self, company: Company) -> None:
        self._company, self._port = company, 0

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        async def forward(port: int) -> httpx.Response:
            self._port = port
            url = request.url.copy_with(scheme="http", host="127.0.0.1", port=port)
            sent = httpx.Request(
                request.method, url, headers=request.headers, content=body, extensions=request.extensions
            )
            answer = await self._company.http.handle_async_request(sent)
            await answer.aread()
            assert answer.status_code in {*range(500), *EXPECTED_ERRORS}, f"{request.url.path}: {answer.text}"
            return answer

        body, service = await request.aread(), _SERVICE_AT.get(request.url.path.split("/")[1], "portal")
        if "view" in request.url.params:  # it follows on the same connection
            return await forward(self._port)
        is_our_form = request.method == "POST" and request.headers.get("sec-fetch-site") == "same-origin"
        return await self._company.send(service, forward, may_repeat=is_our_form)


def http_client(company: Company, address: str = "") -> httpx.AsyncClient:
    headers = ACCEPT | ({"x-forwarded-for": address} if address else {})
    return httpx.AsyncClient(
        transport=_Balancer(company), base_url=BASE, headers=headers, timeout=WAIT_S, trust_env=False
    )


class Tab:
    """`url` is the page's, or the application's if a redirect or a link has left our site."""

    def __init__(self, company: Company, address: str) -> None:
        self._client = http_client(company, address)
        self.cookies = self._client.cookies

    async def open(self, url: Any, method: str = "GET", headers: dict[str, str] = OWN, **more: Any) -> None:
        answer = await self._client.request(method, url, headers=headers, **more)
        self.url, self._page = answer.url, html.fromstring(answer.text or "<p></p>")
        if answer.is_redirect:
            self.url = answer.url.join(answer.headers["location"])
            if self.url.host == answer.url.host:
                await self.open(self.url, headers=headers)
        elif link := self.text("//a[@data-follow]/@href"):  # it opens a desktop or mobile app
            self.url = httpx.URL(link)

    async def post_from_another_site(self, url: str, fields: dict[str, str]) -> None:
        """Such a post carries no SameSite=Lax cookie. A page of ours that posts itself follows, as with scripts."""
        kept = httpx.Cookies(self.cookies)
        self.cookies.clear()
        await self.open(url, "POST", OTHER_SITE, data=fields)
        for each in kept.jar:
            if each.name not in self.cookies:
                self.cookies.jar.set_cookie(each)
        if self.has(onward := "//form[@data-submit][starts-with(@action, '/')]//button"):
            await self.press(onward)

    def has(self, path: str) -> bool:
        return bool(self._page.xpath(path))

    def text(self, path: str) -> str:
        return self._page.xpath(f"normalize-space({path})")

    def asks(self, name: str) -> bool:
        return self.has(f"//input[@name='{name}'][not(@readonly)]")

    def value(self, name: str) -> str:
        return self.text(f"//input[@name='{name}']/@value")

    async def press(self, button: str, **typed: str) -> None:
        """Fill in the form of the button at this XPath, and send it."""
        assert self.has(button), f"{self.url} has no {button}: {self.text('//main')}"
        pressed = self._page.xpath(button)[0]
        (form,) = pressed.xpath("ancestor::form | //form[@id=$id]", id=pressed.get("form", ""))
        assert typed.keys() <= {*form.inputs.keys()}
        own = {pressed.get("name"): pressed.get("value", "")} if pressed.get("name") else {}
        fields = {each.name: each.value or "" for each in form.inputs} | typed | own
        await self.open(self.url.join(form.get("action", "")), "POST", data=fields)

    async def enter(self, **typed: str) -> None:
        await self.press(f"//form[.//input[@name='{[*typed][-1]}']]//button", **typed)

    async def passkey_options(self) -> str:
        """What the page's script fetches."""
        return (await self._client.get(self.text("//form[@data-passkey]/@action"), headers=OWN)).text
