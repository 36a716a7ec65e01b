"""Sockets on all addresses of IPv4 and IPv6, in a network namespace of the test's own."""

import asyncio
import socket
import subprocess
import sys

import pytest

from frontends.addresses import parse_listen
from frontends.errors import ConfigurationError
from frontends.radius.sockets import listen_on_all
from tests.radius.namespaces import may_have_a_network

PORT = 1812


async def answers_both_versions(texts: list[str]) -> None:
    sockets = listen_on_all(lambda data, sender: sender.answer(data), parse_listen(texts))
    for family, host in ((socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1")):
        with socket.socket(family, socket.SOCK_DGRAM) as asking:
            asking.setblocking(False)
            asking.connect((host, PORT))
            asking.send(b"asked")
            assert await asyncio.wait_for(asyncio.get_running_loop().sock_recv(asking, 100), 10) == b"asked"
    for each in sockets:
        each.close()


@pytest.mark.skipif(not may_have_a_network(), reason="machine: only root may have a network of its own")
@pytest.mark.parametrize("hosts", [["0.0.0.0", "[::]"], ["[::]", "127.0.0.1"], ["[::]"]])
def test_ipv4_and_ipv6_at_one_port(hosts: list[str]) -> None:
    inside = [sys.executable, "-m", "tests.radius.test_sockets", *(f"{host}:{PORT}" for host in hosts)]
    command = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh", *inside]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("hosts", [["192.0.2.5", "0.0.0.0"], ["[::]", "[::1]"], ["192.0.2.5", "192.0.2.5"]])
def test_the_check_refuses_addresses_that_overlap(hosts: list[str]) -> None:
    with pytest.raises(ConfigurationError, match="name only one"):
        parse_listen(f"{host}:{PORT}" for host in hosts)
    assert len(parse_listen(f"{host}:{PORT + number}" for number, host in enumerate(hosts))) == 2


if __name__ == "__main__":
    asyncio.run(answers_both_versions(sys.argv[1:]))
