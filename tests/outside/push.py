"""The push connector's requests to a push service."""

import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from unittest.mock import patch

from connectors.outgoing import HttpClientSettings
from connectors.push.keys import PushKey
from connectors.push.messages import Fate, Messages
from connectors.push.options import Options
from tests.outside.adapter import TIMEOUT_S, Client, Connection
from tests.support.push.push_service import CONTACT, Phone


@asynccontextmanager
async def client(ports: list[int], _directory: Path) -> AsyncIterator[Client]:
    access = HttpClientSettings("none", ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), TIMEOUT_S)
    messages = Messages(Options(profile="", contact=CONTACT), access)

    async def request() -> bool:
        to = Phone().address(f"https://127.0.0.1:{ports[0]}/to/one")
        return await messages.send(PushKey.new(), to, 60) is not Fate.FAILED

    with patch("connectors.push.messages.PAUSES_S", (0.0,)):
        yield Client(request, lambda: "".join(route.error for route in messages.routes()))
    await messages.close()


CONNECTIONS = [Connection("web push", client, dialog=(b"", b"\x16\x03\x03\x00\x7a\x02"))]
