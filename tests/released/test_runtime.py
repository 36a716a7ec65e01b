"""After a fork and in a second event loop, a call works or fails at once, and the process ends normally."""

import subprocess
import sys

import pytest

from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import events_pb2 as events

PROGRAM = """
import asyncio, os, signal, sys
from watchword.blocking import BlockingClient
from watchword.client import Client
from watchword.errors import WatchwordError
from watchword.profile import load_profile

def fork():
    if os.fork():
        status = os.wait()[1]
        assert BlockingClient(profile).verify("parent").accepted
        sys.exit(os.waitstatus_to_exitcode(status))
    signal.alarm(60)
    assert len(os.listdir("/proc/self/task")) == 1, "gRPC has restarted its threads, which can abort this process"

async def once():
    async with client:
        return await client.verify("alice")

profile = load_profile(sys.argv[1])
blocking, client = BlockingClient(profile), Client(profile)
{before}
try:
    print({call}.accepted)
except WatchwordError as error:
    print(error.reason, error.advice)
blocking.close()
asyncio.run(client.close())
"""
OLD, NEW = "blocking.verify('alice')", "BlockingClient(profile).verify('alice')"
IN_LOOP, FORKED = "asyncio.run(client.verify('alice'))", "CLOSED make the first call after the fork"
OWN_CHANNEL = "import grpc, watchword.runtime as r; r.ENDING_S = 0.1; own = grpc.insecure_channel('127.0.0.1:1')"
CORE = {"WATCHWORD_GRPC_CORE": "1"}
# What the program does first, its call, and what it prints with our own transport and with the C core.
SECOND_LOOP = "UNSUPPORTED_RUNTIME use watchword.blocking.BlockingClient"
CASES = {
    "created before a fork": ("fork()", OLD, "True", "True"),
    "used before a fork": (f"{OLD}; fork()", OLD, FORKED, FORKED),
    "used in a loop before a fork": (f"{IN_LOOP}; fork()", IN_LOOP, FORKED, FORKED),
    "another one was used before a fork": (f"{OLD}; fork()", NEW, "True", FORKED),
    "another one was closed before a fork": (f"{OLD}; blocking.close(); fork()", NEW, "True", "True"),
    "a second loop": (IN_LOOP, IN_LOOP, SECOND_LOOP, SECOND_LOOP),
    "closed in each loop": ("asyncio.run(once())", "asyncio.run(once())", "True", "True"),
}


def check_outcome(fake_cluster, before: str, call: str, said: str, *, uses_core: bool) -> None:
    (node,) = fake_cluster.start(1)
    node.answers["Verify"] = [authentication.VerifyResponse(decision=authentication.DECISION_ACCEPT)]
    node.answers["Read"] = [events.ReadEventsResponse()]
    command = [sys.executable, "-c", PROGRAM.format(before=before, call=call), fake_cluster.profile_path()]
    environment = dict(CORE) if uses_core else {}
    if uses_core and said == FORKED:
        environment["GRPC_ENABLE_FORK_SUPPORT"] = "0"
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=100, check=False)
    assert (done.returncode, done.stdout[: len(said)]) == (0, said), done.stdout + done.stderr
    assert "RuntimeWarning" not in done.stderr
    assert uses_core or "Traceback" not in done.stderr


@pytest.mark.parametrize("uses_core", [False, True], ids=["h2", "core"])
@pytest.mark.parametrize("case", CASES)
def test_a_call_works_or_names_the_way_out(fake_cluster, case: str, uses_core: bool) -> None:
    before, call, with_h2, with_core = CASES[case]
    check_outcome(fake_cluster, before, call, with_core if uses_core else with_h2, uses_core=uses_core)


def test_a_call_is_refused_if_the_core_outlasts_a_closed_client(fake_cluster) -> None:
    check_outcome(fake_cluster, f"{OLD}; {OWN_CHANNEL}; blocking.close(); fork()", NEW, FORKED, uses_core=True)


@pytest.mark.parametrize(
    "child",
    [
        "os.kill(os.fork() or os.getpid(), signal.SIGKILL)",
        "import uvloop; uvloop.run(asyncio.create_subprocess_exec('/bin/true'))",
    ],
    ids=["fork", "uvloop"],
)
def test_with_the_core_a_child_causes_a_warning_unless_the_variable_was_set_in_time(fake_cluster, child) -> None:
    (node,) = fake_cluster.start(1)
    node.answers["Verify"] = [authentication.VerifyResponse(decision=authentication.DECISION_ACCEPT)]
    before = f"os.environ['GRPC_ENABLE_FORK_SUPPORT'] = '0'; {OLD}; {child}"
    command = [sys.executable, "-c", PROGRAM.format(before=before, call=OLD), fake_cluster.profile_path()]
    done = subprocess.run(command, env=CORE, capture_output=True, text=True, timeout=100, check=True)
    assert "subprocess or forked child; start the program with GRPC_ENABLE_FORK_SUPPORT=0" in done.stderr


# Like OpenSSL, this gives a thread something to do after its Python code has ended: it sleeps for half a second.
SLOW_END = """
import ctypes, threading
from watchword.v1.events_pb2 import ReadEventsRequest
libc, key, started = ctypes.CDLL(None), ctypes.c_uint(), []
libc.pthread_key_create(ctypes.byref(key), libc.usleep)

def end_slowly(*_):
    sys.setprofile(None)
    if threading.current_thread().name.startswith("watchword"):
        started.append(threading.get_native_id())
        libc.pthread_setspecific(key, ctypes.c_void_p(500_000))

async def receive_events():
    async with client:
        async for _ in client.read_events(ReadEventsRequest()):
            pass

threading.setprofile(end_slowly)
{use}
assert started
if os.fork() == 0:
    os._exit(0)
assert not any(os.path.exists(f"/proc/self/task/{{thread}}") for thread in started), "the fork came too early"
"""


@pytest.mark.parametrize(
    "use", [f"{OLD}; blocking.close()", "asyncio.run(receive_events())"], ids=["blocking client", "stream"]
)
def test_a_fork_waits_until_the_threads_of_a_closed_client_have_ended(fake_cluster, use: str) -> None:
    check_outcome(fake_cluster, SLOW_END.format(use=use), NEW, "True", uses_core=False)
