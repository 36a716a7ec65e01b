"""Texts with three real nodes, a connector and a provider: begun at one node, typed at another, the leader killed."""

import asyncio
import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster, Process, wait_for
from tests.support.sms.provider_stand_in import StandIn, provider

pytestmark = pytest.mark.timeout(180)
NUMBER = "+493023125001"


class Texts:
    """A development cluster with a text connector, whose provider is a stand-in."""

    def __init__(self, cluster: Cluster, provider: StandIn) -> None:
        self.cluster = cluster
        self.provider = provider
        self.connectors: list[Process] = []

    def run(self, *arguments: str, codes: tuple[int, ...] = (0,)) -> str:
        done = subprocess.run(
            [*COMMAND, *arguments, "--profile", str(self.cluster.directory / "client.toml")],
            capture_output=True,
            text=True,
            timeout=WAIT_S,
            check=False,
        )
        assert done.returncode in codes, done.stderr
        return done.stdout or done.stderr

    def connect(self) -> Process:
        own = self.cluster.directory / "texts"
        if not own.exists():
            self.run("client", "add", "texts", "--role", "caller", "--out", str(own))
            http = f'[http]\nurl = "{self.provider.url}"\nfields = {{ text = "{{text}}", to = "{{to}}" }}\n'
            (own / "texts.toml").write_text(f'profile = "client.toml"\nsender = "Watchword"\n{http}')
        connector = Process("connector", "texts", "--config", str(own / "texts.toml"))
        self.connectors.append(connector)
        return connector

    async def until_held(self, held: bool) -> None:
        """Wait until a connector has the lease, or none."""
        await self.cluster.until(
            lambda found: (
                bool(found) and all(any(lease.held for lease in each.leases) is held for each in found.values())
            ),
            f"a lease that is held: {held}",
        )

    def verify_by_text(self, number: int) -> dict[str, str]:
        """The answer of `watchword verify --by text`, with the code in text `number`."""
        profile = str(self.cluster.directory / "client.toml")
        verifying = subprocess.Popen(
            [*COMMAND, "verify", "anna", "--by", "text", "--json", "--profile", profile],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        answer, _ = verifying.communicate(self.code(number) + "\n", WAIT_S)
        assert verifying.returncode == 0, answer
        found: dict[str, str] = json.loads(answer)
        return found

    def code(self, number: int) -> str:
        """The code in the text with this number, counted from 1, as soon as the provider has it."""
        wait_for(lambda: len(self.provider.texts) >= number, f"text {number}")
        found = re.match(r"[0-9]{6}\b", self.provider.texts[number - 1])
        assert found is not None
        return found[0]


@pytest.fixture
def texts(start: Callable[..., Cluster]) -> Iterator[Texts]:
    with provider() as stand_in:
        made = Texts(start(), stand_in)
        try:
            yield made
        finally:
            for connector in made.connectors:
                connector.close()


@pytest.mark.long
async def test_a_text_is_begun_at_one_node_and_typed_at_another(texts: Texts, tmp_path: Path) -> None:
    cluster = texts.cluster
    texts.run("user", "add", "anna", "--phone", NUMBER, "--method", "text-message")
    asked = texts.run("phones", "allow", "--json", codes=(2,))
    assert "phones allow DE --home" in asked, "the countries of known numbers are offered"
    texts.run("phones", "allow", "DE", "--home")
    connector = texts.connect()
    await texts.until_held(True)
    leader = await cluster.leader()
    first, second = [number for number in (1, 2, 3) if number != leader]

    async with cluster.client(endpoint=first) as client:
        begun = await client.begin("anna", os.urandom(16))
    assert (begun.decision, begun.where) == ("CHALLENGE", "…5001")
    code = await asyncio.to_thread(texts.code, 1)
    await asyncio.to_thread(cluster.kill, leader)
    async with cluster.client(endpoint=second, timeout_s=20.0) as client:
        assert (await client.verify("anna", code)).accepted
        assert not (await client.verify("anna", code)).accepted, "a code works once"
    assert len(texts.provider.texts) == 1, "nobody got a second text"

    # As an operator: the command asks for the code.
    answer = await asyncio.to_thread(texts.verify_by_text, 2)
    assert answer["token_id"] == "text-message"
    status = json.loads(texts.run("phones", "status", "--json"))
    assert [(each["name"], each["held"]) for each in status["connectors"]] == [("texts", True)]
    assert "text-message" in texts.run("user", "show", "anna")

    # A killed connector is replaced, and meanwhile people hear at once that there are no texts.
    connector.process.kill()
    await texts.until_held(False)
    async with cluster.client(endpoint=first, timeout_s=20.0) as client:
        assert (await client.begin("anna", os.urandom(16))).advice == "OTHER_METHOD"
        texts.connect()
        await texts.until_held(True)
        assert (await client.begin("anna", os.urandom(16))).decision == "CHALLENGE"
