"""Keeps one bound SMPP session with a message center: connects, checks that it is alive, and reconnects."""

import asyncio
import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, NoReturn

from connectors.outgoing import Failover, NoServerAnswered, ServerFailed, is_handshake_refused, problem_of
from connectors.sms import pdus
from connectors.sms.pdus import Command, Message, Pdu, Status

RECONNECT_S: Final = 1.0
REFUSED_PAUSE_S: Final = 5.0  # providers lock accounts that keep binding with a wrong password
UNBIND_S: Final = 1.0
SHOWN_S: Final = 600.0  # how long the status names a host that failed, after another one has taken over
WITHOUT_TLS: Final = "if this port has no TLS, write tls = false in the table smpp"


@dataclass(frozen=True, slots=True)
class Host:
    name: str
    port: int

    def __str__(self) -> str:
        return f"[{self.name}]:{self.port}" if ":" in self.name else f"{self.name}:{self.port}"


@dataclass(frozen=True, slots=True)
class Access:
    """How to reach a message center. `bind_body` holds the password."""

    hosts: tuple[Host, ...]
    tls: ssl.SSLContext | None
    bind_body: bytes = field(repr=False)
    timeout_s: float
    enquire_link_s: float


class Connection:
    """A TCP connection that speaks SMPP. `ended` gets the reason when it is closed."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, on_message: Callable[[Message], None]
    ) -> None:
        self._reader = reader
        self._writer = writer
        self._on_message = on_message
        self._sequence = 0
        self._received = 0
        self._waiting: dict[int, asyncio.Future[Pdu | None]] = {}
        self.ended: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self._reading = asyncio.create_task(self._read())

    async def request(self, command: Command, body: bytes, timeout_s: float) -> Pdu:
        """Send a request and return its response, which may be a generic_nack. Raises ServerFailed.

        If the message center sends nothing at all within the timeout, the connection is closed.
        """
        if self.ended.done():
            raise ServerFailed(self.ended.result())
        sequence = self._sequence = self._sequence % pdus.SEQUENCE_MAX + 1
        response = self._waiting[sequence] = asyncio.get_running_loop().create_future()
        received = self._received
        self._writer.write(Pdu(command, 0, sequence, body).encode())
        try:
            async with asyncio.timeout(timeout_s):
                pdu: Pdu | None = await response
        except TimeoutError as error:
            if self._received == received:
                self.close(problem_of(error))
            raise ServerFailed(problem_of(error)) from None
        finally:
            del self._waiting[sequence]
        if pdu is None:
            raise ServerFailed(self.ended.result())
        return pdu

    def close(self, reason: str = "the connection was closed") -> None:
        if self.ended.done():
            return
        self.ended.set_result(reason)
        self._reading.cancel()
        self._writer.transport.abort()
        for response in self._waiting.values():
            if not response.done():
                response.set_result(None)

    async def _read(self) -> None:
        try:
            while True:
                pdu, length = pdus.decode_header(await self._reader.readexactly(pdus.HEADER.size))
                self._take(pdu._replace(body=await self._reader.readexactly(length)))
                await self._writer.drain()
                await asyncio.sleep(0)  # buffered PDUs are read without a pause, and a flood must not block other work
        except pdus.Malformed:
            self.close("it does not speak SMPP on this port; check smpp.port and smpp.tls")
        except (OSError, EOFError, ServerFailed) as error:
            self.close(problem_of(error))
        finally:
            self.close()

    def _take(self, pdu: Pdu) -> None:
        self._received += 1
        if pdu.command & pdus.RESPONSE:
            if (response := self._waiting.get(pdu.sequence)) is not None and not response.done():
                response.set_result(pdu)
        elif pdu.command in {Command.DELIVER_SM, Command.DATA_SM}:
            # Even an unreadable message is acknowledged: otherwise the message center would deliver it again and again.
            self._writer.write(pdu.response(body=b"\0").encode())
            with suppress(pdus.Malformed):
                self._on_message(pdus.decode_message(pdu))
        elif pdu.command in {Command.ENQUIRE_LINK, Command.UNBIND}:
            self._writer.write(pdu.response().encode())
            if pdu.command == Command.UNBIND:
                raise ServerFailed("the message center ended the session")
        elif pdu.command != Command.ALERT_NOTIFICATION:  # which has no response
            self._writer.write(Pdu(Command.GENERIC_NACK, Status.ESME_RINVCMDID, pdu.sequence).encode())


async def _connect(
    host: Host, tls: ssl.SSLContext | None, deadline: float
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a connection before the event loop's time `deadline`. Raises ServerFailed or OSError.

    The handshake is a step of its own, so that its failure can name the option. A message center without TLS may answer
    it with a PDU, close the connection, or wait silently for the rest of what it takes for a long PDU.
    """
    try:
        async with asyncio.timeout_at(deadline):
            reader, writer = await asyncio.open_connection(host.name, host.port)
    except UnicodeError:
        raise ServerFailed("this is not a valid host name") from None
    if tls is None:
        return reader, writer
    try:
        async with asyncio.timeout_at(deadline):
            await writer.start_tls(tls, server_hostname=host.name)
    except BaseException as error:
        writer.transport.abort()
        speaks_tls = isinstance(error, ssl.SSLCertVerificationError) or is_handshake_refused(error)
        if isinstance(error, OSError) and not speaks_tls:
            raise ServerFailed(f"the TLS handshake failed; {WITHOUT_TLS}") from error
        raise
    return reader, writer


