"""A program leaves its connections open, until a real node refuses new clients."""

import asyncio
import json
import re
from contextlib import AsyncExitStack, closing

import httpx
import pytest
from grpc import aio, ssl_channel_credentials
from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
from grpc_health.v1.health_pb2_grpc import HealthStub

from cluster.node.open_files import connections_max
from tests.support.end_to_end.running import Process, free_ports
from tests.warm_start import COMMAND
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

OPEN_FILES = 512
LIMIT = connections_max(OPEN_FILES)


def output_of(*arguments):
    with closing(Process(*arguments)) as process:
        process.wait()
        return " ".join(process.output.split())


@pytest.fixture
def port(tmp_path):
    port = free_ports()
    output_of(
        "init",
        "--dir",
        str(tmp_path / "node"),
        "--address",
        f"127.0.0.1:{port}",
        "--write-kek",
        str(tmp_path / "kek.key"),
    )
    return port


@pytest.fixture
def node(tmp_path, port):
    limited = ["prlimit", f"--nofile={OPEN_FILES}", *COMMAND]
    with closing(Process("serve", "--config", str(tmp_path / "node/watchword.toml"), program=limited)) as process:
        process.says('"serving"')
        yield process


async def leak_connections(profile, stack):
    """Open connections until the node refuses one, and return their health services."""
    files = (profile.ca_file, profile.key_file, profile.certificate_file)
    credentials = ssl_channel_credentials(*(file.read_bytes() for file in files))
    options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
    leaked = []
    for _ in range(LIMIT + 1):
        channel = await stack.enter_async_context(aio.secure_channel(profile.endpoints[0], credentials, options))
        try:
            await HealthStub(channel).Check(HealthCheckRequest(), timeout=30)
        except aio.AioRpcError:
            await channel.close()
            return leaked
        leaked.append(HealthStub(channel))
    raise AssertionError("the node has no limit")


async def test_a_full_node_says_so_and_stays_in_its_load_balancer(tmp_path, port, node):
    profile_file = tmp_path / "node/client.toml"
    profile = load_profile(profile_file)
    async with AsyncExitStack() as stack:
        connected = await stack.enter_async_context(InternalClient(profile))
        assert "connections_nearly_full" not in {problem.name for problem in await connected.list_problems()}
        leaked = await leak_connections(profile, stack)
        assert len(leaked) == LIMIT - 1

        status = await asyncio.to_thread(output_of, "status", "--profile", str(profile_file))
        assert "closes new connections at once, as a node does at its limit of connections" in status

        await asyncio.to_thread(node.says, '"connections_full"')
        (logged,) = (json.loads(line) for line in node.lines if '"connections_nearly_full"' in line)
        assert logged["limit"] == LIMIT
        assert "restart the program at 127.0.0.1" in logged["way_out"]
        problems = {problem.name: problem.text for problem in await connected.list_problems()}
        reached = re.search(
            rf"have reached (\d+), and at {LIMIT} this node refuses", problems["connections_nearly_full"]
        )
        assert int(reached[1]) >= LIMIT, "a count may include connections that the node is about to close"

        pages = await stack.enter_async_context(httpx.AsyncClient(trust_env=False))
        metrics = (await pages.get(f"http://127.0.0.1:{port + 2}/metrics")).text
        counted, limit = map(float, re.findall(r"(?m)^watchword_client_connections\w* (.*)", metrics))
        assert counted >= limit == LIMIT
        assert 'name="connections_nearly_full",severity="warning"} 1.0' in metrics
        assert (await pages.get(f"http://127.0.0.1:{port + 2}/readyz")).status_code == 200
        assert (await leaked[0].Check(HealthCheckRequest(), timeout=30)).status == HealthCheckResponse.SERVING
