"""A few ratios that show, within minutes, whether a change has slowed the server.

A virtual machine's speed varies from minute to minute. So each load runs in many short rounds, and each round is
compared with the baselines just before and after it. A round is a fixed number of calls, so that every run does the
same work on the same state.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bench import data_files, empty_call, front_ends, pin, stream
from bench.cluster_under_test import ClusterUnderTest
from bench.figures import CpuMeter, median
from bench.population import IdleUsers
from bench.sign_ins import USERS, signing_in
from cluster.state.sign_in.records import PinHash
from watchword.client import Client

PARTS = ("pin", "calls", "front-ends", "data-files")
ROUNDS = 9
DATA_FILE_ROUNDS = 5
USERS_WITH_PINS = 900
HASHES_S = 1.0
FRONT_END_CALLS = 1_600

Figure = dict[str, str | float | list[float]]


class Round(NamedTuple):
    """The calls per second in one round, and the processor time of the servers and the front end for each call."""

    rate: float
    cpu_ms: float
    front_end_cpu_ms: float = 0.0


Load = Callable[[], Awaitable[Round]]


async def measure(directory: Path, rounds: int = ROUNDS, parts: Sequence[str] = PARTS) -> AsyncIterator[Figure]:
    for part, figures in zip(PARTS, (_pins, _calls, _front_ends, _data_files), strict=True):
        if part in parts:
            for figure in await figures(directory / part, rounds):
                yield figure


async def alternate(baseline: Load, loads: Mapping[str, Load], rounds: int) -> list[Figure]:
    """Run the loads in turn, with the baseline between any two, after one round of each to warm up."""
    for load in (baseline, *loads.values()):
        await load()
    found: dict[str, list[tuple[Round, Round]]] = {name: [] for name in loads}
    before = await baseline()
    for _ in range(rounds):
        for name, load in loads.items():
            measured, after = await load(), await baseline()
            found[name].append((measured, Round((before.rate + after.rate) / 2, (before.cpu_ms + after.cpu_ms) / 2)))
            before = after
    return [
        {
            "figure": name,
            "rounds": rounds,
            **_summary("ratio", [load.rate / base.rate for load, base in pairs]),
            **_summary("nodes_cpu_ms", [load.cpu_ms for load, _ in pairs]),
            **_summary("cpu_ratio", [load.cpu_ms / base.cpu_ms for load, base in pairs]),
            **(_summary("front_end_cpu_ms", own) if any(own := [load.front_end_cpu_ms for load, _ in pairs]) else {}),
        }
        for name, pairs in found.items()
    ]


def _summary(name: str, values: Sequence[float]) -> Figure:
    return {name: round(median(values), 3), f"{name}_range": [round(min(values), 3), round(max(values), 3)]}


async def one_round(call: Callable[[int], Awaitable[None]], in_flight: int, calls: int, pids: Sequence[int]) -> Round:
    """Make exactly so many calls. `call` gets the number of the caller, and `pids` are the servers'."""
    remaining = iter(range(calls))

    async def caller(number: int) -> None:
        for _ in remaining:
            await call(number)

    meter, began = CpuMeter(pids), time.perf_counter()
    await asyncio.gather(*map(caller, range(in_flight)))
    return Round(calls / (time.perf_counter() - began), meter.used_s() * 1e3 / calls)


@asynccontextmanager
async def _cluster(directory: Path, users: int, pin_hash: PinHash | None = None) -> AsyncIterator[ClusterUnderTest]:
    """A running cluster that writes no data file, which would slow whichever round it falls into."""
    rarely: dict[str, str | int] = {"age_s": data_files.NEVER_S, "journal_bytes": 1 << 30}
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, users, 3, pin_hash, snapshots=rarely)
    cluster.start()
    try:
        await cluster.ready()
        yield cluster
    finally:
        await asyncio.to_thread(cluster.stop)


async def _pins(directory: Path, rounds: int) -> list[Figure]:
    async def hashes() -> Round:
        cpu_s, began = time.process_time(), time.perf_counter()
        rate = await asyncio.to_thread(pin.bare_hashes_a_second, HASHES_S)
        return Round(rate, (time.process_time() - cpu_s) * 1e3 / (rate * (time.perf_counter() - began)))

    async with _cluster(directory, USERS_WITH_PINS, pin.hashed()) as cluster, AsyncExitStack() as stack:
        office = pin.Office(cluster, USERS_WITH_PINS)
        stack.push_async_callback(office.close)
        await office.require_pins()
        await office.arrive()
        load = partial(one_round, office.signing_in(), pin.IN_FLIGHT, 2_000, cluster.pids())
        return await alternate(hashes, {"pin/hash": load}, rounds)


async def _calls(directory: Path, rounds: int) -> list[Figure]:
    async with _cluster(directory, stream.people()) as cluster, AsyncExitStack() as stack:
        echo, echo_pids = await stack.enter_async_context(empty_call.calling(cluster, 3))
        channels = [await stack.enter_async_context(cluster.channel(name)) for name in cluster.endpoints]
        clients = [
            await stack.enter_async_context(Client(stream.profile_of(cluster, name), timeout_s=30.0))
            for name in cluster.endpoints
        ]
        idle, pids = IdleUsers(stream.people()), cluster.pids()
        streaming = stream.streaming(idle, [await stack.enter_async_context(each.stream()) for each in clients])
        loads = {
            "streams-2304/empty": partial(one_round, streaming, 2_304, 11_520, pids),
            "streams-192/empty": partial(one_round, streaming, 192, 4_000, pids),
            "unary-192/empty": partial(one_round, signing_in(idle, channels), 192, 2_000, pids),
        }
        return await alternate(partial(one_round, echo, 192, 3_000, echo_pids), loads, rounds)


async def _front_ends(directory: Path, rounds: int) -> list[Figure]:
    """Compare RADIUS with a stream to the same node, and `/validate/check` with RADIUS."""
    async with _cluster(directory, USERS) as cluster, AsyncExitStack() as stack:
        idle, pids = IdleUsers(USERS), cluster.pids()
        both = await stack.enter_async_context(front_ends.running(cluster, idle))
        client = await stack.enter_async_context(Client(stream.profile_of(cluster, both.node), timeout_s=30.0))
        streaming = stream.streaming(idle, [await stack.enter_async_context(client.stream())])

        async def through(front_end: front_ends.FrontEnd) -> Round:
            meter = CpuMeter([front_end.pid])
            found = await one_round(front_end.sign_in, front_ends.CALLERS, FRONT_END_CALLS, pids)
            return found._replace(front_end_cpu_ms=meter.used_s() * 1e3 / FRONT_END_CALLS)

        streams = partial(one_round, streaming, front_ends.CALLERS, FRONT_END_CALLS, pids)
        radius, plugin = partial(through, both.radius), partial(through, both.plugin)
        return [
            *await alternate(streams, {"radius/streams": radius}, rounds),
            *await alternate(radius, {"plugin/radius": plugin}, rounds),
        ]


async def _data_files(directory: Path, rounds: int) -> list[Figure]:
    ratios = await data_files.p99_ratios(directory, min(rounds, DATA_FILE_ROUNDS))
    return [{"figure": "data-file-p99", "rounds": len(ratios), **_summary("ratio", ratios)}]
