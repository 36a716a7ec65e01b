"""Which connections count against the node's limit, and when they become the problem `connections_nearly_full`."""

import asyncio
import io
import json
import socket
from contextlib import ExitStack

import pytest

from cluster.node import client_connections
from cluster.node.client_connections import ConnectionCount, ConnectionWatch, count_connections
from cluster.node.logs import make_logger
from cluster.node.problems import Problems
from cluster.services import limits
from cluster.state.core.names import Address
from tests.support.client.streaming import until


@pytest.fixture
def sockets():
    with ExitStack() as stack:
        yield stack


def connect(sockets, listener, source, *, to="", is_accepted=True):
    """Return the server's end of a new connection from the IP address `source`."""
    host, port = listener.getsockname()[:2]
    sockets.enter_context(socket.create_connection((to or host, port), source_address=(source, 0)))
    return sockets.enter_context(listener.accept()[0]) if is_accepted else None


def test_only_open_accepted_connections_to_the_nodes_address_count(sockets):
    listener = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
    address = Address(*listener.getsockname())
    assert count_connections([address]) == ConnectionCount(0)
    for source in ("127.0.0.7", "127.0.0.8", "127.0.0.8"):
        connect(sockets, listener, source)
    connect(sockets, listener, "127.0.0.9").close()
    connect(sockets, listener, "127.0.0.9", is_accepted=False)
    other_node = sockets.enter_context(socket.create_server(("127.0.0.2", address.port)))
    other_port = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
    for _ in range(4):
        connect(sockets, other_node, "127.0.0.9")
        connect(sockets, other_port, "127.0.0.9")
    assert count_connections([address]) == ConnectionCount(3, "127.0.0.8", 2)
    both = [address, Address("127.0.0.2", address.port)]
    assert count_connections(both) == ConnectionCount(4, "127.0.0.9", 4), "each listening address has its own limit"
    assert count_connections([Address("::", address.port)]).total == 7, "a wildcard is one listening address"


def test_ipv6_and_mapped_addresses_are_decoded(tmp_path):
    def row(local, remote):
        return f"0: {local}:1CE8 {remote}:9C40 01 00000000:00000000 00:00000000 00000000 0 0 4711 1\n"

    def printed(host):
        words = memoryview(socket.inet_pton(socket.AF_INET6, host)).cast("I")
        return "".join(f"{word:08X}" for word in words)

    (tmp_path / "tcp").write_text("sl local_address rem_address st\n")
    mapped = row(printed("::ffff:192.0.2.5"), printed("::ffff:192.0.2.30"))
    (tmp_path / "tcp6").write_text(mapped * 2 + row(printed("2001:db8::5"), printed("2001:db8::30")))
    assert count_connections([Address("192.0.2.5", 7400)], tmp_path) == ConnectionCount(2, "192.0.2.30", 2)
    assert count_connections([Address("2001:db8::5", 7400)], tmp_path) == ConnectionCount(1, "2001:db8::30", 1)
    (tmp_path / "tcp6").unlink()
    assert count_connections([Address("192.0.2.5", 7400)], tmp_path) == ConnectionCount(0)
    (tmp_path / "tcp").unlink()
    with pytest.raises(FileNotFoundError):
        count_connections([Address("192.0.2.5", 7400)], tmp_path)


class Watched:
    """A watch with a clock that the test moves."""

    def __init__(self, limit=100):
        self._log = io.StringIO()
        self._now_s = 0.0
        self.problems = Problems(lambda: 0)
        self.watch = ConnectionWatch(limit, self.problems, make_logger(self._log, "info"))

    def has_problem_after(self, *counts):
        for count in counts:
            self._now_s += client_connections.CHECK_S
            self.watch.on_count(ConnectionCount(count, "192.0.2.30", count - 1), self._now_s)
        return bool(self.problems.list_all())

    @property
    def events(self):
        return [json.loads(line)["event"] for line in self._log.getvalue().splitlines()]


def test_the_problem_begins_at_80_percent_and_ends_after_a_minute_below_70():
    watched = Watched()
    assert not watched.has_problem_after(79)
    assert watched.has_problem_after(80)
    assert watched.has_problem_after(*[70] * 100)
    assert watched.has_problem_after(*[69] * 11)
    assert not watched.has_problem_after(69)
    assert not watched.has_problem_after(79)
    assert watched.events == ["connections_nearly_full", "connections_normal"]


def test_a_count_that_swings_is_one_problem_and_two_lines_in_the_log():
    watched = Watched()
    for _ in range(50):
        assert watched.has_problem_after(100, 1, 1, 85, 1)
    assert watched.events == ["connections_nearly_full", "connections_full"]
    assert not watched.has_problem_after(*[1] * 12)
    assert watched.has_problem_after(100)
    assert watched.events[2:] == ["connections_normal", "connections_nearly_full", "connections_full"]


@pytest.mark.parametrize("limit", [320, limits.CONNECTIONS_MAX])
def test_the_problem_names_the_host_and_only_remedies_that_help(limit):
    watched = Watched(limit)
    assert watched.has_problem_after(limit)
    (problem,) = watched.problems.list_all()
    assert "restart the program at 192.0.2.30" in problem.text
    assert ("higher limit of open files" in problem.text) == (limit < limits.CONNECTIONS_MAX)


async def test_a_failed_count_is_unknown_and_ends_no_problem(monkeypatch):
    attempts = []

    def fail(listening):
        attempts.append(listening)
        raise PermissionError(13, "Permission denied")

    watched = Watched()
    assert watched.has_problem_after(90)
    monkeypatch.setattr(client_connections, "count_connections", fail)
    monkeypatch.setattr(client_connections, "CHECK_S", 0)
    running = asyncio.create_task(watched.watch.run([Address("127.0.0.1", 7400)], lambda: 1e9))
    await until(lambda: len(attempts) > 3)
    running.cancel()
    assert watched.watch.count is None
    assert watched.problems.list_all()
    assert watched.events == ["connections_nearly_full", "connections_not_counted"]
