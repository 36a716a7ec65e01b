"""The mail connector's requests for OAuth access tokens."""

import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from connectors.mail.access_tokens import AccessTokens
from connectors.mail.errors import MailServerUnavailable
from connectors.outgoing import HttpClientSettings
from tests.outside.adapter import TIMEOUT_S, Client, Connection


@asynccontextmanager
async def client(ports: list[int], _directory: Path) -> AsyncIterator[Client]:
    access = HttpClientSettings("none", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), TIMEOUT_S)
    tokens = AccessTokens(f"http://127.0.0.1:{ports[0]}/token", lambda _now_s: {"client_id": "a"}, access)
    problem = ""

    async def request() -> bool:
        nonlocal problem
        try:
            return bool(await tokens.current())
        except MailServerUnavailable as error:
            problem = error.message
            return False

    yield Client(request, lambda: problem)


CONNECTIONS = [Connection("oauth", client, dialog=(b"", b'HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{"access_'))]
