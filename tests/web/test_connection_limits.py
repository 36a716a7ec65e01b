"""One IP address can't take the connections of all, with HAProxy and without it, and an office keeps working."""

import asyncio
import resource
import socket
import subprocess
from contextlib import ExitStack, suppress
from dataclasses import replace

import msgspec
import pytest

from frontends.addresses import listen, parse_network
from frontends.site import haproxy
from frontends.web_server import connections
from frontends.web_server.configuration import load_configuration
from frontends.web_server.running import listen_for_proxy, server_of
from tests.support.debian_packages import program
from tests.support.site.documents import changed, delivery, options_of
from tests.support.site.web import behind_haproxy
from tests.support.web.in_process import web
from tests.web.listening import GET, HERE, echo

GREEDY, OFFICE, PROXY = "127.0.0.9", "127.0.0.10", "127.0.0.11"


def haproxy_configuration(descriptor):
    """A site's configuration, on the test's socket and with timeouts that a slow machine does not reach."""
    options = options_of(behind_haproxy(delivery(changed({"web.proxies": [PROXY, "2001:db8::/32"]})))["haproxy"])
    options["hosts"] = [{"host": "a", "port": 1, "listen": ["127.0.0.1:1"], "services": ["portal"]}]
    text = haproxy.configuration_of(msgspec.convert(options, haproxy.HaproxyOptions), {})
    return text.replace("127.0.0.1:1", f"fd@{descriptor}").replace("0s\n", "0m\n")


@pytest.fixture(params=["haproxy", "direct"])
async def connect(request, tmp_path, monkeypatch):
    """Opens a connection from an address, which stays open until the test ends."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    monkeypatch.setattr(connections, "HEADERS_S_MAX", 600)
    monkeypatch.chdir(tmp_path)
    web(tmp_path)
    server = server_of(echo, replace(load_configuration(tmp_path / "web.toml"), proxies=(parse_network(PROXY),)))
    with ExitStack() as stack:
        outer = inner = listen(HERE)
        outer.listen(4_096)
        if request.param == "haproxy":
            path = tmp_path / haproxy.socket_of("portal")
            path.parent.mkdir(parents=True)
            inner = listen_for_proxy(path.relative_to(tmp_path))
            (tmp_path / "haproxy.cfg").write_text(haproxy_configuration(stack.enter_context(outer).fileno()))
            words = [program("haproxy", "haproxy"), "-db", "-f", "haproxy.cfg"]
            stack.callback(stack.enter_context(subprocess.Popen(words, pass_fds=[outer.fileno()])).kill)  # noqa: ASYNC220
        serving = asyncio.create_task(server.serve([inner]))

        def connected(source):
            connection = stack.enter_context(socket.socket())
            connection.settimeout(60)
            connection.bind((source, 0))
            with suppress(ConnectionResetError):
                connection.connect(outer.getsockname())
            return connection

        yield connected
    server.should_exit = True
    await serving


def is_served(connection):
    with suppress(ConnectionError, TimeoutError):
        connection.sendall(GET + b"\r\n")
        return connection.recv(4_096).startswith(b"HTTP/1.1 200")
    return False


async def test_one_address_cannot_take_all_connections(connect):
    def check():
        for _ in range(300):
            connect(GREEDY)
        assert is_served(connect(GREEDY)), "an address is limited while there is room"
        for _ in range(900):
            connect(GREEDY)
        assert not is_served(connect(GREEDY)), "one address gets more than half"
        for _ in range(900):
            connect(GREEDY)
        assert not is_served(connect(GREEDY))
        assert all(is_served(connect(OFFICE)) for _ in range(130)), "idle browsers shut out their office"
        for _ in range(130):
            connect(PROXY)
        assert is_served(connect(PROXY)), "a listed proxy is limited"

    await asyncio.to_thread(check)
