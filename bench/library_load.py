"""Sign-ins through the Python client of one release, in a process of its own that runs a round for each line of input.

The process imports the release's packages, as `bench.released` describes.
"""

import asyncio
import json
import sys
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path

import watchword
from bench.cluster_under_test import ClusterUnderTest
from bench.population import IdleUsers
from bench.rounds import Load, Round, one_round
from bench.sign_ins import USERS
from bench.stream import profile_of, streaming
from watchword.client import Client

CALLERS = 192
CALLS = 3_000


@asynccontextmanager
async def running(source: Path, cluster: ClusterUnderTest, first_user: int) -> AsyncIterator[Load]:
    """Yield the load of the client in `source`, which has a connection to each node. It signs in USERS users."""
    arguments = json.dumps([str(cluster.directory), cluster.endpoints, cluster.pids(), first_user])
    command = (sys.executable, "-m", "bench.library_load", arguments)
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*command, cwd=source, stdin=pipe, stdout=pipe)

    async def run_round() -> Round:
        assert process.stdin is not None
        assert process.stdout is not None
        process.stdin.write(b"\n")
        return Round(*json.loads(await process.stdout.readline()))

    try:
        yield run_round
    finally:
        assert process.stdin is not None
        process.stdin.close()
        await process.wait()


async def _serve_rounds(cluster: ClusterUnderTest, pids: list[int], first_user: int) -> None:
    async with AsyncExitStack() as stack:
        profiles = [profile_of(cluster, name) for name in cluster.endpoints]
        clients = [await stack.enter_async_context(Client(profile, timeout_s=30.0)) for profile in profiles]
        sign_in = streaming(IdleUsers(USERS, first_user), clients)
        while await asyncio.to_thread(sys.stdin.readline):
            print(json.dumps(await one_round(sign_in, CALLERS, CALLS, pids)), flush=True)


def main() -> None:
    assert Path(watchword.__file__).is_relative_to(Path.cwd()), f"the wrong version was imported: {watchword.__file__}"
    directory, endpoints, pids, first_user = json.loads(sys.argv[1])
    asyncio.run(_serve_rounds(ClusterUnderTest(Path(directory), endpoints, {}), pids, first_user))


if __name__ == "__main__":
    main()
