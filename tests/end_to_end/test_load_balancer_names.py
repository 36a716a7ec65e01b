"""A load balancer's address in front of all nodes. `--host` puts it into their certificates."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from tests.end_to_end.machines import Machines
from tests.support.end_to_end.running import code, enrol
from watchword.client import Client
from watchword.errors import NoConnection

pytestmark = pytest.mark.timeout(240)
SHARED = "127.0.0.100"


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[Machines]:
    machines = Machines(tmp_path)
    try:
        yield machines
    finally:
        machines.close()


@asynccontextmanager
async def balancer(address: str, target: tuple[str, int]) -> AsyncIterator[str]:
    """A TCP proxy in front of one node."""

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while data := await reader.read(65_536):
                writer.write(data)
                await writer.drain()
        except ConnectionError:
            pass
        finally:
            writer.close()

    async def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        to_reader, to_writer = await asyncio.open_connection(*target)
        await asyncio.gather(copy(reader, to_writer), copy(to_reader, writer))

    server = await asyncio.start_server(accept, address, 0)
    try:
        yield f"{address}:{server.sockets[0].getsockname()[1]}"
    finally:
        server.close()


@pytest.mark.long
async def test_front_ends_know_one_address_only(machines: Machines) -> None:
    start = ["--dir", str(machines.node(1)), "--address", machines.address(1), "--name", "machine-1"]
    await asyncio.to_thread(machines.answer, "init", *start, "--host", SHARED, "--host", "vpn.example")
    await asyncio.to_thread(machines.serve, 1)
    for number, options in ((2, ("--host", SHARED)), (3, ())):
        await asyncio.to_thread(machines.join, number, *options)
        await asyncio.to_thread(machines.serve, number)
        await asyncio.to_thread(machines.until_voting)
    await machines.until_serving()
    async with machines.client() as client:
        await enrol(client, "alice")
    for counter, number in enumerate((1, 2)):
        async with (
            balancer(SHARED, (f"127.0.0.{number}", machines.port)) as address,
            Client(machines.profile().at(address)) as client,
        ):
            assert (await client.verify("alice", code(counter))).accepted
    async with (
        balancer(SHARED, ("127.0.0.3", machines.port)) as address,
        Client(machines.profile().at(address), timeout_s=3.0) as client,
    ):
        with pytest.raises(NoConnection, match="did not issue, or not for this address"):
            await client.verify("alice", code(2))
