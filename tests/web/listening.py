"""Options, a request and an application for tests of the web server's connections."""

from contextlib import suppress
from ipaddress import ip_address

from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse
from starlette.types import Receive, Scope, Send

from frontends.addresses import Address

HERE = Address(ip_address("127.0.0.1"), 0)
GET = b"GET / HTTP/1.1\r\nhost: a\r\n"


async def echo(scope: Scope, receive: Receive, send: Send) -> None:
    request = Request(scope, receive)
    with suppress(ClientDisconnect):
        body = await request.body()
        await PlainTextResponse(f"<{' '.join(request.headers)}: {len(body)}>")(scope, receive, send)
