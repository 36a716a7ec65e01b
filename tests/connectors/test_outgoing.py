"""The HTTP client and the failover that all outgoing connections share."""

import asyncio
import os
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import httpx
import pytest

from connectors.errors import ConfigurationError
from connectors.mail.options import OauthOptions
from connectors.outgoing import (
    SLOW,
    Failover,
    HttpClientSettings,
    NoServerAnswered,
    http_access,
    http_client,
    problem_of,
)
from connectors.reporting import current_report
from tests.support.peers import faulty_peer


@pytest.fixture(autouse=True)
def no_proxy_variables(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)


@asynccontextmanager
async def http_server(response: bytes, *, trickles: bool = False) -> AsyncIterator[tuple[str, list[str]]]:
    """Yields its URL and the headers of the requests that it got."""
    heads: list[str] = []
    connections = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connections.append(asyncio.current_task())
        with suppress(ConnectionError):
            heads.append((await reader.readuntil(b"\r\n\r\n")).decode())
            writer.write(response)
            while trickles:
                writer.write(b"a")
                await writer.drain()
                await asyncio.sleep(0.02)
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", heads
        await asyncio.wait([*connections, asyncio.create_task(asyncio.sleep(0))])


@pytest.mark.parametrize(
    ("option", "variables", "scheme", "is_proxied"),
    [
        ("", {"HTTPS_PROXY": "{}"}, "https", True),
        ("", {"all_proxy": "{}"}, "https", True),
        ("", {"HTTPS_PROXY": "{}", "NO_PROXY": "example.org, 127.0.0.1"}, "https", False),
        ("", {"HTTPS_PROXY": "{}", "HTTP_PROXY": "{}"}, "http", False),
        ("none", {"HTTPS_PROXY": "{}"}, "https", False),
        ("{}", {"NO_PROXY": "*"}, "https", True),
    ],
)
async def test_which_requests_use_the_proxy(
    option: str, variables: dict[str, str], scheme: str, is_proxied: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with http_server(b"HTTP/1.1 403 No\r\n\r\n") as (proxy, heads):
        for name, value in variables.items():
            monkeypatch.setenv(name, value.format(proxy))
        with faulty_peer("refuses") as peer:
            async with http_client(HttpClientSettings(option.format(proxy))) as client:
                with pytest.raises(httpx.HTTPError) as failure:
                    await client.get(f"{scheme}://127.0.0.1:{peer.port}/")
    assert bool(heads) is is_proxied
    assert problem_of(failure.value) == ("the proxy refused the request" if is_proxied else "connection refused")


def test_an_unusable_proxy_is_refused_without_its_password(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("HTTPS_PROXY", "socks5://user:hunter2@127.0.0.1:1080")
    with pytest.raises(ConfigurationError, match="HTTPS_PROXY") as failure:
        http_access(OauthOptions("google"), tmp_path)
    assert "hunter2" not in str(failure.value)


async def test_neither_redirects_nor_cookies_are_followed() -> None:
    response = b"HTTP/1.1 302 Found\r\nLocation: /other\r\nSet-Cookie: a=b\r\nConnection: close\r\n\r\n"
    async with http_server(response) as (url, heads), http_client(HttpClientSettings()) as client:
        assert [(await client.get(url)).status_code for _ in range(2)] == [302, 302]
    assert "cookie" not in heads[1].lower()


@pytest.mark.parametrize("beginning", [b"HTTP/1.1 200 OK\r\nServer: ", b"HTTP/1.1 200 OK\r\n\r\n"])
async def test_a_response_that_never_ends_times_out(beginning: bytes) -> None:
    async with (
        http_server(beginning, trickles=True) as (url, _),
        http_client(HttpClientSettings(timeout_s=0.3)) as client,
    ):
        with pytest.raises(httpx.TimeoutException):
            await client.get(url)


async def only_b_answers(server: str) -> str:
    if server != "b":
        await asyncio.Event().wait()
    return server


async def test_a_failed_server_goes_last() -> None:
    servers = Failover("abc")
    assert await servers.ask(only_b_answers, 0.01) == "b"
    assert (servers.list_servers(), [*servers.problems]) == (["b", "c", "a"], ["a"])
    with pytest.raises(NoServerAnswered, match=r"^c: no answer within the timeout; a: no answer"):
        await servers.ask(only_b_answers, 0.01, among="ac")
    servers.record_answer("a")
    assert (servers.list_servers(), [*servers.problems]) == (["b", "a", "c"], ["c"])


async def test_a_request_that_runs_out_of_time_moves_the_silent_server_back() -> None:
    servers = Failover("ab")
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(servers.ask(only_b_answers, 60), 0.01)
    assert servers.list_servers() == ["b", "a"]


def test_a_failure_is_reported_for_an_hour_or_while_no_server_works() -> None:
    now_s = 0.0
    servers = Failover(["ldaps://name:secret@first", "second"], "example", monotonic=lambda: now_s)

    def reported() -> dict[str, str]:
        return {each.server: each.problem for each in current_report() if each.kind == "example"}

    servers.failed("ldaps://name:secret@first", "a\nb" + "é" * 400)
    assert reported() == {"ldaps://first": "a?b" + "?" * 297}
    now_s = 3601.0
    assert reported() == {}
    servers.failed("second", "connection refused")
    now_s *= 3
    assert list(reported()) == ["ldaps://first", "second"]
    servers.record_answer("second")
    assert reported() == {}


class Timed:
    """Servers that are slow above one second, with a clock that only their answers advance."""

    def __init__(self) -> None:
        self.now_s = 0.0
        self.servers = Failover("ab", slow_s=1, monotonic=lambda: self.now_s)

    def ask(self, together: int = 1, **takes_s: float) -> str:
        server, began_s = self.servers.list_servers()[0], self.now_s
        self.now_s += takes_s[server]
        for _ in range(together):
            self.servers.record_duration(server, began_s, takes_s[server])
            self.servers.record_answer(server)
        return server


def test_a_slow_server_is_left_and_reported_for_an_hour() -> None:
    timed = Timed()
    assert [timed.ask(a=2, b=0.1) for _ in range(4)] == list("aabb")
    assert timed.servers.recent_problems() == {"a": SLOW}
    timed.now_s += 3600
    assert (timed.ask(b=0.1), timed.servers.recent_problems()) == ("b", {})
    timed.servers.failed("b", "connection refused")
    assert timed.ask(a=2) == "a"


def test_single_pauses_move_no_server() -> None:
    timed = Timed()
    assert [timed.ask(together=50, a=seconds) for seconds in (2, 0.1, 2, 0.1)] == list("aaaa")
    assert timed.servers.recent_problems() == {}


def test_if_all_servers_are_slow_the_fastest_is_used_and_none_is_blamed() -> None:
    timed = Timed()
    assert [timed.ask(a=2, b=3) for _ in range(6)] == list("aabbaa")
    assert timed.servers.recent_problems() == {}
    assert (timed.ask(a=0.1), timed.servers.recent_problems()) == ("a", {})


def test_no_other_client_has_pythons_own_checks_of_certificates() -> None:
    """They differ between its versions. A server's context checks no certificate, and the drain asks without TLS."""
    root, making = Path(__file__).parents[2], re.compile(r"create_default_context|httpx\.(Async)?Client\(|urlopen\(")
    folders = ("agent", "cluster", "connectors", "datastore", "frontends", "tools", "watchword")
    files = (each for folder in folders for each in (root / folder).rglob("*.py"))
    assert {str(each.relative_to(root)) for each in files if making.search(each.read_text())} == {
        *("connectors/configuration.py", "connectors/outgoing.py"),
        *("frontends/server_certificate.py", "tools/container/tls_folder.py", "tools/install/maintenance.py"),
    }
