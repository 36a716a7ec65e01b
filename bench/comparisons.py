"""Sign-ins by code while all nodes hash the records of 100,000 users: `python -m bench.comparisons`, in 3 minutes."""

import asyncio
import json
import tempfile
from dataclasses import replace
from itertools import count
from pathlib import Path

import msgspec

from bench.cluster_under_test import NO_DATA_FILES, ClusterUnderTest
from bench.data_files import A_SECOND, SIGNING_IN, SLICE_S, USERS
from bench.figures import percentile
from bench.headline import FrontEnds
from bench.open_loop import arrivals, run
from bench.stream import profile_of
from cluster.node.clock import system_wall_ms
from cluster.state.apply import State
from cluster.state.core.store import IDENTITY
from cluster.state.members.comparisons import REPEAT_MS
from watchword.client import Client

DUE_IN_MS = 90_000
WITHOUT_S = 15  # before the comparison, and again after it


async def measure(directory: Path) -> dict[str, float]:
    due_ms = system_wall_ms() + DUE_IN_MS

    def older(state: State) -> State:
        identity = IDENTITY.encode(msgspec.structs.replace(state.identity, created_ms=due_ms - REPEAT_MS))
        records = ((name, key, identity if name == IDENTITY.name else each) for name, key, each in state.records())
        return State.load(state.position, records)

    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, USERS, amended=older, snapshots=NO_DATA_FILES)
    cluster.start()
    try:
        await cluster.ready()
        profile = replace(profile_of(cluster, "node-1"), endpoints=tuple(cluster.endpoints.values()))
        async with Client(profile) as client, asyncio.timeout(300):
            front_ends, seeds = FrontEnds([client], SIGNING_IN), count()

            async def sign_ins(seconds: float) -> list[float]:
                return [call.took_s for call in await run(arrivals(A_SECOND, seconds, next(seeds)), front_ends.sign_in)]

            await sign_ins(3.0)
            early_s = (due_ms - system_wall_ms()) / 1000 - WITHOUT_S
            assert early_s > 0, "the nodes started too late"
            await asyncio.sleep(early_s)
            without, during = await sign_ins(WITHOUT_S), list[float]()
            while cluster.log_count("records_hashed") < len(cluster.endpoints):
                during += await sign_ins(SLICE_S)
            hashed_s = (system_wall_ms() - due_ms) / 1000
            without += await sign_ins(WITHOUT_S)
            problems = [each.text for each in await client.list_problems() if each.name.startswith("records_")]
            assert not problems, problems
    finally:
        await asyncio.to_thread(cluster.stop)
    return {"hashed_s": hashed_s} | {
        f"p{rank}_{name}_ms": percentile(times, rank) * 1e3
        for rank in (50, 99)
        for name, times in (("without", without), ("during", during))
    }


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="watchword-bench-") as scratch:
        figures = asyncio.run(measure(Path(scratch) / "cluster"))
    print(json.dumps({name: round(value, 1) for name, value in figures.items()}))
