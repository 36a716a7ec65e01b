"""More sign-ins than a node can answer: it refuses some of them, answers the others, and recovers."""

import asyncio
import ssl
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

import pytest

from bench.http2 import Connection, connect
from bench.overload import OK, REFUSED
from cluster.services.core.admission import SIGN_IN
from tests.support.end_to_end.running import Cluster, code, enrol
from watchword.v1.authentication_pb2 import VerifyRequest

pytestmark = pytest.mark.timeout(240)
TURN_S = 0.005
TURNS_OF_A_RATE = 10
UNDER_WAY_MAX = 512  # half of a connection's limit, since gRPC also counts some calls that have ended
CONNECTIONS = 4  # together they have more calls than a node keeps waiting, however fast it answers
REFUSED_MIN, ACCEPTED_MIN = 256, 64  # during the flood
RESET_AT_ONCE = 200
OTHERS = 5
TIMEOUT_S = 30


async def test_a_node_refuses_a_part_of_a_flood_and_recovers(start: Callable[..., Cluster]) -> None:
    """The client library has its answer during the flood too: it repeats a call that was refused."""
    cluster = start("--nodes", "1")
    async with cluster.client(timeout_s=TIMEOUT_S) as client, asyncio.timeout(120):
        await enrol(client, "alice")
        async with AsyncExitStack() as stack:
            flood = [await stack.enter_async_context(_connected(cluster)) for _ in range(CONNECTIONS)]
            meanwhile = asyncio.create_task(client.verify("alice", code(0)))
            ends = await _flood(flood, meanwhile)
        assert ends.keys() <= {OK, *REFUSED}
        assert (await meanwhile).accepted
        assert (await client.verify("alice", code(1))).accepted
    assert "call_failed" not in cluster.log(1)
    assert cluster.stop() == 0


async def test_a_client_that_begins_calls_and_resets_them_does_not_block_others(start: Callable[..., Cluster]) -> None:
    cluster = start("--nodes", "1")
    async with cluster.client(timeout_s=TIMEOUT_S) as client, asyncio.timeout(120), _connected(cluster) as attacker:
        attack = asyncio.create_task(_reset(attacker))
        for _ in range(OTHERS):
            assert not (await client.verify("nobody", "123456")).accepted
        assert not attack.done()
        attack.cancel()
    assert cluster.stop() == 0


async def _reset(connection: Connection) -> None:
    while not connection.lost:
        connection.begin_and_reset(RESET_AT_ONCE)
        await asyncio.sleep(TURN_S if connection.unsent else 0)


@asynccontextmanager
async def _connected(cluster: Cluster) -> AsyncIterator[Connection]:
    profile = cluster.profile
    context = ssl.create_default_context(cafile=profile.ca_file)
    context.load_cert_chain(profile.certificate_file, profile.key_file)
    connection = await connect(profile.endpoints[0], context, SIGN_IN, TIMEOUT_S)
    try:
        yield connection
    finally:
        await connection.close()


def _request(number: int) -> VerifyRequest:
    return VerifyRequest(request_id=f"{number}", user_id="nobody", passcode="123456")


async def _flood(connections: list[Connection], meanwhile: asyncio.Task[object]) -> Counter[str]:
    """Raise the rate until the node refuses calls, and keep it until enough calls have ended in each way."""
    ends, turn, begun, one_ended = Counter[str](), 0, 0, asyncio.Event()
    under_way = Counter[int]()

    def ended(place: int, status: str, _answer: bytes) -> None:
        under_way[place] -= 1
        ends[status] += 1
        one_ended.set()

    while (
        (refused := sum(ends[each] for each in REFUSED)) < REFUSED_MIN
        or ends[OK] < ACCEPTED_MIN
        or not meanwhile.done()
    ):
        turn += not refused
        for place, connection in enumerate(connections):
            calls = min(1 + turn // TURNS_OF_A_RATE, UNDER_WAY_MAX - under_way[place])
            requests = [_request(number).SerializeToString() for number in range(begun, begun + calls)]
            connection.begin([(request, partial(ended, place)) for request in requests])
            under_way[place] += calls
            begun += calls
        await asyncio.sleep(TURN_S)
    while ends.total() < begun:
        one_ended.clear()
        await one_ended.wait()
    return ends
