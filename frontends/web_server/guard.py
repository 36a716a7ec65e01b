"""Middleware for all requests: finds the user's IP address, enforces limits and origins, sets headers, and logs.

The log has neither paths nor queries, because some of them contain secrets.
"""

import asyncio
import re
import time
from collections.abc import Callable, Iterable, Sequence
from ipaddress import IPv6Address, ip_address
from urllib.parse import quote

from starlette.datastructures import Headers, MutableHeaders
from starlette.requests import cookie_parser
from starlette.responses import JSONResponse, RedirectResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send
from structlog.typing import FilteringBoundLogger

from frontends.addresses import Host, Network
from frontends.web import languages
from frontends.web.languages import said
from frontends.web.limits import RateLimit
from frontends.web.pages import POLICY, PageRenderer
from frontends.web.site import IS_OWN_ADDRESS, WebService

BODY_BYTES_MAX = 64 << 10
UPLOAD_BYTES_MAX = 1 << 20
BODY_S_MAX = 10.0
GETS_PER_POST = 10  # a page also loads styles, scripts and images
WARNING_PAUSE_S = 60.0
PORT = re.compile(r":[0-9]{1,5}\Z")
FORWARDED_PROTOCOL = re.compile(r'(?:\A|;)\s*proto="?(\w+)', re.IGNORECASE)  # RFC 7239
UNLOGGED = frozenset({"health", "static"})  # load balancers ask twice a second
PROXY_HEADERS = ("forwarded", "via", "x-real-ip", "x-forwarded-host", "x-forwarded-proto", "x-ms-proxy")
PLAIN_HTTP = "plain_http"
MESSAGES = {  # for programs
    "other_network": "the caller's IP address is not in the option `networks`",
    "unlisted_proxy": "a proxy has forwarded the request that is not in `proxies`, or that sends no X-Forwarded-For",
    PLAIN_HTTP: "the proxy reports that this request came by plain HTTP; use https://, and replace any key that it had",
}
HEADERS = {
    "content-security-policy": POLICY,
    "cache-control": "no-store",
    "permissions-policy": "camera=(), geolocation=(), microphone=()",
    "referrer-policy": "strict-origin",  # other sites may see the origin, but never a URL with a secret
    "strict-transport-security": "max-age=31536000",
    "x-content-type-options": "nosniff",
    "x-frame-options": "DENY",
}


class Refused(Exception):
    """A request that reaches no page. `status`, `title` and `text` are for the response, `reason` is for the log."""

    def __init__(self, status: int, reason: str, title: str, text: str) -> None:
        self.status = status
        self.reason = reason
        self.title = title
        self.text = text
        super().__init__(reason)


