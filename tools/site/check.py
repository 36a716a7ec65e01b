"""Asks the machines to try their outside connections, and collects the results."""

import asyncio
import time
from typing import Final

from tools.cluster.services_view import is_silent
from watchword.internal_client import InternalClient
from watchword.v1.site_pb2 import ConnectionReport, Machine

POLL_S: Final = 0.3
WAIT_S: Final = 100.0
FIELDS: Final = ("program", "kind", "server", "state", "detail")


async def check_connections(client: InternalClient) -> list[dict[str, str]]:
    """One row for each machine and connection."""
    asked_ms = await client.request_site_check()
    deadline = time.monotonic() + WAIT_S
    while True:
        machines = [each for each in (await client.list_machines()).machines if each.services]
        waiting = any(each.report.checked_ms < asked_ms and not is_silent(each) for each in machines)
        if not waiting or time.monotonic() > deadline:
            return [row for each in machines for row in rows_of(each, asked_ms)]
        await asyncio.sleep(POLL_S)


def rows_of(machine: Machine, asked_ms: int) -> list[dict[str, str]]:
    """Results of an earlier check are never shown, and a machine that can't give all results has failed."""
    report = machine.report
    if report.checked_ms < asked_ms:
        found = []
        problem = "it is offline" if is_silent(machine) else "it has not answered in time"
    else:
        found = sorted(report.connections, key=lambda each: (each.program, each.kind, each.server))
        problem = report.problem and f"the latest change has failed, and was not checked: {report.problem}"
    if problem:
        found.append(ConnectionReport(program="agent", kind="all", state="failed", detail=problem))
    return [{"machine": machine.name} | {field: getattr(each, field) for field in FIELDS} for each in found]
