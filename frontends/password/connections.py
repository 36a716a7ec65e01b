"""Reuses connections to a directory while sign-ins follow each other, since a TLS handshake costs more than the rest.

Every use begins with a bind of the service account. That ends the previous user's identity, and finds a connection
that the server has closed before a user's password is sent, so no password is ever sent twice.

After the directory has refused the service account, binds pause, since each one brings the account closer to a lockout.
A changed secret restarts the program, and so ends the pause.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from time import monotonic
from typing import Final

from connectors.ldap import Code, LdapError, Session
from connectors.outgoing import ServerFailed

IDLE_S: Final = 1.0  # far below the time after which servers and firewalls drop a connection
REUSED_S: Final = 60.0  # after that, DNS and the server's certificate are checked again
PAUSE_S_FIRST: Final = 60.0
PAUSE_S_MAX: Final = 31 * 60.0  # longer than Active Directory's default observation window
FIRST_BIND_S: Final = 1.0  # how long other binds wait to learn whether a new password works


class AccountRefused(Exception):
    """The directory refuses the service account, or has done so recently."""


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
        self._pause_s = self._paused_until_s = 0.0
        self._first_bind: asyncio.Event | None = None

    @asynccontextmanager
    async def borrow_session(self, server: str) -> AsyncIterator[Session]:
        """A session of the service account, which the block may bind to a user.

        Raises AccountRefused, ServerFailed or OSError.
        """
        self._check_pause()
        now = asyncio.get_running_loop().time
        connection = await self._reuse_idle_connection(server) or await self._bind(
            _Connection(await self._connect(server), now())
        )
        try:
            yield connection.session
        except BaseException:
            connection.session.close()  # an answer may still be on its way, and must not reach the next user
            raise
        if now() - connection.opened_at < REUSED_S:
            self._keep(server, connection)
        else:
            connection.session.close()

    async def _reuse_idle_connection(self, server: str) -> _Connection | None:
        if not self._idle[server]:
            return None
        timer, connection = self._idle[server].popitem()
        timer.cancel()
        try:
            return await self._bind(connection)
        except TimeoutError:
            raise  # a second wait would delay the failover
        except OSError, ServerFailed:
            return None

    async def _bind(self, connection: _Connection) -> _Connection:
        try:
            await self._bind_account(connection.session)
        except BaseException:
            connection.session.close()  # also on cancellation, since no caller has the connection yet
            raise
        return connection

    async def _bind_account(self, session: Session) -> None:
        if self._first_bind is None:
            self._first_bind = asyncio.Event()
        elif not self._first_bind.is_set():
            with suppress(TimeoutError):
                await asyncio.wait_for(self._first_bind.wait(), FIRST_BIND_S)
        self._check_pause()
        pause_s = self._pause_s
        self._paused_until_s = monotonic() + min(pause_s, PAUSE_S_FIRST)  # after a pause, only one bind tries again
        try:
            await session.bind(*self._account)
        except LdapError as error:
            if error.code != Code.INVALID_CREDENTIALS and error.policy is None:
                raise
            self._pause_s = min(2 * pause_s or PAUSE_S_FIRST, PAUSE_S_MAX)
            self._paused_until_s = monotonic() + self._pause_s
            raise AccountRefused from None
        finally:
            self._first_bind.set()
        self._pause_s = self._paused_until_s = 0.0

    def _check_pause(self) -> None:
        if monotonic() < self._paused_until_s:
            raise AccountRefused

    def _keep(self, server: str, connection: _Connection) -> None:
        def close(timer: asyncio.Task[None]) -> None:
            if self._idle[server].pop(timer, None):
                connection.session.close()

        timer = asyncio.create_task(asyncio.sleep(IDLE_S))  # as a task, it also ends when the program does
        timer.add_done_callback(close)
        self._idle[server][timer] = connection
