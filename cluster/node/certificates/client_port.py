"""The gRPC port for clients, and certificate changes on it.

gRPC cannot safely change the certificate of a running server (`cluster.services.server`), so a new certificate requires
a new server on the same port (SO_REUSEPORT). The old server stops listening and has a limited time to finish the calls
in progress. A client may lose a call while it reconnects; `watchword.client` retries it with the same request ID.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from grpc import aio

from cluster.node.certificates.listening_sockets import bound_addresses, listen, make_listen_error
from cluster.node.certificates.tls_files import TlsFiles
from cluster.services import limits
from cluster.services.server import TlsIdentity, server_credentials
from cluster.state.core.names import Address

OPTION = "client_address"


class ClientPort:
    """Runs the gRPC servers on the client port. `make_server()` returns an unstarted server without a port."""

    def __init__(self, address: Address, make_server: Callable[[], aio.Server], *, drain_s: float) -> None:
        self._address = address
        self._bound: list[Address] = []  # so that a new certificate needs no DNS
        self._make_server = make_server
        self.drain_s = drain_s
        self._servers: list[aio.Server] = []  # the last one is listening; the others are shutting down
        self._distrusted: list[aio.Server] = []
        self._ending: set[asyncio.Task[None]] = set()

    async def open(self, tls: TlsFiles) -> None:
        """Begin to listen.

        Raises:
            AddressError: the address is in use, or not this machine's.
        """
        # SO_REUSEPORT alone would let a second node listen on the same port and take a part of the calls.
        listen(self._address, OPTION).close()
        self._bound = bound_addresses(self._address)
        try:
            await self._listen(tls)
        except RuntimeError as error:
            raise make_listen_error(self._address, OPTION, "in use, or not this machine's") from error

    async def change(self, tls: TlsFiles, *, distrusted: bool) -> None:
        """Use another certificate for new connections.

        `distrusted`: a root certificate was removed, so calls on all former connections end within `drain_s`.

        Raises:
            RuntimeError: gRPC can't listen a second time. The former certificate stays in use.
        """
        await self._listen(tls)
        grace_s = self.drain_s if distrusted else limits.CONNECTION_AGE_GRACE_MS / 1000
        if distrusted:
            self._distrusted = self._servers[:-1]
        retiring = self._distrusted if distrusted else self._servers[-2:-1]
        for server in retiring:
            ending = asyncio.ensure_future(self._end(server, grace_s))
            self._ending.add(ending)  # the loop itself does not keep tasks
            ending.add_done_callback(self._ending.discard)

    @property
    def addresses(self) -> tuple[Address, ...]:
        """The IP addresses on which the open port listens."""
        return tuple(self._bound)

    @property
    def is_distrusting(self) -> bool:
        """Whether connections that were accepted with a removed root certificate may still be open."""
        return any(each in self._servers for each in self._distrusted)

    async def close(self, grace_s: float) -> None:
        """Stop listening, and give the calls in progress `grace_s` seconds to finish."""
        await asyncio.gather(*(self._end(server, grace_s) for server in list(self._servers)))

    async def _listen(self, tls: TlsFiles) -> None:
        server = self._make_server()
        identity = TlsIdentity(key_pem=tls.key_pem, chain_pem=tls.chain_pem, root_pem=tls.root_pem)
        first, *others = self._bound
        server.add_secure_port(str(first), server_credentials(identity))
        for address in others:
            with suppress(RuntimeError):  # a name may also have addresses that this machine lacks
                server.add_secure_port(str(address), server_credentials(identity))
        await server.start()
        self._servers.append(server)

    async def _end(self, server: aio.Server, grace_s: float) -> None:
        # Pass None for no grace period: with 0.0, gRPC waits for the calls that it canceled and raises their
        # cancellation.
        await server.stop(grace=grace_s or None)
        if server in self._servers:  # `close` may end it a second time, with less grace
            self._servers.remove(server)
