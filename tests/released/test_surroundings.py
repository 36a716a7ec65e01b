"""The client and the kit work beside other software and a company's certificates."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import msgspec
import pytest

from tests.released.releases import HERE
from tests.support.debian_packages import program
from tests.support.offsite.chains import Chains
from tests.support.offsite.simulated_bucket import simulated_bucket
from watchword.v1.authentication_pb2 import VerifyResponse

FORKING = """
import watchword.blocking
import grpc, os, signal, sys

def connect():
    return grpc.insecure_channel(sys.argv[1], [("grpc.enable_http_proxy", 0)]).unary_unary("/own/Echo")

assert "GRPC_ENABLE_FORK_SUPPORT" not in os.environ
exporter = connect()
if os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
signal.alarm(60)
print(connect()(b"answered", timeout=30).decode(), flush=True)
os._exit(0)
"""
CHILDREN = """
import {first}
from watchword.client import Client
from watchword.profile import load_profile
import asyncio, multiprocessing, os, subprocess, sys, time, uvloop

async def main():
    async with Client(load_profile(sys.argv[1]), timeout_s=30) as client:
        for _ in range(15):
            await client.verify("alice")
            assert await (await asyncio.create_subprocess_exec("/bin/true")).wait() == 0
            await client.verify("alice")
            subprocess.run(["/bin/true"], user=os.getuid(), check=True)
            await client.verify("alice")
            child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[0.02])
            child.start()
            child.join()
            assert child.exitcode == 0

uvloop.run(main())
"""
READING = """
import msgspec, pathlib, sys
from agent.offsite.store import Access, Store

with Store(msgspec.json.decode(sys.argv[1], type=Access), pathlib.Path(sys.argv[2])) as store:
    print(*(each.name for each in store.versions()))
"""


@pytest.fixture
def run():
    folder = Path(__file__).parents[2]
    return lambda *words, **env: subprocess.check_output(
        [sys.executable, "-c", *words], cwd=folder, env=env, text=True
    ).strip()


def test_a_programs_own_grpc_calls_work_after_a_fork(run):
    echo = {"Echo": grpc.unary_unary_rpc_method_handler(lambda request, _: request)}
    with ThreadPoolExecutor(1) as pool:
        server = grpc.server(pool, [grpc.method_handlers_generic_handler("own", echo)])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            assert run(FORKING, f"127.0.0.1:{port}") == "answered"
            assert run(FORKING, f"127.0.0.1:{port}", GRPC_POLL_STRATEGY="poll") == "answered"
        finally:
            server.stop(None).wait()


@pytest.mark.parametrize("first", ["grpc", "watchword.client"])
@pytest.mark.parametrize("setting", ["GRPC_ENABLE_FORK_SUPPORT=0", "GRPC_POLL_STRATEGY=poll"])
def test_with_the_core_children_survive_with_each_of_the_manuals_settings(fake_cluster, first, setting):
    assert f"`{setting}`" in (HERE.parents[1] / "docs/client.md").read_text()
    fake_cluster.start(1)[0].answers["Verify"] = [VerifyResponse()]
    command = [sys.executable, "-c", CHILDREN.format(first=first), fake_cluster.profile_path()]
    variables = dict([setting.split("=")], WATCHWORD_GRPC_CORE="1")
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert (done.returncode, "RuntimeWarning" in done.stderr) == (0, False), done.stderr


def test_a_kit_with_only_the_issuing_ca_reads_the_storage(run, tmp_path):
    program("rclone", "rclone")
    chains = Chains(tmp_path)
    with simulated_bucket(chains.serving("server issuing")) as bucket:
        bucket.put(tmp_path / "root", "copy")
        assert run(READING, msgspec.json.encode(bucket.access("https", chains.pem("issuing"))), tmp_path) == "copy"
