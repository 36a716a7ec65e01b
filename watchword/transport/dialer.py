"""Gives the calls of one endpoint a connection, and makes a new one when that has ended."""

import asyncio
import socket
import ssl
from collections.abc import Sequence
from contextvars import Context
from typing import Final

from grpc import StatusCode

from watchword.credentials import Credentials
from watchword.lookups import host_of, lookups
from watchword.shared_name import split_endpoint
from watchword.transport.call import Call, Invocation
from watchword.transport.connection import Connection, describe_error
from watchword.transport.interface import BACKOFF_MS_FIRST, BACKOFF_MS_MAX, Cause, Failure
from watchword.transport.tls import make_tls_context
from watchword.transport.wire import Status

NEXT_ADDRESS_S: Final = 0.25  # as RFC 8305 recommends
BACKOFF_FACTOR: Final = 1.6
_PORT_MAX: Final = 65_535
# By OpenSSL's codes X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED.
_CERTIFICATE_CAUSES: Final = {9: Cause.CERTIFICATE_NOT_YET_VALID, 10: Cause.CERTIFICATE_EXPIRED}


class Dialer:
    """The calls of one event loop to one endpoint. After a failed attempt to connect, they fail at once for a while."""

    def __init__(self, endpoint: str, credentials: Credentials) -> None:
        self._connection: Connection | None = None
        host_and_port, address = split_endpoint(endpoint)
        self._host = host_of(host_and_port)
        self._port = host_and_port.rpartition(":")[2]
        self._address = address or self._host
        self._credentials = credentials
        self._tls: ssl.SSLContext | None = None
        self._calls: dict[Call, None] = {}  # those in progress, in order
        self._connecting: asyncio.Task[None] | None = None
        self._last_failure: Status | None = None
        self._backoff_s = BACKOFF_MS_FIRST / 1000
        self._next_attempt_at = 0.0

    def __del__(self) -> None:
        """Close the connection of a client that the program has dropped without closing it."""
        if self._connection is not None:
            self._connection.close_from_any_thread()

    def begin(self, invocation: Invocation) -> Call:
        loop = asyncio.get_running_loop()
        call = Call(invocation, on_end=self._calls.pop)
        self._calls[call] = None
        if self._connection is not None and self._connection.session.takes_calls:
            call.attach(self._connection)
        elif self._last_failure is not None and loop.time() < self._next_attempt_at:
            call.fail(self._last_failure)
        elif self._connecting is None or self._connecting.done():
            # The connection serves all callers, so it must not keep the context of the first.
            self._connecting = loop.create_task(self._connect(), context=Context())
        return call

    async def close(self) -> None:
        """Cancel the calls in progress, and close the connection. Former connections end with their last call."""
        for call in list(self._calls):
            call.cancel()
        if self._connection is not None:
            self._connection.close()
        if self._connecting is not None and self._connecting.cancel():
            await asyncio.wait({self._connecting})
        await asyncio.sleep(0)  # the event loop closes the sockets

    async def _connect(self) -> None:
        try:
            addresses = await lookups.resolve(self._address)
            self._connection = await self._connect_to_any(addresses)
        except OSError as error:
            failure = Failure(_cause_of(error), not_sent=True)
            self._last_failure = Status(StatusCode.UNAVAILABLE, describe_error(error), failure=failure)
            self._next_attempt_at = asyncio.get_running_loop().time() + self._backoff_s
            self._backoff_s = min(self._backoff_s * BACKOFF_FACTOR, BACKOFF_MS_MAX / 1000)
            for call in self._waiting_calls():
                call.fail(self._last_failure)
        else:
            self._backoff_s = BACKOFF_MS_FIRST / 1000
            for call in self._waiting_calls():
                call.attach(self._connection)

    def _waiting_calls(self) -> list[Call]:
        return [call for call in self._calls if not call.has_connection]

    async def _connect_to_any(self, addresses: Sequence[str]) -> Connection:
        """Return the first connection that opens. The next address is tried whenever an attempt fails or is slow."""
        untried = list(addresses)
        attempts: set[asyncio.Task[Connection | OSError]] = set()
        errors: list[OSError] = []
        try:
            while untried or attempts:
                if untried:
                    attempts.add(asyncio.create_task(self._try_address(untried.pop(0))))
                wait_s = NEXT_ADDRESS_S if untried else None
                ended, _ = await asyncio.wait(attempts, timeout=wait_s, return_when=asyncio.FIRST_COMPLETED)
                for attempt in ended:
                    attempts.remove(attempt)
                    outcome = attempt.result()
                    if isinstance(outcome, Connection):
                        return outcome
                    errors.append(outcome)
        finally:
            for attempt in attempts:
                _discard(attempt)
        # A name often has an IPv6 address at which nothing listens. A wrong certificate at another one says more.
        certificate_errors = [error for error in errors if isinstance(error, ssl.SSLCertVerificationError)]
        raise (certificate_errors or errors)[-1]

    async def _try_address(self, address: str) -> Connection | OSError:
        if not self._port.isdecimal() or int(self._port) > _PORT_MAX:
            return OSError("the endpoint is not written as HOST:PORT")
        connection = Connection()
        try:
            self._tls = self._tls or make_tls_context(self._credentials)
            await connection.open(address, int(self._port), self._tls, self._host.removesuffix("."))
        except OSError as error:
            return error
        return connection


def _discard(attempt: asyncio.Task[Connection | OSError]) -> None:
    """End an attempt that is no longer needed, even if it has just succeeded."""
    if not attempt.done():
        attempt.cancel()
    elif not attempt.cancelled() and isinstance(connection := attempt.result(), Connection):
        connection.close()


def _cause_of(error: OSError) -> Cause:
    if isinstance(error, ssl.SSLCertVerificationError):
        return _CERTIFICATE_CAUSES.get(error.verify_code, Cause.CERTIFICATE_NOT_TRUSTED)
    if isinstance(error, socket.gaierror):
        return Cause.NO_ADDRESS
    if isinstance(error, ConnectionRefusedError):
        return Cause.CONNECTION_REFUSED
    if isinstance(error, ConnectionResetError | BrokenPipeError):
        return Cause.CLOSED_AT_ONCE
    return Cause.OTHER
