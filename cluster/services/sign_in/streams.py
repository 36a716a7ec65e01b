"""Implements Authentication.VerifyStream: many sign-ins on one stream, answered in any order.

    messages --> reader: checks the role and the limits --> state gateway --> results --> writer --> messages

A request needs a slot on its stream and a slot on the node. While none is free, the reader pauses, and HTTP/2 flow
control pauses the client. The stream's slot is freed when the result is written, so the node stops reading from a
client that does not read its results. The node's slot is freed as soon as there is a result, so such a client takes no
slots from others. One message carries all results of one iteration of the event loop, or all that arrived during the
previous write.
"""

from __future__ import annotations  # gRPC's types are generic in their stubs only

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, TypeAlias

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.deadline import less_margin_s
from cluster.services.core.gate import Caller, current_caller
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.state.core.results import Result
from watchword.v1 import authentication_pb2 as messages

Context: TypeAlias = aio.ServicerContext[Any, Any]

TIMEOUT_MS_DEFAULT: Final = round(limits.DEADLINE_S_DEFAULT * 1000)
TIMEOUT_MS_MAX: Final = round(limits.DEADLINE_S_MAX * 1000)


@dataclass(frozen=True, slots=True)
class StreamLimits:
    """The limits of `cluster.services.limits`. Tests use smaller ones."""

    streams: int = limits.VERIFY_STREAMS_MAX
    streams_per_identity: int = limits.VERIFY_STREAMS_PER_IDENTITY_MAX
    in_flight: int = limits.STREAM_REQUESTS_IN_FLIGHT_MAX
    in_flight_node: int = limits.NODE_STREAM_REQUESTS_MAX
    batch_requests: int = limits.BATCH_REQUESTS_MAX
    write_s: float = limits.STREAM_WRITE_S_MAX
    roles_interval_s: float = limits.STREAM_ROLES_INTERVAL_S


# begin(request, identity, seconds, answered) starts a sign-in. `answered` is called once, after `begin` has returned.
Begin: TypeAlias = Callable[[messages.VerifyRequest, str, float, Callable[[Result | CallError], None]], None]
# Builds a client's response from a result. It depends on the client's roles, so each message needs a new one.
Respond: TypeAlias = Callable[[Result, str], messages.VerifyResponse]


class VerifyStreams:
    """All streams of a node. `begin` raises CallError for a request that is refused at once."""

    def __init__(
        self, begin: Begin, respond_to: Callable[[str], Respond], stream_limits: StreamLimits | None = None
    ) -> None:
        self._begin = begin
        self._respond_to = respond_to
        self._limits = stream_limits or StreamLimits()
        self._places = asyncio.Semaphore(self._limits.in_flight_node)
        self._open_by_identity: Counter[str] = Counter()
        self._streams: set[_Stream] = set()
        self._draining = False

    @property
    def in_flight(self) -> int:
        """Requests that were read on any stream and whose answers are not written yet."""
        return sum(stream.in_flight for stream in self._streams)

    @property
    def open(self) -> int:
        return self._open_by_identity.total()

    def drain(self) -> None:
        """Read no more requests, open no more streams, and end each stream when its requests are answered."""
        self._draining = True
        for stream in self._streams:
            stream.drain()

    async def serve(self, batches: AsyncIterator[messages.VerifyBatch], context: Context) -> None:
        """Serve a stream until it ends.

        Raises:
            CallError: the stream is refused, or ends with an error.
        """
        caller = current_caller()
        self._count(caller.identity, context)
        stream = _Stream(self._begin, self._respond_to, caller, self._places, self._limits)
        self._streams.add(stream)
        try:
            await stream.run(batches, context)
        finally:
            self._streams.discard(stream)

    def _count(self, identity: str, context: Context) -> None:
        if self._draining:
            raise stopping()
        if self.open >= self._limits.streams or self._open_by_identity[identity] >= self._limits.streams_per_identity:
            raise CallError(ErrorKind.TOO_MANY_CALLS, "streams of sign-ins", advice="use the open streams")
        self._open_by_identity[identity] += 1
        # gRPC keeps a stream in memory until the client has read its status, so it counts until then.
        # The type stub asks for a class, but any function will do.
        context.add_done_callback(lambda _context: self._uncount(identity))  # type: ignore[arg-type]

    def _uncount(self, identity: str) -> None:
        self._open_by_identity[identity] -= 1
        if not self._open_by_identity[identity]:
            del self._open_by_identity[identity]


