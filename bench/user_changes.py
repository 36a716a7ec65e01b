"""Sign-ins while the directory's connector adds people, or an import adds users or tokens.

Each new user gets an initial PIN, which needs a slow hash, and an email that waits to be sent.

python -m bench.user_changes PROFILE FIRST COUNT    the connector's process: adds people by number
"""

import asyncio
import hashlib
import sys
import time
from collections.abc import Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

from bench.backups import profile_file
from bench.cluster_under_test import ClusterUnderTest
from bench.figures import median, percentile
from bench.headline import FrontEnds
from bench.open_loop import Call, arrivals, run
from bench.stream import profile_of
from connectors.directory.cluster import apply
from connectors.directory.plan import Action, Change
from connectors.directory.users import UserDetails
from connectors.lease import run_under_lease
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.people_pb2 import METHOD_PHONE_CALL, HeldLease

SYNCED_USERS = 900
TOKENS = 9_000
USERS = 18_000
PAIRS = 3
A_SECOND = 100.0
PERIOD_S = 12.0
CLIENTS = 6
SIGNING_IN = 2_000


async def add(profile: Path, first: int, count: int) -> None:
    """Add people as the connector does after it has compared the directory."""
    changes = [
        Change(
            Action.ADD,
            f"{number:032x}",
            f"person-{number}@example.com",
            UserDetails(
                phone=f"+4930{number:08}",
                mail=f"{number}@example.com",
                method=METHOD_PHONE_CALL,
                pin_mode=True,
                group="staff",
            ),
            welcome=True,
        )
        for number in range(first, first + count)
    ]

    async def progress(_done: int) -> None: ...

    async with InternalClient(load_profile(profile)) as client:

        async def work(lease: HeldLease) -> None:
            problems = await apply(client, lease, changes, progress)
            assert not problems, "a person was refused"

        await run_under_lease(client, "directory", work)


def sync_command(cluster: ClusterUnderTest, number: int) -> list[str]:
    """What adds the people of period `number`."""
    count = SYNCED_USERS // PAIRS
    return ["-m", "bench.user_changes", str(profile_file(cluster)), str(number * count), str(count)]


def tokens_command(cluster: ClusterUnderTest, number: int) -> list[str]:
    """What adds the tokens of period `number`, from a maker's list."""
    count = TOKENS // PAIRS
    file = cluster.directory / f"tokens-{number}.csv"
    serials = range(number * count, (number + 1) * count)
    rows = [f"B{serial:08},{hashlib.sha256(b'%d' % serial).hexdigest()[:40]}" for serial in serials]
    file.write_text("\n".join(["serial,secret", *rows, ""]), encoding="ascii")
    return ["-m", "tools.main", "token", "import", str(file), "--profile", str(profile_file(cluster))]


def users_command(cluster: ClusterUnderTest, number: int) -> list[str]:
    """What adds the users of period `number`, from a list of staff."""
    count = USERS // PAIRS
    file = cluster.directory / f"users-{number}.csv"
    numbers = range(number * count, (number + 1) * count)
    rows = [f"anna{each},+491712{each + 123_456},anna{each}@example.com" for each in numbers]
    file.write_text("\n".join(["user,phone,mail", *rows, ""]), encoding="ascii")
    return ["-m", "tools.main", "user", "import", str(file), "--yes", "--profile", str(profile_file(cluster))]


IMPORTS = {"tokens": (TOKENS, tokens_command), "users": (USERS, users_command)}


async def measure_new(
    directory: Path, added: int = SYNCED_USERS, command: Callable[[ClusterUnderTest, int], list[str]] = sync_command
) -> dict[str, float]:
    """Compare the p99 of sign-ins in alternating periods with and without something that is added."""
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, SIGNING_IN)
    cluster.start()
    try:
        await cluster.ready()
        async with AsyncExitStack() as stack:
            profile = replace(profile_of(cluster, "node-1"), endpoints=tuple(cluster.endpoints.values()))
            clients = [await stack.enter_async_context(InternalClient(profile)) for _ in range(CLIENTS)]
            front_ends = FrontEnds(clients, SIGNING_IN)
            await run(arrivals(A_SECOND, 2.0, 0), front_ends.sign_in)
            rounds = [await _pair(command(cluster, number), front_ends, number) for number in range(PAIRS)]
    finally:
        await asyncio.to_thread(cluster.stop)
    without = [call.took_s for quiet, _, _ in rounds for call in quiet]
    during = [call.took_s for _, busy, _ in rounds for call in busy]
    p99 = [percentile(each, 99) * 1e3 for each in (without, during)]
    return {
        "added": added,
        "calls_without": len(without),
        "calls_during": len(during),
        "p99_without_ms": p99[0],
        "p99_during_ms": p99[1],
        "p99_ratio": p99[1] / p99[0],
        "p50_without_ms": percentile(without, 50) * 1e3,
        "p50_during_ms": percentile(during, 50) * 1e3,
        "added_a_second": added / PAIRS / median([took_s for _, _, took_s in rounds]),
    }


async def _pair(words: list[str], front_ends: FrontEnds, number: int) -> tuple[list[Call], list[Call], float]:
    quiet = await run(arrivals(A_SECOND, PERIOD_S, 2 * number + 1), front_ends.sign_in)
    began = time.perf_counter()
    process = await asyncio.create_subprocess_exec(sys.executable, *words)
    busy: list[Call] = []
    while process.returncode is None:
        busy += await run(arrivals(A_SECOND, 1.0, 1000 * number + len(busy)), front_ends.sign_in)
    assert process.returncode == 0, "not all were added"
    return quiet, busy, time.perf_counter() - began


if __name__ == "__main__":
    asyncio.run(add(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3])))
