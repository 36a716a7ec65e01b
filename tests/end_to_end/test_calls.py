"""Sign-ins by call: real nodes, the real connector, and simulated telephones over SIP."""

import asyncio
import os
import re
import secrets
import shlex
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import AsyncExitStack

import pyotp
import pytest

from tests.end_to_end.logs import events
from tests.end_to_end.sign_ins import add, call
from tests.support.end_to_end.running import COMMAND, Cluster
from watchword.v1.settings_pb2 import Settings

pytestmark = pytest.mark.timeout(240)

# The endings of phone and backup phone, the decision, its reason, and how many phones ring.
WALKS = (
    ("001", "001", "ACCEPT", "ACCEPTED", 1),
    ("002", "001", "REJECT", "DENIED", 1),
    ("009", "001", "REJECT", "BLOCKED", 1),
    ("003", "001", "ACCEPT", "ACCEPTED", 2),
    ("004", "001", "ACCEPT", "ACCEPTED", 2),
    ("005", "001", "ACCEPT", "ACCEPTED", 2),
    ("006", "001", "ACCEPT", "ACCEPTED", 2),
    ("007", "001", "ACCEPT", "ACCEPTED", 2),
    ("008", "001", "ACCEPT", "ACCEPTED", 2),
    ("010", "001", "ACCEPT", "ACCEPTED", 2),
    ("005", "002", "REJECT", "DENIED", 2),
    ("005", "003", "REJECT", "NOT_REACHED", 2),
    ("005", "", "REJECT", "NOT_REACHED", 1),
)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    running = Cluster.start(tmp_path_factory.mktemp("calls") / "cluster", "--phones")
    yield running
    running.close()


@pytest.mark.long
async def test_the_backup_phone_rings_unless_somebody_has_said_no(cluster: Cluster) -> None:
    async with cluster.client() as client:
        await client.set_settings(Settings(ring_ms=10_000, after_greeting_ms=5_000))

        async def walk(place: int, phone: str, backup: str) -> tuple[str, str, int]:
            await add(client, f"walk-{place}", phone, backup)
            end = await call(client, f"walk-{place}")
            return end.decision, end.reason, len(end.tried)

        ends = await asyncio.gather(*(walk(place, *each[:2]) for place, each in enumerate(WALKS)))
    assert [(*each[:2], *end) for each, end in zip(WALKS, ends, strict=True)] == list(WALKS)


async def test_a_number_has_one_limit_at_all_nodes(cluster: Cluster) -> None:
    """Six people share a telephone, and sign in at three nodes at the same moment."""
    async with AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(cluster.client(endpoint=node)) for node in (1, 2, 3)]
        before = await clients[0].get_settings()
        await clients[0].set_settings(Settings(reach_number_hour=2))
        for person in range(6):
            await add(clients[0], f"shared-{person}", "105")
        ends = await asyncio.gather(*(call(clients[person % 3], f"shared-{person}") for person in range(6)))
        await clients[0].set_settings(Settings(reach_number_hour=before.reach_number_hour))
    assert Counter(end.reason for end in ends) == {"NOT_REACHED": 2, "LIMITED": 4}


def test_the_printed_commands_work_one_after_the_other(cluster: Cluster) -> None:
    """Those that `up` prints for a new cluster. The text with the code is printed there, too."""
    cluster.up.says("Ctrl-C")
    printed = cluster.up.output.partition("Ready.")[2].partition("Ctrl-C")[0]
    steps = printed.splitlines()[1:]
    secret = ""
    for step in steps:
        command = [*COMMAND, *shlex.split(step)[1:]]
        typed = pyotp.TOTP(secret).now() if secret else None
        running = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        if step.endswith("--by text"):
            cluster.up.says("is your code")
            typed = cluster.up.output.partition(" is your code")[0][-6:]
        answer, _ = running.communicate(typed, 30)
        assert running.returncode == 0, answer
        if found := re.search(r"secret=([A-Z2-7]+)", answer):
            secret = found[1]
    assert [step.split("client.toml ")[1].split()[0] for step in steps] == [
        "user",
        "token",
        "verify",
        "user",
        *2 * ["verify"],
    ]


async def test_nobody_waits_for_a_connector_that_was_killed(cluster: Cluster) -> None:
    async with cluster.client() as client:
        await add(client, "killed", "008")
        challenge = await client.begin("killed", secrets.token_bytes(16))
        assert challenge.decision == "PENDING"
        os.kill(process_of(cluster, "calls"), signal.SIGKILL)
        began_s = time.monotonic()
        end = await client.await_(challenge.challenge_id)
        assert (end.decision, end.reason) == ("REJECT", "CONNECTOR_LOST")
        assert time.monotonic() - began_s < 5


def process_of(cluster: Cluster, service: str) -> int:
    """The process of a service, which the agent has started."""
    return int(
        [each for each in events(cluster.directory / "agent" / "log", "service_started") if each["service"] == service][
            -1
        ]["pid"]
    )
