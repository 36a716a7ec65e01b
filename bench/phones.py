"""Many calls at once through the voice connector, beside sign-ins by code.

The connector is a real one, and calls simulated telephones over SIP. They behave in all ways that there are.

Nodes and connector have as much priority as their systemd units give them. The telephones and the front end would be on
other machines: so they go last. Those who sign in by code have a load generator of their own, which goes first.

The calls begin one after the other, as people arrive. Sign-ins are measured once all lines are in use.

python -m bench.phones    the telephones' process: prints its port, and at the end of its input what people waited
"""

import asyncio
import json
import secrets
import sys
import time
from asyncio.subprocess import PIPE, Process
from collections import Counter
from contextlib import AsyncExitStack, ExitStack
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

import psutil

from agent.machine.client_files import stage_client_files
from bench.cluster_under_test import ClusterUnderTest
from bench.figures import CpuMeter, percentile
from bench.overload import Load
from bench.ports import LOOPBACK
from bench.priority import CONNECTOR, LAST, weigh, weighing
from bench.stream import profile_of
from demo.telephones.telephone import Telephones
from watchword.errors import Unavailable
from watchword.internal_client import InternalClient
from watchword.v1.administration_pb2 import ROLE_CALLER
from watchword.v1.challenges_pb2 import Outcome
from watchword.v1.people_pb2 import METHOD_PHONE_CALL, Person, PersonChange
from watchword.v1.phones_pb2 import Country
from watchword.v1.settings_pb2 import Settings

CALLS = 50
PROCESSES = 1
WARM_UP_S = 2.0
PERIOD_S = 15.0
BEGIN_S = 3.0  # in which the lines come into use
PAIRS = 3
A_SECOND = 50.0
SIGNING_IN = 2_000
CALLED = 1_000
BATCH = 20
END_S = 10.0
WAIT_S = 60.0
# How a call ends, by the last digits of the number.
ENDS = {
    "001": "PRESSED",
    "002": "HUNG_UP",
    "003": "NO_ACTION",
    "004": "VOICEMAIL",
    "005": "BUSY",
    "006": "INVALID_NUMBER",
    "007": "TRITONE",
    "008": "NO_ANSWER",
    "009": "FRAUD",
}
CONFIGURATION = """profile = "client.toml"
address = "{host}"
processes = {processes}
[[trunk]]
server = "{host}:{port}"
lines = 1000
"""


class Callers:
    """People with telephones. Each is called once, so that no limit or pause changes the result."""

    def __init__(self, client: InternalClient) -> None:
        self._client, self._numbers = client, count()
        self.refused: Counter[str] = Counter()  # before a phone rang
        self.ends: Counter[bool] = Counter()
        self.wrong: Counter[str] = Counter()

    @staticmethod
    def ending(number: int) -> str:
        return list(ENDS)[number % len(ENDS)]

    async def prepare(self) -> None:
        await self._client.set_countries([Country(country="DE", calls=True, home=True)])
        await self._client.set_settings(Settings(ring_ms=10_000, after_greeting_ms=5_000))
        for first in range(0, CALLED, BATCH):
            changes = [
                PersonChange(
                    user_id=f"called-{number}",
                    person=Person(phone=f"+49302{number:04}{self.ending(number)}", method=METHOD_PHONE_CALL),
                )
                for number in range(first, first + BATCH)
            ]
            assert not any(await self._client.put_people(changes)), "a person was refused"

    async def call(self) -> None:
        """Sign the next person in by a call, and compare its end with what the telephone did."""
        number = next(self._numbers)
        begun = await self._client.begin(f"called-{number}", secrets.token_bytes(16))
        if begun.decision != "PENDING":
            self.refused[begun.reason] += 1
            return
        ended = await self._client.await_(begun.challenge_id)
        ends = [Outcome.Name(each.outcome).removeprefix("OUTCOME_") for each in ended.tried]
        is_right = ends == [ENDS[self.ending(number)]] and ended.accepted == (ends == ["PRESSED"])
        self.ends[is_right] += 1
        if not is_right:
            self.wrong[f"{ENDS[self.ending(number)]}: {', '.join(ends) or ended.reason}"] += 1

    async def call_for(self, seconds: float, delay_s: float) -> None:
        """Call one person after the other. The last call may end later."""
        until = time.monotonic() + seconds
        await asyncio.sleep(delay_s)
        while time.monotonic() < until:
            try:
                await self.call()
            except Unavailable as error:
                self.refused[error.reason] += 1


