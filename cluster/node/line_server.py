"""A TLS server and client that exchange one line in each direction per connection.

Anything on the network can connect to the server, so connections, handshakes, bytes and seconds are limited.
"""

import asyncio
import contextlib
import socket
import ssl
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from cluster.raft.unknown_host_limiter import UnknownHostLimiter
from watchword.linux import memfd_create

REQUEST_BYTES_MAX: Final = 4 * 1024
REPLY_BYTES_MAX: Final = 64 * 1024
CONNECTIONS_MAX: Final = 32
CONNECTIONS_PER_HOST_MAX: Final = 8
HANDSHAKES_AT_ONCE: Final = 64
HANDSHAKES_PER_S: Final = 10.0
REQUEST_S: Final = 5.0  # for the handshake and the request together

Answer = Callable[[bytes, str], Awaitable[bytes]]  # from the request and the client's IP address to the reply


def tls_context(*, is_server: bool, identity_pem: bytes = b"", trusted_pem: bytes = b"") -> ssl.SSLContext:
    """TLS 1.3 without a check of host names. Without `trusted_pem`, the other side is not verified at all.

    `identity_pem` is this side's private key and certificate chain, which never reach a disk.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED if trusted_pem else ssl.CERT_NONE
    if is_server:
        context.num_tickets = 0
    if trusted_pem:
        context.load_verify_locations(cadata=trusted_pem.decode())
    if identity_pem:
        with open(memfd_create("identity"), "wb", buffering=0) as file:
            file.write(identity_pem)
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}")
    return context


class LineServer:
    """Calls `answer` for each request. A connection that exceeds a limit is closed without a reply."""

    def __init__(self, context: ssl.SSLContext, answer: Answer) -> None:
        self.context = context
        self._answer = answer
        self._handshakes = UnknownHostLimiter(HANDSHAKES_AT_ONCE, HANDSHAKES_PER_S)
        self._by_host: Counter[str] = Counter()
        self._connections: set[asyncio.Task[None]] = set()

    @contextlib.asynccontextmanager
    async def accept_connections(self, listening: socket.socket) -> AsyncIterator[None]:
        """Accept connections within the `async with` block, and close the socket afterward."""
        loop = asyncio.get_running_loop()
        loop.add_reader(listening.fileno(), self._accept, listening)
        try:
            yield
        finally:
            loop.remove_reader(listening.fileno())
            listening.close()
            for task in self._connections:
                task.cancel()

    def _accept(self, listening: socket.socket) -> None:
        try:
            accepted, address = listening.accept()
        except OSError:
            return  # the client has closed the connection already
        loop = asyncio.get_running_loop()
        host = str(address[0]).removeprefix("::ffff:")
        has_room = len(self._connections) < CONNECTIONS_MAX and self._by_host[host] < CONNECTIONS_PER_HOST_MAX
        if not has_room or not self._handshakes.admits(host, loop.time()):
            accepted.close()
            return
        self._by_host[host] += 1
        task = loop.create_task(self._serve(accepted, host))
        self._connections.add(task)
        task.add_done_callback(self._connections.discard)

    async def _serve(self, accepted: socket.socket, host: str) -> None:
        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(REQUEST_BYTES_MAX)
        transport = None
        try:
            async with asyncio.timeout(REQUEST_S):
                transport, _ = await loop.connect_accepted_socket(
                    lambda: asyncio.StreamReaderProtocol(reader), accepted, ssl=self.context
                )
                request = await reader.readuntil(b"\n")
            transport.write(await self._answer(request, host) + b"\n")
            async with asyncio.timeout(REQUEST_S):
                await reader.read(1)  # the client closes the connection when it has the reply
        except OSError, TimeoutError, asyncio.IncompleteReadError, asyncio.LimitOverrunError:
            pass
        finally:
            self._by_host -= Counter([host])
            if transport is not None:
                transport.abort()


async def exchange(
    address: tuple[str, int], context: ssl.SSLContext, request: bytes, verify: Callable[[bytes], None] | None = None
) -> bytes:
    """Send a request and return the reply. `verify` gets the server's certificate (DER) before anything is sent.

    Raises OSError. The caller sets the timeout.
    """
    reader, writer = await asyncio.open_connection(*address, ssl=context, limit=REPLY_BYTES_MAX)
    try:
        if verify is not None:
            verify(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))
        writer.write(request + b"\n")
        return await reader.readuntil(b"\n")
    except asyncio.IncompleteReadError, asyncio.LimitOverrunError:
        raise ConnectionResetError("the connection ended without a valid reply") from None
    finally:
        writer.transport.abort()
