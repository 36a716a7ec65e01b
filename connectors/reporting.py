"""Reports this program's failed outside servers to the nodes, so that `watchword status` and the console show them.

The reports are sent by a background task, which no request waits for. A front end adds its load. An idle program
without failures sends nothing.
"""

import asyncio
import re
import secrets
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final, NoReturn

from connectors.outgoing import reported_failures
from watchword.client import Client
from watchword.v1.cluster_pb2 import FailedServer, FrontEndLoad

CHECK_S: Final = 1.0
REPEAT_S: Final = 30.0  # nodes forget a report after 90 s
SERVERS_MAX: Final = 32  # these limits are those of ReportFailedServers
TEXT_BYTES_MAX: Final = 300
_USER_INFO: Final = re.compile(r"(?<=//).*@")  # a configured URL may contain a password


@asynccontextmanager
async def reporting(client: Client, load: Callable[[], FrontEndLoad] = FrontEndLoad) -> AsyncIterator[None]:
    """Keep the nodes informed while the block runs."""
    task = asyncio.create_task(_keep_reporting(client, load))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


def current_report() -> list[FailedServer]:
    """Build the report of all failures that this process knows of."""
    return [
        FailedServer(kind=kind, server=_printable(_USER_INFO.sub("", server)), problem=_printable(problem))
        for (kind, server), problem in sorted(reported_failures().items())[:SERVERS_MAX]
    ]


async def _keep_reporting(client: Client, load: Callable[[], FrontEndLoad]) -> NoReturn:
    loop, reporter = asyncio.get_running_loop(), secrets.token_hex(8)
    sent: tuple[list[FailedServer], list[str]] = [], []
    peaks: dict[str, float] = {}  # since the last report
    repeat_at = 0.0
    while True:
        await asyncio.sleep(CHECK_S)
        servers, now = current_report(), load()
        overloaded = [*map(_printable, now.overloaded[:SERVERS_MAX])]
        peaks = {table: max(ratio, peaks.get(table, 0.0)) for table, ratio in now.used_ratios.items()}
        is_due = (servers or overloaded or any(peaks.values())) and loop.time() >= repeat_at
        if (servers, overloaded) != sent or is_due:
            sent, repeat_at = (servers, overloaded), loop.time() + REPEAT_S
            report, peaks = FrontEndLoad(overloaded=overloaded, used_ratios=peaks), {}
            await client.report_failed_servers(reporter, servers, report)


def _printable(text: str) -> str:
    return "".join(each if " " <= each <= "~" else "?" for each in text[:TEXT_BYTES_MAX])
