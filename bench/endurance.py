"""Whether memory and open files level off: twenty minutes at half the rate that the cluster can take, with access
rules, snapshots, an archive and backups. A tenth of the sign-ins go through a RADIUS server that an agent runs.

Data that the nodes keep up to a limit (each user's last attempts, the end of the journal) is complete long before the
second half. The figures of each quarter are medians, since a backup needs memory for a moment.

Virtual machines are slower at times. So the speed of the machine is measured too: for the whole run, and for the
samples in which calls were refused.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Mapping, Sequence
from contextlib import AsyncExitStack, ExitStack
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

import psutil

from bench import agent, callers, open_loop, rules
from bench.cluster_under_test import ClusterUnderTest
from bench.figures import median, pace_ms, percentile
from bench.overload import MIB, OK, Load
from bench.population import IdleUsers
from bench.ports import LOOPBACK
from bench.stream import profile_of
from watchword.client import Client

SECONDS = 1_200.0
SAMPLE_S = 2.0
SNAPSHOTS: dict[str, str | int] = {"age_s": 30, "tail_bytes": 4 << 20}
BACKUPS: dict[str, str | int] = {"directory": "../backups", "schedule_s": 60}
USERS = 3_000  # so few that the attempts of each user reach their limit within minutes
RADIUS_USERS = 1_000
RADIUS_SHARE = 0.1
GATEWAYS = 64
SEED = 300
# With this last rule, an acceptance proves that a sign-in has matched the rule before it.
DENY_THE_REST = b'[[rules]]\nname = "The rest"\naction = "deny"\n'


@dataclass(frozen=True, slots=True)
class Sample:
    """The memory and the open files of a process."""

    resident_mib: float
    open_files: int


def sample(pid: int) -> Sample:
    process = psutil.Process(pid)
    return Sample(process.memory_info().rss / MIB, process.num_fds())


async def _sampled(pids: Mapping[str, int], samples: dict[str, list[Sample]], paces_ms: list[float]) -> None:
    while True:
        paces_ms.append(pace_ms())
        for name, pid in pids.items():
            samples[name].append(sample(pid))
        await asyncio.sleep(SAMPLE_S)


async def measure_new(directory: Path, seconds: float = SECONDS) -> dict[str, Any]:
    """Measure a new cluster."""
    users = USERS + RADIUS_USERS
    cluster = await asyncio.to_thread(
        ClusterUnderTest.make, directory, users, snapshots=SNAPSHOTS, backups=BACKUPS, scrub={"interval_s": 60}
    )
    (directory / "backups").mkdir(mode=0o700)
    cluster.start()
    try:
        await cluster.ready()
        async with AsyncExitStack() as stack:
            secret = secrets.token_hex(16)
            site = {"applications": {"bench": {"kind": "radius", "addresses": [LOOPBACK], "secret": "secret:bench"}}}
            machine = await stack.enter_async_context(agent.running(cluster, site, {"bench": secret.encode()}))
            async with Client(profile_of(cluster, agent.MACHINE)) as operator:
                await operator.replace_rules(rules.rule_file() + DENY_THE_REST)
            people = IdleUsers(RADIUS_USERS, first=USERS)
            radius = await stack.enter_async_context(callers.by_radius(people, machine.radius_port, secret))
            pids = {name: cluster.pid(name) for name in cluster.endpoints}
            pids |= {name: pid for name, (pid,) in machine.programs().items()}
            return await _measure(
                cluster, Load(cluster, stack.enter_context(ExitStack()), USERS), radius, pids, seconds
            )
    finally:
        await asyncio.to_thread(cluster.stop)


async def _by_radius(sign_in: callers.SignIn, a_second: float, seconds: float) -> dict[str, float]:
    """Run an open loop, in which each request takes a gateway that is not waiting for an answer."""
    idle = asyncio.Queue[int]()
    for number in range(GATEWAYS):
        idle.put_nowait(number)

    async def call(_: int) -> None:
        gateway = await idle.get()
        try:
            await sign_in(gateway)
        finally:
            idle.put_nowait(gateway)

    calls = await open_loop.run(open_loop.arrivals(a_second, seconds, SEED + 1), call)
    failed = sum(each.answered_s is None for each in calls)
    assert failed < len(calls), f"RADIUS has accepted no sign-in: {calls[0].error}"
    return {"calls": len(calls), "a_second": len(calls) / seconds, "failed": failed, **asdict(open_loop.spread(calls))}


async def _measure(
    cluster: ClusterUnderTest, load: Load, radius: callers.SignIn, pids: Mapping[str, int], seconds: float
) -> dict[str, Any]:
    await load.closed()  # connections, caches
    rate = (await load.closed()).as_figures()["accepted_a_second"] / 2
    samples: dict[str, list[Sample]] = {name: [] for name in pids}
    paces_ms = list[float]()
    used_s, began = cluster.used_s(), time.monotonic()
    sampler = asyncio.create_task(_sampled(pids, samples, paces_ms))
    try:
        seen, by_radius = await asyncio.gather(
            load.open(rate * (1 - RADIUS_SHARE), seconds, SEED), _by_radius(radius, rate * RADIUS_SHARE, seconds)
        )
    finally:
        sampler.cancel()
    refused = {int(due_s / SAMPLE_S) for due_s, code in seen.ends if code != OK}
    paces_refused_ms = [pace for number, pace in enumerate(paces_ms) if number in refused]
    processes = {name: quarters(each) for name, each in samples.items()}
    return {
        "seconds": seconds,
        "seen": seen.as_figures() | {"nodes_cores": (cluster.used_s() - used_s) / (time.monotonic() - began)},
        "radius": by_radius,
        "rules": rules.RULES + 1,
        "processes": processes,
        "pace_ms": {
            "p50": percentile(paces_ms, 50),
            "p90": percentile(paces_ms, 90),
            "samples": len(paces_ms),
            "samples_refused": len(refused),
            "refused_p50": median(paces_refused_ms) if paces_refused_ms else None,
        },
        "memory_ratio": max(each["resident_mib"][3] / each["resident_mib"][2] for each in processes.values()),
        "more_open_files": max(each["open_files"][3] - each["open_files"][2] for each in processes.values()),
        "data_files": await asyncio.to_thread(cluster.log_count, "data_file_written"),
        "backups": await asyncio.to_thread(cluster.log_count, "backup_begun"),
    }


def quarters(samples: Sequence[Sample]) -> dict[str, list[float]]:
    """The medians of each quarter of the samples."""
    each = len(samples) // 4
    parts = [samples[number * each : (number + 1) * each] for number in range(4)]
    return {
        "resident_mib": [median(one.resident_mib for one in part) for part in parts],
        "open_files": [median(one.open_files for one in part) for part in parts],
    }