class Guard:
    """The ASGI middleware."""

    def __init__(
        self,
        app: ASGIApp,
        *,
        base: str,
        services: Sequence[WebService],
        pages: PageRenderer,
        proxies: Iterable[Network],
        posts_per_second: int,
        log: FilteringBoundLogger,
        is_behind_proxy: bool = False,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._app = app
        self._base = base
        self._other_sites = tuple(path for service in services for path in service.from_other_sites)
        self._programs = tuple(path for service in services for path in service.from_programs)
        self._without_cookies = tuple(path for service in services for path in service.without_cookies)
        self._refusals = [(each.from_programs, each.refusal) for each in services if each.refusal is not None]
        self._routes = [(route.path_regex, service) for service in services for route in service.routes]
        self._is_behind_proxy = is_behind_proxy
        self._uploads = frozenset(path for service in services for path in service.uploads)
        self._pages = pages
        self._proxies = tuple(proxies)
        self._posts = RateLimit(posts_per_second)
        self._gets = RateLimit(posts_per_second * GETS_PER_POST)
        self._warned_s = float("-inf")
        self._log = log
        self._monotonic = monotonic

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        started = self._monotonic()
        status = 0
        is_complete = False

        async def send_with_headers(message: Message) -> None:
            nonlocal status, is_complete
            if message["type"] == "http.response.start":
                status = message["status"]
                headers = MutableHeaders(scope=message)
                for name, value in HEADERS.items():
                    headers.setdefault(name, value)
            is_complete = message["type"] == "http.response.body" and not message.get("more_body")
            await send(message)

        try:
            await self._serve(scope, receive, send_with_headers)
        except Exception:  # a defect in a page: the log gets its type and place, not its message
            self._log.exception("page_failed", page=_page_of(scope))
            if not is_complete:
                raise  # close the connection, or the browser would treat the partial response as complete
        page = _page_of(scope)
        elapsed_ms = round((self._monotonic() - started) * 1000)
        if page not in UNLOGGED or status >= 400:
            self._log.info("page_sent", page=page, status=status, elapsed_ms=elapsed_ms)

    async def _serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        headers = Headers(scope=scope)
        cookies = cookie_parser(headers.get("cookie", ""))
        languages.choose(cookies.get(languages.COOKIE, ""), headers.get("accept-language", ""))
        peer = self._peer_of(scope, headers)
        host, is_proxy = self._sender(peer, headers)
        scope["client"] = ("" if host is None else str(host), 0)
        scope[IS_OWN_ADDRESS] = not is_proxy
        if self._is_behind_proxy:
            scope["scheme"] = "https"
        try:
            self._check_encryption(scope, peer, headers)
            self._check_network(scope, host, is_proxy=is_proxy)
            if scope["method"] in {"GET", "HEAD"}:
                self._check_rate(scope, self._gets, "too_many_gets")
            else:
                self._check_rate(scope, self._posts, "too_many_posts")
                self._check_sender(scope, headers)
                bytes_max = UPLOAD_BYTES_MAX if scope["path"] in self._uploads else BODY_BYTES_MAX
                receive = _replay_body(await _body(receive, headers, bytes_max), receive)
        except Refused as why:
            name = service.name if (service := self._service_of(scope)) else ""
            self._log.warning("page_refused", why=why.reason, service=name, address=scope["client"][0])
            await self._refusal(scope, why)(scope, receive, send)
            return
        await self._app(scope, receive, send)

    def _sender(self, peer: Host | None, headers: Headers) -> tuple[Host | None, bool]:
        """Return the user's IP address, and whether it seems to be that of a proxy which hides the user.

        It is the last address that a trusted proxy saw, since any client can send `X-Forwarded-For`.
        """
        seen = _list_values(headers, "x-forwarded-for")
        host = peer
        seen = seen[:-1] if self._is_behind_proxy else seen
        has_proxy_header = not self._is_listed(host) and any(name in headers for name in PROXY_HEADERS)
        while seen and self._is_listed(host):
            proxy = host
            host = _host_of(seen.pop())
            if host is None and self._monotonic() - self._warned_s >= WARNING_PAUSE_S:
                self._warned_s = self._monotonic()
                self._log.warning("forwarded_for_unreadable", proxy=str(proxy))
        return host, has_proxy_header or bool(seen) or self._is_listed(host)

    def _peer_of(self, scope: Scope, headers: Headers) -> Host | None:
        """The IP address that has connected to this machine. Our own HAProxy adds it to X-Forwarded-For."""
        if self._is_behind_proxy:
            return _host_of("".join(_list_values(headers, "x-forwarded-for")[-1:]))
        client = scope.get("client")
        return _host_of(client[0]) if client else None

    def _is_listed(self, host: Host | None) -> bool:
        return host is not None and any(host in network for network in self._proxies)

    def _service_of(self, scope: Scope) -> WebService | None:
        return next((service for pattern, service in self._routes if pattern.match(scope["path"])), None)

    def _check_encryption(self, scope: Scope, peer: Host | None, headers: Headers) -> None:
        """A proxy may take plain HTTP, and forward it with TLS. Only a health check holds no secret."""
        if self._is_listed(peer) and _is_marked_as_plain(headers) and scope["path"] != "/health":
            if _browser_uses_https(scope):
                text = said("A proxy reports that this connection isn’t encrypted. Contact your helpdesk.")
            else:
                text = said("This connection isn’t encrypted. Use an address that begins with https://.")
            raise Refused(403, PLAIN_HTTP, said("Request blocked"), text)

    def _check_network(self, scope: Scope, host: Host | None, *, is_proxy: bool) -> None:
        """A proxy in a private network would otherwise let the whole internet in."""
        service = self._service_of(scope)
        if service is None or service.networks is None:
            return
        if is_proxy or host is None or not any(host in network for network in service.networks):
            text = said("This page is only available from certain networks. Connect to your organization’s network.")
            raise Refused(403, "unlisted_proxy" if is_proxy else "other_network", said("Access denied"), text)

    def _check_rate(self, scope: Scope, limit: RateLimit, reason: str) -> None:
        if scope["path"] == "/health" or scope["path"].startswith(self._programs):
            return
        if not limit.allows(scope["client"][0], self._monotonic()):
            text = said("Too many requests came from your network. Wait a moment, and try again.")
            raise Refused(429, reason, said("Too many requests"), text)

    def _check_sender(self, scope: Scope, headers: Headers) -> None:
        if not scope["path"].startswith(self._programs + self._other_sites) and not self._is_own(scope, headers):
            text = said("This request came from another site. Go back and try again.")
            raise Refused(403, "from_another_site", said("Request blocked"), text)

    def _is_own(self, scope: Scope, headers: Headers) -> bool:
        """Whether one of our own pages sent the post.

        Browsers since 2023 send Sec-Fetch-Site, and most older ones Origin. Internet Explorer and EdgeHTML, which
        Windows uses for its sign-in windows, send at most Referer.
        """
        own = {self._base, f"https://{headers.get('host', '')}"}
        if site := headers.get("sec-fetch-site"):
            return site == "same-origin"
        if "origin" in headers:
            return headers["origin"] in own
        if referer := headers.get("referer"):
            return referer.startswith(tuple(f"{origin}/" for origin in own))
        return bool(scope["path"].startswith(self._without_cookies))

    def _refusal(self, scope: Scope, why: Refused) -> Response:
        for paths, refusal in self._refusals:
            if scope["path"].startswith(paths):
                return refusal(why.status, why.reason, MESSAGES.get(why.reason) or why.reason.replace("_", " "))
        if scope["path"].startswith(self._programs):
            return JSONResponse({"error": why.reason}, why.status)
        if why.reason == PLAIN_HTTP and scope["method"] in {"GET", "HEAD"} and not _browser_uses_https(scope):
            url = f"{self._base}/{quote(scope['path'].removeprefix('/'))}?{scope['query_string'].decode('latin-1')}"
            return RedirectResponse(url.removesuffix("?"), 307)
        return self._pages.problem(why.status, why.title, why.text)


def _list_values(headers: Headers, name: str) -> list[str]:
    """The values of a header to which each proxy may append one."""
    return [value.strip() for line in headers.getlist(name) for value in line.split(",")]


def _is_marked_as_plain(headers: Headers) -> bool:
    """Whether the first proxy says that the user's own connection had no TLS."""
    protocols = _list_values(headers, "x-forwarded-proto")[:1]
    for element in _list_values(headers, "forwarded")[:1]:
        protocols += FORWARDED_PROTOCOL.findall(element)
    return "http" in map(str.lower, protocols)


def _browser_uses_https(scope: Scope) -> bool:
    """Whether the request has a header that browsers send only over HTTPS.

    If a proxy marks it as plain all the same, TLS ends before that proxy, and a redirect would be repeated forever.
    """
    return "sec-fetch-mode" in Headers(scope=scope)


def _host_of(text: str) -> Host | None:
    """Parse an IP address, or return None. Azure Application Gateway and IIS append the client's port."""
    for candidate in (text, PORT.sub("", text)):
        try:
            host = ip_address(candidate.removeprefix("[").removesuffix("]"))
        except ValueError:
            continue
        return host.ipv4_mapped or host if isinstance(host, IPv6Address) else host
    return None


def _page_of(scope: Scope) -> str:
    """The name of the function that made the page; empty if there is none."""
    return getattr(scope.get("endpoint"), "__name__", "")


async def _body(receive: Receive, headers: Headers, bytes_max: int) -> bytes:
    """Read the whole body. Raises Refused if it is too large or too slow."""
    too_large = Refused(413, "body_too_large", said("Request too large"), said("The form contains too much data."))
    if bytes_max == UPLOAD_BYTES_MAX:
        text = said("Nothing was saved. Go back, and choose a smaller file.")
        too_large = Refused(413, "body_too_large", said("The file is too large"), text)
    declared = headers.get("content-length", "0")
    if not declared.isdecimal() or int(declared[:12]) > bytes_max:
        raise too_large
    parts = []
    size = 0
    try:
        async with asyncio.timeout(BODY_S_MAX):
            while True:
                received = await receive()
                if received["type"] != "http.request":
                    raise Refused(
                        400, "gone", said("Incomplete request"), said("The connection was interrupted. Try again.")
                    )
                parts.append(received.get("body", b""))
                size += len(parts[-1])
                if size > bytes_max:
                    raise too_large
                if not received.get("more_body"):
                    return b"".join(parts)
    except TimeoutError:
        text = said("Check your connection and try again.")
        raise Refused(408, "body_too_slow", said("Request timed out"), text) from None


def _replay_body(body: bytes, receive: Receive) -> Receive:
    """Replay the body that was read to the application, then pass on later messages."""
    given = False

    async def receive_again() -> Message:
        nonlocal given
        if given:
            return await receive()
        given = True
        return {"type": "http.request", "body": body, "more_body": False}

    return receive_again
