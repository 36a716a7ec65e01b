"""No outside server can stall us. Each outgoing connection has an adapter in tests/outside, and meets each fault."""

import asyncio
from importlib import import_module
from pathlib import Path

import pytest

from tests.outside.adapter import TIMEOUT_S, Client, Connection
from tests.support.peers import FAULTS, Fault, faulty_peer

ADAPTERS = sorted(path.stem for path in (Path(__file__).parent.parent / "outside").glob("*.py"))
CONNECTIONS: list[Connection] = [
    connection
    for name in ADAPTERS
    if name != "adapter"
    for connection in import_module(f"tests.outside.{name}").CONNECTIONS
]
PATIENCE_S = 25.0  # far above any client's timeouts and retries, and below the defaults of libraries and the kernel
TICK_S = 0.01


def name_of(connection: Connection) -> str:
    return connection.name


async def request_beside_other_work(client: Client, fault: Fault) -> bool:
    """Make a request. Fails if it doesn't end, or if it waits for a timeout without letting other tasks run."""
    loop = asyncio.get_running_loop()
    started, ticks = loop.time(), 0
    request = asyncio.ensure_future(client.request())
    try:
        while not request.done() and loop.time() < started + PATIENCE_S:
            await asyncio.wait([request], timeout=TICK_S)
            ticks += 1
        assert loop.time() < started + PATIENCE_S, "the request did not end after its timeout"
    finally:
        request.cancel()
        await asyncio.wait([request])
    if fault in {"drops", "silent"} and loop.time() - started >= TIMEOUT_S:
        assert ticks >= 5, "the request blocked the event loop"
    return request.result()


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("connection", CONNECTIONS, ids=name_of)
async def test_a_failure_is_reported(connection: Connection, fault: Fault, tmp_path: Path) -> None:
    with faulty_peer(fault, connection.transport, connection.dialog) as peer:
        async with connection.client([peer.port], tmp_path) as client:
            assert not await request_beside_other_work(client, fault), "the failure was reported as success"
            assert client.status(), "the status doesn't say what is wrong"


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("connection", [each for each in CONNECTIONS if each.working], ids=name_of)
async def test_the_next_server_takes_over(connection: Connection, fault: Fault, tmp_path: Path) -> None:
    assert connection.working is not None
    with faulty_peer(fault, connection.transport, connection.dialog) as peer:
        async with connection.working(tmp_path) as port, connection.client([peer.port, port], tmp_path) as client:
            assert await request_beside_other_work(client, fault), "the second server was not used"
            assert client.status(), "the status doesn't name the failed server"
            contacts = peer.contacts
            assert await client.request()
            assert peer.contacts == contacts, "the failed server was asked first again"
