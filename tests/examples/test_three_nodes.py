"""The libraries at three real nodes, directly and through HAProxy, while the leader fails and after a restore."""

import asyncio
import json
import shutil
import signal
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from pathlib import Path

import psutil
import pytest

from tests.examples.programs import ACCEPTED, EXAMPLES, hedged_example, running
from tests.examples.shop import ADD_SHOP, APP_SETTINGS, add_phone, approve
from tests.support.client.libraries import Failed, Opened, pointed, run
from tests.support.end_to_end.running import BETWEEN_S, COMMAND, WAIT_S, Cluster, code, enrol
from watchword.internal_client import InternalClient
from watchword.problems import id_of
from watchword.profile import load_profile
from watchword.v1 import authentication_pb2, challenges_pb2
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, DECISION_REJECT
from watchword.v1.events_pb2 import ReadEventsRequest

pytestmark = pytest.mark.timeout(600)
CALLERS = 32  # of each of three clients
USERS = [f"user-{number}" for number in range(3 * CALLERS)]
long = pytest.mark.long


def watchword(cluster: Cluster, *words: str | Path) -> None:
    run(*COMMAND, *words, cwd=cluster.directory.parent, WATCHWORD_PROFILE=str(cluster.directory / "client.toml"))


def add_shop(cluster: Cluster) -> Path:
    watchword(cluster, *ADD_SHOP, "--out", "shop")
    return cluster.directory.parent / "shop"


@pytest.fixture(params=["directly", "haproxy"])
def route(request: pytest.FixtureRequest, start: Callable[..., Cluster]) -> tuple[Cluster, Callable[[], Sequence[str]]]:
    """The cluster, and a function that returns the endpoints for a program once they reach all three nodes."""
    if request.param == "directly":
        cluster = start()
        return cluster, lambda: cluster.profile.endpoints
    cluster, haproxy = request.getfixturevalue("proxy")

    def endpoints() -> Sequence[str]:
        haproxy.until(node_1="UP", node_2="UP", node_3="UP")
        return [f"127.0.0.1:{haproxy.port}"]

    return cluster, endpoints


@asynccontextmanager
async def failed(cluster: Cluster, number: int, fault: str) -> AsyncIterator[None]:
    if fault == "killed":
        await asyncio.to_thread(cluster.kill, number)
        yield
        cluster.restart(number)
    else:
        process = psutil.Process(int((cluster.node(number) / "pid").read_text()))
        process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            process.send_signal(signal.SIGCONT)
    await cluster.until_serving(1, 2, 3)


class Load:
    """Each user signs in again and again, and every code must be accepted."""

    def __init__(self, users: Sequence[str]) -> None:
        self.counters = dict.fromkeys(users, 0)

    async def _sign_in(self, user: str, sign_in, over: asyncio.Event) -> None:
        while not over.is_set():
            assert await sign_in(user, code(self.counters[user])) in {True, ACCEPTED}
            self.counters[user] += 1
            await asyncio.sleep(BETWEEN_S)

    async def goes_on(self) -> None:
        aims = {user: counter + 4 for user, counter in self.counters.items()}
        async with asyncio.timeout(WAIT_S):
            while any(self.counters[user] < aim for user, aim in aims.items()):  # noqa: ASYNC110 - of several tasks
                await asyncio.sleep(0.02)

    @asynccontextmanager
    async def of(self, sign_in) -> AsyncIterator[None]:
        over = asyncio.Event()
        async with asyncio.TaskGroup() as group:
            for user in self.counters:
                group.create_task(self._sign_in(user, sign_in, over))
            await self.goes_on()
            yield
            await self.goes_on()
            over.set()

    async def counted_once(self, operator: InternalClient) -> None:
        """The audit trail has one event for each sign-in, and a used code is rejected."""
        for user, counter in self.counters.items():
            assert not (await operator.verify(user, code(counter - 1))).accepted
            request, decisions = ReadEventsRequest(user_id=user, kinds=["verify"], limit=10_000, follow=True), []
            async with asyncio.timeout(WAIT_S), aclosing(operator.read_events(request)) as responses:
                while DECISION_REJECT not in decisions:
                    decisions += [each.decision for each in (await anext(responses)).events]
            assert decisions == [DECISION_ACCEPT] * counter + [DECISION_REJECT]


