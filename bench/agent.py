"""An agent of the cluster's release beside its first node, which runs the services of a site file on loopback."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psutil

from agent.directory import OPTIONS_FILE
from bench.cluster_under_test import READY_S, ClusterUnderTest
from bench.front_ends import program
from bench.ports import LOOPBACK, free_ports
from bench.stream import profile_of
from cluster.node.bootstrap import CONFIGURATION_FILE
from frontends.site.texts import dump_toml
from tools.cluster.services_view import is_pending
from tools.site import changes
from watchword.errors import FailedPrecondition
from watchword.internal_client import InternalClient

MACHINE = "node-1"
POLL_S = 0.2


@dataclass(frozen=True, slots=True)
class Agent:
    pid: int
    radius_port: int

    def programs(self) -> dict[str, list[int]]:
        """The process ids of the agent and of each of its programs, by name."""
        found = {"agent": [self.pid]}
        for child in psutil.Process(self.pid).children():
            # A program's directory is NAME-RANDOM. HAProxy runs in it, and the others name a file there.
            place = Path(child.cwd()) if child.name() == "haproxy" else Path(child.cmdline()[-1]).parent
            found[place.name.partition("-")[0]] = [each.pid for each in (child, *child.children(recursive=True))]
        return found


@asynccontextmanager
async def running(
    cluster: ClusterUnderTest, tables: Mapping[str, Any], secrets: Mapping[str, bytes], **options: Any
) -> AsyncIterator[Agent]:
    """Apply a site file, and run the agent from the moment when all programs serve. `options` go into agent.toml."""
    own, (radius_port,) = cluster.directory / "agent", free_ports(1)
    own.mkdir(mode=0o700)
    (own / OPTIONS_FILE).write_text(dump_toml({"radius_listen": [f"{LOOPBACK}:{radius_port}"], **options}))
    words = ("agent", "--dir", str(own), "--node", str(cluster.directory / MACHINE / CONFIGURATION_FILE))
    async with InternalClient(profile_of(cluster, MACHINE)) as operator:
        await until_upgraded(operator)
        for name, value in secrets.items():
            await changes.store_secret(operator, name, value)
        await changes.activate(operator, dump_toml(dict(tables)), 0)
        async with program(own / "log", *words, source=cluster.source) as process:
            await _until_taken(operator, process, own / "log")
            yield Agent(process.pid, radius_port)


async def until_upgraded(operator: InternalClient) -> None:
    """Wait until the new nodes have agreed on their command version."""
    async with asyncio.timeout(READY_S):
        while True:
            try:
                await operator.list_secrets()
            except FailedPrecondition:
                await asyncio.sleep(POLL_S)
            else:
                return


async def _until_taken(operator: InternalClient, process: asyncio.subprocess.Process, log: Path) -> None:
    async with asyncio.timeout(READY_S):
        while not (found := await operator.list_machines()).machines or is_pending(found.machines[0], found):
            assert process.returncode is None, f"the agent has ended: {log.read_text()}"  # noqa: ASYNC240
            await asyncio.sleep(POLL_S)
    report = found.machines[0].report
    assert not report.problem, report.problem
