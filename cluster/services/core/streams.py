"""What all streams of requests share: their limits, the repeated check of the client's role, and their end.

    messages --> reader: checks the role and the limits --> requests in progress --> results --> writer --> messages

A request needs a slot on its stream. While none is free, the reader pauses, and HTTP/2 flow control pauses the client.
The slot is freed when the result is written, so the node stops reading from a client that does not read its results.
One message carries all results of one iteration of the event loop, or all that arrived during the previous write.
"""

from __future__ import annotations  # gRPC's types are generic in their stubs only

import asyncio
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

from cluster.services import limits
from cluster.services.core.gate import Context, current_caller
from cluster.services.errors import CallError, ErrorKind


@dataclass(frozen=True, slots=True)
class StreamLimits:
    """The limits of `cluster.services.limits`. Tests use smaller ones."""

    streams: int = limits.VERIFY_STREAMS_MAX
    streams_per_identity: int = limits.VERIFY_STREAMS_PER_IDENTITY_MAX
    in_flight: int = limits.STREAM_REQUESTS_IN_FLIGHT_MAX
    in_flight_node: int = limits.NODE_STREAM_REQUESTS_MAX
    in_flight_identity: int = limits.IDENTITY_STREAM_REQUESTS_MAX
    batch_requests: int = limits.BATCH_REQUESTS_MAX
    write_s: float = limits.STREAM_WRITE_S_MAX
    roles_interval_s: float = limits.STREAM_ROLES_INTERVAL_S


class Streams:
    """A node's open streams of one method."""

    def __init__(self, stream_limits: StreamLimits | None = None) -> None:
        self.limits = stream_limits or StreamLimits()
        self._open_by_identity: Counter[str] = Counter()
        self._streams: set[Stream[Any, Any]] = set()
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

    async def run[Batch](self, stream: Stream[Batch, Any], batches: AsyncIterator[Batch], context: Context) -> None:
        """Serve a stream until it ends.

        Raises:
            CallError: the stream is refused, or ends with an error.
        """
        self._count_stream(current_caller().identity, context)
        self._streams.add(stream)
        try:
            await stream.run(batches, context)
        finally:
            self._streams.discard(stream)

    def _count_stream(self, identity: str, context: Context) -> None:
        if self._draining:
            raise stopping_error()
        if self.open >= self.limits.streams or self._open_by_identity[identity] >= self.limits.streams_per_identity:
            raise CallError(ErrorKind.TOO_MANY_CALLS, "streams of sign-ins", advice="use the open streams")
        self._open_by_identity[identity] += 1
        # gRPC keeps a stream in memory until the client has read its status, so it counts until then.
        # The type stub asks for a class, but any function will do.
        context.add_done_callback(lambda _context: self._uncount_stream(identity))  # type: ignore[arg-type]

    def _uncount_stream(self, identity: str) -> None:
        self._open_by_identity[identity] -= 1
        if not self._open_by_identity[identity]:
            del self._open_by_identity[identity]


class Stream[Batch, Answer](ABC):
    """An open stream of the current caller."""

    def __init__(self, stream_limits: StreamLimits) -> None:
        self._caller = current_caller()
        self._limits = stream_limits
        self._places = asyncio.Semaphore(stream_limits.in_flight)
        self.in_flight = 0  # requests that were read and whose answers are not written yet
        self._answers: list[Answer] = []
        self._changed = asyncio.Event()  # wakes the writer
        self._writing: asyncio.Timeout | None = None
        self._refusal: CallError | None = None  # the client lost its role: the stream ends at once
        self._ended = False
        self._loop = asyncio.get_running_loop()
        self._reader: asyncio.Task[None] | None = None
        self._next_check: asyncio.TimerHandle | None = None

    async def run(self, batches: AsyncIterator[Batch], context: Context) -> None:
        """Read requests and write answers, until the client has ended its side and has all answers.

        Raises:
            CallError: the stream ends for another reason.
        """
        reader = self._reader = self._loop.create_task(self._read(batches))
        reader.add_done_callback(lambda _reader: self._changed.set())
        self._check_role()
        try:
            await self._write_all(context, reader)
            if self._refusal is not None:
                raise self._refusal
            if reader.cancelled():
                raise stopping_error()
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

    async def _read(self, batches: AsyncIterator[Batch]) -> None:
        async for batch in batches:
            self._authorize()
            if self._refusal is not None:
                return
            await self._begin_all(batch)

    @abstractmethod
    async def _begin_all(self, batch: Batch) -> None:
        """Begin a message's requests.

        Each takes one of `_places`, counts as `in_flight`, and ends with `_queue_answer`.
        """

    # Answers

    def _queue_answer(self, answer: Answer) -> None:
        if not self._ended:
            self._answers.append(answer)
            self._changed.set()

    @abstractmethod
    def _build_message(self, answers: list[Answer]) -> tuple[object, int]:
        """Return a message with as many of the answers as fit, and their number."""

    async def _write_all(self, context: Context, reader: asyncio.Task[None]) -> None:
        while self._refusal is None and (self._answers or self.in_flight or not reader.done()):
            if self._answers:
                await self._write(context)
            else:
                self._changed.clear()
                await self._changed.wait()

    async def _write(self, context: Context) -> None:
        message, count = self._build_message(self._answers[: limits.RESULTS_MAX])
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


def stopping_error() -> CallError:
    return CallError(ErrorKind.STOPPING, advice="send the unanswered requests unchanged to another node")
