"""A program that uses the Python client loses no child process, and keeps its own gRPC calls.

The C core aborts children only while a call is open. So each program holds a single call and a stream of events open.
"""

import asyncio
import subprocess
import sys
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest

from tests.examples.programs import ROOT
from tests.support.client.balancer import balancing
from tests.support.client.fake_cluster import HANG, write_profile
from tests.support.long import long_except
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, VerifyResponse
from watchword.v1.events_pb2 import ReadEventsResponse

pytestmark = pytest.mark.timeout(600)
OLDEST = Path(__file__).with_name("oldest-requirements.txt")
COMMON = """
import asyncio, contextlib, multiprocessing, os, pathlib, subprocess, sys, time
import grpc
from watchword import BlockingClient, Client, load_profile
from watchword.v1.events_pb2 import ReadEventsRequest

CHILDREN = 40
profile = load_profile("profile")

async def keep_asking(client):
    while True:
        with contextlib.suppress(Exception):
            await client.get_user("never answered")

async def open_calls(client):
    global asking, events
    asking = asyncio.create_task(keep_asking(client))
    events = client.read_events(ReadEventsRequest(follow=True))
    await anext(events)

def has_core_threads():
    names = []
    for task in pathlib.Path("/proc/self/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended since it was listed
            names.append((task / "comm").read_text())
    return any(name.startswith(("grpc", "event_engine", "lifeguard")) for name in names)

def own_call():
    channel = grpc.insecure_channel(os.environ["OWN_SERVER"], [("grpc.enable_http_proxy", 0)])
    assert channel.unary_unary("/own/Echo")(b"echo", timeout=60) == b"echo"
"""
UVICORN = """
import socket, uvicorn, uvloop

client, exit_codes = Client(profile, timeout_s=30), []

async def app(scope, receive, send):
    assert (await client.verify("alice")).accepted
    child = await asyncio.create_subprocess_exec("/bin/true")
    exit_codes.append(await child.wait())
    await send({"type": "http.response.start", "status": 204})
    await send({"type": "http.response.body"})

async def visit(address):
    for _ in range(CHILDREN // 4):
        reader, writer = await asyncio.open_connection(*address)
        writer.write(b"GET / HTTP/1.0\\r\\n\\r\\n")
        await reader.read()
        writer.close()

async def main():
    listening = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(app, lifespan="off", log_level="warning"))
    serving = asyncio.create_task(server.serve([listening]))
    await open_calls(client)
    await asyncio.gather(*(visit(listening.getsockname()) for _ in range(4)))
    server.should_exit = True
    await serving
    await client.close()

uvloop.run(main())
assert exit_codes == [0] * CHILDREN, exit_codes
"""
GUNICORN = """
import socket, threading, urllib.request
from gunicorn.app.base import BaseApplication

client, first_request = BlockingClient(profile, timeout_s=30), threading.Lock()
with BlockingClient(profile, timeout_s=30) as at_import:
    assert at_import.verify("alice").accepted

def app(environ, start_response):
    if first_request.acquire(blocking=False):
        client.run(open_calls(client.client))
    assert client.verify("alice").accepted
    subprocess.run(["/bin/true"], user=os.getuid(), check=True)
    start_response("204 No Content", [])
    return []

class Server(BaseApplication):
    def load(self):
        return app

    def load_config(self):
        settings = {"bind": f"fd://{listening.fileno()}", "preload_app": True, "workers": 2, "threads": 2}
        for name, value in {**settings, "loglevel": "warning"}.items():
            self.cfg.set(name, value)

listening = socket.create_server(("127.0.0.1", 0))
server = multiprocessing.get_context("fork").Process(target=lambda: Server().run())
server.start()
try:
    for _ in range(CHILDREN):
        urllib.request.urlopen(f"http://127.0.0.1:{listening.getsockname()[1]}", timeout=60)
finally:
    server.terminate()
    server.join()
"""
MULTIPROCESSING = """
def work():
    own_call()
    with BlockingClient(profile, timeout_s=30) as own_client:
        assert own_client.verify("child").accepted

with BlockingClient(profile, timeout_s=30) as client:
    client.run(open_calls(client.client))
    for _ in range(CHILDREN):
        assert client.verify("alice").accepted
        child = multiprocessing.get_context("fork").Process(target=work)
        child.start()
        child.join()
        assert child.exitcode == 0, child.exitcode
"""
OWN_CHANNEL_BEFORE_THE_FORK = """
exporter = grpc.insecure_channel(os.environ["OWN_SERVER"], [("grpc.enable_http_proxy", 0)])
with BlockingClient(profile, timeout_s=30) as client:
    client.run(open_calls(client.client))
    if not os.fork():
        own_call()
        os._exit(0)
    assert os.wait()[1] == 0
    assert client.verify("alice").accepted
"""
EXITING_CHILDREN = """
if sys.argv[1] == "uvloop":
    import uvloop
    asyncio.new_event_loop = uvloop.new_event_loop
from watchword.failover import FailoverPolicy

client = BlockingClient(profile)
# A slow answer must not cause a new connection.
client.client = Client(profile, timeout_s=30, policy=FailoverPolicy(attempt_s_max=30, hedge_s=30))
events = client.client.read_events(ReadEventsRequest(follow=True))

async def next_event():
    await anext(events)

client.run(next_event())
for _ in range(5):
    assert client.verify("alice").accepted
    if not os.fork():
        client.close()
        del client
        sys.exit()
    assert os.wait()[1] == 0
assert client.verify("alice").accepted
client.close()
"""
SERVERS = {"uvicorn": UVICORN, "gunicorn": GUNICORN, "multiprocessing": MULTIPROCESSING}


