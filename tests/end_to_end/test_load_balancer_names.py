"""A load balancer's address in front of all nodes. The site file or `--host` puts it into their certificates."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from cluster.node.certificates.x509 import hosts_of, site_names_of
from tests.end_to_end.machines import Machines
from tests.support.end_to_end.running import code, enrol, wait_for
from tools.site import changes
from watchword.errors import NoConnection
from watchword.internal_client import InternalClient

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


def names_of(machines: Machines, number: int) -> tuple[list[str], list[str]]:
    certificate = (machines.node(number) / "node.pem").read_bytes()
    return hosts_of(certificate), site_names_of(certificate)


async def give_names(machines: Machines, *names: str) -> None:
    """Change the site file, and wait for the certificates of the running nodes."""
    async with machines.client() as client:
        await changes.activate(client, f"nodes.certificate_names = {[*names]}", (await client.get_site()).revision)
    await asyncio.to_thread(
        wait_for, lambda: all(names_of(machines, each)[1] == [*names] for each in machines.running), "the names", 60
    )


async def accepts_shared(machines: Machines, number: int) -> bool:
    """Whether a client that knows only the load balancer gets an answer from this node."""
    async with (
        balancer(SHARED, (f"127.0.0.{number}", machines.port)) as address,
        InternalClient(machines.profile().at(address), timeout_s=10.0) as client,
    ):
        return not isinstance((await client.get_statuses())[address], NoConnection)


async def until_shared(machines: Machines, number: int, *, is_accepted: bool) -> None:
    async with asyncio.timeout(60):
        while await accepts_shared(machines, number) != is_accepted:  # noqa: ASYNC110 - of another process
            await asyncio.sleep(0.1)


async def test_running_and_joining_nodes_get_a_name_and_lose_it_while_users_sign_in(machines: Machines) -> None:
    await asyncio.to_thread(machines.init)
    await machines.until_serving()
    over, accepted = asyncio.Event(), []

    async def sign_in(client: InternalClient) -> None:
        while not over.is_set():
            accepted.append((await client.verify("alice", code(len(accepted)))).accepted)
            await asyncio.sleep(0.02)

    async with machines.client() as client, asyncio.TaskGroup() as group:
        await enrol(client, "alice")
        group.create_task(sign_in(client))
        assert not await accepts_shared(machines, 1)
        await give_names(machines, SHARED)
        await until_shared(machines, 1, is_accepted=True)
        await asyncio.to_thread(machines.join, 2, "--host", "own.example")
        assert names_of(machines, 2) == (["127.0.0.2", "own.example"], [SHARED]), "before the node's first start"
        await asyncio.to_thread(machines.serve, 2)
        await machines.until_serving()
        assert await accepts_shared(machines, 2)
        await give_names(machines)
        for number in (1, 2):
            await until_shared(machines, number, is_accepted=False)
        over.set()
    assert names_of(machines, 2) == (["127.0.0.2", "own.example"], [])
    assert (len(accepted) > 10, all(accepted)) == (True, True)
    assert machines.processes[2].output.count("certificate_names_changed") == 1, "an old state took the name away"


@pytest.mark.long
async def test_names_survive_a_failover_and_a_rejoin_and_can_still_be_removed(machines: Machines) -> None:
    await asyncio.to_thread(machines.init)
    await asyncio.to_thread(machines.join, 2, "--host", "own.example")
    await asyncio.to_thread(machines.serve, 2)
    await asyncio.to_thread(machines.until_voting)
    names = sorted([SHARED, *(f"lb-{number}.example.org" for number in range(15))])  # more than --host allows
    await give_names(machines, *names)
    for number in (1, 2):
        machines.kill(number)
    await asyncio.to_thread(machines.answer, "failover", "--dir", str(machines.node(1)), "--yes")
    assert names_of(machines, 1) == (["127.0.0.1"], names)
    await asyncio.to_thread(machines.serve, 1)
    await machines.until_serving()
    await asyncio.to_thread(machines.answer, "rejoin", "--dir", str(machines.node(2)), "--yes")
    assert names_of(machines, 2) == (["127.0.0.2", "own.example"], names)
    await asyncio.to_thread(machines.serve, 2)
    await give_names(machines)
    assert [names_of(machines, each)[0] for each in (1, 2)] == [["127.0.0.1"], ["127.0.0.2", "own.example"]]


@pytest.mark.long
@pytest.mark.timed
async def test_front_ends_know_one_address_only(machines: Machines) -> None:
    start = ["--dir", str(machines.node(1)), "--address", machines.address(1), "--name", "machine-1"]
    await asyncio.to_thread(
        machines.answer, "init", *start, *machines.kek_options(1), "--host", SHARED, "--host", "vpn.example"
    )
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
            InternalClient(machines.profile().at(address)) as client,
        ):
            assert (await client.verify("alice", code(counter))).accepted
    async with (
        balancer(SHARED, ("127.0.0.3", machines.port)) as address,
        InternalClient(machines.profile().at(address), timeout_s=3.0) as client,
    ):
        with pytest.raises(NoConnection, match="did not issue, or not for this address"):
            await client.verify("alice", code(2))
