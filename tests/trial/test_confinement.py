"""What a trial's programs can reach, and who can reach them. All peers are the test's own, on loopback."""

import json
import select
import socket
import subprocess
import sys
from ipaddress import ip_network

import pytest

from agent.trial import source_filter
from tests.support.end_to_end.running import free_ports


def test_a_confined_program_reaches_only_the_servers_that_check_passwords():
    first = free_ports()
    with socket.create_server(("127.0.0.1", first)), socket.create_server(("127.0.0.1", first + 1)) as other:
        command = [sys.executable, "-m", "tests.trial.confined_program", str(first), str(first + 1)]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as program:
            assert program.stdout.readline() == b"\n"
            for source in ("127.0.0.3", "127.0.0.2"):
                with socket.socket(type=socket.SOCK_DGRAM) as sender:
                    sender.bind((source, 0))
                    sender.sendto(b"packet", ("127.0.0.1", first + 3))
            outcomes = json.loads(program.stdout.read())
        assert select.select([other], [], [], 0)[0] == []

    assert outcomes == {
        "the directory by its name": "done",
        "the directory's host at another port": "refused",
        "another host at the directory's port": "refused",
        "another name": "refused",
        "another port with uvloop": "refused",
        "the upstream server": "done",
        "the upstream server's host at another port": "refused",
        "an answer to a named address": "done",
        "an answer to another address": "refused",
        "a request to a named address": "refused",
        "another program": "refused",
        "the first packet that arrives": "127.0.0.2",
    }


def filtered(listener, *networks):
    source_filter.attach(listener, source_filter.program_of(map(ip_network, networks)))
    return listener


def test_only_the_named_networks_get_a_handshake():
    many = (f"2001:db8:{number:x}::/48" for number in range(17))  # the longest filter that a trial can have
    with filtered(socket.create_server(("127.0.0.1", 0)), *many, "127.0.8.0/21") as listener:
        clients = {source: socket.socket() for source in ("127.0.7.255", "127.0.16.0", "127.0.8.0", "127.0.15.255")}
        for source, each in clients.items():
            each.bind((source, 0))
            each.setblocking(False)
            each.connect_ex(listener.getsockname())
        listener.settimeout(30)
        accepted = [listener.accept() for _ in range(2)]
        for each in (*clients.values(), *(connection for connection, _ in accepted)):
            each.close()

    assert [address[0] for _, address in accepted] == ["127.0.8.0", "127.0.15.255"]


@pytest.mark.parametrize(("network", "first"), [("::1/128", b"IPv6"), ("::2/127", b"IPv4"), ("1::1/128", b"IPv4")])
def test_a_socket_for_both_ip_versions_tells_them_apart(network, first):
    try:
        listener = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError:
        pytest.skip("machine: it has no IPv6")
    with filtered(listener, network, "127.0.0.1/32"):
        listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        listener.bind(("::", 0))
        for family, host, data in ((socket.AF_INET6, "::1", b"IPv6"), (socket.AF_INET, "127.0.0.1", b"IPv4")):
            with socket.socket(family, socket.SOCK_DGRAM) as sender:
                sender.sendto(data, (host, listener.getsockname()[1]))
        assert listener.recv(10) == first
