"""Two connectors and three nodes, whose leader is killed: one connector at a time has the lease."""

import asyncio
import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster
from watchword.errors import FailedPrecondition
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.leases_pb2 import Lease

pytestmark = pytest.mark.timeout(240)
TTL_S = 5.0
LONG_S = 600.0


def command(cluster: Cluster, *arguments: str) -> dict[str, Any]:
    profile = str(cluster.directory / "client.toml")
    done = subprocess.run(
        [*COMMAND, *arguments, "--json", "--profile", profile],
        capture_output=True,
        text=True,
        timeout=WAIT_S,
        check=True,
    )
    answer: dict[str, Any] = json.loads(done.stdout)
    return answer


async def connector(cluster: Cluster, name: str, directory: Path) -> InternalClient:
    """A client with its own certificate from `client add`."""
    out = str(directory / name)
    await asyncio.to_thread(command, cluster, "client", "add", name, "--role", "connector", "--out", out)
    return InternalClient(load_profile(directory / name / "client.toml"), timeout_s=20.0)


async def refused(lease: Any) -> str:
    with pytest.raises(FailedPrecondition) as raised:
        await lease
    return raised.value.reason


async def acquired(client: InternalClient, ttl_s: float) -> Lease:
    """Acquire the lease as soon as it is free."""
    async with asyncio.timeout(WAIT_S):
        while True:
            try:
                return await client.acquire_lease("directory", ttl_s)
            except FailedPrecondition as error:
                if error.reason != "LEASE_HELD":
                    raise
                await asyncio.sleep(0.1)


async def test_one_holder_at_a_time_through_the_death_of_the_leader(
    start: Callable[..., Cluster], tmp_path: Path
) -> None:
    cluster = start()
    await cluster.until_serving(1, 2, 3)
    first = await connector(cluster, "dc-1", tmp_path)
    second = await connector(cluster, "dc-2", tmp_path)
    try:
        one = await first.acquire_lease("directory", LONG_S)
        assert await refused(second.acquire_lease("directory", TTL_S)) == "LEASE_HELD"
        assert await refused(second.renew_lease("directory", one.epoch, TTL_S)) == "LEASE_LOST"
        await asyncio.to_thread(cluster.kill, await cluster.leader())

        # The new leader knows the holder: it may continue, and the other is refused.
        renewed = await first.renew_lease("directory", one.epoch, LONG_S)
        assert (renewed.epoch, renewed.held) == (one.epoch, True)
        assert await refused(second.acquire_lease("directory", TTL_S)) == "LEASE_HELD"
        (told,) = (await asyncio.to_thread(command, cluster, "status"))["leases"]
        assert (told["holder"].rpartition("/")[2], told["epoch"], told["held"]) == ("dc-1", one.epoch, True)

        # The first holder pauses until its lease ends. The second gets the next epoch, and the old epoch is refused.
        await first.renew_lease("directory", one.epoch, TTL_S)
        two = await acquired(second, LONG_S)
        assert two.epoch == one.epoch + 1
        assert await refused(first.renew_lease("directory", one.epoch, TTL_S)) == "LEASE_LOST"
        await first.release_lease("directory", one.epoch)
        assert await refused(first.release_lease("directory", two.epoch)) == "LEASE_LOST"
        (listed,) = (await asyncio.to_thread(command, cluster, "lease", "list"))["leases"]
        assert (listed["holder"].rpartition("/")[2], listed["epoch"], listed["held"]) == ("dc-2", two.epoch, True)

        # An operator releases the lease of a holder that has failed.
        answer = await asyncio.to_thread(command, cluster, "lease", "release", "directory")
        assert answer == {"name": "directory", "epoch": two.epoch, "released": True}
        assert await refused(second.renew_lease("directory", two.epoch, TTL_S)) == "LEASE_LOST"
        three = await first.acquire_lease("directory", TTL_S)
        assert three.epoch == two.epoch + 1
    finally:
        await first.close()
        await second.close()
