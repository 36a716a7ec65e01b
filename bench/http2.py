"""A gRPC client for unary calls that needs a tenth of grpc.aio's processor time, which leaves the cores to the nodes.

It implements only the part of HTTP/2 (RFC 9113) and gRPC that one method of a Watchword node needs: a constant header
block, no header compression, and answers of one frame. A call ends with a callback.
"""

import asyncio
import ssl
import struct
from collections import deque
from collections.abc import Callable
from typing import Final, cast

import grpc

type Ended = Callable[[str, bytes], None]  # called with the status code's name and the answer

_PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _RST_STREAM, _SETTINGS, _PING, _GOAWAY, _WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
_ACK, _END_STREAM, _END_HEADERS = 0x1, 0x1, 0x4
_CANCEL: Final = b"\x00\x00\x00\x08"
_HEADER_TABLE_SIZE, _MAX_CONCURRENT_STREAMS, _INITIAL_WINDOW_SIZE = 1, 3, 4
_WINDOW_FIRST: Final = 65_535
_WINDOW_MAX: Final = (1 << 31) - 1
_HEAD: Final = struct.Struct("!HBBBL")  # length (24 bits, in two), type, flags, stream
_SETTING: Final = struct.Struct("!HL")
_STATUS: Final = b"grpc-status"
_STATUSES: Final = {code.value[0]: code.name for code in grpc.StatusCode}


class Connection(asyncio.Protocol):
    """A connection to a node. Calls beyond the node's limits on streams and bytes wait here."""

    def __init__(self, host: str, method: str, timeout_s: int) -> None:
        self._block = b"\x83\x87" + b"".join(
            (
                # The first three names are in HPACK's static table: :path, :authority and content-type.
                b"\x04" + _text(method),
                b"\x01" + _text(host),
                b"\x0f\x10" + _text("application/grpc"),
                b"\x00" + _text("te") + _text("trailers"),
                b"\x00" + _text("grpc-timeout") + _text(f"{timeout_s}S"),
            )
        )
        self._received = bytearray()
        self._calls: dict[int, tuple[Ended, bytes]] = {}
        self._waiting: deque[tuple[bytes, Ended]] = deque()
        self._next = 1
        self._streams_max = 0  # until the server's settings arrive
        self._window = _WINDOW_FIRST
        self.lost = ""
        self._closed = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport = cast(
            "asyncio.Transport", transport
        )  # uvloop's transport does not inherit from it
        settings = _SETTING.pack(_HEADER_TABLE_SIZE, 0) + _SETTING.pack(_INITIAL_WINDOW_SIZE, _WINDOW_MAX)
        window = struct.pack("!L", _WINDOW_MAX - _WINDOW_FIRST)
        transport.write(_PREFACE + _frame(_SETTINGS, 0, 0, settings) + _frame(_WINDOW_UPDATE, 0, 0, window))

    def begin(self, requests: list[tuple[bytes, Ended]]) -> None:
        """Begin a call for each request, with a single write."""
        self._waiting.extend(requests)
        self._send()

    def begin_and_reset(self, calls: int) -> None:
        """Begin calls and reset them at once, like the attack CVE-2023-44487."""
        frames: list[bytes] = []
        for _ in range(calls):
            frames += (
                _frame(_HEADERS, _END_HEADERS, self._next, self._block),
                _frame(_RST_STREAM, 0, self._next, _CANCEL),
            )
            self._next += 2
        self._transport.write(b"".join(frames))

    @property
    def unsent(self) -> int:
        """The bytes that wait to be sent."""
        return self._transport.get_write_buffer_size()

    async def close(self) -> None:
        """Close both directions at once. A half-closed connection answers no pings, and delays the end of a node."""
        self._transport.abort()
        await self._closed.wait()

    def connection_lost(self, _error: Exception | None) -> None:
        """Calls under way end with UNAVAILABLE, as in grpc.aio. Later calls do so at once."""
        self._closed.set()
        self.lost = grpc.StatusCode.UNAVAILABLE.name
        ended = [ended for ended, _ in self._calls.values()] + [ended for _, ended in self._waiting]
        self._calls.clear()
        self._waiting.clear()
        for each in ended:
            each(self.lost, b"")

    def data_received(self, data: bytes) -> None:
        received = self._received
        received += data
        start = 0
        while len(received) - start >= _HEAD.size:
            high, low, kind, flags, stream = _HEAD.unpack_from(received, start)
            end = start + _HEAD.size + (high << 8 | low)
            if end > len(received):
                break
            self._take(kind, flags, stream, bytes(received[start + _HEAD.size : end]))
            start = end
        del received[:start]
        self._send()

    def _take(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind == _DATA:
            ended, _ = self._calls[stream]
            self._calls[stream] = ended, payload[5:]  # without the compression flag and the length
        elif kind == _HEADERS and flags & _END_STREAM:
            self._end(stream, _status(payload))
        elif kind == _RST_STREAM and stream in self._calls:
            self._end(stream, grpc.StatusCode.CANCELLED.name)
        elif kind == _SETTINGS and not flags & _ACK:
            said = dict(_SETTING.iter_unpack(payload))
            self._streams_max = said.get(_MAX_CONCURRENT_STREAMS, self._streams_max or _WINDOW_MAX)
            self._transport.write(_frame(_SETTINGS, _ACK, 0, b""))
        elif kind == _PING and not flags & _ACK:
            self._transport.write(_frame(_PING, _ACK, 0, payload))
        elif kind == _WINDOW_UPDATE and stream == 0:
            self._window += int.from_bytes(payload, "big")
        elif kind == _GOAWAY:
            self._transport.close()

    def _end(self, stream: int, status: str) -> None:
        ended, answer = self._calls.pop(stream)
        ended(status, answer)

    def _send(self) -> None:
        if self.lost:
            self.connection_lost(None)
            return
        frames = []
        while self._waiting and len(self._calls) < self._streams_max:
            message, ended = self._waiting[0]
            data = b"\x00" + len(message).to_bytes(4, "big") + message
            if len(data) > self._window:
                break
            self._waiting.popleft()
            self._window -= len(data)
            self._calls[self._next] = ended, b""
            frames.append(_frame(_HEADERS, _END_HEADERS, self._next, self._block))
            frames.append(_frame(_DATA, _END_STREAM, self._next, data))
            self._next += 2
        if frames:
            self._transport.write(b"".join(frames))


async def connect(endpoint: str, context: ssl.SSLContext, method: str, timeout_s: int) -> Connection:
    """`endpoint`: host:port. `method`: "/package.Service/Method"."""
    host, _, port = endpoint.rpartition(":")
    context.set_alpn_protocols(["h2"])
    _, connection = await asyncio.get_running_loop().create_connection(
        lambda: Connection(host, method, timeout_s), host, int(port), ssl=context
    )
    return connection


def _frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return _HEAD.pack(len(payload) >> 8, len(payload) & 0xFF, kind, flags, stream) + payload


def _text(text: str) -> bytes:
    """A short text in HPACK (RFC 7541, section 5.2)."""
    assert len(text) < 127, "its length is one byte"
    return bytes([len(text)]) + text.encode("ascii")


def _status(block: bytes) -> str:
    """The gRPC status in the trailers. They are not compressed, since this client's header table has size 0."""
    at = block.index(_STATUS) + len(_STATUS)
    return _STATUSES[int(block[at + 1 : at + 1 + block[at]])]
