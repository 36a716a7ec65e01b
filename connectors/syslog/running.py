"""Sends the audit trail to a syslog server over TLS, until it is stopped.

Syslog has no acknowledgments. So an event counts as sent when TCP has acknowledged its bytes, and the connection is
still open SETTLED_S later. Later events are sent again after a restart or a lost connection. No event is skipped, but
an event may arrive twice, with the same index and number.
"""

import asyncio
import fcntl
import ssl
import struct
import sys
import termios
import time
from collections import deque
from collections.abc import Callable
from typing import Final, NoReturn

from structlog.typing import FilteringBoundLogger

from connectors.certificates import cluster_client
from connectors.errors import ConfigurationError
from connectors.outgoing import Failover, problem_of
from connectors.reporting import report_in_background
from connectors.syslog.checkpoint import CheckpointWriter, load_checkpoint, store_checkpoint
from connectors.syslog.configuration import Configuration
from connectors.syslog.message import event_message, frame_message, gap_message
from watchword.client import Client
from watchword.errors import Unavailable
from watchword.event_follower import EventFollower, EventPosition, find_start
from watchword.v1.events_pb2 import EventGap

SETTLED_S: Final = 5.0
RETRY_S: Final = 5.0
CHECK_S: Final = 1.0
BUFFERED_BYTES_MAX: Final = 1 << 20  # more than asyncio holds back while the kernel's queue is full


class ConnectionEnded(Unavailable):
    """The syslog server has closed the connection."""

    reason = "SYSLOG_ENDED"


class TrailEnded(Unavailable):
    """The node has stopped sending events."""

    reason = "SYSLOG_ENDED"


