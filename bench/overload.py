"""Twice the rate that the cluster can take: the refused calls, the duration of the accepted ones, and the recovery.

Closed loops find the rate. Half of it gives the normal durations. The load generator is a process of its own on the
cores of the nodes. It has a higher priority if the system allows it, since a load from other machines would not wait
for the nodes either. Its processor time is among the figures. No call is repeated. A call's duration counts from the
time when it was sent, and its delay until then is a figure of its own.
"""

import asyncio
import gc
import multiprocessing
import os
import ssl
import time
from collections import Counter, deque
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import cycle
from multiprocessing.connection import Connection as Pipe
from pathlib import Path
from typing import Any

import grpc
import psutil
import uvloop

from bench.cluster_under_test import ClusterUnderTest
from bench.figures import CpuMeter, pace_ms, percentile
from bench.http2 import Connection, Ended, connect
from bench.open_loop import arrivals
from bench.population import LoadUser
from bench.priority import FIRST, weigh
from bench.sign_ins import request_of
from bench.stream import profile_of
from cluster.node.interpreter import YOUNG_OBJECTS
from cluster.services.core.admission import SIGN_IN
from watchword.profile import Profile
from watchword.v1 import authentication_pb2 as authentication

SECONDS = 300.0
HALF_RATE_S = 10.0
CLOSED_S = 6.0
LOOPS = 3
RECOVERED_S = 5.0
IN_FLIGHT = 192  # in the closed loop
USERS = 12_000  # so few that the attempts of each user reach their limit before the second half
TIMEOUT_S = 10
CONNECTIONS = 4  # to each node
TURN_S = 0.004  # of an open loop: calls that are due in it are sent together
SAMPLE_S = 1.0
SNAPSHOTS: dict[str, str | int] = {"tail_bytes": 4 << 20}  # the journal reaches this size before the flood
MIB = 1 << 20
OK = grpc.StatusCode.OK.name
# The node refuses a call, or gRPC's core cancels it because the node does not take it in time. In both cases the client
# library asks another node.
REFUSED = frozenset({grpc.StatusCode.RESOURCE_EXHAUSTED.name, grpc.StatusCode.CANCELLED.name})


@dataclass(slots=True)
class Seen:
    """The calls of a load generator. Times are in seconds from the start."""

    ends: list[tuple[float, str]] = field(default_factory=list)  # (due, status code)
    took_s: list[tuple[float, float]] = field(default_factory=list)  # (due, duration) of the accepted calls
    late_s: list[float] = field(default_factory=list)  # from due to sent
    refused_s: list[float] = field(default_factory=list)  # durations of the refused calls
    seconds: float = 0.0
    used_s: float = 0.0

    def as_figures(self) -> dict[str, Any]:
        codes = Counter(code for _, code in self.ends)
        took_s = [each for _, each in self.took_s] or [0.0]
        return {
            "calls": len(self.ends),
            "a_second": len(self.ends) / self.seconds,
            "accepted_a_second": codes[OK] / self.seconds,
            "accepted_part": codes[OK] / max(1, len(self.ends)),
            "neither": len(self.ends) - codes[OK] - sum(codes[each] for each in REFUSED),
            "codes": dict(codes),
            "p50_ms": percentile(took_s, 50) * 1e3,
            "p99_ms": percentile(took_s, 99) * 1e3,
            "refused_p50_ms": percentile(self.refused_s or [0.0], 50) * 1e3,
            "refused_p99_ms": percentile(self.refused_s or [0.0], 99) * 1e3,
            "sent_late_p99_ms": percentile(self.late_s or [0.0], 99) * 1e3,
            "load_generator_cores": self.used_s / self.seconds,
        }


def _request_of(person: LoadUser) -> bytes:
    return request_of(person).SerializeToString()


class Generator:
    """Makes the calls, with its own people and connections. Requests are built before they are due."""

    def __init__(self, connections: Sequence[Connection], people: Sequence[LoadUser]) -> None:
        self._connections = connections
        self._idle = deque((person, _request_of(person)) for person in people)
        self._seen = Seen()
        self._under_way = 0
        self._all_ended = asyncio.Event()

    async def closed(self, seconds: float) -> Seen:
        """Run a closed loop."""
        began, self._seen = time.perf_counter(), Seen()

        def again(number: int) -> None:
            if (now := time.perf_counter() - began) < seconds:
                self._connections[number].begin([self._call(now, began, partial(again, number))])

        for caller in range(IN_FLIGHT):
            again(caller % len(self._connections))
        await self._until_ended()
        self._seen.seconds = time.perf_counter() - began
        return self._seen

    async def open(self, a_second: float, seconds: float, seed: int) -> Seen:
        """Run an open loop."""
        began, self._seen = time.perf_counter(), Seen()
        turns, due = cycle(self._connections), deque(arrivals(a_second, seconds, seed))
        while due:
            now = time.perf_counter() - began
            calls: dict[Connection, list[tuple[bytes, Ended]]] = {each: [] for each in self._connections}
            while due and due[0] <= now:
                calls[next(turns)].append(self._call(due.popleft(), began))
            for connection, begun in calls.items():
                if begun:
                    connection.begin(begun)
            await asyncio.sleep(TURN_S)
        self._seen.seconds = seconds
        await self._until_ended()
        return self._seen

    def _call(self, due_s: float, began: float, then: Callable[[], None] = lambda: None) -> tuple[bytes, Ended]:
        """The next sign-in of an idle person. A refused request is kept for the person's next turn."""
        seen, (person, request) = self._seen, self._idle.popleft()
        sent = time.perf_counter()
        seen.late_s.append(sent - began - due_s)
        self._under_way += 1
        self._all_ended.clear()

        def ended(code: str, answer: bytes) -> None:
            took_s = time.perf_counter() - sent
            if code == OK:
                accepted = authentication.VerifyResponse.FromString(answer).decision == authentication.DECISION_ACCEPT
                code = OK if accepted else "REJECTED"
                seen.took_s.append((due_s, took_s))
            elif code in REFUSED:
                seen.refused_s.append(took_s)
            seen.ends.append((due_s, code))
            self._idle.append((person, request if code in REFUSED else _request_of(person)))
            self._under_way -= 1
            if not self._under_way:
                self._all_ended.set()
            then()

        return request, ended

    async def _until_ended(self) -> None:
        async with asyncio.timeout(2 * TIMEOUT_S):
            while self._under_way:
                await self._all_ended.wait()


