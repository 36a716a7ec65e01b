"""A program that calls `Client.verify`, with the client library of the cluster's own release.

It has a client for each node, as the load on etcd has. It runs a round for each line of its input.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from subprocess import PIPE

from bench.cluster_under_test import ClusterUnderTest
from bench.population import IdleUsers
from bench.rounds import Load, Round, one_round
from bench.sign_ins import USERS
from bench.stream import profile_of, streaming
from watchword.client import Client

IN_FLIGHT = 192
CALLS = 3_000


@asynccontextmanager
async def running(cluster: ClusterUnderTest) -> AsyncIterator[Load]:
    """Run the program. It uses the cluster's first USERS users."""
    told = json.dumps([str(cluster.directory), cluster.endpoints, cluster.pids()])
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "bench.library", told, cwd=cluster.source, stdin=PIPE, stdout=PIPE
    )

    async def load() -> Round:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(b"\n")
        line = await process.stdout.readline()
        assert line, "the program with the client library has ended; see its error above"
        return Round(*json.loads(line))

    try:
        yield load
    finally:
        if process.returncode is None:
            process.terminate()
        await process.wait()


async def main(directory: str, endpoints: dict[str, str], pids: list[int]) -> None:
    cluster = ClusterUnderTest(Path(directory), endpoints, {})
    async with AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(Client(profile_of(cluster, n), timeout_s=30.0)) for n in endpoints]
        sign_in = streaming(IdleUsers(USERS), clients)
        while await asyncio.to_thread(sys.stdin.readline):
            print(json.dumps(await one_round(sign_in, IN_FLIGHT, CALLS, pids)), flush=True)


if __name__ == "__main__":
    asyncio.run(main(*json.loads(sys.argv[1])))
