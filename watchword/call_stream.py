"""Sends the calls of sign-ins to one node on a shared stream (Calls.Stream), which costs less than single calls.

A call ends with the response or the gRPC error that a single call would have had, so failover treats both alike.
Nothing is sent before the node has said that the stream is open. If it does not open, the calls go out singly.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from dataclasses import dataclass
from itertools import count, islice
from typing import Any, Final, cast
from weakref import WeakSet

import grpc
import grpc.aio
from google.protobuf.message import Message

from watchword.batching import CLIENT_SHARE, Batching
from watchword.grpc_errors import is_nodes_own, local_error, rpc_error_of
from watchword.incarnation import Metadata
from watchword.transport.interface import Channel
from watchword.v1.calls_pb2 import CallBatch, CallResult, CallResults, StreamedCall
from watchword.v1.calls_pb2_grpc import CallsStub
from watchword.verify_stream import BATCH_BYTES_MAX, END_S_MAX, WRITE_ERRORS, wait_for_change

# The beginnings of the paths that a stream carries. Other methods may have large responses, which would delay sign-ins.
CARRIED: Final = tuple(
    f"/watchword.v1.{each}"
    for each in (
        "Authentication/",
        "Challenges/",
        "SelfService/",
        "App/",
        "StoreApp/",
        "Console/SignIn",
        "Site/CheckServiceAccount",
    )
)
# These calls wait for a user, so their number says nothing about how busy the client is.
LONG_POLLS: Final = frozenset({"/watchword.v1.Challenges/Await", "/watchword.v1.App/GetQuestions"})
BATCH_CALLS_MAX: Final = 128
# A stream takes calls for this long. So it never holds on to a connection that the node or a new certificate replaces.
STREAM_S: Final = 60.0
REFUSED_S: Final = 10.0  # after a node has refused a stream, it gets single calls for this long

type Outcome = CallResult | grpc.aio.AioRpcError | None  # None: the stream did not open


class SharingChannel:
    """Wraps a channel for the generated stubs, and makes their unary calls on a stream where that is possible."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._begin = CallsStub(cast("grpc.aio.Channel", channel)).Stream
        self._carried: dict[object, tuple[str, Callable[[bytes], Any]]] = {}
        self._streams: list[_Stream] = []  # only the last one takes calls
        self._other_streams: WeakSet[grpc.aio.Call] = WeakSet()

    def unary_stream(self, path: str, **options: Any) -> object:
        return self._track_calls(self._channel.unary_stream(path, **options))

    def stream_stream(self, path: str, **options: Any) -> object:
        return self._track_calls(self._channel.stream_stream(path, **options))

    def _track_calls(self, method: Callable[..., grpc.aio.Call]) -> object:
        """Wrap a streaming method, so that `has_streams` knows of its calls."""

        def begin(*arguments: Any, **options: Any) -> grpc.aio.Call:
            call = method(*arguments, **options)
            self._other_streams.add(call)
            return call

        return begin

    def needs_replacement(self) -> bool:
        return self._channel.needs_replacement()

    @property
    def has_streams(self) -> bool:
        """Whether a stub's stream, such as a backup, is in progress."""
        return any(not each.done() for each in self._other_streams)

    def retire(self) -> None:
        """End the shared stream after its last call, since a node allows each client only a few."""
        for stream in self._streams:
            stream.retire()

    def unary_unary(self, path: str, **options: Any) -> object:
        method: object = self._channel.unary_unary(path, **options)
        if path.startswith(CARRIED):
            self._carried[method] = path, options["response_deserializer"]
        return method

    async def call(
        self, method: Any, request: Message, timeout_s: float, metadata: tuple[tuple[str, str | bytes], ...]
    ) -> tuple[Any, Metadata]:
        """Call a stub's method, and return the response and the node's metadata. Raises AioRpcError."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        if method in self._carried:
            path, decode = self._carried[method]
            call = StreamedCall(method=path, request=request.SerializeToString())
            for key, value in metadata:
                call.metadata[key] = value.encode() if isinstance(value, str) else value
            if call.ByteSize() <= BATCH_BYTES_MAX and (stream := self._get_stream(loop.time())):
                outcome = await stream.ask(call, deadline)
                if isinstance(outcome, CallResult):
                    if outcome.HasField("response"):
                        return decode(outcome.response), stream.metadata
                    raise rpc_error_of(outcome.error, stream.metadata)
                if outcome is not None:
                    raise outcome
        single = method(request, timeout=deadline - loop.time(), metadata=metadata)
        return await single, await single.trailing_metadata()

    async def close(self) -> None:
        """Close the channel, which cancels the calls in progress."""
        try:
            await asyncio.gather(*(stream.finish() for stream in self._streams))
        finally:
            if readers := [stream.reader for stream in self._streams if stream.reader.cancel()]:
                await asyncio.wait(readers)
            await self._channel.close()

    def _get_stream(self, now: float) -> _Stream | None:
        """Return the stream for a new call, which this opens if necessary. None if the node has lately refused one."""
        if self._streams and now < self._streams[-1].refused_until:
            return None
        if not self._streams or self._streams[-1].is_retired:
            # The stream serves all callers, so it must not inherit the context of the first, such as its trace.
            stream = Context().run(lambda: _Stream(self._begin()))
            self._streams = [earlier for earlier in self._streams if not earlier.reader.done()]
            self._streams.append(stream)
        return self._streams[-1]


@dataclass(slots=True)
class _PendingCall:
    call: StreamedCall
    deadline: float
    outcome: asyncio.Future[Outcome]


class _Stream:
    """One stream. A retired stream takes no more calls, and ends with the last of those that it has."""

    def __init__(self, call: grpc.aio.StreamStreamCall[CallBatch, CallResults]) -> None:
        self.metadata: tuple[tuple[str, str | bytes], ...] = ()
        self.is_retired = False
        self.refused_until = 0.0
        self._call = call
        self._loop = asyncio.get_running_loop()
        self._numbers = count(1)
        self._waiting: dict[int, _PendingCall] = {}
        self._unsent: dict[int, _PendingCall] = {}
        self._canceled: list[int] = []
        self._busy = 0  # calls in progress, except for long polls
        self._messages = 0  # received so far
        self._is_silent = False
        self._changed = asyncio.Event()  # wakes the writer
        self._writer: asyncio.Task[None] | None = None  # None until the stream is open
        self._aging = self._loop.call_later(STREAM_S, self.retire)
        self.reader = self._loop.create_task(self._read())
        self.reader.add_done_callback(self._release)

    async def ask(self, call: StreamedCall, deadline: float) -> Outcome:
        """Send a call with the next batch, and wait for its outcome. If the caller gives up, the node is told."""
        number = next(self._numbers)
        call.number = number
        pending = _PendingCall(call, deadline, self._loop.create_future())
        self._waiting[number] = pending
        self._unsent[number] = pending
        timer = self._loop.call_at(deadline, self._expire, pending, self._messages)
        is_work = call.method not in LONG_POLLS
        self._busy += is_work
        self._changed.set()
        try:
            return await pending.outcome
        finally:
            self._busy -= is_work
            timer.cancel()
            was_sent = self._unsent.pop(number, None) is None
            if self._waiting.pop(number, None) and was_sent:
                self._canceled.append(number)
                self._changed.set()
            if self.is_retired:
                self.retire()

    async def finish(self) -> None:
        """Let the node end an idle stream.

        gRPC reports the end of a canceled stream later, with a traceback if its event loop is closed by then.
        """
        if self._writer is not None and not self._waiting:
            self.retire()
            await asyncio.wait({self.reader}, timeout=END_S_MAX)

    def _expire(self, pending: _PendingCall, messages_before: int) -> None:
        _settle(pending, local_error(grpc.StatusCode.DEADLINE_EXCEEDED, "Deadline Exceeded"))
        if self._messages == messages_before:
            # Otherwise calls would pile up for a frozen node, which would carry them out when it wakes up.
            self._is_silent = True
            self.is_retired = True

    def retire(self) -> None:
        self.is_retired = True
        self._changed.set()
        if self._is_silent and not self._waiting:
            self.reader.cancel()

    async def _write(self) -> None:
        batching = Batching(CLIENT_SHARE)
        with suppress(*WRITE_ERRORS):  # the reader reports the error
            while self._waiting or self._canceled or not self.is_retired:
                now = self._loop.time()
                if not self._unsent and not self._canceled:
                    await wait_for_change(self._changed, None)
                elif wait_s := batching.wait_s(now, unsent=len(self._unsent), unanswered=self._busy):
                    await wait_for_change(self._changed, wait_s)
                else:
                    batch = self._next_batch()
                    batching.sent(now, unsent=len(self._unsent))
                    await self._call.write(batch)
            await self._call.done_writing()

    def _next_batch(self) -> CallBatch:
        batch = CallBatch(canceled=self._canceled[:BATCH_CALLS_MAX])
        size = 0
        now = self._loop.time()
        del self._canceled[:BATCH_CALLS_MAX]
        for number, pending in list(islice(self._unsent.items(), BATCH_CALLS_MAX)):
            size += pending.call.ByteSize()
            if size > BATCH_BYTES_MAX and batch.calls:
                break
            del self._unsent[number]
            if not pending.outcome.done():
                pending.call.timeout_ms = max(1, int((pending.deadline - now) * 1000))
                batch.calls.append(pending.call)
        return batch

    async def _read(self) -> None:
        try:
            async for message in self._call:
                self._messages += 1
                if self._writer is None:
                    self.metadata = tuple(await self._call.initial_metadata() or ())
                    self._writer = self._loop.create_task(self._write())
                for result in message.results:
                    if pending := self._waiting.pop(result.number, None):
                        _settle(pending, result)
        except grpc.aio.AioRpcError as error:
            self._on_end(error)
        else:
            self._on_end(local_error(grpc.StatusCode.UNAVAILABLE, "the node ended the stream"))
        if self._writer is not None:
            # gRPC may confirm the last write after the stream's end, and needs a running event loop for that.
            self._changed.set()
            await asyncio.wait({self._writer})

    def _on_end(self, error: grpc.aio.AioRpcError) -> None:
        """End the waiting calls. If the stream never opened, their outcome is None, so that they go out singly."""
        self.is_retired = True
        if self._writer is None and error.code() not in {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.CANCELLED}:
            self.refused_until = self._loop.time() + REFUSED_S
        if not is_nodes_own(error):  # gRPC reports INTERNAL if the connection breaks during a write
            error = local_error(grpc.StatusCode.UNAVAILABLE, error.details() or "")
        for pending in self._waiting.values():
            _settle(pending, error if self._writer else None)

    def _release(self, _reader: object) -> None:
        self.is_retired = True
        self._aging.cancel()
        self._call.cancel()
        if self._writer is not None:
            self._writer.cancel()
        for pending in self._waiting.values():
            pending.outcome.cancel()


def _settle(pending: _PendingCall, outcome: Outcome) -> None:
    if not pending.outcome.done():
        pending.outcome.set_result(outcome)