async def measure_new(directory: Path) -> dict[str, Any]:
    """Compare the p99 of sign-ins by code in alternating periods with and without calls."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, SIGNING_IN)
    cluster.in_sessions = True
    cluster.start()
    telephones = await _start(LAST, "bench.phones", stdin=PIPE, stdout=PIPE)
    assert telephones.stdout is not None
    connector: Process | None = None
    try:
        await cluster.ready()
        async with AsyncExitStack() as stack:
            profile = replace(profile_of(cluster, "node-1"), endpoints=tuple(cluster.endpoints.values()))
            client = await stack.enter_async_context(InternalClient(profile))
            load = Load(cluster, stack.enter_context(ExitStack()), SIGNING_IN)
            callers = Callers(client)
            await callers.prepare()
            connector = await _connector(cluster, client, int(await telephones.stdout.readline()))
            with weighing(LAST):
                figures = await _measure(callers, load, connector)
    finally:
        if connector is not None:
            connector.terminate()
            await asyncio.wait_for(connector.wait(), END_S)
        told, _ = await telephones.communicate(b"\n")
        await asyncio.to_thread(cluster.stop)
    waited_s = json.loads(told)
    return figures | {
        "told_p50_ms": percentile(waited_s, 50) * 1e3,
        "told_p95_ms": percentile(waited_s, 95) * 1e3,
        "told": len(waited_s),
    }


async def _start(niceness: int, *module: str, **streams: Any) -> Process:
    """Start a process in a session of its own."""
    process = await asyncio.create_subprocess_exec(sys.executable, "-m", *module, start_new_session=True, **streams)
    weigh(process.pid, niceness)
    return process


async def _connector(cluster: ClusterUnderTest, client: InternalClient, port: int) -> Process:
    """Start a connector, and wait until it calls."""
    own = cluster.directory / "voice"
    with stage_client_files(own, "voice") as made:
        answer = await client.add_client("voice", [ROLE_CALLER], made.request)
        made.finish(answer.certificate_chain, answer.root_certificate, list(cluster.endpoints.values()))
    configuration = CONFIGURATION.format(host=LOOPBACK, port=port, processes=PROCESSES)
    (own / "voice.toml").write_text(configuration, encoding="utf-8")
    with (own / "log").open("wb") as log:
        words = ("tools.main", "connector", "voice", "--config", str(own / "voice.toml"))
        connector = await _start(CONNECTOR, *words, stderr=log)
    async with asyncio.timeout(WAIT_S):
        while not any(lease.held for lease in (await client.get_phones()).leases):  # noqa: ASYNC110 - another process
            await asyncio.sleep(0.1)
    return connector


async def _measure(callers: Callers, load: Load, connector: Process) -> dict[str, Any]:
    await load.open(A_SECOND, WARM_UP_S, 0)
    took_s: dict[str, list[float]] = {"without": [], "during": []}
    used_s = 0.0

    async def sign_ins(kind: str, seed: int) -> None:
        seen = await load.open(A_SECOND, PERIOD_S, seed)
        assert len(seen.took_s) == len(seen.ends), f"all are accepted: {seen.as_figures()['codes']}"
        took_s[kind] += [each for _, each in seen.took_s]

    for number in range(PAIRS):
        await sign_ins("without", number)
        delays_s = (BEGIN_S * line / CALLS for line in range(CALLS))
        calling = asyncio.gather(*(callers.call_for(BEGIN_S + PERIOD_S, delay_s) for delay_s in delays_s))
        await asyncio.sleep(BEGIN_S)
        meter = CpuMeter([connector.pid, *(child.pid for child in psutil.Process(connector.pid).children())])
        await sign_ins("during", number)
        used_s += meter.used_s()
        await calling
    p99 = [percentile(each, 99) * 1e3 for each in took_s.values()]
    return {
        "calls_at_once": CALLS,
        "calls": callers.ends.total(),
        "refused": dict(callers.refused),
        "wrong": callers.ends[False],
        "wrong_ends": dict(callers.wrong),
        "connector_cores": used_s / PAIRS / PERIOD_S,
        "p99_without_ms": p99[0],
        "p99_during_ms": p99[1],
        "p99_ratio": p99[1] / p99[0],
    }


async def answer_calls() -> None:
    """Simulate telephones until there is input, then print how long each pressed # waited for the next words."""
    async with Telephones.open(LOOPBACK) as telephones:
        print(telephones.port, flush=True)
        await asyncio.to_thread(sys.stdin.readline)
        print(json.dumps(telephones.answers_s))


if __name__ == "__main__":
    asyncio.run(answer_calls())
