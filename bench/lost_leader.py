"""The longest time between two answers when the leader is killed or frozen, at 20 calls a second.

The load generator asks a follower, ours or etcd's, and repeats each call after 0.2 s.
"""

from __future__ import annotations

import asyncio
import os
import random
import re
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from functools import partial
from itertools import pairwise
from pathlib import Path

from bench import etcd, proxy, released
from bench.cluster_under_test import SOURCE, ClusterUnderTest, running
from bench.figures import median
from bench.generator import USERS, Generator, Servers, followers
from bench.rounds import Figure, summary

A_SECOND, CALLS = 20, 80
FREEZES, FROZEN_S = 12, 4.0
REST_S = 1.5  # a node that has just started votes for nobody

Trial = Callable[[], Awaitable[float]]


def _longest_gap_s(ends: Iterable[float]) -> float:
    return max(after - before for before, after in pairwise(sorted(ends)))


@asynccontextmanager
async def _losing(servers: Servers, fault: str) -> AsyncIterator[Callable[[], Awaitable[None]]]:
    """Yields a function that causes the fault after about half a second. The leader returns after the block."""
    leader = await servers.leader()

    async def strike() -> None:
        await asyncio.sleep(random.uniform(0.5, 0.6))
        os.kill(servers.pid(leader), signal.SIGKILL if fault == "killed" else signal.SIGSTOP)

    try:
        yield strike
    finally:
        if fault == "killed":
            servers.kill(leader)
            servers.start(leader)
        else:
            os.kill(servers.pid(leader), signal.SIGCONT)
        await servers.ready()
        await asyncio.sleep(REST_S)


async def _at_a_follower(go: Generator, servers: Servers, kind: str, fault: str) -> float:
    async with _losing(servers, fault) as strike:
        at = [random.choice(await followers(servers))]
        times = await go.run(servers, at, strike, kind=kind, calls=CALLS, callers=CALLS, rate=A_SECOND, attempt="200ms")
    return _longest_gap_s(times["ended_s"])


async def _compared(name: str, baseline: Trial, own: Trial, rounds: int) -> list[Figure]:
    theirs, ours = zip(*[(await baseline(), await own()) for _ in range(rounds)], strict=True)
    figure = {"figure": name, "rounds": rounds, "ratio": round(median(ours) / median(theirs), 3)}
    return [figure | summary("seconds", ours) | {"baseline": summary("seconds", theirs)}]


async def _dropped(cluster: ClusterUnderTest) -> list[Figure]:
    count = 0
    with proxy.in_front_of(cluster), (cluster.directory / "haproxy.log").open() as log:
        for _ in range(FREEZES):
            leader = await cluster.leader()
            async with _losing(cluster, "frozen") as strike:
                await strike()
                await asyncio.sleep(FROZEN_S)
            down = set(re.findall(r"watchword_nodes/(\S+) is DOWN", log.read()))
            assert leader in down, "HAProxy has kept the frozen node"
            count += len(down) - 1
    return [{"figure": "dropped", "count": count}]


async def measure(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    cluster = await asyncio.to_thread(released.make, SOURCE, directory / "nodes", USERS)
    go = Generator(directory)
    async with running(cluster):
        async with etcd.running(directory / "etcd") as members:
            for fault in ("killed", "frozen"):
                puts = partial(_at_a_follower, go, members, "put", fault)
                own = partial(_at_a_follower, go, cluster, "verify", fault)
                yield await _compared(f"{fault}/etcd", puts, own, rounds)
        yield await _dropped(cluster)
