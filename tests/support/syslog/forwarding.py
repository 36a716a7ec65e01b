"""The syslog connector's connection to a server, with a node that has a fixed list of events."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any

import structlog

from connectors.outgoing import Failover
from connectors.syslog.configuration import load_configuration
from connectors.syslog.running import Forwarding
from connectors.syslog.trail import Place
from watchword.errors import Unavailable
from watchword.v1.events_pb2 import AuditEvent, ReadEventsRequest, ReadEventsResponse

START = Place(time.time_ns() // 1_000_000)


class Node:
    def __init__(self, count: int) -> None:
        self._events = [AuditEvent(at_ms=START.at_ms, index=1 + each, kind="verify") for each in range(count)]

    async def read_events(self, request: ReadEventsRequest) -> AsyncGenerator[ReadEventsResponse, None]:
        if request.follow:
            yield ReadEventsResponse(events=self._events)
            await asyncio.Event().wait()


def forwarding_to(directory: Path, port: int, options: str = "timeout_s = 1", events: int = 2) -> Forwarding:
    file = directory / "syslog.toml"
    file.write_text(f'profile = "client.toml"\nserver = "127.0.0.1:{port}"\n{options}')
    node: Any = Node(events)
    return Forwarding(
        node, load_configuration(file), structlog.get_logger(), START, Failover([f"127.0.0.1:{port}"], "syslog")
    )


async def problem_of(forwarding: Forwarding) -> str:
    """Run until the connection fails, and return what the log would say."""
    try:
        await forwarding.run()
    except (Unavailable, OSError) as error:
        return forwarding.record_failure(error)
