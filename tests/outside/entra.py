"""The web program's fetch of Microsoft's keys, and the calls of `watchword web entra people` to Microsoft Graph."""

import io
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from cluster.node.logs import make_logger
from connectors.outgoing import HttpClientSettings, http_client
from frontends.entra.graph import Graph
from frontends.entra.hint_keys import MicrosoftKeys
from tests.outside.adapter import TIMEOUT_S, Client, Connection, reported
from watchword.errors import Unavailable

ACCESS = HttpClientSettings("none", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), TIMEOUT_S)


@asynccontextmanager
async def keys_client(ports: list[int], _directory: Path) -> AsyncIterator[Client]:
    keys = MicrosoftKeys(f"https://127.0.0.1:{ports[0]}/", make_logger(io.StringIO(), "info"), ACCESS)

    async def request() -> bool:
        return await keys.find("a key") is not None

    yield Client(request, lambda: keys.problem and reported("entra_keys", ports[0]))


@asynccontextmanager
async def graph_client(ports: list[int], _directory: Path) -> AsyncIterator[Client]:
    problem = ""

    async def renew() -> None:
        raise AssertionError("no peer asks for a token")

    async def request() -> bool:
        nonlocal problem
        try:
            await Graph(http, f"http://127.0.0.1:{ports[0]}/v1.0", renew).accounts()
        except Unavailable as error:
            problem = error.message
            return False
        return True

    async with http_client(ACCESS) as http:
        yield Client(request, lambda: problem)


CONNECTIONS = [
    Connection("entra-keys", keys_client, dialog=(b"", b"\x16\x03\x03\x00\x7a\x02")),  # the start of a TLS ServerHello
    Connection("graph", graph_client, dialog=(b"", b'HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{"value": [')),
]
