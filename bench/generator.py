"""Builds and runs load.go. A load generator in Python would hold etcd back by about a fifth."""

import asyncio
import json
import os
import subprocess
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Protocol

from bench.figures import CpuMeter, median
from bench.rounds import Round

USERS = 3_000  # it uses a cluster's first ones
GO = "/usr/bin/go"


class Servers(Protocol):
    """Our nodes, or etcd's members."""

    directory: Path
    endpoints: dict[str, str]

    def start(self, *names: str) -> None: ...
    def kill(self, name: str) -> None: ...
    def pid(self, name: str) -> int: ...
    def pids(self) -> list[int]: ...
    async def ready(self) -> object: ...
    async def leader(self) -> str: ...


async def followers(servers: Servers) -> list[str]:
    leader = await servers.leader()
    return [endpoint for name, endpoint in servers.endpoints.items() if name != leader]


class Generator:
    """The program, which is built in `directory` with Debian's packages."""

    def __init__(self, directory: Path) -> None:
        assert Path(GO).exists(), "Go is missing: install the packages that docs/program-reference.md names"
        self._program = directory / "load"
        variables = os.environ | {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode"}
        subprocess.run(
            [GO, "build", "-o", self._program, Path(__file__).with_name("load.go")], env=variables, check=True
        )

    async def run(
        self,
        servers: Servers,
        endpoints: Sequence[str],
        meanwhile: Callable[[], Awaitable[None]] | None = None,
        **flags: object,
    ) -> dict[str, list[float]]:
        """Returns each call's `took_s` and `ended_s`. load.go describes the flags."""
        words = [f"-{name}={value}" for name, value in (flags | {"dir": servers.directory, "users": USERS}).items()]
        process = await asyncio.create_subprocess_exec(self._program, *words, *endpoints, stdout=subprocess.PIPE)
        assert process.stdout is not None
        if await process.stdout.readline() and meanwhile is not None:
            await meanwhile()
        output, _ = await process.communicate()
        assert process.returncode == 0, "the load generator has failed; see its error above"
        return dict(json.loads(output))

    async def round(self, servers: Servers, kind: str, callers: int, calls: int, *, at_all: bool = False) -> Round:
        """Calls on one connection to a follower, as from a front end behind a load balancer, or else to all servers."""
        endpoints = [*servers.endpoints.values()] if at_all else (await followers(servers))[:1]
        meter = CpuMeter(servers.pids())
        times = await self.run(servers, endpoints, kind=kind, callers=callers, calls=calls)
        return Round(calls / max(times["ended_s"]), meter.used_s() * 1e3 / calls, median(times["took_s"]) * 1e3)
