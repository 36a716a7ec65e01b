"""HAProxy in front of three nodes, as in docs/haproxy.cfg: nodes fail and stop, and no sign-in does."""

import asyncio
import os
import signal
import time

import pytest

from tests.support.end_to_end.running import BETWEEN_S, Cluster, code, enrol
from tests.support.haproxy import Proxy, proxy
from watchword.internal_client import InternalClient

__all__ = ["proxy"]  # fixtures
pytestmark = pytest.mark.timeout(300)
TIMEOUT_S = 10.0
USERS = 12


class Load:
    """Users who sign in again and again until `over` is set."""

    def __init__(self) -> None:
        self.accepted = 0
        self.slowest_s = 0.0
        self.over = False

    async def sign_in(self, client: InternalClient, user: str) -> None:
        counter = 0
        while not self.over:
            before = time.monotonic()
            answer = await client.verify(user, code(counter))  # an error ends the test
            self.slowest_s = max(self.slowest_s, time.monotonic() - before)
            assert answer.accepted, f"{user}, {counter}: a retry is the same attempt, and no code comes twice"
            self.accepted += 1
            counter += 1
            await asyncio.sleep(BETWEEN_S)

    async def goes_on(self, sign_ins: int = 10 * USERS) -> None:
        aim = self.accepted + sign_ins
        async with asyncio.timeout(60):
            while self.accepted < aim:  # noqa: ASYNC110 - of several tasks
                await asyncio.sleep(0.01)


@pytest.mark.long
@pytest.mark.timed
async def test_nodes_die_and_drain_behind_it_and_no_sign_in_fails(proxy: tuple[Cluster, Proxy]) -> None:
    cluster, haproxy = proxy
    profile = cluster.profile.at(f"127.0.0.1:{haproxy.port}")
    clients = [InternalClient(profile, timeout_s=TIMEOUT_S) for _ in range(6)]
    load = Load()
    users = [f"user-{number}" for number in range(USERS)]
    try:
        await asyncio.gather(*(enrol(clients[0], user) for user in users))

        async def disturb() -> None:
            try:
                await load.goes_on()
                killed = await cluster.leader()
                await asyncio.to_thread(cluster.kill, killed)
                await asyncio.to_thread(haproxy.until, **{f"node_{killed}": "DOWN"})
                await load.goes_on()
                cluster.restart(killed)
                await cluster.until_serving(1, 2, 3)
                await asyncio.to_thread(haproxy.until, node_1="UP", node_2="UP", node_3="UP")
                await load.goes_on()
                drained = next(number for number in (1, 2, 3) if number != killed)
                os.kill(int((cluster.node(drained) / "pid").read_text()), signal.SIGTERM)
                await asyncio.to_thread(cluster.up.says, f"node-{drained} ended with exit code 0")
                await asyncio.to_thread(haproxy.until, **{f"node_{drained}": "DOWN"})
                await load.goes_on()
            finally:
                load.over = True

        # The first failure ends all tasks.
        async with asyncio.TaskGroup() as group:
            group.create_task(disturb())
            for number, user in enumerate(users):
                group.create_task(load.sign_in(clients[number % len(clients)], user))
    finally:
        for client in clients:
            await client.close()
    assert load.slowest_s < TIMEOUT_S
    assert load.accepted > 4 * 10 * USERS
