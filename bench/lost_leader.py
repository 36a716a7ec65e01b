"""The longest time between two answers when the leader is killed or frozen, at 20 calls a second.

The load generator asks a follower, ours or etcd's, and repeats each call after 0.2 s. The three client libraries have
their default settings, and begin at the leader, which is their worst case.
"""

import asyncio
import os
import random
import re
import signal
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from functools import partial
from itertools import pairwise
from pathlib import Path

import tomli_w

from bench import etcd, proxy, released
from bench.cluster_under_test import CLIENT, SOURCE, ClusterUnderTest, running
from bench.figures import median
from bench.generator import USERS, Generator, Servers, followers
from bench.population import IdleUsers
from bench.rounds import Figure, summary
from tests.support.client.libraries import LANGUAGES, Library

A_SECOND, CALLS = 20, 80
FREEZES, FROZEN_S = 12, 4.0
REST_S = 1.5  # a node that has just started votes for nobody
PROFILE = {"ca_file": "node-1/ca.pem", "certificate_file": f"{CLIENT}.pem", "key_file": f"{CLIENT}.key"}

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


async def _through(library: Library, cluster: ClusterUnderTest, idle: IdleUsers, fault: str) -> float:
    async def sign_in(after_s: float) -> float:
        await asyncio.sleep(after_s)
        with idle.one() as user:
            assert await client.admits(user.user_id, user.next_code()), "a correct code was rejected"
        return time.monotonic()

    async with _losing(cluster, fault) as strike:
        endpoints = [cluster.endpoints[await cluster.leader()], *await followers(cluster)]
        (cluster.directory / "client.toml").write_text(tomli_w.dumps({"endpoints": endpoints, **PROFILE}))
        async with library.opened(cluster.directory) as client:
            first = await sign_in(0)
            ends = asyncio.gather(*(sign_in(number / A_SECOND) for number in range(CALLS)))
            await strike()
            return _longest_gap_s([first, *await ends])


async def _compared(baseline: Trial, own: dict[str, Trial], rounds: int) -> list[Figure]:
    """The trials take turns, so that a busy machine slows all of them alike."""
    theirs, *ours = zip(*[[await each() for each in (baseline, *own.values())] for _ in range(rounds)], strict=True)
    return [
        {"figure": name, "rounds": rounds, "ratio": round(median(times) / median(theirs), 3)}
        | summary("seconds", times)
        | {"baseline": summary("seconds", theirs)}
        for name, times in zip(own, ours, strict=True)
    ]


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
    cluster = await asyncio.to_thread(released.make, SOURCE, directory / "nodes", USERS + CALLS)
    go, idle = Generator(directory), IdleUsers(CALLS, first=USERS)
    libraries = [Library(language, directory / language, go_flags="") for language in LANGUAGES]
    async with running(cluster):
        async with etcd.running(directory / "etcd") as members:
            for fault in ("killed", "frozen"):
                puts = partial(_at_a_follower, go, members, "put", fault)
                own: dict[str, Trial] = {f"{fault}/etcd": partial(_at_a_follower, go, cluster, "verify", fault)}
                for each in libraries:
                    own[f"{fault}-{each.language}/etcd"] = partial(_through, each, cluster, idle, fault)
                yield await _compared(puts, own, rounds)
        yield await _dropped(cluster)