class Session:
    """One bind, of the kind `command`, at the first host that accepts it."""

    def __init__(self, access: Access, command: Command, on_message: Callable[[Message], None]) -> None:
        self._access = access
        self._command = command
        self._on_message = on_message
        self._hosts = Failover(access.hosts)
        self._connection: Connection | None = None
        self._has_tried = asyncio.Event()  # whether the attempt after the start, or after a lost connection, is over
        self._bound_s = 0.0
        self._pause_s = RECONNECT_S
        self._running: asyncio.Task[None] | None = None

    @property
    def is_bound(self) -> bool:
        return self._connection is not None and not self._connection.ended.done()

    @property
    def problem(self) -> str:
        if self.is_bound and time.monotonic() > self._bound_s + SHOWN_S:
            return ""
        problems = "; ".join(f"{host}: {problem}" for host, problem in self._hosts.problems.items())
        return f"another host is in use ({problems})" if problems and self.is_bound else problems

    def open(self) -> None:
        if self._running is None:
            self._has_tried.clear()
            self._running = asyncio.create_task(self._run())

    async def connection(self) -> Connection | None:
        """The bound connection, or None. Waits for a first attempt to bind, but not for further attempts."""
        if self._running is not None:
            if self._connection is not None and not self.is_bound:  # lost a moment ago
                self._has_tried.clear()
            await self._has_tried.wait()
        return self._connection if self.is_bound else None

    async def close(self) -> None:
        running = self._running
        self._running = None
        connection = self._connection
        self._connection = None
        self._has_tried.set()
        try:
            if running is not None:
                running.cancel()
                await asyncio.wait([running])
            if connection is not None:
                with suppress(ServerFailed):
                    await connection.request(Command.UNBIND, b"", UNBIND_S)
        finally:
            if connection is not None:
                connection.close()

    async def _run(self) -> NoReturn:
        while True:
            started_s = time.monotonic()
            self._pause_s = RECONNECT_S
            try:
                host, connection = await self._hosts.ask(self._bind, None)
            except NoServerAnswered:
                self._has_tried.set()
                await asyncio.sleep(self._pause_s)
                continue
            self._connection = connection
            self._bound_s = time.monotonic()
            self._has_tried.set()
            self._hosts.failed(host, await self._keep_alive(connection))
            self._connection = None
            self._has_tried.clear()
            await asyncio.sleep(started_s + RECONNECT_S - time.monotonic())

    async def _bind(self, host: Host) -> tuple[Host, Connection]:
        """Connect to an SMPP server and bind, within the timeout. Raises ServerFailed or OSError."""
        deadline = asyncio.get_running_loop().time() + self._access.timeout_s
        reader, writer = await _connect(host, self._access.tls, deadline)
        connection = Connection(reader, writer, self._on_message)
        try:
            async with asyncio.timeout_at(deadline):
                response = await connection.request(self._command, self._access.bind_body, self._access.timeout_s)
        except BaseException:
            connection.close()
            raise
        if response.status or response.command != self._command | pdus.RESPONSE:
            connection.close()
            self._pause_s = REFUSED_PAUSE_S
            raise ServerFailed(
                f"it refuses this connector ({pdus.status_name(response.status)});"
                " check smpp.system_id, password, system_type and bind"
            )
        return host, connection

    async def _keep_alive(self, connection: Connection) -> str:
        """Send enquire_link at intervals until the connection ends. Returns the reason."""
        while not (await asyncio.wait([connection.ended], timeout=self._access.enquire_link_s))[0]:
            with suppress(ServerFailed):  # silence closes the connection
                await connection.request(Command.ENQUIRE_LINK, b"", self._access.timeout_s)
        return connection.ended.result()