@pytest.fixture(scope="module", params=long_except(["pinned", "oldest"], "pinned"))
def libraries(request, tmp_path_factory):
    """The folder whose grpcio and h2 come before those of this environment."""
    folder = tmp_path_factory.mktemp(request.param)
    if request.param == "oldest":
        options = ["--quiet", "--no-deps", "--require-hashes", f"--target={folder}", f"--requirement={OLDEST}"]
        subprocess.run([sys.executable, "-m", "pip", "install", *options], check=True)
    return folder


@pytest.fixture
def own_server():
    echo = {"Echo": grpc.unary_unary_rpc_method_handler(lambda request, _: request)}
    with ThreadPoolExecutor(1) as pool:
        server = grpc.server(pool, [grpc.method_handlers_generic_handler("own", echo)])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        yield f"127.0.0.1:{port}"
        server.stop(None).wait()


@pytest.fixture
def run(fake_cluster, own_server, libraries, tmp_path):
    """Runs a program, which must succeed without a complaint. It gets no variable of gRPC."""
    (node,) = fake_cluster.start(1)
    accept = VerifyResponse(decision=DECISION_ACCEPT)
    node.answers = {"Verify": [accept], "GetUser": [HANG], "Read": [ReadEventsResponse(), HANG]}
    fake_cluster.profile_path()

    def run_program(program, *arguments):
        variables = {"OWN_SERVER": own_server, "PYTHONPATH": str(libraries), "HOME": str(tmp_path)}
        command = [sys.executable, "-c", COMMON + program, *arguments]
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        assert "RuntimeWarning" not in done.stderr
        assert "Traceback" not in done.stderr

    return run_program


def test_the_oldest_versions_are_those_that_the_client_allows():
    allowed = tomllib.loads((ROOT / "watchword/pyproject.toml").read_text())["project"]["dependencies"]
    pinned = [line.split()[0] for line in OLDEST.read_text().splitlines() if "==" in line]
    assert len(pinned) == 2
    assert {pin.replace("==", ">=") for pin in pinned} < {requirement.split(",")[0] for requirement in allowed}


@pytest.mark.parametrize("server", SERVERS)
def test_no_child_dies_while_calls_are_in_progress(run, server):
    run(SERVERS[server] + "assert not has_core_threads()")


def test_the_check_for_the_cores_threads_finds_them(run):
    run("os.environ['WATCHWORD_GRPC_CORE'] = '1'; BlockingClient(profile).verify('alice'); assert has_core_threads()")


def test_a_programs_own_grpc_calls_work_after_a_fork(run):
    run(OWN_CHANNEL_BEFORE_THE_FORK)


@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
async def test_a_child_that_exits_leaves_its_parents_connections_alone(run, fake_cluster, tmp_path, loop):
    async with balancing(fake_cluster.nodes) as balancer:
        write_profile(tmp_path / "profile", fake_cluster.authority, [balancer.endpoint])
        await asyncio.to_thread(run, EXITING_CHILDREN, loop)
    assert balancer.opened == 2
