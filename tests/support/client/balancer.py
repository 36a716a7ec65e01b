"""A TCP load balancer without health checks, which counts its connections."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass

from tests.support.client.fake_cluster import FakeNode


@dataclass
class Balancer:
    endpoint: str = ""
    opened: int = 0
    open: int = 0
    delay_s: float = 0.0  # of what the nodes send


async def _copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter, delay: Callable[[], float] = float) -> None:
    """As on a long link, data is delayed from its own arrival, and doesn't also wait for the delay of earlier data."""
    loop = asyncio.get_running_loop()
    in_transit = asyncio.Queue[tuple[float, bytes]]()

    async def receive() -> None:
        with suppress(OSError):
            while data := await source.read(65536):
                in_transit.put_nowait((loop.time() + delay(), data))
        in_transit.put_nowait((0.0, b""))

    async def deliver() -> None:
        while True:
            due_s, data = await in_transit.get()
            if not data or sink.is_closing():
                return
            await asyncio.sleep(due_s - loop.time())
            sink.write(data)

    with closing(sink):
        await asyncio.gather(receive(), deliver())


@asynccontextmanager
async def balancing(nodes: Sequence[FakeNode]) -> AsyncIterator[Balancer]:
    """Each connection goes to the next node, beginning with the first."""
    balancer, tasks = Balancer(), []

    async def forward(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        node = nodes[balancer.opened % len(nodes)]
        balancer.opened += 1
        balancer.open += 1
        with closing(writer):
            from_node, to_node = await asyncio.open_connection(*node.endpoint.split(":"))
            await asyncio.gather(_copy(reader, to_node), _copy(from_node, writer, lambda: balancer.delay_s))
        balancer.open -= 1

    server = await asyncio.start_server(lambda *ends: tasks.append(asyncio.create_task(forward(*ends))), "127.0.0.1")
    balancer.endpoint = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
    try:
        yield balancer
    finally:
        server.close()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
