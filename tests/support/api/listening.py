"""The HTTP API on a real port, for the manual's programs."""

import asyncio
import sys
from contextlib import asynccontextmanager

import tomli_w

from cluster.node.logs import make_logger
from frontends.web_server.configuration import load_configuration
from frontends.web_server.running import run
from tests.support.radius.asking import free_udp_ports
from tests.support.radius.in_process import written
from tests.support.web.in_process import BASE


@asynccontextmanager
async def web_server(org, folder):
    port, stop, ready = free_udp_ports(), asyncio.Event(), asyncio.Event()
    written(folder / "state.key", "a secret of at least sixteen bytes")
    options = {"listen": [f"127.0.0.1:{port}"], "base": BASE, "profile": str(org.profile("api"))}
    file = written(folder / "web.toml", tomli_w.dumps(options | {"state_keys": ["file:state.key"], "api": {}}))
    task = asyncio.create_task(run(load_configuration(file), make_logger(sys.stderr, "error"), stop, ready.set))
    task.add_done_callback(lambda _: ready.set())
    await ready.wait()
    try:
        yield f"http://127.0.0.1:{port}"
    finally:
        stop.set()
        await task
