"""The RADIUS server and the plug-in service in the test's process, as clients of an `Organization`."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import httpx
from pyrad.packet import AuthPacket

from frontends.sign_in.cluster import WatchwordCluster
from tests.support.radius import freeradius
from tests.support.radius.asking import CHALLENGE, REPLY_MESSAGE, STATE, Gateway, access_request
from tests.support.radius.in_process import serving, written
from tests.support.web.in_process import BASE, web
from watchword.client import Client

CALLING_STATION_ID = 31
PLUGIN_SECRET = "0123456789abcdef" * 2


@asynccontextmanager
async def radius(cluster: Client, folder: Path, options: str) -> AsyncIterator[int]:
    """Yields the server's port."""
    async with cluster.stream() as stream, serving(folder, options, WatchwordCluster(cluster, stream)) as running:
        yield running.port


async def asked(port: int, user: str, typed: str, address: str = "", after: AuthPacket | None = None) -> AuthPacket:
    """The answer to a packet. `after` is the challenge that it answers."""
    assert after is None or after.code == CHALLENGE, message_of(after)
    packet = access_request(user, typed, state=None if after is None else after[STATE][0])
    if address:
        packet[CALLING_STATION_ID] = [address.encode()]
    with Gateway() as gateway:
        return await gateway.ask(packet, port)


def message_of(answer: AuthPacket) -> str:
    return b"".join(dict.get(answer, REPLY_MESSAGE, ())).decode()


class Plugin:
    """A plug-in with the name `adfs`. `options` are further lines of its table."""

    def __init__(self, cluster: Client, folder: Path, *options: str) -> None:
        written(folder / "plugin", PLUGIN_SECRET)
        table = '[[plugins.clients]]\nname = "adfs"\nsecret = "file:plugin"\nnetworks = ["127.0.0.1"]'
        self._app = web(folder, "\n".join((table, *options)), cluster).client.app

    async def check(self, user: str, typed: str = "", **fields: str) -> tuple[str, dict[str, Any]]:
        """ACCEPT, REJECT or CHALLENGE, and the details."""
        transport = httpx.ASGITransport(self._app, client=("127.0.0.1", 1))
        async with httpx.AsyncClient(transport=transport, base_url=BASE) as client:
            form = {"user": user, "pass": typed, **fields}
            answer = (await client.post(f"/v/{PLUGIN_SECRET}/validate/check", data=form)).json()
        return answer["result"]["authentication"], answer["detail"]


def table(name: str, server: freeradius.FreeRadius, *lines: str) -> str:
    return "\n".join((f"[{name}]", f'servers = ["127.0.0.1:{server.passwords}"]', 'secret = "file:secret"', *lines, ""))
