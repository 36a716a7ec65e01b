"""The delay of calls when a follower is killed under load, for clients that know all nodes.

The load is an open loop, so that calls are due while others wait for the dead node. The extra delay is the slowest
call in the seconds after the kill, less the slowest call in as many seconds before it. Both include the machine's own
pauses.
"""

import asyncio
from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from bench.cluster_under_test import ClusterUnderTest
from bench.figures import median
from bench.headline import FrontEnds
from bench.open_loop import Call, arrivals, run
from bench.stream import profile_of
from watchword.internal_client import InternalClient

A_SECOND = 100.0
WATCHED_S = 3.0
CLIENTS = 6
USERS = 2_000
TIMEOUT_S = 10.0
TIMES = 10


async def measure_new(directory: Path, times: int = TIMES) -> dict[str, Any]:
    """The number of failed calls, and the extra delays in milliseconds, of a new cluster."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, USERS)
    cluster.start()
    try:
        await cluster.ready()
        profile = replace(profile_of(cluster, "node-1"), endpoints=tuple(cluster.endpoints.values()))
        rounds = []
        async with AsyncExitStack() as stack:
            clients = [
                await stack.enter_async_context(InternalClient(profile, timeout_s=TIMEOUT_S)) for _ in range(CLIENTS)
            ]
            front_ends = FrontEnds(clients, USERS)
            await run(arrivals(A_SECOND, 1.0, 0), front_ends.sign_in)
            for number in range(times):
                rounds.append(await _kill_one(cluster, front_ends, number))
    finally:
        await asyncio.to_thread(cluster.stop)
    extra = [extra_ms(calls) for calls in rounds]
    failed = sum(1 for calls in rounds for call in calls if call.answered_s is None)
    return {"times": times, "failed": failed, "extra_ms": extra, "median_ms": median(extra), "worst_ms": max(extra)}


async def _kill_one(cluster: ClusterUnderTest, front_ends: FrontEnds, number: int) -> list[Call]:
    leader = await cluster.leader()
    follower = [name for name in cluster.endpoints if name != leader][number % 2]

    async def kill() -> None:
        await asyncio.sleep(WATCHED_S)
        await asyncio.to_thread(cluster.kill, follower)

    async with asyncio.TaskGroup() as group:
        group.create_task(kill())
        calls = await run(arrivals(A_SECOND, 2 * WATCHED_S, number + 1), front_ends.sign_in)
    cluster.start(follower)
    await cluster.ready(follower)
    return calls


def extra_ms(calls: Sequence[Call]) -> float:
    """Calls under way at the time of the kill count as later ones, since they may have waited for the dead node."""
    took = [(call.answered_s, call.took_s) for call in calls if call.answered_s is not None]
    before = max(duration for answered_s, duration in took if answered_s < WATCHED_S)
    after = max(duration for answered_s, duration in took if answered_s >= WATCHED_S)
    return max(0.0, after - before) * 1e3
