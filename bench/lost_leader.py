"""The longest time between two answers when the leader is killed or frozen, at 20 calls a second.

Against etcd, the load generator asks a follower, and repeats each call after 0.2 s. Against the earlier release, the
Python client and the Go example have a list of all nodes, and are at the leader when it freezes.
"""

from __future__ import annotations

import asyncio
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from itertools import pairwise
from pathlib import Path

from bench import etcd, proxy, released
from bench.cluster_under_test import CLIENT, SOURCE, ClusterUnderTest, running
from bench.figures import median
from bench.generator import GO, USERS, Generator, Servers, followers
from bench.population import IdleUsers
from bench.released import NARROW
from bench.rounds import Figure, summary

A_SECOND, CALLS = 20, 80
FREEZES, FROZEN_S = 12, 4.0
REST_S = 1.5  # a node that has just started votes for nobody

Trial = Callable[[], Awaitable[float]]


def _longest_gap_s(ends: Iterable[float]) -> float:
    return max(after - before for before, after in pairwise(sorted(ends)))


@asynccontextmanager
async def _losing(servers: Servers, fault: str) -> AsyncIterator[Callable[[], Awaitable[None]]]:
    """Yields a function that causes the fault after about half a second. The leader returns after the block."""
    leader = await servers.leader()

    async def strike() -> None:
        await asyncio.sleep(random.uniform(0.5, 0.6))
        os.kill(servers.pid(leader), signal.SIGKILL if fault == "killed" else signal.SIGSTOP)

    try:
        yield strike
    finally:
        if fault == "killed":
            servers.kill(leader)
            servers.start(leader)
        else:
            os.kill(servers.pid(leader), signal.SIGCONT)
        await servers.ready()
        await asyncio.sleep(REST_S)


async def _at_a_follower(go: Generator, servers: Servers, kind: str, fault: str) -> float:
    async with _losing(servers, fault) as strike:
        at = [random.choice(await followers(servers))]
        times = await go.run(servers, at, strike, kind=kind, calls=CALLS, callers=CALLS, rate=A_SECOND, attempt="200ms")
    return _longest_gap_s(times["ended_s"])


async def _with_a_list(command: Sequence[str | Path], cluster: ClusterUnderTest, users: IdleUsers) -> float:
    endpoints = cluster.endpoints[await cluster.leader()], *await followers(cluster)
    shutil.copy(cluster.directory / "node-1/ca.pem", cluster.directory)
    words, pipe = (*command, cluster.directory / f"{CLIENT}.pem", *endpoints), subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*words, cwd=cluster.source, stdin=pipe, stdout=pipe)

    async def send(calls: int) -> None:
        assert process.stdin is not None
        for _ in range(calls):
            with users.one() as user:
                process.stdin.write(f"{user.user_id} {user.next_code()}\n".encode())
            await asyncio.sleep(1 / A_SECOND)

    async def ends(calls: int) -> list[float]:
        assert process.stdout is not None
        times = []
        for _ in range(calls):
            line = await process.stdout.readline()
            assert line.endswith(b" true\n"), f"a sign-in has failed: {line!r}"
            times.append(time.monotonic())
        return times

    try:
        await asyncio.gather(send(1), ends(1))
        async with _losing(cluster, "frozen") as strike:
            return _longest_gap_s((await asyncio.gather(ends(CALLS), send(CALLS), strike()))[0])
    finally:
        process.kill()
        await process.wait()


def _go_example(directory: Path, commit: str) -> list[Path]:
    """Build the example of this commit, with a main file that makes many sign-ins at a time."""
    (folder := directory / "src/signin").mkdir(parents=True)
    script = """
        git -C "$0" archive "$1:docs/examples/go" | tar x
        cp "$0/tests/examples/many.go" main.go
        protoc -I "$0/proto" --go_out=. --go-grpc_out=. "$0"/proto/watchword/v1/*.proto
        GO111MODULE=off GOPATH="$2:/usr/share/gocode" "$3" build
    """
    subprocess.run(["sh", "-ec", script, SOURCE, commit, directory, GO], cwd=folder, check=True)
    return [folder / "signin"]


async def _compared(name: str, baseline: Trial, own: Trial, rounds: int) -> list[Figure]:
    theirs, ours = zip(*[(await baseline(), await own()) for _ in range(rounds)], strict=True)
    figure = {"figure": name, "rounds": rounds, "ratio": round(median(ours) / median(theirs), 3)}
    return [figure | summary("seconds", ours) | {"baseline": summary("seconds", theirs)}]


async def _dropped(cluster: ClusterUnderTest) -> list[Figure]:
    count = 0
    with proxy.in_front_of(cluster), (cluster.directory / "haproxy.log").open() as log:
        for _ in range(FREEZES):
            leader = await cluster.leader()
            async with _losing(cluster, "frozen") as strike:
                await strike()
                await asyncio.sleep(FROZEN_S)
            down = set(re.findall(r"watchword_nodes/(\S+) is DOWN", log.read()))
            assert leader in down, "HAProxy has kept the frozen node"
            count += len(down) - 1
    return [{"figure": "dropped", "count": count}]


async def measure(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    old, new = await released.both(directory, USERS + CALLS, old=NARROW)
    go, python = Generator(directory), (sys.executable, "-m", "bench.typed_codes")
    clients: dict[str, Sequence[Sequence[str | Path]]] = {
        "python": (python, python),
        "go": [_go_example(directory / commit, commit) for commit in (released.NARROW_COMMIT, "HEAD")],
    }
    async with running(new):
        async with etcd.running(directory / "etcd") as members:
            for fault in ("killed", "frozen"):
                puts = partial(_at_a_follower, go, members, "put", fault)
                yield await _compared(f"{fault}/etcd", puts, partial(_at_a_follower, go, new, "verify", fault), rounds)
        async with running(old):
            sites = [(each, IdleUsers(CALLS, USERS)) for each in (old, new)]
            for name, commands in clients.items():
                before, now = (partial(_with_a_list, each, *site) for each, site in zip(commands, sites, strict=True))
                yield await _compared(f"frozen-{name}/{NARROW}", before, now, rounds)
        yield await _dropped(new)
