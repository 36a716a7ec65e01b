"""The three libraries behind the manual's nginx and HAProxy, while each node fails in each way."""

import asyncio
import re
import signal
import subprocess
from collections import Counter, deque
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import pytest

from tests.examples.shop import ADD_SHOP, APP_SETTINGS, add_phone, approve
from tests.support.client.libraries import pointed, run
from tests.support.command_lines import DOCS
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import COMMAND, code, enrol
from tests.support.faults.fleet import PROXY_HOST, Fleet
from tests.support.faults.network import programs
from tests.support.faults.proxy import Proxy
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

pytestmark = [pytest.mark.long, pytest.mark.timed, pytest.mark.timeout(1200)]
A_SECOND, USERS = 10, 200


@asynccontextmanager
async def nginx(fleet: Fleet):
    packages("nginx", "libnginx-mod-stream")
    text = re.sub(r"192\.0\.2\.1(\d)", lambda at: fleet.network.address(int(at[1])), (DOCS / "nginx.conf").read_text())
    file = fleet.directory / "nginx.conf"
    file.write_text(re.sub("/run|/var/log/nginx", str(fleet.directory), text))
    command = [*fleet.network.inside(PROXY_HOST), program("nginx", "nginx"), "-e", "stderr", "-g", "daemon off;"]
    process = await asyncio.create_subprocess_exec(*command, "-c", file, stdin=subprocess.DEVNULL)
    try:
        await fleet.until(file.with_suffix(".pid").exists, "nginx")
        yield
    finally:
        process.terminate()
        await process.wait()


@pytest.fixture
async def fleet(tmp_path: Path):
    programs()
    made = Fleet(tmp_path, 3)
    made.stepped_clock = 0  # none, since libfaketime makes a node slow
    async with made:
        run(*COMMAND, *ADD_SHOP, "--profile", "client.toml", cwd=tmp_path)
        yield made


def part(fleet: Fleet, number: int) -> None:
    for other in set(fleet.numbers) - {number}:
        fleet.network.cut_pair(number, other)


class Load:
    """The front end begins ten sign-ins a second, whether or not the earlier ones have ended."""

    def __init__(self, front_end, replaying: InternalClient, group: asyncio.TaskGroup) -> None:
        self._front_end, self._replaying, self._group = front_end, replaying, group
        self._idle, self._counters = deque(f"user-{number}" for number in range(USERS)), Counter()
        self._begun: list[asyncio.Task[None]] = []
        self.fault = "none"
        self.arriving = group.create_task(self._arrive())

    async def _arrive(self) -> None:
        now = asyncio.get_running_loop().time
        due = now()
        while True:
            self._begun.append(self._group.create_task(self._sign_in()))
            due += 1 / A_SECOND
            await asyncio.sleep(due - now())

    async def _sign_in(self) -> None:
        user = self._idle.popleft()
        passcode = code(self._counters[user])
        self._counters[user] += 1
        assert await self._front_end(user, passcode) is True, f"a sign-in was lost: {self.fault}"
        assert not (await self._replaying.verify(user, passcode)).accepted, f"a code worked twice: {self.fault}"
        self._idle.append(user)

    async def goes_on(self, seconds: float) -> None:
        """Wait for the end of all sign-ins that begin in this time."""
        await asyncio.sleep(seconds)
        await asyncio.wait(self._begun)


async def fail(fleet: Fleet, load: Load, fault: str, number: int) -> None:
    load.fault = f"node-{number} {fault}"
    if fault == "cut off":
        part(fleet, number)
        await load.goes_on(4)
        fleet.network.heal()
    elif fault == "frozen":
        fleet.signal(number, signal.SIGSTOP)
        await load.goes_on(4)
        fleet.signal(number, signal.SIGCONT)
    else:
        fleet.signal(number, signal.SIGKILL if fault == "killed" else signal.SIGTERM)
        await fleet.ended(number)
        if fault == "killed":
            await load.goes_on(2)
        fleet.start(number)
    await fleet.serving()


@pytest.mark.parametrize("balancer", [nginx, Proxy], ids=["nginx", "haproxy"])
async def test_no_sign_in_is_lost_and_no_code_is_accepted_twice(fleet, balancer, library, tmp_path: Path) -> None:
    endpoint = str(fleet.address(PROXY_HOST))
    async with AsyncExitStack() as stack:
        enter = stack.enter_async_context
        operator = await enter(InternalClient(fleet.profile(), timeout_s=30))
        for first in range(0, USERS, 50):
            await asyncio.gather(*(enrol(operator, f"user-{first + number}") for number in range(50)))
        await enter(balancer(fleet))
        front_end = (await enter(library.opened(pointed(tmp_path / "shop", endpoint)))).sign_in
        assert await front_end("nobody", "1") is not True
        load = Load(front_end, operator, await enter(asyncio.TaskGroup()))
        await load.goes_on(1)
        for number in fleet.numbers:
            await fail(fleet, load, "restarted", number)
        for fault in ("cut off", "killed", "frozen"):
            for number in fleet.numbers:  # so each fault hits the leader, and the front end's node
                await fail(fleet, load, fault, number)
                await load.goes_on(2)
        load.arriving.cancel()


async def test_an_approval_reaches_a_program_whose_node_is_cut_off(fleet: Fleet, tmp_path: Path) -> None:
    run(*COMMAND, "client", "add", "relay", "--role", "relay", "--profile", "client.toml", cwd=tmp_path)
    shops = load_profile(tmp_path / "shop/client.toml").at(str(fleet.address(PROXY_HOST)))
    relays = load_profile(tmp_path / "relay/client.toml").at(str(fleet.address(2)))
    async with (
        nginx(fleet),
        InternalClient(fleet.profile()) as operator,
        InternalClient(shops) as shop,
        InternalClient(relays) as relay,
    ):
        await operator.set_settings(APP_SETTINGS)
        phone = await add_phone(operator, relay, "dora")
        await fleet.serving()
        begun = await shop.begin("dora", bytes(16), shows_number=True)
        assert (await shop.get_status()).node.id == "node-1"
        part(fleet, 1)
        await approve(phone, relay, f"Approve the request in your app. Enter the number {begun.number}.")
        assert (await shop.await_(begun.challenge_id, timeout_s=15)).accepted
