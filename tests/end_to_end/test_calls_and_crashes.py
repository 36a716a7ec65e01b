"""Connectors and leaders that end or pause in the middle of a call: nobody is accepted by it, no phone rings twice."""

import asyncio
import os
import secrets
import signal
import subprocess
from collections import Counter
from collections.abc import AsyncIterator, Callable
from itertools import chain

import pytest
import pytest_asyncio

from demo.telephones.behavior import PREFIX, Behavior, behavior_of
from demo.telephones.telephone import Telephones
from tests.end_to_end.sign_ins import add, call
from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster, Process
from tests.support.long import long_except
from watchword.v1.settings_pb2 import (
    CALL_EXPECTS_DIGIT,
    CALL_EXPECTS_NUMBER,
    OATH_PIN_OFF,
    OATH_PIN_REQUIRED,
    Settings,
)

pytestmark = [pytest.mark.timeout(180), pytest.mark.asyncio(loop_scope="module")]

PRESSES, TYPES = "103", "104"
PIN, WRONG_PIN = "8462", "9517"
# What each telephone does when the connector is killed or paused.
STEPS = {
    "101": Behavior("rings", answers=False),
    "102": Behavior("hears the greeting"),
    PRESSES: Behavior("approves", keys="#", listens=True),
}


class Calls:
    """A cluster, two connectors of which one works, and the number of calls that each telephone got."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.connectors: list[Process] = []
        self.rung: Counter[str] = Counter()
        self.before_hash: Callable[[], None] = lambda: None
        self.typed: list[str] = []  # what the telephone TYPES types; a list can be filled while it rings

    def on_call(self, _caller: str, number: str, _behavior: Behavior) -> None:
        self.rung[number.removeprefix(PREFIX)] += 1

    def on_hash(self, number: str) -> None:
        if number.endswith(PRESSES):
            self.before_hash()

    def behaviour(self, number: str) -> Behavior:
        if number.endswith(TYPES):
            return Behavior("types", keys=chain.from_iterable(self.typed))
        return STEPS.get(number[-3:]) or behavior_of(number)

    def run(self, *arguments: str) -> None:
        profile = str(self.cluster.directory / "client.toml")
        subprocess.run([*COMMAND, *arguments, "--profile", profile], check=True, capture_output=True, timeout=WAIT_S)

    async def connect(self, port: int) -> None:
        """Start both connectors. The first one works."""
        own = self.cluster.directory / "voice"
        await asyncio.to_thread(self.run, "phones", "allow", "DE", "--home")
        await asyncio.to_thread(self.run, "client", "add", "voice", "--role", "caller", "--out", str(own))
        trunk = f'[[trunk]]\nserver = "127.0.0.1:{port}"\n'
        (own / "voice.toml").write_text(f'profile = "client.toml"\naddress = "127.0.0.1"\n{trunk}')
        for _ in range(2):
            self.connectors.append(Process("connector", "voice", "--config", str(own / "voice.toml")))
            await self.until_epoch(1)

    async def epoch(self) -> int:
        """How often the lease of the connectors was acquired so far."""
        async with self.cluster.client() as client:
            return max(lease.epoch for lease in (await client.get_phones()).leases)

    async def until_epoch(self, epoch: int) -> None:
        """Wait until a connector has the lease, with this epoch or a later one."""
        await self.cluster.until(
            lambda found: any(lease.held and lease.epoch >= epoch for each in found.values() for lease in each.leases),
            f"a connector at work in epoch {epoch}",
        )


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def calls(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Calls]:
    cluster = await asyncio.to_thread(Cluster.start, tmp_path_factory.mktemp("calls") / "cluster")
    made = Calls(cluster)
    try:
        async with Telephones.open(
            "127.0.0.1",
            on_call=made.on_call,
            on_hash=made.on_hash,
            behaviour=made.behaviour,
        ) as telephones:
            await made.connect(telephones.port)
            yield made
    finally:
        for each in (*made.connectors, cluster):
            await asyncio.to_thread(each.close)


async def test_a_user_types_the_number_from_the_screen_and_the_pin(calls: Calls) -> None:
    async with calls.cluster.client() as client:
        await add(client, "types", TYPES)
        await client.set_pin("types", PIN)

        async def sign_in(*pins: str) -> str:
            calls.typed.clear()
            begun = await client.begin("types", secrets.token_bytes(16), shows_number=True)
            calls.typed.extend(f"{begun.number}{pin}#" for pin in pins)
            return (await client.await_(begun.challenge_id)).reason

        await client.set_settings(Settings(oath_pin=OATH_PIN_REQUIRED, call_expects=CALL_EXPECTS_NUMBER))
        try:
            assert await sign_in(WRONG_PIN, PIN) == "ACCEPTED"
            assert await sign_in(WRONG_PIN, WRONG_PIN, WRONG_PIN, PIN) == "WRONG"
        finally:
            await client.set_settings(Settings(oath_pin=OATH_PIN_OFF, call_expects=CALL_EXPECTS_DIGIT))


@pytest.mark.parametrize("number", long_except([signal.SIGSTOP, signal.SIGKILL], signal.SIGKILL))
async def test_a_call_that_lost_its_connector_accepts_nobody(calls: Calls, number: signal.Signals) -> None:
    epoch = await calls.epoch()
    lost = calls.connectors[(epoch - 1) % 2]  # they take turns
    calls.before_hash = lambda: os.kill(lost.process.pid, number)
    calls.rung.clear()
    sessions = {phone: secrets.token_bytes(16) for phone in STEPS}
    async with calls.cluster.client() as client:

        async def sign_in(phone: str) -> tuple[str, str]:
            await add(client, f"{number.name}-{phone}", phone)
            challenge = await client.begin(f"{number.name}-{phone}", sessions[phone])
            ended = await client.await_(challenge.challenge_id)
            return ended.decision, ended.reason

        assert await asyncio.gather(*map(sign_in, STEPS)) == [("REJECT", "CONNECTOR_LOST")] * len(STEPS)
        await calls.until_epoch(epoch + 1)
        if number is signal.SIGSTOP:
            os.kill(lost.process.pid, signal.SIGCONT)  # and it reports the # that it finds
            await asyncio.to_thread(lost.says, "lease_lost")
        again = await asyncio.gather(*(client.begin(f"{number.name}-{phone}", sessions[phone]) for phone in STEPS))
        assert [each.decision for each in again] == ["REJECT"] * len(STEPS)
        assert calls.rung == dict.fromkeys(STEPS, 1)

        await add(client, f"{number.name}-next", "001")
        assert (await call(client, f"{number.name}-next")).accepted, "the other connector calls now"


async def test_a_user_gets_in_although_the_leader_is_killed_when_they_press_hash(calls: Calls) -> None:
    leader = await calls.cluster.leader()
    pid = int((calls.cluster.node(leader) / "pid").read_text())
    calls.before_hash = lambda: os.kill(pid, signal.SIGKILL)
    calls.rung.clear()
    async with calls.cluster.client(timeout_s=20) as client:
        await add(client, "leader-killed", PRESSES)
        assert (await call(client, "leader-killed")).accepted
    assert calls.rung == {PRESSES: 1}
