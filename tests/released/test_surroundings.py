"""What worked with 0.6.0 beside other software and a company's certificates works with this program too."""

import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import msgspec
import pytest

from tests.released.releases import HERE, extract
from tests.support.debian_packages import program
from tests.support.offsite.chains import Chains
from tests.support.offsite.simulated_bucket import simulated_bucket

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
READING = """
import msgspec, pathlib, sys
from agent.offsite.store import Access, Store

with Store(msgspec.json.decode(sys.argv[1], type=Access), pathlib.Path(sys.argv[2])) as store:
    print(*(each.name for each in store.versions()))
"""


@pytest.fixture(params=["0.6.0", "present"])
def run(request, tmp_path):
    folder = Path(__file__).parents[2]
    if request.param != "present":
        extract(HERE / request.param / "program.tar.xz", folder := tmp_path / "program")
    return lambda *words: subprocess.check_output([sys.executable, "-c", *words], cwd=folder, env={}, text=True).strip()


def test_a_programs_own_grpc_calls_work_after_a_fork(run):
    echo = {"Echo": grpc.unary_unary_rpc_method_handler(lambda request, _: request)}
    with ThreadPoolExecutor(1) as pool:
        server = grpc.server(pool, [grpc.method_handlers_generic_handler("own", echo)])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            assert run(FORKING, f"127.0.0.1:{port}") == "answered"
        finally:
            server.stop(None).wait()


def test_a_kit_with_only_the_issuing_ca_reads_the_storage(run, tmp_path):
    program("rclone", "rclone")
    chains = Chains(tmp_path)
    with simulated_bucket(chains.serving("server issuing")) as bucket:
        bucket.put(tmp_path / "root", "copy")
        assert run(READING, msgspec.json.encode(bucket.access("https", chains.pem("issuing"))), tmp_path) == "copy"
