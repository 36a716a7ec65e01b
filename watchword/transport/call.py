"""One call on our own transport, with the methods of a call of `grpc.aio`."""

import asyncio
from collections.abc import AsyncIterator, Callable, Generator
from dataclasses import dataclass
from typing import Any

from google.protobuf.message import DecodeError
from grpc import StatusCode
from grpc.aio import EOF, Metadata

from watchword.transport import wire
from watchword.transport.connection import Connection
from watchword.transport.interface import CallFailed
from watchword.transport.session import WINDOW_STEP_BYTES, Exchange
from watchword.transport.tracing import EndSpan
from watchword.transport.wire import Headers, Status


@dataclass(frozen=True, slots=True)
class Invocation:
    """What a stub asks for. Without a `request`, the caller writes a stream of them."""

    headers: Headers
    request: bytes | None
    timeout_s: float | None
    encode: Callable[[Any], bytes]
    decode: Callable[[bytes], Any]
    end_span: EndSpan


class Call:
    """A call of any kind. It waits until `attach` gives it a connection, and calls `on_end` once it has a status.

    As in `grpc.aio`, canceling a task that waits here cancels the call, and canceling the call cancels such a task.
    """

    def __init__(self, invocation: Invocation, on_end: Callable[[Call], None]) -> None:
        self._invocation = invocation
        self._on_end = on_end
        self._connection: Connection | None = None
        self._changed = asyncio.Event()
        self._taken_bytes = 0  # since the node was last told
        self._deadline_timer: asyncio.TimerHandle | None = None
        deadline = None
        if invocation.timeout_s is not None:
            loop = asyncio.get_running_loop()
            deadline = loop.time() + invocation.timeout_s
            self._deadline_timer = loop.call_at(deadline, self.fail, wire.DEADLINE_EXCEEDED)
        self._exchange = Exchange(invocation.headers, deadline, self._on_change)
        if invocation.request is not None:
            self._exchange.unsent += wire.with_prefix(invocation.request)
            self._exchange.is_written = True

    # For the dialer

    @property
    def has_connection(self) -> bool:
        return self._connection is not None

    def attach(self, connection: Connection) -> None:
        self._connection = connection
        connection.session.add(self._exchange)
        connection.flush()

    def fail(self, status: Status) -> None:
        """End the call with this status, unless it has one."""
        if self._connection is None:
            self._exchange.end(status)
        elif not self.done():
            self._connection.session.abandon(self._exchange, status)
            self._connection.flush()

    # For the caller

    def __await__(self) -> Generator[Any, None, Any]:
        return self._read_only_response().__await__()

    async def __aiter__(self) -> AsyncIterator[Any]:
        while (response := await self.read()) is not EOF:
            yield response

    async def read(self) -> Any:
        """Return the next response, or EOF after the last one. Raises AioRpcError unless the status is OK."""
        exchange = self._exchange
        while exchange.status is not wire.CANCELED:
            try:
                message = wire.take_message(exchange.received)
                if message is not None:
                    self._note_taken(wire.PREFIX_BYTES + len(message))
                    return self._invocation.decode(message)
            except wire.UnusableMessage as unusable:
                raise self._reject(unusable.status) from None
            except DecodeError:
                raise self._reject(Status(StatusCode.INTERNAL, "the node sent a damaged message")) from None
            if exchange.status is None:
                await self._wait_for_more()
            elif exchange.status.code is not StatusCode.OK:
                raise self._error_for(exchange.status)
            elif exchange.received:
                raise self._reject(Status(StatusCode.INTERNAL, "the node sent only a part of a message"))
            else:
                return EOF
        raise asyncio.CancelledError

    async def write(self, request: Any) -> None:
        """Send a request, and wait until the node's window has taken all of it."""
        if self.done() or self._exchange.is_written:
            raise asyncio.InvalidStateError("the call takes no more requests")
        self._exchange.unsent += wire.with_prefix(self._invocation.encode(request))
        self._continue_sending()
        while self._exchange.unsent and not self.done():
            await self._wait_for_change()

    async def done_writing(self) -> None:
        if not self._exchange.is_written:
            self._exchange.is_written = True
            self._continue_sending()

    async def initial_metadata(self) -> Metadata:
        while self._exchange.initial_metadata is None and not self.done():
            await self._wait_for_change()
        return Metadata(*self._exchange.initial_metadata or ())

    async def trailing_metadata(self) -> Metadata:
        while self._exchange.status is None:
            await self._wait_for_change()
        return Metadata(*self._exchange.status.metadata)

    def done(self) -> bool:
        return self._exchange.status is not None

    def cancel(self) -> None:
        self.fail(wire.CANCELED)

    async def _read_only_response(self) -> Any:
        """Return the response of a single call. It counts only once the status has arrived, and is OK."""
        response = await self.read()
        if response is EOF or await self.read() is not EOF:
            raise self._reject(Status(StatusCode.INTERNAL, "the node did not send exactly one response"))
        return response

    def _continue_sending(self) -> None:
        if self._connection is not None:
            self._connection.session.continue_sending(self._exchange)
            self._connection.flush()

    def _note_taken(self, size: int) -> None:
        """Let the node replace what the caller has taken, without waiting until all that has arrived is read."""
        self._taken_bytes += size
        if self._taken_bytes >= WINDOW_STEP_BYTES and self._connection is not None:
            self._taken_bytes = 0
            self._connection.session.request_more(self._exchange, len(self._exchange.received))
            self._connection.flush()

    async def _wait_for_more(self) -> None:
        if self._connection is not None:
            self._connection.session.request_more(self._exchange)
            self._connection.flush()
        if not self.done():
            await self._wait_for_change()

    async def _wait_for_change(self) -> None:
        self._changed.clear()
        try:
            await self._changed.wait()
        except asyncio.CancelledError:
            self.cancel()
            raise

    def _on_change(self) -> None:
        self._changed.set()
        if self._exchange.status is not None:
            if self._deadline_timer is not None:
                self._deadline_timer.cancel()
            self._on_end(self)
            self._invocation.end_span(self._exchange.status)

    def _reject(self, status: Status) -> CallFailed:
        """End the call because of what the node has sent, even if the node's own status is OK. Returns the error."""
        self.fail(status)
        self._exchange.status = status
        self._exchange.received.clear()
        return self._error_for(status)

    def _error_for(self, status: Status) -> CallFailed:
        initial_metadata = Metadata(*self._exchange.initial_metadata or ())
        error = CallFailed(status.code, initial_metadata, Metadata(*status.metadata), status.message)
        error.failure = status.failure
        return error