def _generate(orders: Pipe, profile: Profile, people: range) -> None:
    """The load generator's process: runs the loops that it is told to run, until it receives None."""
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS)
    os.setsid()
    weigh(os.getpid(), FIRST)
    uvloop.run(_serve(orders, profile, people))


async def _serve(orders: Pipe, profile: Profile, people: range) -> None:
    context = ssl.create_default_context(cafile=profile.ca_file)
    context.load_cert_chain(profile.certificate_file, profile.key_file)
    connections = [await connect(each, context, SIGN_IN, TIMEOUT_S) for each in profile.endpoints * CONNECTIONS]
    generator = Generator(connections, [LoadUser(number) for number in people])
    while (order := await asyncio.to_thread(orders.recv)) is not None:
        before_s = time.process_time()
        seen = await (generator.closed(*order) if len(order) == 1 else generator.open(*order))
        seen.used_s = time.process_time() - before_s
        orders.send(seen)
    for connection in connections:
        await connection.close()


class Load:
    """A load generator in a process of its own."""

    def __init__(self, cluster: ClusterUnderTest, stack: ExitStack, people: int = USERS) -> None:
        profile = replace(
            profile_of(cluster, next(iter(cluster.endpoints))), endpoints=tuple(cluster.endpoints.values())
        )
        spawn = multiprocessing.get_context("spawn")
        self._orders, theirs = spawn.Pipe()
        process = spawn.Process(target=_generate, args=(theirs, profile, range(people)), daemon=True)
        process.start()
        stack.callback(process.join, 60.0)
        stack.callback(self._orders.send, None)

    async def closed(self) -> Seen:
        return await self._run(CLOSED_S)

    async def open(self, a_second: float, seconds: float, seed: int) -> Seen:
        return await self._run(a_second, seconds, seed)

    async def _run(self, *order: float) -> Seen:
        self._orders.send(order)
        seen: Seen = await asyncio.to_thread(self._orders.recv)
        return seen


def resident_mib(cluster: ClusterUnderTest) -> float:
    """The memory of the largest node."""
    return max(float(psutil.Process(pid).memory_info().rss) for pid in cluster.pids()) / MIB


async def _sampled(cluster: ClusterUnderTest, samples: list[float], paces_ms: list[float]) -> None:
    while True:
        samples.append(resident_mib(cluster))
        paces_ms.append(pace_ms())
        await asyncio.sleep(SAMPLE_S)


async def measure_new(directory: Path, seconds: float = SECONDS) -> dict[str, Any]:
    """Measure a new cluster."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, USERS, snapshots=SNAPSHOTS)
    cluster.start()
    try:
        await cluster.ready()
        with ExitStack() as stack:
            return await _measure(cluster, Load(cluster, stack), seconds)
    finally:
        await asyncio.to_thread(cluster.stop)


async def _most(load: Load) -> dict[str, Any]:
    """The median of some closed loops, since they differ by a tenth."""
    figures = [(await load.closed()).as_figures() for _ in range(LOOPS)]
    return sorted(figures, key=lambda each: float(each["accepted_a_second"]))[LOOPS // 2]


async def _measure(cluster: ClusterUnderTest, load: Load, seconds: float) -> dict[str, Any]:
    await load.closed()  # connections, caches
    most = await _most(load)
    rate = most["accepted_a_second"]
    normal = (await load.open(rate / 2, HALF_RATE_S, 1)).as_figures()
    before_mib, samples, nodes = resident_mib(cluster), list[float](), CpuMeter(cluster.pids())
    paces_ms = list[float]()
    sampler = asyncio.create_task(_sampled(cluster, samples, paces_ms))
    try:
        flood = (await load.open(2 * rate, seconds, 100)).as_figures()
    finally:
        sampler.cancel()
    nodes_cores = nodes.used_s() / seconds
    await load.open(rate / 2, RECOVERED_S, 200)
    full = await _most(load)
    after = (await load.open(rate / 2, HALF_RATE_S, 300)).as_figures()
    return {
        "rate": rate,
        "seconds": seconds,
        "closed": most,
        "normal": normal,
        "flood": flood | {"nodes_cores": nodes_cores},
        "full": full,
        "after": after,
        "full_ratio": full["accepted_a_second"] / rate,
        "after_p99_ratio": after["p99_ms"] / normal["p99_ms"],
        "pace_ms": {"p50": percentile(paces_ms, 50), "p90": percentile(paces_ms, 90)},
        "resident_mib": {
            "before": before_mib,
            "most": max(samples),
            "second_half_most": max(samples[len(samples) // 2 :]),
            "first_half_most": max(samples[: len(samples) // 2 + 1]),
            "after": resident_mib(cluster),
        },
    }
