"""Serves the demo over HTTP on loopback, and refuses requests that another site has caused."""

import asyncio
from urllib.parse import urlsplit

import uvicorn
from starlette.applications import Starlette
from starlette.datastructures import Headers, MutableHeaders
from starlette.responses import PlainTextResponse, RedirectResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from demo.telephones.handset import Handset
from demo.tour.application import SAMPLES
from demo.tour.routes import Demo, DemoPages
from frontends.web_server.running import Server
from watchword.internal_client import InternalClient

BODY_BYTES_MAX = 4096


async def serve(demo: Demo, client: InternalClient, handset: Handset) -> None:
    """Run until canceled."""
    pages = DemoPages(demo, client, handset)
    address = urlsplit(demo.url)
    app = add_request_guard(Starlette(routes=pages.routes()), demo.url, demo.web.url)
    settings = uvicorn.Config(app, str(address.hostname), address.port or 0, log_config=None, lifespan="off", ws="none")
    await asyncio.gather(Server(settings).serve(), pages.watch(), pages.follow_progress(), pages.run_program())


def add_request_guard(app: ASGIApp, url: str, web_url: str) -> ASGIApp:
    """Wrap an application. The check of Host prevents DNS rebinding, and that of Origin forged forms."""
    added = {
        "content-security-policy": (
            f"default-src 'self'; connect-src 'self' {web_url}; form-action 'self' {web_url}; "
            "base-uri 'none'; frame-ancestors 'none'"
        ),
        "cache-control": "no-store",
        "x-content-type-options": "nosniff",
    }

    def is_allowed(method: str, path: str, headers: Headers) -> bool:
        """Watchword itself posts the logouts, which are signed."""
        length = headers.get("content-length", "")
        is_small = length.isdecimal() and int(length[:9]) <= BODY_BYTES_MAX
        is_trusted = headers.get("origin") == url or path in {each.logout for each in SAMPLES}
        is_own = method in ("GET", "HEAD") or (is_trusted and is_small)
        return headers.get("host") == urlsplit(url).netloc and is_own

    async def guard(scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                for name, value in added.items():
                    MutableHeaders(scope=message).setdefault(name, value)
            await send(message)

        refusal = PlainTextResponse(f"The demo answers only its own page. Open {url}/\n", 403)
        chosen = app if is_allowed(scope["method"], scope["path"], Headers(scope=scope)) else refusal
        if scope["method"] == "GET" and Headers(scope=scope).get("host") == f"localhost:{urlsplit(url).port}":
            chosen = RedirectResponse(f"{url}/")  # the sample applications are registered with that URL
        await chosen(scope, receive, send_with_headers)

    return guard
