"""A RADIUS server and a web program for `/validate/check`, each a process with the default options.

Both ask the same follower, so that their figures don't depend on which node a client happens to choose. The web
program does TLS itself.
"""

from __future__ import annotations

import asyncio
import secrets
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from bench import callers
from bench.cluster_under_test import POLL_S, READY_S, ClusterUnderTest
from bench.load import closed_loop
from bench.population import IdleUsers
from bench.ports import LOOPBACK, free_ports
from bench.stream import profile_of
from datastore.private_files import replace_file
from frontends.web.signing import new_key_file
from tools.cluster.client_files import making_files
from watchword.client import Client
from watchword.v1.administration_pb2 import ROLE_FRONTEND

CALLERS = 32
RADIUS = """listen = ["{host}:{port}"]
profile = "client.toml"
state_key = "file:state.key"
[[clients]]
name = "bench"
addresses = ["{host}"]
secret = "file:secret"
"""
WEB = """listen = ["{host}:{port}"]
base = "https://localhost:{port}"
profile = "client.toml"
state_keys = ["file:state.key"]
certificate_file = "tls.pem"
key = "file:tls.pem"
[[plugins.clients]]
name = "bench"
networks = ["{host}"]
secret = "file:secret"
"""


@dataclass(frozen=True, slots=True)
class FrontEnd:
    sign_in: callers.SignIn
    pid: int


@dataclass(frozen=True, slots=True)
class FrontEnds:
    """`node` is the name of the node that they ask."""

    radius: FrontEnd
    plugin: FrontEnd
    node: str


@asynccontextmanager
async def running(cluster: ClusterUnderTest, people: IdleUsers) -> AsyncIterator[FrontEnds]:
    """Run both programs, and connect their load generators."""
    leader, own, secret = await cluster.leader(), cluster.directory / "front-ends", secrets.token_hex(32)
    node = next(name for name in cluster.endpoints if name != leader)
    async with Client(profile_of(cluster, leader)) as operator:
        with making_files(own, "front-ends") as made:
            answer = await operator.add_client("front-ends", [ROLE_FRONTEND], made.request)
            made.finish(answer.certificate_chain, answer.root_certificate, [cluster.endpoints[node]])
    radius_port, web_port = free_ports(2)
    replace_file(own / "radius.toml", RADIUS.format(host=LOOPBACK, port=radius_port).encode())
    replace_file(own / "web.toml", WEB.format(host=LOOPBACK, port=web_port).encode())
    replace_file(own / "tls.pem", new_key_file("localhost", datetime.now(UTC)))
    replace_file(own / "state.key", secrets.token_hex(32).encode())
    replace_file(own / "secret", secret.encode())
    async with AsyncExitStack() as stack:
        radius = await stack.enter_async_context(_listening(own, "radius"))
        web = await stack.enter_async_context(_listening(own, "web"))
        yield FrontEnds(
            FrontEnd(await stack.enter_async_context(callers.by_radius(people, radius_port, secret)), radius),
            FrontEnd(await stack.enter_async_context(callers.by_plugin(people, web_port, secret)), web),
            node,
        )


@asynccontextmanager
async def _listening(directory: Path, command: str) -> AsyncIterator[int]:
    """Run a program from the moment when it listens. Yields its process id."""
    log = directory / f"{command}.log"
    async with program(log, command, "--config", str(directory / f"{command}.toml")) as process:
        async with asyncio.timeout(READY_S):
            while b'"listening"' not in log.read_bytes():
                assert process.returncode is None, f"watchword {command} has ended: {log.read_text()}"
                await asyncio.sleep(POLL_S)
        yield process.pid


@asynccontextmanager
async def program(log: Path, *words: str) -> AsyncIterator[asyncio.subprocess.Process]:
    """Run a `watchword` command until the end of the block."""
    with log.open("wb") as file:
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "tools.main", *words, stdin=asyncio.subprocess.DEVNULL, stdout=file, stderr=file
        )
    try:
        yield process
    finally:
        if process.returncode is None:
            process.terminate()
        await process.wait()


async def measure(
    cluster: ClusterUnderTest, people: IdleUsers, levels: Sequence[tuple[int, float]]
) -> dict[str, dict[str, dict[str, float]]]:
    """The figures of `radius` and `plugin` at each level. The servers' processor time includes the front end's."""
    async with running(cluster, people) as both:
        return {
            name: {
                str(level[0]): (await closed_loop(*level, each.sign_in, [each.pid, *cluster.pids()])).as_figures()
                for level in levels
            }
            for name, each in (("radius", both.radius), ("plugin", both.plugin))
        }