async def approved(client: Opened, challenge) -> bool:
    while challenge["decision"] == "PENDING":
        challenge = await client.call("Await", challengeId=challenge["challengeid"])
    return challenge["accepted"] is True


@long
@pytest.mark.timed
async def test_no_sign_in_fails_or_counts_twice_when_the_leader_fails(library, route) -> None:
    cluster, endpoints = route
    shop, load = add_shop(cluster), Load(USERS)
    watchword(cluster, "client", "add", "relay", "--role", "relay", "--out", "relay")
    relays = load_profile(cluster.directory.parent / "relay/client.toml")
    async with cluster.client(timeout_s=30) as operator, InternalClient(relays, timeout_s=30) as relay:
        await asyncio.gather(*(enrol(operator, user) for user in USERS))
        await operator.set_settings(APP_SETTINGS)
        phone = await add_phone(operator, relay, "dora")
        for fault in ("killed", "frozen"):
            reachable, clients = await asyncio.to_thread(endpoints), []
            async with AsyncExitStack() as stack:
                for first in range(3):  # each begins at another node, so one is at the leader
                    pointed(shop, *reachable[first:], *reachable[:first])
                    clients.append(await stack.enter_async_context(library.opened(shop)))
                    begun = await clients[-1].call("Begin", user="dora", session=f"{fault:16}", showsNumber=True)
                waiting = asyncio.gather(*(approved(each, begun) for each in clients))
                own = dict(zip(USERS, clients * CALLERS, strict=True))
                async with load.of(lambda user, typed, own=own: own[user].sign_in(user, typed)):
                    await stack.enter_async_context(failed(cluster, await cluster.leader(), fault))
                    await load.goes_on()
                    await approve(phone, relay, f"Approve the request in your app. Enter the number {begun['number']}.")
                    assert all(await waiting)
        await load.counted_once(operator)


@long
@pytest.mark.timed
async def test_hedging_replaces_the_failover_code(start: Callable[..., Cluster], tmp_path: Path) -> None:
    hedged = hedged_example(tmp_path / "hedged")
    cluster, load = start(), Load(["anna"])
    async with cluster.client(timeout_s=30) as operator:
        await enrol(operator, "anna")
        async with running(hedged, add_shop(cluster)) as terminal, load.of(terminal.with_code):
            for fault in ("killed", "frozen"):
                async with failed(cluster, await cluster.leader(), fault):
                    await load.goes_on()
        await load.counted_once(operator)


def test_only_calls_with_a_request_id_are_hedged() -> None:
    (config,) = json.loads((EXAMPLES / "hedging.json").read_text())["methodConfig"]
    services = {**authentication_pb2.DESCRIPTOR.services_by_name, **challenges_pb2.DESCRIPTOR.services_by_name}
    assert config["name"]
    for name in config["name"]:
        method = services[name["service"].removeprefix("watchword.v1.")].methods_by_name[name["method"]]
        assert "request_id" in method.input_type.fields_by_name


@long
async def test_nodes_from_before_a_restore_are_refused(library, route, start, tmp_path: Path) -> None:
    cluster, endpoints = route
    shop = add_shop(cluster)
    async with cluster.client(timeout_s=30) as operator:
        await enrol(operator, "anna")
    watchword(cluster, "backup", "create", tmp_path / "backup")
    assert cluster.stop() == 0
    before = shutil.copytree(cluster.directory, tmp_path / "before", ignore=shutil.ignore_patterns("*.sock"))
    for number in (1, 2, 3):
        shutil.rmtree(cluster.node(number))
    watchword(cluster, "restore", tmp_path / "backup", "--dir", cluster.node(1))
    cluster = start()
    async with library.opened(shop) as client:
        assert not await client.sign_in("anna", code(0)), "the code may have been used since the backup"
    assert cluster.stop() == 0

    shutil.rmtree(cluster.directory)
    before.rename(cluster.directory)
    cluster = start()
    await cluster.until_serving(1, 2, 3)
    async with library.opened(pointed(shop, *await asyncio.to_thread(endpoints))) as client:
        with pytest.raises(Failed, match="OLDER_INCARNATION"):
            await client.sign_in("anna", code(0))
    async with cluster.client(timeout_s=30) as operator:
        assert "client_refuses_nodes:shop" in map(id_of, await operator.list_problems())
    (shop / "client.incarnation").unlink()
    async with library.opened(shop) as client:
        assert await client.sign_in("anna", code(0)), "only the incarnation has kept this code out"