async def run(configuration: Configuration, log: FilteringBoundLogger) -> NoReturn:
    """Send events until canceled. Raises errors that a retry can't fix, such as NotAllowed."""
    path = configuration.checkpoint
    try:
        sent = load_checkpoint(path) or EventPosition(time.time_ns() // 1_000_000)
        store_checkpoint(path, sent)
    except (OSError, ValueError) as error:
        raise ConfigurationError(
            f"{path} can't be used as checkpoint",
            advice="the connector must be able to write there; without the file it begins with new events",
        ) from error
    checkpoint = CheckpointWriter(path, sent)
    server = Failover([configuration.options.server], "syslog")
    async with cluster_client(configuration.profile) as client, report_in_background(client):
        while True:
            forwarding = Forwarding(client, configuration, log, sent, checkpoint, server)
            try:
                await forwarding.run()
            except (Unavailable, OSError) as error:  # TimeoutError and ssl.SSLError are OSErrors
                reason = getattr(error, "reason", type(error).__name__)
                log.warning("unavailable", reason=reason, error=forwarding.record_failure(error))
            sent = forwarding.sent
            await asyncio.sleep(RETRY_S)


class Forwarding:
    """One connection to the syslog server. All events up to the position `sent` have arrived."""

    def __init__(
        self,
        client: Client,
        configuration: Configuration,
        log: FilteringBoundLogger,
        sent: EventPosition,
        checkpoint: CheckpointWriter,
        server: Failover[str],
        *,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._client = client
        self._configuration = configuration
        self._log = log
        self.sent = sent
        self._checkpoint = checkpoint
        self._server = server
        self._monotonic = monotonic
        self._written = 0  # bytes, before encryption
        # the value of `_written` after each event, with its position
        self._unacknowledged: deque[tuple[int, EventPosition]] = deque()
        self._settling: deque[tuple[float, EventPosition]] = deque()
        self._has_worked = False

    def record_failure(self, error: Unavailable | OSError) -> str:
        """Describe why `run` has ended. A failure of the syslog server is also recorded for `watchword status`."""
        if isinstance(error, Unavailable) and not isinstance(error, ConnectionEnded):
            return error.message
        server = self._configuration.options.server
        problem = self._problem(error)
        self._server.failed(server, problem)
        return f"{server}: {problem}"

    def _problem(self, error: ConnectionEnded | OSError) -> str:
        """Describe a failure of the syslog server.

        A server that rejects the client's certificate often just closes the connection after the handshake.
        """
        options = self._configuration.options
        problem = error.message if isinstance(error, Unavailable) else problem_of(error)
        is_closed = isinstance(error, ConnectionEnded | ConnectionResetError | BrokenPipeError | ssl.SSLError)
        if self._has_worked or not is_closed or isinstance(error, ssl.SSLCertVerificationError):
            return problem
        if options.certificate:
            return f"{problem}; check that it trusts the client certificate, and accepts this framing"
        return f"{problem}; if it requires a client certificate, set certificate and key"

    async def run(self) -> NoReturn:
        """Raises Unavailable or OSError when the connection is lost, or no node is current."""
        where = self._configuration
        self.sent = await find_start(self._client, self.sent)
        self._checkpoint.update(self.sent)
        async with asyncio.timeout(where.options.timeout_s):
            reader, writer = await asyncio.open_connection(where.host, where.port, ssl=where.tls)
        self._log.info("syslog_connected")
        works = [
            asyncio.ensure_future(each) for each in (self._send(writer), self._settle(writer), self._watch(reader))
        ]
        try:
            done, _ = await asyncio.wait(works, return_when=asyncio.FIRST_COMPLETED)
            done.pop().result()
            raise AssertionError("no part ends without an error")
        finally:
            for work in works:
                work.cancel()
            await asyncio.gather(*works, return_exceptions=True)
            writer.transport.abort()  # an orderly shutdown would wait for a server that has stopped reading

    async def _send(self, writer: asyncio.StreamWriter) -> None:
        options = self._configuration.options
        name = self._configuration.host_name
        follower = EventFollower(self._client, self.sent, self._on_interrupted)
        async for event in follower.events():
            if isinstance(event, EventGap):
                self._log.warning("events_missing", from_index=event.from_index, to_index=event.to_index)
                message = frame_message(gap_message(event, follower.position.at_ms, name), options.framing)
            else:
                message = frame_message(event_message(event, name, names=options.names), options.framing)
            writer.write(message)
            self._written += len(message)
            async with asyncio.timeout(options.timeout_s):
                await writer.drain()
            self._unacknowledged.append((self._written, follower.position))
        raise TrailEnded("the node has ended the audit trail's stream")

    def _on_interrupted(self, error: Unavailable) -> None:
        self._log.warning("events_interrupted", reason=error.reason)

    async def _settle(self, writer: asyncio.StreamWriter) -> None:
        """Keep the checkpoint up to date. Raises TimeoutError if the server stops accepting events."""
        taken = 0
        taken_s = self._monotonic()
        accepted_s = taken_s + SETTLED_S
        while True:
            await asyncio.sleep(CHECK_S)
            now_s = self._monotonic()
            queued = _queued_bytes(writer)
            if not queued or self._written - queued > taken:
                taken_s = now_s
            elif now_s > taken_s + self._configuration.options.timeout_s:
                raise TimeoutError
            taken = self._written - queued
            acknowledged = taken - BUFFERED_BYTES_MAX if queued else taken
            while self._unacknowledged and self._unacknowledged[0][0] <= acknowledged:
                self._settling.append((now_s + SETTLED_S, self._unacknowledged.popleft()[1]))
            before = self.sent
            while self._settling and self._settling[0][0] <= self._monotonic():
                self.sent = self._settling.popleft()[1]
            if self.sent != before:
                self._has_worked = True
            self._checkpoint.update(self.sent)
            if self._has_worked or (not self._written and now_s >= accepted_s):
                self._server.record_answer(self._configuration.options.server)

    async def _watch(self, reader: asyncio.StreamReader) -> None:
        """Wait until the server closes the connection. A syslog server sends no data."""
        while await reader.read(1024):
            pass
        raise ConnectionEnded("the syslog server has closed the connection")


def _queued_bytes(writer: asyncio.StreamWriter) -> int:
    """Return how many bytes in the kernel's queue the server has not acknowledged. It is always 0 except on Linux."""
    if sys.platform != "linux":
        return 0
    connection = writer.get_extra_info("socket")
    if writer.is_closing() or connection is None or connection.fileno() < 0:
        raise ConnectionEnded("the syslog server has closed the connection")
    return int(struct.unpack("i", fcntl.ioctl(connection.fileno(), termios.TIOCOUTQ, bytes(4)))[0])
