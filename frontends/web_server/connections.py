"""The HTTP protocol of the web server: uvicorn's protocol for the parser httptools, with the limits that it lacks.

uvicorn's only timeout starts after a response and ends with the next byte. Without another timeout, connections that
stay idle or send their headers byte by byte would exhaust the connection limit. With httptools, it also buffers any
amount of headers and pipelined requests, and takes the trailers of a chunked body for headers.
"""

import asyncio
from typing import Any, ClassVar, cast

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from frontends.web.limits import ConnectionLimit

HEADERS_S_MAX = 10.0
INCOMPLETE_BYTES_MAX = 16 << 10  # of headers, trailers or a chunk's header, while their end has not arrived
PIPELINED_MAX = 16
INVALID = "Invalid HTTP request received."  # as uvicorn words it


class InvalidRequest(Exception):
    """Raised in a callback of the parser. uvicorn then responds with 400, and closes the connection."""


class Connection(HttpToolsProtocol):
    """Allows HEADERS_S_MAX for a request's headers, from the start of the connection or of a later request."""

    limit: ClassVar[ConnectionLimit]  # each server has a subclass that sets it
    _address = ""
    _deadline: asyncio.TimerHandle | None = None
    _incomplete_bytes = 0
    _has_headers = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(cast("asyncio.Transport", _PairedWrites(transport, self.loop)))
        self._start_deadline()
        self._address = self.client[0] if self.client else ""
        if not self.limit.count_opened(self._address):
            transport.abort()

    def data_received(self, data: bytes | memoryview) -> None:
        self._incomplete_bytes += len(data)
        super().data_received(data)
        if self._incomplete_bytes > INCOMPLETE_BYTES_MAX and not self.transport.is_closing():
            self.send_400_response(INVALID)
        if self.cycle is not None and not self.cycle.response_complete:
            self._end_deadline()  # the guard limits the time for the body
        else:
            self._start_deadline()

    def connection_lost(self, exc: Exception | None) -> None:
        self._end_deadline()
        self.limit.count_closed(self._address)
        super().connection_lost(exc)

    def on_message_begin(self) -> None:
        if len(self.pipeline) >= PIPELINED_MAX:
            raise InvalidRequest
        self._has_headers = False
        super().on_message_begin()

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self._has_headers:  # a proxy may pass on a trailer X-Forwarded-For, which the user has chosen
            super().on_header(name, value)

    def on_headers_complete(self) -> None:
        self._has_headers = True
        self._incomplete_bytes = 0
        if not self.url.isascii():
            raise InvalidRequest
        # No upgrade is offered. The parser skips the body of such a request, and would read it as the next request.
        is_upgrade = self.parser.should_upgrade()
        if is_upgrade and any(map(_announces_body, self.headers)):
            raise InvalidRequest
        super().on_headers_complete()
        if is_upgrade or not self.limit.keeps_alive(self._address):
            self.cycle.keep_alive = False

    def on_body(self, body: bytes) -> None:
        self._incomplete_bytes = 0
        super().on_body(body)

    def on_message_complete(self) -> None:
        self._incomplete_bytes = 0
        super().on_message_complete()

    def _start_deadline(self) -> None:
        if self._deadline is None:
            self._deadline = self.loop.call_later(HEADERS_S_MAX, self.transport.abort)

    def _end_deadline(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None


def _announces_body(header: tuple[bytes, bytes]) -> bool:
    name, value = header
    return name == b"transfer-encoding" or (name == b"content-length" and value != b"0")


class _PairedWrites:
    """A transport that sends a response's headers and body, which uvicorn writes separately, in one packet.

    A write waits for the next one, but only until the next iteration of the event loop.
    """

    def __init__(self, transport: asyncio.Transport, loop: asyncio.AbstractEventLoop) -> None:
        self._transport = transport
        self._loop = loop
        self._held = b""

    def write(self, data: bytes) -> None:
        if self._held:
            self._held += data
            self._flush()
        else:
            self._held = data
            self._loop.call_soon(self._flush)

    def close(self) -> None:
        self._flush()
        self._transport.close()

    def _flush(self) -> None:
        data = self._held
        self._held = b""
        if data and not self._transport.is_closing():
            self._transport.write(data)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)
