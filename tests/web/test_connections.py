"""What the web server accepts as an HTTP request."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from frontends.addresses import listen
from frontends.web_server.configuration import load_configuration
from frontends.web_server.connections import PIPELINED_MAX
from frontends.web_server.running import server_of
from tests.support.web.in_process import web
from tests.web.listening import GET, HERE, echo

POST = b"POST / HTTP/1.1\r\nhost: a\r\n"
CHUNKED = POST + b"transfer-encoding: chunked\r\n\r\n2\r\nhi\r\n"
UPGRADE = b"connection: upgrade\r\nupgrade: h2c\r\n"
LAST = GET + b"connection: close\r\n\r\n"
TOO_LONG = b"x" * ((16 << 10) + 1)
WAIT_S = 8.0  # shorter than the timeout for headers


@pytest.fixture
async def port(tmp_path: Path) -> AsyncIterator[int]:
    web(tmp_path)
    listener, server = listen(HERE), server_of(echo, load_configuration(tmp_path / "web.toml"))
    serving = asyncio.create_task(server.serve([listener]))
    yield listener.getsockname()[1]
    server.should_exit = True
    await serving


async def answer_to(port: int, data: bytes, filler: bytes = b"", times: int = 0) -> bytes:
    """All that the server sends until it closes the connection. `filler` follows in separate packets."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(data)
    answer = asyncio.create_task(reader.read())
    for _ in range(times):
        if (await asyncio.wait({answer}, timeout=0.02))[0]:
            break
        writer.write(filler)
    try:
        return await asyncio.wait_for(answer, WAIT_S)
    except TimeoutError:
        pytest.fail("the connection stays open")
    except ConnectionError:  # the server has closed the connection with data unread
        return b"HTTP/1.1 400"
    finally:
        writer.close()


async def test_unfinished_headers_have_a_limit(port: int) -> None:
    for start in (b"GET /", GET + b"x: ", CHUNKED + b"0\r\nx: ", CHUNKED + b"1;"):
        assert (await answer_to(port, start, TOO_LONG, 64)).startswith(b"HTTP/1.1 400"), start


async def test_malformed_requests_are_refused(port: int) -> None:
    for request in (
        b"GET / HTTP/1.1\r\n\r\n",
        GET + b"host: b\r\n\r\n",
        b"GET /?\xff HTTP/1.1\r\nhost: a\r\n\r\n",
        POST + b"content-length: 1\r\ncontent-length: 2\r\n\r\nhi",
        POST + b"content-length: 2\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
        POST + UPGRADE + b"content-length: 2\r\n\r\nhi",
        POST + UPGRADE + b"transfer-encoding: chunked\r\n\r\n",
        (GET + b"\r\n") * (PIPELINED_MAX + 1) + LAST,
    ):
        answer = await answer_to(port, request)
        assert (answer[:12], b"<" in answer) == (b"HTTP/1.1 400", False), request


async def test_a_trailer_is_not_a_header(port: int) -> None:
    answer = await answer_to(port, CHUNKED + b"0\r\nx-forwarded-for: 10.0.0.1\r\n\r\n" + LAST)
    assert b"<host transfer-encoding: 2>" in answer
    assert answer.endswith(b"<host connection: 0>")


async def test_unusual_requests_are_answered(port: int) -> None:
    assert (await answer_to(port, (GET + b"\r\n") * PIPELINED_MAX + LAST)).count(b"200 OK") == PIPELINED_MAX + 1
    assert (await answer_to(port, b"GET / HTTP/1.0\r\n\r\n")).endswith(b"<: 0>")
    assert (await answer_to(port, GET + UPGRADE + b"\r\n")).endswith(b"<host connection upgrade: 0>")
    large = POST + b"connection: close\r\ncontent-length: %d\r\n" % (3 * len(TOO_LONG))
    assert (await answer_to(port, large + b"\r\n", TOO_LONG, 3)).endswith(b": %d>" % (3 * len(TOO_LONG)))
    # The client sends the body only after this interim response, which no other write follows.
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(POST + b"expect: 100-continue\r\ncontent-length: 2\r\n\r\n")
    assert await asyncio.wait_for(reader.readline(), WAIT_S) == b"HTTP/1.1 100 Continue\r\n"
    writer.close()
