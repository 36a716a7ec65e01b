"""A node's clock jumps while it runs."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.end_to_end.fake_time import faketime
from tests.support.end_to_end.running import Cluster, Process, code, enrol
from watchword.errors import Unavailable

Start = Callable[..., Cluster]


async def test_a_clock_that_jumps_is_noticed_and_the_cluster_goes_on(start: Start, tmp_path: Path) -> None:
    cluster = start()
    async with cluster.client() as client:
        await enrol(client, "alice")
        cluster.kill(1)
        stamp = tmp_path / "faketime"
        stamp.write_text("+0")
        environment = {**faketime("+0"), "FAKETIME_TIMESTAMP_FILE": str(stamp), "FAKETIME_CACHE_DURATION": "1"}
        del environment["FAKETIME"]
        cluster.restart(1, environment=environment)
        await cluster.until_serving(1, 2, 3)
        stamp.write_text("+3600s")
        await cluster.until(lambda _: "clock_jumped" in cluster.log(1), "the jump to be noticed")
        for counter in range(10):
            assert (await client.verify("alice", code(counter))).accepted
        stamp.write_text("+0")
        await cluster.until(lambda _: "clock_agrees_again" in cluster.log(1), "the clock to be trusted again")


@pytest.mark.long
async def test_an_operator_confirms_the_clock_of_a_single_node(tmp_path: Path) -> None:
    cluster = Cluster.start(tmp_path / "lone", "--nodes", "1")
    try:
        async with cluster.client() as client:
            await enrol(client, "alice")
        cluster.kill(1)
        stamp = tmp_path / "faketime"
        stamp.write_text("+0")
        environment = {**faketime("+0"), "FAKETIME_TIMESTAMP_FILE": str(stamp), "FAKETIME_CACHE_DURATION": "1"}
        del environment["FAKETIME"]
        cluster.restart(1, environment=environment)
        await cluster.until_serving(1)
        stamp.write_text("+100s")
        await cluster.until(
            lambda statuses: [each.name for each in statuses[1].node.problems] == ["clock_jumped"],
            "the jump to be reported",
        )
        async with cluster.client(timeout_s=1.0) as client:
            with pytest.raises(Unavailable):
                await client.verify("alice", code(0))
        profile = str(cluster.directory / "client.toml")
        process = Process("node", "accept-clock", "nobody", "--profile", profile)
        assert process.wait() == 2, process.output
        process.close()
        process = Process("node", "accept-clock", "--json", "--profile", profile)
        assert process.wait() == 0, process.output
        answer = json.loads(process.output)
        assert (answer["node"], answer["was_doubted"], answer["recorded"]) == ("node-1", True, True)
        process.close()
        async with cluster.client() as client:
            assert (await client.verify("alice", code(1))).accepted
        await cluster.until(lambda statuses: not statuses[1].node.problems, "the problem to disappear")
        assert "clock_accepted" in cluster.log(1)
    finally:
        cluster.close()
