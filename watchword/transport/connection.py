"""One TLS connection to a node: it moves the bytes of a `Session`, and notices when the node goes silent."""

import asyncio
import os
import ssl
from contextlib import suppress
from typing import Final, cast

from watchword.transport.interface import CATCH_UP_S, CONNECT_MS, PING_AFTER_MS, PING_TIMEOUT_MS
from watchword.transport.session import Session

# Requests wait while the socket is full. So only a peer that asks for answers without reading them reaches this limit.
UNSENT_BYTES_MAX: Final = 4 * 1024 * 1024


class Connection(asyncio.Protocol):
    """Call `flush` after every change of `session`.

    A forked child shares the socket and the event loop's epoll set with its parent. So only the process that has made
    the connection ever writes to it or closes it.
    """

    def __init__(self) -> None:
        self.session = Session()
        self._loop = asyncio.get_running_loop()
        self._process_id = os.getpid()
        self._transport: asyncio.Transport | None = None
        self._is_socket_full = False
        self._has_written = False  # in this iteration of the event loop
        self._is_ready_or_closed = asyncio.Event()
        self._heard_at = 0.0
        self._watcher: asyncio.Task[None] | None = None

    async def open(self, address: str, port: int, tls: ssl.SSLContext, name: str) -> None:
        """Connect to an IP address, whose certificate must have `name`. Raises OSError.

        With TLS 1.3, a node refuses our certificate only after the handshake. So this waits for the node's first frame,
        and a failure here means that no call was sent.
        """
        try:
            async with asyncio.timeout(CONNECT_MS / 1000):
                await self._loop.create_connection(lambda: self, address, port, ssl=tls, server_hostname=name)
            async with asyncio.timeout(CONNECT_MS / 1000):
                await self._is_ready_or_closed.wait()
        except BaseException:
            self.close()
            raise
        if self.session.close_reason:
            raise ConnectionError(self.session.close_reason)
        self._watcher = self._loop.create_task(self._close_when_silent())

    def close(self, reason: str = "the connection was closed") -> None:
        """End all calls as unavailable, and close the socket."""
        if self._is_usable_here():
            self.session.close(reason)
            self.flush()

    def close_from_any_thread(self) -> None:
        if self._is_usable_here():
            with suppress(RuntimeError):  # the loop has just been closed
                self._loop.call_soon_threadsafe(self.close)

    def flush(self) -> None:
        """Send what the session has to send, or close the socket if the session is over.

        It writes once in each iteration of the event loop, so calls that begin together share the next write. It writes
        nothing to a broken socket, since asyncio would log a warning from the fifth write on.
        """
        transport = self._transport
        if transport is None or not self._is_usable_here():
            return
        if not self._has_written and not transport.is_closing():
            data = self.session.data_to_send(self._loop.time(), with_requests=not self._is_socket_full)
            if data:
                self._has_written = True
                self._loop.call_soon(self._flush_again)
                transport.write(data)
        if self._is_socket_full and transport.get_write_buffer_size() > UNSENT_BYTES_MAX:
            self.session.close("the peer does not read what it is sent")
        if self.session.close_reason:
            self._transport = None
            transport.abort()  # an orderly end of TLS would wait for the node, which may be frozen
            if self._watcher is not None:
                self._watcher.cancel()
        if self.session.is_ready or self.session.close_reason:
            self._is_ready_or_closed.set()

    def _flush_again(self) -> None:
        self._has_written = False
        self.flush()

    def _is_usable_here(self) -> bool:
        return os.getpid() == self._process_id and not self._loop.is_closed()

    async def _close_when_silent(self) -> None:
        try:
            while await self._hears_from_node():
                pass
            self.close("the node did not answer a ping")
        finally:
            self.close()  # `asyncio.run` cancels this task at its end, if the program has not closed its client

    async def _hears_from_node(self) -> bool:
        """Wait until a ping is due, send one if the node was silent, and return whether it has sent anything."""
        heard_at = self._heard_at
        await asyncio.sleep(heard_at + PING_AFTER_MS / 1000 - self._loop.time())
        if self._heard_at == heard_at:
            self.session.ping()
            self.flush()
            await asyncio.sleep(PING_TIMEOUT_MS / 1000)
            await asyncio.sleep(CATCH_UP_S)
        return self._heard_at != heard_at

    # What the event loop calls

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        self.flush()

    def data_received(self, data: bytes) -> None:
        self._heard_at = self._loop.time()
        self.session.receive(data, self._heard_at)
        self.flush()

    def pause_writing(self) -> None:
        self._is_socket_full = True

    def resume_writing(self) -> None:
        self._is_socket_full = False
        self._loop.call_soon(self.flush)  # this may be called from within a write

    def connection_lost(self, error: Exception | None) -> None:
        self._transport = None
        self.session.close("the peer closed the connection" if error is None else describe_error(error))
        self._is_ready_or_closed.set()
        if self._watcher is not None:
            self._watcher.cancel()


def describe_error(error: BaseException) -> str:
    """Return the reason of a socket's error in a few words."""
    if isinstance(error, ssl.SSLError):
        return f"TLS failed: {getattr(error, 'reason', None) or error}"
    if isinstance(error, OSError) and error.errno:
        return os.strerror(error.errno)  # asyncio's own text names the address instead of the reason
    if isinstance(error, TimeoutError):
        return "the attempt to connect timed out"
    return str(error) or "the peer closed the connection"
