"""The examples at three real nodes, directly and through HAProxy, while the leader fails and after a restore."""

import asyncio
import json
import shutil
import signal
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import psutil
import pytest

from tests.examples.programs import ACCEPTED, EXAMPLES, REJECTED, Terminal, hedged_example, run, running
from tests.examples.shop import ADD_SHOP, APP_SETTINGS, add_phone, approve
from tests.support.end_to_end.running import BETWEEN_S, COMMAND, WAIT_S, Cluster, code, enrol
from watchword.client import Client
from watchword.profile import load_profile
from watchword.v1 import authentication_pb2, challenges_pb2

pytestmark = pytest.mark.timeout(600)
USERS = ("anna", "ben", "carl")
long = pytest.mark.long


def watchword(cluster: Cluster, *words: str | Path) -> None:
    run(*COMMAND, *words, cwd=cluster.directory.parent, WATCHWORD_PROFILE=str(cluster.directory / "client.toml"))


def add_shop(cluster: Cluster) -> Path:
    watchword(cluster, *ADD_SHOP, "--out", "shop")
    return cluster.directory.parent / "shop/shop.pem"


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
    """Each user signs in again and again. Every code must be accepted, and then rejected at another program."""

    def __init__(self) -> None:
        self.counters = dict.fromkeys(USERS, 0)

    async def _sign_in(self, user: str, own: Terminal, other: Terminal, over: asyncio.Event) -> None:
        while not over.is_set():
            passcode = code(self.counters[user])
            assert await own.with_code(user, passcode) == ACCEPTED
            assert await other.with_code(user, passcode) == REJECTED
            self.counters[user] += 1
            await asyncio.sleep(BETWEEN_S)

    async def goes_on(self) -> None:
        aims = {user: counter + 4 for user, counter in self.counters.items()}
        async with asyncio.timeout(WAIT_S):
            while any(self.counters[user] < aim for user, aim in aims.items()):  # noqa: ASYNC110 - of several tasks
                await asyncio.sleep(0.02)

    @asynccontextmanager
    async def of(self, example: list[str], certificate: Path, endpoints: Sequence[str]) -> AsyncIterator[None]:
        """Two programs for each user. They begin at different nodes, so some are at the leader."""
        over, terminals = asyncio.Event(), []
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as group:
            for number in range(2 * len(USERS)):
                first = number % len(endpoints)
                program = running(example, certificate, *endpoints[first:], *endpoints[:first])
                terminals.append(await stack.enter_async_context(program))
            for user, own, other in zip(USERS, terminals[::2], terminals[1::2], strict=True):
                group.create_task(self._sign_in(user, own, other, over))
            await self.goes_on()
            yield
            await self.goes_on()
            over.set()


@long
async def test_no_sign_in_is_lost_and_no_code_is_accepted_twice_when_the_leader_fails(example, route) -> None:
    cluster, endpoints = route
    certificate, load = add_shop(cluster), Load()
    watchword(cluster, "client", "add", "relay", "--role", "relay", "--out", "relay")
    relays = load_profile(cluster.directory.parent / "relay/client.toml")
    async with cluster.client(timeout_s=30) as operator, Client(relays, timeout_s=30) as relay:
        await asyncio.gather(*(enrol(operator, user) for user in USERS))
        await operator.set_settings(APP_SETTINGS)
        phone = await add_phone(operator, relay, "dora")
        for fault in ("killed", "frozen"):
            reachable = await asyncio.to_thread(endpoints)
            async with load.of(example, certificate, reachable):
                leader = await cluster.leader()
                leader_first = sorted(reachable, key=lambda each: each != cluster.profile.endpoints[leader - 1])
                async with running(example, certificate, *leader_first) as waiting:
                    shown = await waiting.begin("dora")
                    async with failed(cluster, leader, fault):
                        await load.goes_on()
                        await approve(phone, relay, shown)
                        assert await waiting.next() == ACCEPTED


@long
async def test_hedging_replaces_the_failover_code(start: Callable[..., Cluster], tmp_path: Path) -> None:
    hedged = hedged_example(tmp_path / "hedged")
    cluster, load = start(), Load()
    async with cluster.client(timeout_s=30) as operator:
        await asyncio.gather(*(enrol(operator, user) for user in USERS))
    async with load.of(hedged, add_shop(cluster), cluster.profile.endpoints):
        for fault in ("killed", "frozen"):
            async with failed(cluster, await cluster.leader(), fault):
                await load.goes_on()


def test_only_calls_with_a_request_id_are_hedged() -> None:
    (config,) = json.loads((EXAMPLES / "hedging.json").read_text())["methodConfig"]
    services = {**authentication_pb2.DESCRIPTOR.services_by_name, **challenges_pb2.DESCRIPTOR.services_by_name}
    assert config["name"]
    for name in config["name"]:
        method = services[name["service"].removeprefix("watchword.v1.")].methods_by_name[name["method"]]
        assert "request_id" in method.input_type.fields_by_name


@long
async def test_nodes_from_before_a_restore_are_refused(example, route, start, tmp_path: Path) -> None:
    cluster, endpoints = route
    certificate = add_shop(cluster)
    async with cluster.client(timeout_s=30) as operator:
        await enrol(operator, "anna")
    watchword(cluster, "backup", "create", tmp_path / "backup")
    assert cluster.stop() == 0
    before = shutil.copytree(cluster.directory, tmp_path / "before", ignore=shutil.ignore_patterns("*.sock"))
    for number in (1, 2, 3):
        shutil.rmtree(cluster.node(number))
    watchword(cluster, "restore", tmp_path / "backup", "--dir", cluster.node(1))
    cluster = start()
    async with running(example, certificate, cluster.profile.endpoints[0]) as terminal:
        assert await terminal.with_code("anna", code(0)) == REJECTED, "the code may have been used since the backup"
    assert cluster.stop() == 0

    shutil.rmtree(cluster.directory)
    before.rename(cluster.directory)
    cluster = start()
    await cluster.until_serving(1, 2, 3)
    reachable = await asyncio.to_thread(endpoints)
    async with running(example, certificate, *reachable) as terminal:
        said = await terminal.with_code("anna", code(0))
    assert said.startswith("Failed: ")
    certificate.with_name("client.incarnation").unlink()
    async with running(example, certificate, *reachable) as terminal:
        assert await terminal.with_code("anna", code(0)) == ACCEPTED, "only the incarnation has kept this code out"
