"""Reuses connections to a directory while sign-ins follow each other, since a TLS handshake costs more than the rest.

Every use begins with a bind of the service account. That ends the previous user's identity, and finds a connection
that the server has closed before a user's password is sent, so no password is ever sent twice.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

from connectors.ldap import Session
from connectors.outgoing import ServerFailed

IDLE_S: Final = 1.0  # far below the time after which servers and firewalls drop a connection
REUSED_S: Final = 60.0  # after that, DNS and the server's certificate are checked again


@dataclass(frozen=True, slots=True)
class _Connection:
    session: Session
    opened_at: float


class Connections:
    """`connect` opens a connection to a server. The caller limits how many are in use, and so how many are kept."""

    def __init__(self, connect: Callable[[str], Awaitable[Session]], name: str, password: str) -> None:
        self._connect = connect
        self._account = name, password
        self._idle = defaultdict[str, dict[asyncio.Task[None], _Connection]](dict)

    @asynccontextmanager
    async def bound(self, server: str) -> AsyncIterator[Session]:
        """A session of the service account, which the block may bind to a user. Raises ServerFailed or OSError."""
        now = asyncio.get_running_loop().time
        connection = await self._reused(server) or await self._bind(_Connection(await self._connect(server), now()))
        try:
            yield connection.session
        except BaseException:
            connection.session.close()  # an answer may still be on its way, and must not reach the next user
            raise
        if now() - connection.opened_at < REUSED_S:
            self._keep(server, connection)
        else:
            connection.session.close()

    async def _reused(self, server: str) -> _Connection | None:
        if not self._idle[server]:
            return None
        timer, connection = self._idle[server].popitem()
        timer.cancel()
        try:
            return await self._bind(connection)
        except TimeoutError:
            raise  # a second wait would delay the failover
        except (OSError, ServerFailed):
            return None

    async def _bind(self, connection: _Connection) -> _Connection:
        try:
            await connection.session.bind(*self._account)
        except BaseException:
            connection.session.close()  # also on cancellation, since no caller has the connection yet
            raise
        return connection

    def _keep(self, server: str, connection: _Connection) -> None:
        def close(timer: asyncio.Task[None]) -> None:
            if self._idle[server].pop(timer, None):
                connection.session.close()

        timer = asyncio.create_task(asyncio.sleep(IDLE_S))  # as a task, it also ends when the program does
        timer.add_done_callback(close)
        self._idle[server][timer] = connection
