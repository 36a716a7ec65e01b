"""The sockets of `watchword web`, and its end."""

import asyncio
import socket
import ssl
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest
import uvicorn
import uvloop
from starlette.responses import PlainTextResponse
from starlette.types import Receive, Scope, Send

from frontends.addresses import listen
from frontends.web.signing import new_key_file
from frontends.web_server import connections
from frontends.web_server.configuration import load_configuration
from frontends.web_server.running import STOPPING_S_MAX, Server, server_of
from tests.support.web.in_process import web
from tests.web.listening import HERE


def test_no_packet_of_an_answer_waits_for_an_acknowledgement() -> None:
    with listen(HERE) as listener, socket.create_connection(listener.getsockname()):
        connection, _ = listener.accept()
        with connection:
            assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


def test_a_browser_that_says_no_goodbye_does_not_keep_the_server(tmp_path: Path) -> None:
    file = tmp_path / "tls.pem"
    file.write_bytes(new_key_file("localhost", datetime.now(UTC)))

    def idle(port: int) -> ssl.SSLSocket:
        context = ssl.create_default_context(cafile=str(file))
        browser = context.wrap_socket(socket.create_connection(("127.0.0.1", port)), server_hostname="localhost")
        browser.sendall(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n")
        assert browser.recv(1_000).startswith(b"HTTP/1.1 200")
        return browser

    async def served_and_stopped() -> None:
        listener = listen(HERE)
        server = Server(
            uvicorn.Config(
                PlainTextResponse("here"),
                http="h11",
                lifespan="off",
                log_config=None,
                timeout_graceful_shutdown=STOPPING_S_MAX,
                ssl_certfile=file,
                ssl_keyfile=file,
            )
        )
        serving = asyncio.create_task(server.serve([listener]))
        with await asyncio.to_thread(idle, listener.getsockname()[1]):
            server.should_exit = True
            await asyncio.wait_for(serving, STOPPING_S_MAX / 2)

    uvloop.run(served_and_stopped())


@pytest.mark.parametrize("after_a_request", [False, True])
@pytest.mark.parametrize("sent", [b"", b"GET / HTTP/1.1\r\nx: "], ids=["silent", "byte by byte"])
def test_a_connection_without_a_request_is_closed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, sent: bytes, after_a_request: bool
) -> None:
    """A slow response is not cut off, and the connection stays open for the next request."""
    limit_s = 0.3
    monkeypatch.setattr(connections, "HEADERS_S_MAX", limit_s)
    web(tmp_path)

    async def slow(scope: Scope, receive: Receive, send: Send) -> None:
        await asyncio.sleep(2 * limit_s)
        await PlainTextResponse("here")(scope, receive, send)

    async def is_closed_within(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, seconds: float) -> bool:
        writer.write(sent)
        for _ in range(round(seconds / 0.05)):
            if reader.at_eof() or writer.is_closing():
                return True
            writer.write(b"x" if sent else b"")
            await asyncio.sleep(0.05)
        return False

    async def served() -> None:
        listener = listen(HERE)
        server = server_of(slow, load_configuration(tmp_path / "web.toml"))
        client = socket.create_connection(listener.getsockname())
        client.sendall(b"GET / HTTP/1.1\r\nhost: localhost\r\n\r\n" if after_a_request else b"")
        serving = asyncio.create_task(server.serve([listener]))
        reader, writer = await asyncio.open_connection(sock=client)
        try:
            if after_a_request:
                await reader.readuntil(b"here")
            if after_a_request and not sent:
                assert not await is_closed_within(reader, writer, 2 * limit_s)
            else:
                assert await is_closed_within(reader, writer, 5), "the connection stays open"
        finally:
            writer.close()
            with suppress(ConnectionError):
                await writer.wait_closed()
            server.should_exit = True
            await serving

    uvloop.run(served())
