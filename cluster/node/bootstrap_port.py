"""The bootstrap port, at which machines without a certificate present a join code.

It is the only port with TLS that accepts unauthenticated requests, so it is open only while the cluster keeps a code.
"""

import asyncio
import ssl
import time
from collections.abc import Callable
from typing import Final

import msgspec
from structlog.typing import FilteringBoundLogger

from cluster.node.certificates.listening_sockets import listen
from cluster.node.certificates.tls_files import TlsFiles
from cluster.node.configuration.options import LoadedConfiguration
from cluster.node.errors import AddressError
from cluster.node.line_server import LineServer, tls_context
from cluster.node.problems import Problems
from cluster.services.errors import CallError, ErrorKind
from cluster.services.members.redemption import PORT_OFFSET, Redemption, Refusal, Reply, Request
from cluster.state.core.names import PORT_MAX, Address

CHECK_S: Final = 0.5
FAILURES_MAX: Final = 10  # refused requests of one host within FAILURES_S
FAILURES_S: Final = 60.0
PROBLEM: Final = "bootstrap_port_closed"
ADVICE: Final = "free that port, or join through another node or with `watchword node invite`"


class BootstrapPort:
    """Opens and closes the port, and limits the attempts of each host. `tls` returns the node's certificate."""

    def __init__(
        self,
        configuration: LoadedConfiguration,
        redemption: Redemption,
        tls: Callable[[], TlsFiles],
        problems: Problems,
        log: FilteringBoundLogger,
    ) -> None:
        client = configuration.ports["client_address"]
        self._address = Address(client.host, client.port + PORT_OFFSET)
        self._redemption = redemption
        self._tls = tls
        self._problems = problems
        self._log = log
        self._failures: list[tuple[float, str]] = []  # time and host; the limit on handshakes bounds its length

    async def run(self) -> None:
        """Run for as long as the node does."""
        while self._address.port <= PORT_MAX:
            problem = None
            if self._redemption.has_codes():
                try:
                    await self._serve()
                except AddressError as error:
                    problem = str(error)
            self._problems.set(PROBLEM, problem)
            await asyncio.sleep(CHECK_S)

    async def _serve(self) -> None:
        """Serve until the last code is gone, or the node has a new certificate."""
        tls = self._tls()
        server = LineServer(await asyncio.to_thread(_make_tls_context, tls), self._answer)
        async with server.accept_connections(
            await asyncio.to_thread(listen, self._address, "the bootstrap port", ADVICE)
        ):
            self._problems.clear(PROBLEM)
            while self._redemption.has_codes() and self._tls() == tls:  # noqa: ASYNC110 - the state has no events
                await asyncio.sleep(CHECK_S)

    async def _answer(self, line: bytes, host: str) -> bytes:
        now = time.monotonic()
        self._failures = [(failed_at, other) for failed_at, other in self._failures if now < failed_at + FAILURES_S]
        if sum(other == host for _, other in self._failures) >= FAILURES_MAX:
            return _encode_refusal(CallError(ErrorKind.TOO_MANY_JOIN_ATTEMPTS))
        try:
            request = msgspec.json.decode(line, type=Request)
            return msgspec.json.encode(await self._redemption.answer(request))
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            error = CallError(ErrorKind.MALFORMED_MESSAGE)
        except CallError as refusal:
            error = refusal
        self._failures.append((now, host))
        self._log.info("join_refused", host=host, reason=error.reason)
        return _encode_refusal(error)


def _make_tls_context(tls: TlsFiles) -> ssl.SSLContext:
    return tls_context(is_server=True, identity_pem=tls.key_pem + tls.chain_pem)


def _encode_refusal(error: CallError) -> bytes:
    return msgspec.json.encode(Reply(refusal=Refusal.from_error(error)))
