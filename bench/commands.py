"""The time of `watchword status`, and of the search behind `watchword events search`."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from functools import partial
from pathlib import Path

from bench import released
from bench.cluster_under_test import CLIENT, ClusterUnderTest, running
from bench.figures import CpuMeter
from bench.population import token_id
from bench.rounds import Figure, Round, alternate, one_round
from bench.stream import profile_of
from cluster.node.bootstrap import CA_FILE
from cluster.node.clock import system_wall_ms
from cluster.node.events.addresses import AddressKey
from cluster.node.events.lines import Line, timestamp
from cluster.node.events.trail import DIRECTORY, Owner, Trail, TrailLimits
from cluster.state.genesis import GENESIS_INDEX
from datastore.files import RealFiles
from frontends.site.texts import dumped
from tools.audit.events import LIMIT
from tools.cluster import history
from watchword.client import Client
from watchword.v1.events_pb2 import ReadEventsRequest

USERS = 20  # so that `user list` costs little more than its start
# A fiftieth of a year with 100,000 sign-ins a day. Both searches read every file, so their times grow in proportion.
DAYS, EVENTS_A_DAY = 365, 2_000
RARE_KIND, RARE_EVERY_DAYS = "user_unlocked", 7  # fewer than a search shows, so it reads the whole year
SEARCH_ROUNDS = 2


async def _command(cluster: ClusterUnderTest, *words: str) -> Round:
    """Run a command as a new process. The processor time is its own, and that of the nodes."""
    command = [sys.executable, "-m", "tools.main", *words, "--profile", str(cluster.directory / "client.toml")]
    # An installed program has its bytecode.
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    run = partial(subprocess.run, command, cwd=cluster.source, env=environment, capture_output=True, text=True)
    nodes, before_s, began = CpuMeter(cluster.pids()), sum(os.times()[2:4]), time.perf_counter()
    done = await asyncio.to_thread(run)
    took_s, own_s = time.perf_counter() - began, sum(os.times()[2:4]) - before_s
    assert done.returncode == 0, done.stderr
    return Round(1 / took_s, (own_s + nodes.used_s()) * 1e3, took_s * 1e3)


async def status(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory, USERS)
    files = {"ca_file": f"node-1/{CA_FILE}", "certificate_file": f"{CLIENT}.pem", "key_file": f"{CLIENT}.key"}
    (directory / "client.toml").write_text(dumped({"endpoints": [*cluster.endpoints.values()], **files}))
    async with running(cluster):
        users = partial(_command, cluster, "user", "list")
        yield await alternate(users, {"status/user-list": partial(_command, cluster, "status")}, rounds)


def write_year(directory: Path) -> None:
    """Write a trail of VPN sign-ins, with a few other events. A node takes it for an earlier member's, and keeps it."""
    key, first_ms = AddressKey(os.urandom(32)), system_wall_ms() - DAYS * 86_400_000
    owner = Owner("0a" * 16, "c0" * 16, "1c" * 16)
    trail = Trail.open(RealFiles(), str(directory), owner, GENESIS_INDEX, lambda: first_ms, TrailLimits())
    for day in range(DAYS):
        at, first = timestamp(first_ms + day * 86_400_000), GENESIS_INDEX + 1 + day * (EVENTS_A_DAY + 1)
        lines = [
            Line(
                *(index, at, "verify", "ACCEPT", "ACCEPTED", os.urandom(16).hex()),
                token_id=token_id(index % 100_000),
                client="client/radius",
                application="vpn",
                request_id=os.urandom(16).hex(),
                number=1,
                of=1,
                method="CODE",
                sealed_address=key.seal("192.0.2.7", index, 1, at),
            )
            for index in range(first, first + EVENTS_A_DAY)
        ]
        rare = Line(first + EVENTS_A_DAY, at, RARE_KIND, client="client/desk", number=1, of=1)
        trail.append(lines + [rare] * (day % RARE_EVERY_DAYS == 0))
        if trail.is_full():
            trail.rotate()
    trail.close()


async def search(directory: Path, rounds: int) -> AsyncIterator[list[Figure]]:
    """Make the command's call to a node of each release. The command's start is left out, since it doesn't grow.

    Without a console, the nodes have no index of events. It would cover only the last weeks of a full year.
    """
    request, answers = ReadEventsRequest(limit=LIMIT, kinds=[RARE_KIND], whole_history=True), set[tuple[str, ...]]()

    async def ask(client: Client, _caller: int) -> None:
        answers.add(tuple(each.chain for each in (await history.of_node(client, request)).events))

    clusters, loads = await released.both(directory, USERS), []
    await asyncio.to_thread(write_year, directory / DIRECTORY)
    async with AsyncExitStack() as stack:
        for cluster in clusters:
            trail = cluster.directory / "node-1" / DIRECTORY
            await asyncio.to_thread(shutil.copytree, directory / DIRECTORY, trail, copy_function=os.link)
            await stack.enter_async_context(running(cluster))
            client = await stack.enter_async_context(Client(profile_of(cluster, "node-1")))
            loads.append(partial(one_round, partial(ask, client), 1, 1, [cluster.pid("node-1")]))
        figures = await alternate(loads[0], {f"search/{released.LATEST}": loads[1]}, min(rounds, SEARCH_ROUNDS))
    assert [*map(len, answers)] == [len(range(0, DAYS, RARE_EVERY_DAYS))], "a release has found other events"
    yield figures
