"""The time without answers after the leader is killed, measured by callers of the other nodes."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from itertools import pairwise

from grpc import aio

from bench.cluster_under_test import ClusterUnderTest
from bench.population import IdleUsers
from bench.sign_ins import request_of
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1.authentication_pb2_grpc import AuthenticationStub

CALLERS_A_NODE = 4
USERS = 500
WARM_UP_S = 1.0
WATCHED_S = 4.0  # after the kill
TIMEOUT_S = 20.0


async def measure_once(cluster: ClusterUnderTest, people: IdleUsers) -> float:
    """The longest time between two accepted answers of any callers after the kill, in seconds."""
    leader = await cluster.leader()
    survivors = [name for name in cluster.endpoints if name != leader]
    channels = [cluster.channel(name) for name in survivors]
    answers: list[float] = []
    over = asyncio.Event()
    callers = [
        asyncio.create_task(_keep_signing_in(channel, people, answers, over))
        for channel in channels
        for _ in range(CALLERS_A_NODE)
    ]
    try:
        await asyncio.sleep(WARM_UP_S)
        killed = time.monotonic()
        cluster.kill(leader)
        await asyncio.sleep(WATCHED_S)
        while not answers or answers[-1] < killed + WATCHED_S / 2:
            assert not any(caller.done() for caller in callers), "a caller failed"
            await asyncio.sleep(0.05)
        over.set()
        await asyncio.gather(*callers)
    finally:
        for caller in callers:
            caller.cancel()
        for channel in channels:
            await channel.close()
    cluster.start(leader)
    await cluster.ready(leader)
    return longest_gap_s(killed, answers)


def longest_gap_s(killed: float, answers: Sequence[float]) -> float:
    """The longest time between two answers. The first answer after the kill may have been decided before it."""
    times = [killed, *(answer for answer in answers if answer > killed)]
    return max(after - before for before, after in pairwise(times))


async def _keep_signing_in(channel: aio.Channel, people: IdleUsers, answers: list[float], over: asyncio.Event) -> None:
    """Sign in until `over` is set. A call that fails is repeated with the same request id."""
    stub = AuthenticationStub(channel)
    while not over.is_set():
        person = people.take()
        request = request_of(person)
        while True:
            try:
                answer = await stub.Verify(request, timeout=TIMEOUT_S, wait_for_ready=True)
            except aio.AioRpcError:
                await asyncio.sleep(0.02)
                continue
            break
        assert answer.decision == authentication.DECISION_ACCEPT, f"a right code was rejected: {answer.reason}"
        answers.append(time.monotonic())
        people.put_back(person)


async def measure(cluster: ClusterUnderTest, times: int) -> list[float]:
    """Kill the leader of a running cluster so many times. The killed node starts again each time."""
    users = IdleUsers(USERS)
    return [await measure_once(cluster, users) for _ in range(times)]
