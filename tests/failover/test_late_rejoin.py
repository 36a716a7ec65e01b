"""Two former nodes have seen the same revocation, and rejoin at different times."""

import json

import pytest

from tests.support.end_to_end.fixtures import start
from tests.support.locations.commands import command, run
from watchword.v1.administration_pb2 import USER_STATE_DISABLED, USER_STATE_ENABLED

__all__ = ["start"]
pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]


def rejoin(cluster, number):
    done = command(cluster, "rejoin", "--dir", cluster.node(number), "--yes", "--json")
    assert done.returncode == 0, done.stderr
    cluster.restart(number)
    return {row["subject"] for row in json.loads(done.stdout)["revocations"] if row["repeated"]}


async def test_the_second_does_not_take_back_what_staff_have_decided_meanwhile(start):
    cluster = start()
    async with cluster.client() as client:
        for name in ("anna", "ben"):
            await client.add_user(name)
    await cluster.until_serving(1, 2, 3)
    run(cluster, "user", "add", "marker")  # so that each node knows that the users are committed
    cluster.kill(1)
    for words in (("disable", "anna"), ("delete", "ben", "--yes"), ("add", "second-marker")):
        run(cluster, "user", *words)
    for number in (2, 3):
        cluster.kill(number)
    run(cluster, "failover", "--dir", cluster.node(1), "--yes")
    cluster.restart(1)
    await cluster.until_serving(1)

    assert rejoin(cluster, 2) == {"anna", "ben"}
    await cluster.until_serving(1, 2)
    run(cluster, "user", "enable", "anna")
    assert rejoin(cluster, 3) == set(), "rejoin: a later change of the site was overridden"

    async with cluster.client() as client:
        states = [(await client.get_user(name)).state for name in ("anna", "ben")]
    assert states == [USER_STATE_ENABLED, USER_STATE_DISABLED]
