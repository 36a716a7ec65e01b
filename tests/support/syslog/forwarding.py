"""The syslog connector's connection to a server, with a node that has a fixed list of events."""

import asyncio
import time
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import Any

import structlog

from connectors.outgoing import Failover
from connectors.syslog.checkpoint import CheckpointWriter
from connectors.syslog.configuration import load_configuration
from connectors.syslog.running import Forwarding
from watchword.errors import Unavailable
from watchword.event_follower import EventPosition
from watchword.v1.events_pb2 import AuditEvent, ReadEventsRequest, ReadEventsResponse

START = EventPosition(time.time_ns() // 1_000_000)


class Node:
    def __init__(self, count: int) -> None:
        self._events = [AuditEvent(at_ms=START.at_ms, index=1 + each, kind="verify") for each in range(count)]

    async def read_events(self, request: ReadEventsRequest) -> AsyncGenerator[ReadEventsResponse]:
        yield ReadEventsResponse(events=self._events[-request.limit :])
        if request.follow:
            await asyncio.Event().wait()


def forwarding_to(directory: Path, port: int, options: str = "timeout_s = 1", events: int = 2) -> Forwarding:
    file = directory / "syslog.toml"
    file.write_text(f'profile = "client.toml"\nserver = "127.0.0.1:{port}"\n{options}')
    node: Any = Node(events)
    configuration = load_configuration(file)
    checkpoint = CheckpointWriter(configuration.checkpoint, START)
    server = Failover([f"127.0.0.1:{port}"], "syslog")
    return Forwarding(node, configuration, structlog.get_logger(), START, checkpoint, server)


async def problem_of(forwarding: Forwarding) -> str:
    """Run until the connection fails, and return what the log would say."""
    try:
        await forwarding.run()
    except (Unavailable, OSError) as error:
        return forwarding.record_failure(error)
