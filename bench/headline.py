"""A busy minute behind HAProxy, as users notice it: nodes write data files, and the leader is killed.

The load is an open loop of 300 unary sign-ins a second over mutual TLS, from several front ends that only know the
address of HAProxy. Each node writes its whole state every 15 s. The leader gets SIGKILL and starts again later.
"""

import asyncio
import os
from collections import Counter
from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path
from typing import Any

from bench import disk
from bench.cluster_under_test import ClusterUnderTest
from bench.figures import CpuMeter
from bench.open_loop import Call, arrivals, longest_gap_s, run, spread
from bench.population import LoadUser
from bench.proxy import Proxy, in_front_of
from bench.stream import profile_of
from watchword.internal_client import InternalClient

A_SECOND = 300.0
SECONDS = 60.0
WARM_UP_S = 3.0
KILLED_S = 25.0
BACK_S = 40.0
FRONT_ENDS = 8
USERS = 20_000
TIMEOUT_S = 10.0
SNAPSHOT_AGE_S = 15
SEED = 1


class FrontEnds:
    """Clients and people that take turns. Each person uses the next code of a token."""

    def __init__(self, clients: Sequence[InternalClient], people: int) -> None:
        self._clients = clients
        self._people = [LoadUser(number) for number in range(people)]

    async def sign_in(self, number: int) -> None:
        person = self._people[number % len(self._people)]
        client = self._clients[number % len(self._clients)]
        answer = await client.verify(person.user_id, person.next_code(), application="bench", address="192.0.2.1")
        if not answer.accepted:
            raise RejectedError


class RejectedError(Exception):
    """A valid code was rejected."""


async def measure_new(directory: Path, seconds: float = SECONDS) -> dict[str, Any]:
    """Measure a new cluster. The times of the kill and of the new start scale with `seconds`."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, USERS, snapshots={"age_s": SNAPSHOT_AGE_S})
    sync = disk.measure(cluster.directory)
    cluster.start()
    try:
        await cluster.ready()
        with in_front_of(cluster) as proxy:
            figures = await _measure(cluster, proxy, seconds)
    finally:
        await asyncio.to_thread(cluster.stop)
    return figures | {"fdatasync_p50_ms": sync.p50_ms}


async def _measure(cluster: ClusterUnderTest, proxy: Proxy, seconds: float) -> dict[str, Any]:
    async with AsyncExitStack() as stack:
        profile = replace(profile_of(cluster, next(iter(cluster.endpoints))), endpoints=(proxy.endpoint,))
        clients = [
            await stack.enter_async_context(InternalClient(profile, timeout_s=TIMEOUT_S)) for _ in range(FRONT_ENDS)
        ]
        front_ends = FrontEnds(clients, USERS)
        await run(arrivals(A_SECOND, WARM_UP_S, SEED), front_ends.sign_in)
        before = await asyncio.to_thread(cluster.log_count, "data_file_written")
        used_s, generator, balancer = cluster.used_s(), CpuMeter([os.getpid()]), CpuMeter([proxy.pid])
        scale = seconds / SECONDS
        async with asyncio.TaskGroup() as group:
            group.create_task(_disturb(cluster, scale))
            calls = await run(arrivals(A_SECOND, seconds, SEED + 1), front_ends.sign_in)
        nodes_s = cluster.used_s() - used_s  # including the new start of the killed node
        after = await asyncio.to_thread(cluster.log_count, "data_file_written")
    assert after > before, "no data file was written during the run"
    return figures_of(calls, seconds, KILLED_S * scale) | {
        "data_files_written": after - before,
        "nodes_cpu_ms_a_sign_in": nodes_s / len(calls) * 1e3,
        "haproxy_cpu_ms_a_sign_in": balancer.used_s() / len(calls) * 1e3,
        "load_generator_cpu_ms_a_sign_in": generator.used_s() / len(calls) * 1e3,
    }


async def _disturb(cluster: ClusterUnderTest, scale: float) -> None:
    await asyncio.sleep(KILLED_S * scale)
    leader = await cluster.leader()
    await asyncio.to_thread(cluster.kill, leader)
    await asyncio.sleep((BACK_S - KILLED_S) * scale)
    cluster.start(leader)
    await cluster.ready(leader)


def figures_of(calls: Sequence[Call], seconds: float, killed_s: float) -> dict[str, Any]:
    """`undisturbed` leaves out the calls that were due in the 5 s after the kill."""
    undisturbed_calls = [call for call in calls if not killed_s <= call.due_s < killed_s + 5.0]
    everything, undisturbed = spread(calls), spread(undisturbed_calls)
    return {
        "calls": len(calls),
        "a_second": len(calls) / seconds,
        "failed": sum(1 for call in calls if call.answered_s is None),
        "errors": dict(Counter(call.error for call in calls if call.error)),
        "p50_ms": everything.p50_ms,
        "p99_ms": everything.p99_ms,
        "max_ms": everything.max_ms,
        "undisturbed_p50_ms": undisturbed.p50_ms,
        "undisturbed_p99_ms": undisturbed.p99_ms,
        "worst_stall_ms": longest_gap_s(calls) * 1e3,
    }
