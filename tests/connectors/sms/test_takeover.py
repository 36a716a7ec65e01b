"""Real connectors at a real node: only the active one binds, and operators are told the truth about texts."""

import asyncio
import os
import signal
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.support.end_to_end.fixtures import start  # noqa: F401 - a fixture
from tests.support.end_to_end.running import WAIT_S, Cluster, Process
from tests.support.peers import faulty_peer
from tests.support.sms import scripted_center as smpp
from watchword.v1.settings_pb2 import Settings


async def watchword(cluster: Cluster, *arguments: str) -> tuple[int, str]:
    process = await asyncio.to_thread(Process, *arguments, "--profile", str(cluster.directory / "client.toml"))
    try:
        return await asyncio.to_thread(process.wait), process.output
    finally:
        process.close()


async def connector(stack: ExitStack, directory: Path, port: int, words: str) -> Process:
    process = Process("connector", "texts", "--config", str(smpp.smpp_file(directory, [port])))
    stack.callback(process.close)
    await asyncio.to_thread(process.says, words)
    return process


async def prepared(cluster: Cluster, directory: Path) -> Path:
    for arguments in (
        ("client", "add", "texts", "--role", "caller", "--out", str(directory / "texts")),
        ("phones", "allow", "DE", "--home"),
        ("user", "add", "anna", "--phone", f"+{smpp.PHONE}", "--method", "text-message"),
    ):
        assert (await watchword(cluster, *arguments))[0] == 0
    return directory / "texts"


@pytest.mark.long
async def test_a_standby_does_not_bind_and_a_dead_center_is_reported(
    tmp_path: Path,
    start: Callable[..., Cluster],  # noqa: F811
) -> None:
    cluster = start("--nodes", "1")
    directory = await prepared(cluster, tmp_path)
    test = ("phones", "test", "--text", "+493023125002")
    with ExitStack() as stack:
        async with smpp.message_center() as center, cluster.client() as client:
            await client.set_settings(Settings(text_replies=True))
            await connector(stack, directory, center.port, "started")
            await smpp.until(lambda: center.binds)
            await connector(stack, directory, center.port, "lease_held_elsewhere")
            challenge = await client.begin("anna", os.urandom(16), method="TEXT_MESSAGE")
            await smpp.until(lambda: center.texts)
            await center.ask(smpp.DELIVER, smpp.delivery(center.texts[0].data[:6]))
            assert (await client.await_(challenge.challenge_id, timeout_s=WAIT_S)).accepted
            code, output = await watchword(cluster, *test)
            assert (code, "the provider accepted the text" in output) == (0, True)
            assert len(center.binds) == 1
            center.stop()
            code, output = await watchword(cluster, *test)
            assert (code, "not connected to the message center" in output) == (1, True)
            async with asyncio.timeout(WAIT_S):
                while "connection refused" not in output:
                    _, output = await watchword(cluster, "phones", "status")


@pytest.mark.long
@pytest.mark.timed
async def test_a_standby_takes_over_and_a_frozen_connector_confirms_nothing(
    tmp_path: Path,
    start: Callable[..., Cluster],  # noqa: F811
) -> None:
    cluster = start("--nodes", "1")
    directory = await prepared(cluster, tmp_path)
    with ExitStack() as stack:
        async with smpp.message_center() as center:
            with faulty_peer("refuses") as peer:
                await connector(stack, directory, peer.port, "text_provider_unavailable")
                standby = await connector(stack, directory, center.port, "started")
                await smpp.until(lambda: center.binds)
                standby.process.send_signal(signal.SIGSTOP)
                code, output = await watchword(cluster, "phones", "test", "--text", "+493023125002")
            assert (code, "the provider accepted the text" in output) == (1, False)
