"""A node that was stopped catches up, with a snapshot if its peers no longer keep the entries that it lacks."""

import asyncio
import signal
from collections.abc import Callable
from contextlib import suppress
from itertools import count
from random import randbytes

import pytest

from tests.support.end_to_end.clients import profile_of
from tests.support.end_to_end.running import WAIT_S, Cluster, code, enrol
from watchword.errors import Unavailable, WatchwordError
from watchword.failover import FailoverPolicy
from watchword.internal_client import InternalClient
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, AddTokenRequest

Start = Callable[..., Cluster]
pytestmark = pytest.mark.timeout(240)

# Nodes keep as little of the log as possible, so that some hundred tokens are more than that.
SMALL_JOURNAL = "\n[snapshots]\njournal_bytes = 65536\ntail_bytes = 65536\n"
TOKENS = 100
USERS = ["anna", "ben", "carl"]


async def fill(cluster: Cluster, until: Callable[[], bool]) -> None:
    """Add tokens that nobody has, since nothing else fills the log as fast."""
    async with cluster.client(timeout_s=20.0) as client, asyncio.timeout(WAIT_S):
        for batch in count():
            if until():
                return
            tokens = [
                AddTokenRequest(serial=f"{batch}-{number}", type=TOKEN_TYPE_HOTP, secret=randbytes(64))
                for number in range(TOKENS)
            ]
            assert not [each for each in await client.put_tokens(tokens) if isinstance(each, WatchwordError)]


async def test_a_node_that_was_stopped_for_long_gets_a_snapshot(start: Start) -> None:
    cluster = start()
    async with cluster.client() as client:
        await asyncio.gather(*(enrol(client, user) for user in USERS))
    assert cluster.stop() == 0
    for number in (1, 2, 3):
        with (cluster.node(number) / "watchword.toml").open("a") as file:
            file.write(SMALL_JOURNAL)
    cluster = start()
    cluster.kill(3)
    async with cluster.client(timeout_s=20.0) as client:
        for user in USERS:
            assert (await client.verify(user, code(0))).accepted
    before = {number: cluster.log(number).count("data_file_written") for number in (1, 2)}

    def entries_are_gone() -> bool:
        """Each data file means 64 KiB more of journal, and 64 KiB are kept."""
        return all(cluster.log(number).count("data_file_written") >= count + 3 for number, count in before.items())

    await fill(cluster, entries_are_gone)
    cluster.restart(3)
    await cluster.until_serving(1, 2, 3)
    assert "snapshot_installed" in cluster.log(3)
    async with cluster.client(endpoint=3) as itself:
        for user in USERS:
            assert not (await itself.verify(user, code(0))).accepted
    assert cluster.stop() == 0
    # The next start uses the installed snapshot, and needs none from the peers.
    cluster = start()
    await cluster.until_serving(1, 2, 3)
    assert "snapshot_installed" not in cluster.log(3).rpartition('"started"')[2]
    async with cluster.client(endpoint=3) as itself:
        assert (await itself.verify(USERS[0], code(1))).accepted
    assert cluster.stop() == 0


@pytest.mark.long
async def test_generations_and_journal_stay_bounded(start: Start) -> None:
    cluster = start("--nodes", "1")
    assert cluster.stop() == 0
    with (cluster.node(1) / "watchword.toml").open("a") as file:
        file.write(SMALL_JOURNAL)
    cluster = start()
    await fill(cluster, lambda: cluster.log(1).count("data_file_written") >= 6)
    names = {path.name for path in cluster.node(1).iterdir()}
    assert len([name for name in names if name.startswith("mfa.data") and not name.endswith(".tmp")]) == 3
    assert cluster.stop(signal.SIGINT) == 0, "SIGINT, as Ctrl-C sends it"


@pytest.mark.long
async def test_a_client_keeps_its_role_when_all_nodes_restart(start: Start, caplog: pytest.LogCaptureFixture) -> None:
    """The client is in no data file, so each node knows it only once it has applied its journal again."""
    cluster = start()
    profile = await asyncio.to_thread(profile_of, cluster, "shop", "frontend")
    await cluster.until_serving(1, 2, 3)
    answered: set[str] = set()

    async def keep_asking(endpoint: str) -> None:
        eager = FailoverPolicy(backoff_first_s=0.005, backoff_s_max=0.005)
        async with InternalClient(profile.at(endpoint), policy=eager) as client:
            while True:
                with suppress(Unavailable):
                    await client.get_status()
                    answered.add(endpoint)
                await asyncio.sleep(0.05)

    async with asyncio.TaskGroup() as tasks:
        asking = [tasks.create_task(keep_asking(endpoint)) for endpoint in profile.endpoints]
        for _ in range(4):
            for number in (1, 2, 3):
                cluster.kill(number)
            await asyncio.gather(*(asyncio.to_thread(cluster.restart, number) for number in (1, 2, 3)))
            answered.clear()
            async with asyncio.timeout(WAIT_S):
                while len(answered) < len(asking):  # noqa: ASYNC110 - other tasks fill it
                    await asyncio.sleep(0.05)
        for task in asking:
            task.cancel()
    assert [record.getMessage() for record in caplog.records if record.name == "asyncio"] == []
