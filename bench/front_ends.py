"""A RADIUS server and a web program for `/validate/check`, each a process with the default options.

The web program does TLS itself.
"""

import asyncio
import secrets
import sys
from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from agent.machine.client_files import stage_client_files
from bench import callers
from bench.cluster_under_test import POLL_S, READY_S, SOURCE, ClusterUnderTest
from bench.figures import CpuMeter
from bench.load import closed_loop
from bench.population import IdleUsers
from bench.ports import LOOPBACK, free_ports
from bench.rounds import Load, Round, one_round
from bench.stream import profile_of
from datastore.private_files import replace_file
from frontends.web.signing import new_key_file
from watchword.internal_client import InternalClient
from watchword.v1.administration_pb2 import ROLE_FRONTEND

CALLERS = 32
LEADER_KNOWN_S = 4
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
    pids: Sequence[int]

    def load(self, cluster: ClusterUnderTest, in_flight: int, calls: int) -> Load:
        async def run() -> Round:
            meter = CpuMeter(self.pids)
            found = await one_round(self.sign_in, in_flight, calls, cluster.pids())
            return found._replace(front_end_cpu_ms=meter.used_s() * 1e3 / calls)

        return run


@dataclass(frozen=True, slots=True)
class FrontEnds:
    """`node` is the name of the node that they ask."""

    radius: FrontEnd
    plugin: FrontEnd
    node: str


@asynccontextmanager
async def running(cluster: ClusterUnderTest, people: IdleUsers) -> AsyncIterator[FrontEnds]:
    """Run both programs. They ask the same follower, so that their figures can be compared with a stream to it."""
    leader = await cluster.leader()
    node = next(name for name in cluster.endpoints if name != leader)
    own, secret = await _client_files(cluster, [node])
    radius_port, web_port = free_ports(2)
    replace_file(own / "radius.toml", RADIUS.format(host=LOOPBACK, port=radius_port).encode())
    replace_file(own / "web.toml", WEB.format(host=LOOPBACK, port=web_port).encode())
    replace_file(own / "tls.pem", new_key_file("localhost", datetime.now(UTC)))
    async with AsyncExitStack() as stack:
        radius = await stack.enter_async_context(_listening(own, "radius"))
        web = await stack.enter_async_context(_listening(own, "web"))
        yield FrontEnds(
            FrontEnd(await stack.enter_async_context(callers.by_radius(people, radius_port, secret)), radius),
            FrontEnd(await stack.enter_async_context(callers.by_plugin(people, web_port, secret)), web),
            node,
        )


async def until_leader_is_known(sign_ins: Collection[callers.SignIn]) -> None:
    """Warm front ends up. They move to the leader a few seconds after their first call."""
    for _ in range(LEADER_KNOWN_S):
        await asyncio.gather(asyncio.sleep(1), *(each(0) for each in sign_ins))


async def _client_files(cluster: ClusterUnderTest, nodes: Sequence[str]) -> tuple[Path, str]:
    """Make the folder of a front end that asks these nodes. Returns it, and the secret of its applications."""
    own, secret = cluster.directory / "-".join(("front-end", *nodes)), secrets.token_hex(32)
    async with InternalClient(profile_of(cluster, nodes[0])) as operator:
        with stage_client_files(own, own.name) as made:
            answer = await operator.add_client(own.name, [ROLE_FRONTEND], made.request)
            made.finish(answer.certificate_chain, answer.root_certificate, [cluster.endpoints[each] for each in nodes])
    replace_file(own / "state.key", secrets.token_hex(32).encode())
    replace_file(own / "secret", secret.encode())
    return own, secret


@asynccontextmanager
async def _listening(directory: Path, command: str) -> AsyncIterator[list[int]]:
    """Run a program from the moment when it listens. Yields its process ids."""
    log = directory / f"{command}.log"
    async with program(log, command, "--config", str(directory / f"{command}.toml")) as process:
        async with asyncio.timeout(READY_S):
            while b'"listening"' not in log.read_bytes():
                assert process.returncode is None, f"watchword {command} has ended: {log.read_text()}"
                await asyncio.sleep(POLL_S)
        yield [process.pid]


@asynccontextmanager
async def program(log: Path, *words: str, source: Path = SOURCE) -> AsyncIterator[asyncio.subprocess.Process]:
    """Run a `watchword` command until the end of the block."""
    with log.open("wb") as file:
        process = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "tools.main",
            *words,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=file,
            stderr=file,
            cwd=source,
        )
    try:
        yield process
    except Exception as error:
        lines = (await asyncio.to_thread(log.read_text)).splitlines()
        error.add_note(
            "\n".join([f"the last warnings in {log}:", *[each for each in lines if '"info"' not in each][-8:]])
        )
        raise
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
                str(level[0]): (await closed_loop(*level, each.sign_in, [*each.pids, *cluster.pids()])).as_figures()
                for level in levels
            }
            for name, each in (("radius", both.radius), ("plugin", both.plugin))
        }
