"""The syslog connector's connection to a SIEM."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from tests.outside.adapter import Client, Connection, reported
from tests.support.syslog.forwarding import START, forwarding_to, problem_of


@asynccontextmanager
async def client(ports: list[int], directory: Path) -> AsyncIterator[Client]:
    forwarding, problems = forwarding_to(directory, ports[0]), []

    async def request() -> bool:
        problems.append(await problem_of(forwarding))
        return forwarding.sent != START

    yield Client(request, lambda: problems[-1] and reported("syslog", ports[0]))


CONNECTIONS = [Connection("syslog", client, dialog=(b"", b"\x16\x03\x03\x00\x7a\x02"))]