class _Stream:
    """An open stream."""

    def __init__(
        self,
        begin: Begin,
        respond_to: Callable[[str], Respond],
        caller: Caller,
        node_places: asyncio.Semaphore,
        stream_limits: StreamLimits,
    ) -> None:
        self._begin = begin
        self._respond_to = respond_to
        self._caller = caller
        self._limits = stream_limits
        self._node_places = node_places
        self._places = asyncio.Semaphore(stream_limits.in_flight)
        self.in_flight = 0  # requests that were read and whose answers are not written yet
        self._answers: list[tuple[messages.VerifyRequest, Result | CallError]] = []
        self._changed = asyncio.Event()  # wakes the writer
        self._writing: asyncio.Timeout | None = None
        self._refusal: CallError | None = None  # the client lost its role: the stream ends at once
        self._ended = False
        self._loop = asyncio.get_running_loop()
        self._reader: asyncio.Task[None] | None = None
        self._next_check: asyncio.TimerHandle | None = None

    async def run(self, batches: AsyncIterator[messages.VerifyBatch], context: Context) -> None:
        """Read requests and write answers, until the client has ended its side and has all answers.

        Raises:
            CallError: the stream ends for another reason.
        """
        reader = self._reader = self._loop.create_task(self._read(batches))
        reader.add_done_callback(lambda _reader: self._changed.set())
        self._check_role()
        try:
            while self._refusal is None and (self._answers or self.in_flight or not reader.done()):
                if self._answers:
                    await self._write(context)
                else:
                    self._changed.clear()
                    await self._changed.wait()
            if self._refusal is not None:
                raise self._refusal
            if reader.cancelled():
                raise stopping()
            reader.result()  # raises the reader's error
        finally:
            self._ended = True
            self._answers.clear()
            assert self._next_check is not None, "_check_role has set it"
            self._next_check.cancel()
            reader.cancel()

    def drain(self) -> None:
        """Read no more requests. Those that were read are answered."""
        assert self._reader is not None, "a stream is drained while it runs"
        self._reader.cancel()

    # The client's role

    def _check_role(self) -> None:
        self._authorize()
        self._next_check = self._loop.call_later(self._limits.roles_interval_s, self._check_role)

    def _authorize(self) -> None:
        try:
            self._caller.authorize()
        except CallError as error:
            self._refusal = error
            self._changed.set()
            if self._writing is not None:
                self._writing.reschedule(self._loop.time())

    # Requests

    async def _read(self, batches: AsyncIterator[messages.VerifyBatch]) -> None:
        async for batch in batches:
            self._authorize()
            if self._refusal is not None:
                return
            await self._begin_all(batch)

    async def _begin_all(self, batch: messages.VerifyBatch) -> None:
        """Begin each request of a message as soon as a slot is free.

        Raises:
            CallError: the message is invalid. None of its requests was begun.
        """
        if len(batch.requests) > self._limits.batch_requests:
            raise invalid("requests", f"must be at most {self._limits.batch_requests:,}")
        timeout_ms = fields.within("timeout_ms", batch.timeout_ms or TIMEOUT_MS_DEFAULT, 1, TIMEOUT_MS_MAX)
        # The answer repeats the id, so the node must keep it until then.
        if any(len(request.request_id) > limits.ANSWERED_ID_CHARACTERS_MAX for request in batch.requests):
            raise invalid("request_id", f"must have at most {limits.ANSWERED_ID_CHARACTERS_MAX:,} characters")
        deadline = self._loop.time() + less_margin_s(timeout_ms / 1000)
        for request in batch.requests:
            await self._places.acquire()
            await self._node_places.acquire()
            self._begin_one(request, deadline)

    def _begin_one(self, request: messages.VerifyRequest, deadline: float) -> None:
        self.in_flight += 1
        left_s = deadline - self._loop.time()
        if left_s <= 0:
            self._answered(request, CallError(ErrorKind.DEADLINE_PASSED))
            return
        try:
            self._begin(request, self._caller.identity, left_s, partial(self._answered, request))
        except CallError as error:
            self._answered(request, error)
        except BaseException:
            # `_answered` will not be called for this request, and the error ends the stream.
            self.in_flight -= 1
            self._node_places.release()
            raise

    def _answered(self, request: messages.VerifyRequest, outcome: Result | CallError) -> None:
        self._node_places.release()
        if not self._ended:
            if isinstance(outcome, CallError):
                # An invalid request may be large, and the client may read the answer late. Only the id is needed.
                request = messages.VerifyRequest(request_id=request.request_id)
            self._answers.append((request, outcome))
            self._changed.set()

    # Answers

    async def _write(self, context: Context) -> None:
        """Write one message with as many of the answers as fit."""
        respond = self._respond_to(self._caller.identity)
        count = size = 0
        message = messages.VerifyResults()
        for request, outcome in self._answers[: limits.RESULTS_MAX]:
            fill(message.results.add(), request, outcome, respond)
            count += 1
            size += len(request.request_id)  # the only part of a result without a small limit
            if size > limits.RESULTS_BYTES_MAX:
                break
        del self._answers[:count]
        try:
            async with asyncio.timeout(self._limits.write_s) as self._writing:
                await context.write(message)
        except TimeoutError:
            raise self._refusal or CallError(ErrorKind.ANSWERS_NOT_READ) from None
        finally:
            self._writing = None
        self.in_flight -= count
        for _ in range(count):
            self._places.release()


def fill(
    result: messages.VerifyResult, request: messages.VerifyRequest, outcome: Result | CallError, respond: Respond
) -> None:
    result.request_id = request.request_id
    if isinstance(outcome, CallError):
        result.error.CopyFrom(outcome.status())
    else:
        result.response.CopyFrom(respond(outcome, request.user_id))


def stopping() -> CallError:
    return CallError(ErrorKind.STOPPING, advice="send the unanswered requests unchanged to another node")
