"""The upstream RADIUS servers that check passwords and store accounting records."""

import asyncio
import io
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path

from cluster.node.logs import make_logger
from frontends.errors import NoDecision
from frontends.radius import packets
from frontends.radius.accounting import Accounting
from frontends.radius.errors import Discarded
from frontends.radius.first_factor import Authenticated
from frontends.radius.running import first_factors_of
from frontends.radius.typed import Typed
from tests.outside.adapter import TIMEOUT_S, Client, Connection, reported
from tests.support.radius.asking import SECRET, access_request, accounting_request
from tests.support.radius.freeradius import PASSWORD, FreeRadius
from tests.support.radius.in_process import client, configured


@asynccontextmanager
async def asking(table: str, ports: list[int], directory: Path) -> AsyncIterator[Client]:
    servers = [f"127.0.0.1:{port}" for port in ports]
    options = f'[{table}]\nservers = {servers}\nsecret = "file:secret"\ntimeout_s = {TIMEOUT_S}\n'
    configuration, lines = configured(directory, client() + options), io.StringIO()
    log = make_logger(lines, "warning")
    first_factors, accounting = first_factors_of(configuration, log), Accounting(configuration, log)

    async def request() -> bool:
        with suppress(NoDecision, Discarded):
            if table == "accounting":
                record = packets.read(accounting_request().RequestPacket(), SECRET.encode())
                return bool(await accounting.answer(record, configuration.clients[0]))
            sign_in = packets.read(access_request("alice", PASSWORD).RequestPacket(), SECRET.encode())
            return isinstance(
                await first_factors["radius"].check("alice", Typed(PASSWORD.encode()), sign_in), Authenticated
            )
        return False

    kind = "radius" if table == "upstream" else table
    yield Client(request, lambda: reported(kind, ports[0]) if servers[0] in lines.getvalue() else "")


@asynccontextmanager
async def working(port_of: Callable[[FreeRadius], int], directory: Path) -> AsyncIterator[int]:
    free = await asyncio.to_thread(FreeRadius, directory, [1])
    try:
        yield port_of(free)
    finally:
        free.close()


CONNECTIONS = [
    Connection(f"radius-{table}", partial(asking, table), partial(working, port_of), "udp", (b"\x02\x00\x00\x30",))
    for table, port_of in (("upstream", lambda free: free.passwords), ("accounting", lambda free: free.accounting))
]
