"""One side of a proxied connection, which is read in whole frames."""

import asyncio
import socket
import ssl
from typing import Final, Self

from frontends.ldap_proxy import frames

READ_BYTES: Final = 64 * 1024
HANDSHAKE_S: Final = 10.0
TLS_HANDSHAKE: Final = b"\x16"  # the first byte of LDAPS; LDAP begins with another


class Stream:
    """Its methods raise Malformed, or OSError if the connection has ended."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, frame_bytes_max: int) -> None:
        self._reader = reader
        self._writer = writer
        self._frame_bytes_max = frame_bytes_max
        self._buffer = bytearray()

    async def read(self, *, several: bool = False) -> bytes:
        """Wait for a frame. With `several`, return all frames that are complete by then."""
        while (end := frames.frame_end(self._buffer, 0, self._frame_bytes_max)) is None:
            data = await self._reader.read(READ_BYTES)
            if not data:
                raise ConnectionResetError
            self._buffer += data
        while several and (later := frames.frame_end(self._buffer, end, self._frame_bytes_max)):
            end = later
        found = bytes(self._buffer[:end])
        del self._buffer[:end]
        return found

    async def write(self, data: bytes) -> None:
        self._writer.write(data)
        await self._writer.drain()

    def close(self, last: bytes = b"") -> None:
        if last and not self._writer.is_closing():
            self._writer.write(last)
        self._writer.transport.abort()  # an orderly shutdown would wait for the other side


class _Watched(asyncio.StreamReaderProtocol):
    """Notices the end of a connection even if frames before it have not been read."""

    has_ended = False

    def eof_received(self) -> bool:
        self.has_ended = True
        super().eof_received()
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        self.has_ended = True
        super().connection_lost(exc)


class ApplicationStream(Stream):
    """The application's side. Each port takes both LDAPS and LDAP with StartTLS."""

    def __init__(
        self, protocol: _Watched, reader: asyncio.StreamReader, transport: asyncio.Transport, most: int
    ) -> None:
        super().__init__(reader, asyncio.StreamWriter(transport, protocol, reader, asyncio.get_running_loop()), most)
        self._protocol = protocol
        self._below: ApplicationStream | None = None  # its writer would close the socket if it were freed
        self.has_tls = transport.get_extra_info("sslcontext") is not None

    @classmethod
    async def accept(cls, accepted: socket.socket, tls: ssl.SSLContext | None, frame_bytes_max: int) -> Self:
        loop = asyncio.get_running_loop()
        readable = asyncio.Event()
        loop.add_reader(accepted, readable.set)
        try:
            await readable.wait()
        finally:
            loop.remove_reader(accepted)
        tls = tls if accepted.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE else None
        reader = asyncio.StreamReader()
        transport, protocol = await loop.connect_accepted_socket(
            lambda: _Watched(reader), accepted, ssl=tls, ssl_handshake_timeout=HANDSHAKE_S if tls else None
        )
        return cls(protocol, reader, transport, frame_bytes_max)

    @property
    def has_ended(self) -> bool:
        return self._protocol.has_ended

    async def start_tls(self, response: bytes, tls: ssl.SSLContext) -> Self:
        """Send the response to StartTLS. The new stream has new buffers, so no unencrypted byte counts as encrypted."""
        reader = asyncio.StreamReader()
        protocol = _Watched(reader)
        self._writer.write(response)
        transport = await asyncio.get_running_loop().start_tls(
            self._writer.transport, protocol, tls, server_side=True, ssl_handshake_timeout=HANDSHAKE_S
        )
        if transport is None:
            raise ConnectionResetError
        protocol.connection_made(transport)
        encrypted = type(self)(protocol, reader, transport, self._frame_bytes_max)
        encrypted._below = self  # noqa: SLF001 - its own class
        return encrypted
