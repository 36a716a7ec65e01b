"""Compares loads in alternating rounds.

A virtual machine's speed varies from minute to minute. So each load runs in many short rounds, and each round is
compared with the baselines just before and after it. A round is a fixed number of calls, so that every run does the
same work on the same state.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple

from bench.figures import CpuMeter, median, medians

Figure = dict[str, Any]


class Round(NamedTuple):
    """The calls per second, the servers' processor time for each, their median duration, and the front end's time."""

    rate: float
    cpu_ms: float
    p50_ms: float = 0.0
    front_end_cpu_ms: float = 0.0


Load = Callable[[], Awaitable[Round]]


async def alternate(baseline: Load, loads: Mapping[str, Load], rounds: int) -> list[Figure]:
    """Run the loads in turn, with the baseline between any two, after one round of each to warm up."""
    for load in (baseline, *loads.values()):
        await load()
    found: dict[str, list[tuple[Round, Round]]] = {name: [] for name in loads}
    before = await baseline()
    for _ in range(rounds):
        for name, load in loads.items():
            measured, after = await load(), await baseline()
            found[name].append((measured, Round(*map(median, zip(before, after, strict=True)))))
            before = after
    return [_figure(name, pairs) for name, pairs in found.items()]


def _figure(name: str, pairs: Sequence[tuple[Round, Round]]) -> Figure:
    series = {
        "ratio": [load.rate / base.rate for load, base in pairs],
        "cpu_ratio": [load.cpu_ms / base.cpu_ms for load, base in pairs],
        "p50_ratio": [load.p50_ms / base.p50_ms for load, base in pairs if base.p50_ms],
        "a_second": [load.rate for load, _ in pairs],
        "nodes_cpu_ms": [load.cpu_ms for load, _ in pairs],
        "p50_ms": [load.p50_ms for load, _ in pairs],
        "front_end_cpu_ms": [load.front_end_cpu_ms for load, _ in pairs],
    }
    figure: Figure = {"figure": name, "rounds": len(pairs)}
    for key, values in series.items():
        if any(values):
            figure |= summary(key, values)
    baseline = medians([base._asdict() for _, base in pairs])
    return figure | {"baseline": {key: round(value, 3) for key, value in baseline.items() if value}}


def summary(name: str, values: Sequence[float]) -> Figure:
    return {name: round(median(values), 3), f"{name}_range": [round(min(values), 3), round(max(values), 3)]}


async def one_round(call: Callable[[int], Awaitable[None]], in_flight: int, calls: int, pids: Sequence[int]) -> Round:
    """Make exactly so many calls. `call` gets the number of the caller, and `pids` are the servers'."""
    remaining, took_s = iter(range(calls)), list[float]()

    async def caller(number: int) -> None:
        for _ in remaining:
            before = time.perf_counter()
            await call(number)
            took_s.append(time.perf_counter() - before)

    meter, began = CpuMeter(pids), time.perf_counter()
    await asyncio.gather(*map(caller, range(in_flight)))
    return Round(calls / (time.perf_counter() - began), meter.used_s() * 1e3 / calls, median(took_s) * 1e3)
