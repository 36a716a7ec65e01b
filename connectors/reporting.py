"""Reports this program's failed outside servers to the nodes, so that `watchword status` and the console show them.

The reports are sent by a background task, which no request waits for. A front end adds its load. An idle program
without failures sends nothing.
"""

import asyncio
import re
import secrets
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Final, NoReturn

from connectors.outgoing import reported_failures, servers_down
from watchword.client import Client
from watchword.v1.cluster_pb2 import FailedServer, FrontEndLoad

DIRECTORY: Final = "ldap"  # the kind of the servers at which front ends check passwords
CHECK_S: Final = 1.0
WITHDRAW_S: Final = 1.0
REPEAT_S: Final = 30.0  # nodes forget a report after 90 s
SERVERS_MAX: Final = 32  # these limits are those of ReportFailedServers
TEXT_BYTES_MAX: Final = 300
_USER_INFO: Final = re.compile(r"(?<=//).*@")  # a configured URL may contain a password


@asynccontextmanager
async def report_in_background(client: Client, load: Callable[[], FrontEndLoad] = FrontEndLoad) -> AsyncIterator[None]:
    """Keep the nodes informed while the block runs."""
    reporter = secrets.token_hex(8)
    task = asyncio.create_task(_keep_reporting(client, reporter, load))
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])
        if servers_down(DIRECTORY):  # the outage must not outlast a restart with the correct password
            with suppress(TimeoutError):
                await asyncio.wait_for(client.report_failed_servers(reporter, ()), WITHDRAW_S)


def current_report() -> list[FailedServer]:
    """Build the report of all failures that this process knows of."""
    down = servers_down(DIRECTORY)
    return [
        FailedServer(
            kind=kind,
            server=_printable(_USER_INFO.sub("", server)),
            problem=_printable(problem),
            outage=kind == DIRECTORY and server in down,
        )
        for (kind, server), problem in sorted(reported_failures().items())[:SERVERS_MAX]
    ]


async def _keep_reporting(client: Client, reporter: str, load: Callable[[], FrontEndLoad]) -> NoReturn:
    loop = asyncio.get_running_loop()
    sent: tuple[list[FailedServer], list[str]] = [], []
    peaks: dict[str, float] = {}  # since the last report
    repeat_at = 0.0
    while True:
        await asyncio.sleep(CHECK_S)
        servers = current_report()
        now = load()
        overloaded = [*map(_printable, now.overloaded[:SERVERS_MAX])]
        peaks = {table: max(ratio, peaks.get(table, 0.0)) for table, ratio in now.used_ratios.items()}
        is_due = (servers or overloaded or any(peaks.values())) and loop.time() >= repeat_at
        if (servers, overloaded) != sent or is_due:
            sent = (servers, overloaded)
            repeat_at = loop.time() + REPEAT_S
            report = FrontEndLoad(overloaded=overloaded, used_ratios=peaks)
            peaks = {}
            await client.report_failed_servers(reporter, servers, report)


def _printable(text: str) -> str:
    return "".join(each if " " <= each <= "~" else "?" for each in text[:TEXT_BYTES_MAX])
