"""The faults of the tests' network take effect, and closing the network leaves nothing behind."""

import socket
import subprocess
import sys
import time
from collections.abc import Iterator

import pytest

from tests.support.end_to_end.running import wait_for
from tests.support.faults.network import PREFIX, Network, lives, programs, run

PORT = 7400
ECHO = f"""
import socket
server = socket.create_server(("", {PORT}))
print("ready", flush=True)
while True:
    with server.accept()[0] as connection:
        connection.sendall(connection.recv(10))
"""

KILLED = """
import subprocess, time
from tests.support.faults.network import Network
network = Network()
network.add(1)
left = subprocess.Popen([*network.inside(1), "sleep", "600"], stdout=subprocess.DEVNULL)
print(left.pid, flush=True)
time.sleep(600)
"""


@pytest.fixture
def network() -> Iterator[Network]:
    programs()
    network = Network()
    network.add(1)
    echo = subprocess.Popen([*network.inside(1), sys.executable, "-c", ECHO], stdout=subprocess.PIPE)
    try:
        assert echo.stdout is not None
        assert echo.stdout.readline() == b"ready\n"
        yield network
    finally:
        echo.kill()
        echo.communicate()
        network.close()


def answered_s(network: Network, within_s: float = 10.0) -> float:
    """How long a request and its answer take over a new connection."""
    before = time.monotonic()
    with socket.create_connection((network.address(1), PORT), within_s) as connection:
        connection.settimeout(within_s)
        connection.sendall(b"hello")
        assert connection.recv(10) == b"hello"
    return time.monotonic() - before


def test_faults_and_healing(network: Network) -> None:
    answered_s(network)
    network.cut(1, 254)
    with pytest.raises(TimeoutError):
        answered_s(network, 0.5)
    network.heal()
    network.lose(1, 1.0)
    with pytest.raises(TimeoutError):
        answered_s(network, 0.5)
    network.heal()
    network.delay(1, 100, 120)
    # Two packets are delayed: the one that accepts the connection, and the answer.
    assert answered_s(network) >= 0.2
    network.heal()
    answered_s(network)


def test_nothing_stays(network: Network) -> None:
    other = Network()
    other.add(1)
    assert other.bridge != network.bridge
    name = other.namespace(1)
    other.close()
    assert name not in run("ip", "netns", "list")
    assert f"{other.bridge}:" not in run("ip", "-o", "link")


def test_what_a_killed_run_left_is_removed() -> None:
    programs()
    killed = subprocess.Popen([sys.executable, "-c", KILLED], stdout=subprocess.PIPE, text=True)
    assert killed.stdout is not None
    left = killed.stdout.readline().strip()
    killed.kill()
    killed.communicate()
    Network().close()
    assert f"{PREFIX}-{killed.pid}-" not in run("ip", "netns", "list")
    wait_for(lambda: not lives(left), "the process on the host to end")
