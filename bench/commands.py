"""The time of `watchword status`, against `watchword user list`."""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

from bench.cluster_under_test import CLIENT, ClusterUnderTest, running
from bench.figures import CpuMeter
from bench.rounds import Figure, Round, alternate
from cluster.node.bootstrap import CA_FILE
from frontends.site.texts import dump_toml

USERS = 20  # so that `user list` costs little more than its start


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
    (directory / "client.toml").write_text(dump_toml({"endpoints": [*cluster.endpoints.values()], **files}))
    async with running(cluster):
        users = partial(_command, cluster, "user", "list")
        yield await alternate(users, {"status/user-list": partial(_command, cluster, "status")}, rounds)
