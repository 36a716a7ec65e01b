"""Sign-ins by code while all nodes write their data files, and how long the nodes take to start.

    python -m bench.data_files                      100,000 people, in two minutes
    python -m bench.data_files --people 1000000     a million people, in five minutes

It prints one JSON object:

start_s        from the start of all nodes, at the same time, until the last one serves
start_one_s    the same of one node, while the others serve
written_s      from the first byte of the first data file until all nodes have written theirs; the longest of all rounds
p99_ratio      the p99 of sign-ins in these times, compared with the p99 before and after
resident_mib   the largest memory of a node, with both
"""

import argparse
import asyncio
import json
import tempfile
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass, field, replace
from itertools import chain, count
from pathlib import Path

import psutil

from bench.cluster_under_test import ClusterUnderTest
from bench.figures import percentile
from bench.headline import FrontEnds
from bench.open_loop import arrivals, run
from bench.stream import profile_of
from cluster.node.bootstrap import CONFIGURATION_FILE
from watchword.internal_client import InternalClient

USERS = 100_000
MANY_USERS = 500_000  # from here on one round is enough
SIGNING_IN = 5_000
A_SECOND = 100.0
WITHOUT_S = 40.0  # over all rounds
SLICE_S = 1.0
WRITTEN_S_MAX = 240.0
NEVER_S, NOW_S = 600_000, 10  # ages at which a node writes its next data file


@dataclass(slots=True)
class _Found:
    """How long sign-ins took, in seconds, and how long the nodes took to write their data files."""

    without: list[list[float]] = field(default_factory=list)  # before, between and after the rounds
    during: list[list[float]] = field(default_factory=list)  # by round
    written_s: list[float] = field(default_factory=list)


async def measure_new(directory: Path, people: int = USERS) -> dict[str, float]:
    """Measure a new cluster with so many people."""
    rounds = 1 if people >= MANY_USERS else 3
    found = _Found()
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, people, snapshots={"age_s": NEVER_S})
    cluster.start()
    try:
        start_s = max(each.serves_s for each in (await cluster.ready()).values())
        async with AsyncExitStack() as stack:
            profile = replace(profile_of(cluster, "node-1"), endpoints=tuple(cluster.endpoints.values()))
            front_ends = FrontEnds([await stack.enter_async_context(InternalClient(profile))], SIGNING_IN)
            seeds = count()

            async def sign_ins(seconds: float) -> list[float]:
                return [call.took_s for call in await run(arrivals(A_SECOND, seconds, next(seeds)), front_ends.sign_in)]

            await sign_ins(3.0)
            found.without.append(await sign_ins(WITHOUT_S / (rounds + 1)))
            for _ in range(rounds):
                await _written(cluster, sign_ins, found)
                found.without.append(await sign_ins(WITHOUT_S / (rounds + 1)))
        resident = max(psutil.Process(pid).memory_info().rss for pid in cluster.pids())
        cluster.kill("node-1")
        cluster.start("node-1")
        start_one_s = (await cluster.ready("node-1"))["node-1"].serves_s
    finally:
        await asyncio.to_thread(cluster.stop)
    p99 = [percentile([*chain(*each)], 99) * 1e3 for each in (found.without, found.during)]
    return {
        "people": people,
        "start_s": start_s,
        "start_one_s": start_one_s,
        "written_s": max(found.written_s),
        "p99_without_ms": p99[0],
        "p99_during_ms": p99[1],
        "p99_ratio": p99[1] / p99[0],
        "resident_mib": resident / 2**20,
    }


async def _written(
    cluster: ClusterUnderTest, sign_ins: Callable[[float], Awaitable[list[float]]], found: _Found
) -> None:
    """Let all nodes write a data file, while people sign in."""
    wanted = cluster.log_count("data_file_written") + len(cluster.endpoints)
    set_age(cluster, NEVER_S, NOW_S)
    found.during.append([])
    asked, began = time.monotonic(), 0.0
    while cluster.log_count("data_file_written") < wanted:
        assert time.monotonic() - asked < WRITTEN_S_MAX, "the nodes do not finish their data files"
        writing = _writing(cluster)
        if began == 0.0 and writing:
            began = time.monotonic()
        if writing == len(cluster.endpoints):
            set_age(cluster, NOW_S, NEVER_S)  # none shall begin another one
        took_s = await sign_ins(SLICE_S)
        if began:
            found.during[-1] += took_s
    found.written_s.append(time.monotonic() - (began or asked))
    set_age(cluster, NOW_S, NEVER_S)
    while _writing(cluster):  # with few people, a quick node may have begun another one
        await sign_ins(SLICE_S)


def _writing(cluster: ClusterUnderTest) -> int:
    """The number of data files that are being written."""
    return len(list(cluster.directory.glob("node-*/mfa.data.*.tmp")))


def set_age(cluster: ClusterUnderTest, before_s: int, after_s: int) -> None:
    """Change an option that running nodes follow."""
    for name in cluster.endpoints:
        file = cluster.directory / name / CONFIGURATION_FILE
        text = file.read_text(encoding="utf-8")
        file.write_text(text.replace(f"age_s = {before_s}\n", f"age_s = {after_s}\n"), encoding="utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.data_files", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--people", type=int, default=USERS, help=f"default {USERS}")
    parser.add_argument("--dir", type=Path, help="directory for the clusters' files (default: the temporary directory)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="watchword-bench-", dir=options.dir) as directory:
        figures = asyncio.run(measure_new(Path(directory) / "cluster", options.people))
    print(json.dumps({name: round(value, 2) for name, value in figures.items()}))


if __name__ == "__main__":
    main()
