"""Implements Calls.Stream, which carries the unary calls of sign-ins.

grpc.aio needs several iterations of the event loop to take one single call, so such calls rarely share a log entry.
Calls that arrive in one message do. Each runs in a task of its own, through the handler that the gate made for single
calls, so the stream itself grants nothing.
"""

from __future__ import annotations  # gRPC's types are generic in their stubs only

import asyncio
from collections.abc import AsyncIterator, Iterable, Mapping
from functools import partial
from typing import Any, NoReturn

import grpc
from google.rpc.code_pb2 import CANCELLED, DEADLINE_EXCEEDED, UNIMPLEMENTED
from google.rpc.status_pb2 import Status
from grpc import aio

from cluster.services import limits
from cluster.services.core.gate import Context, Gate, Handler
from cluster.services.core.streams import Stream, StreamLimits, Streams
from cluster.services.errors import DETAILS_KEY, CallError, ErrorKind, invalid
from watchword.call_stream import BATCH_CALLS_MAX, CARRIED
from watchword.v1.calls_pb2 import CallBatch, CallResult, CallResults, StreamedCall
from watchword.v1.calls_pb2_grpc import CallsServicer


class CallsService(CallsServicer):
    """`handlers` has the handlers of the server's methods, by path."""

    def __init__(self, gate: Gate, handlers: Mapping[str, Handler], streams: Streams) -> None:
        self._streams = streams
        self._guarded = {
            method: gate.guard(method, handler)
            for method, handler in handlers.items()
            if method.startswith(CARRIED) and handler.unary_unary
        }

    async def Stream(  # type: ignore[override] # noqa: N802 - named as in the contract; it writes its responses itself
        self, request_iterator: AsyncIterator[CallBatch], context: Context
    ) -> None:
        stream = _CallStream(self._guarded, context.auth_context(), self._streams.limits)
        await self._streams.run(stream, request_iterator, context)


class _CallContext:
    """Takes the place of gRPC's context for one call, and collects its result."""

    def __init__(self, call: StreamedCall, auth_context: Mapping[str, Iterable[bytes]], read_at: float) -> None:
        self.result = CallResult(number=call.number)
        self.deadline = read_at + (call.timeout_ms / 1000 or limits.DEADLINE_S_DEFAULT)
        self._metadata = call.metadata
        self._auth_context = auth_context

    def auth_context(self) -> Mapping[str, Iterable[bytes]]:
        return self._auth_context

    def invocation_metadata(self) -> list[tuple[str, str | bytes]]:
        if not self._metadata:
            return []
        items = self._metadata.items()
        if sum(len(key) + len(value) for key, value in items) > limits.METADATA_BYTES_MAX:
            raise invalid("metadata", f"must be at most {limits.METADATA_BYTES_MAX:,} bytes")
        return [(key, value if key.endswith("-bin") else value.decode(errors="replace")) for key, value in items]

    def time_remaining(self) -> float:
        return self.deadline - asyncio.get_running_loop().time()

    def set_trailing_metadata(self, _metadata: object) -> None:
        """Do nothing: the stream's initial metadata names the incarnation for all its calls."""

    def trailing_metadata(self) -> tuple[()]:
        return ()

    async def abort(self, _code: grpc.StatusCode, _text: str, metadata: Iterable[tuple[str, bytes]]) -> NoReturn:
        self.result.error.ParseFromString(dict(metadata)[DETAILS_KEY])
        raise aio.AbortError


class _CallStream(Stream[CallBatch, CallResult]):
    def __init__(
        self, guarded: Mapping[str, Handler], auth_context: Mapping[str, Iterable[bytes]], stream_limits: StreamLimits
    ) -> None:
        super().__init__(stream_limits)
        self._guarded = guarded
        self._auth_context = auth_context
        self._running: dict[int, asyncio.Task[None]] = {}

    async def _write_all(self, context: Context, reader: asyncio.Task[None]) -> None:
        try:
            await self._write(context)  # the empty message that says that the stream is open
            await super()._write_all(context, reader)
        finally:
            for task in self._running.values():
                task.cancel()

    async def _begin_all(self, batch: CallBatch) -> None:
        if len(batch.calls) > BATCH_CALLS_MAX:
            raise invalid("calls", f"must be at most {BATCH_CALLS_MAX}")
        read_at = self._loop.time()
        for number in self._running.keys() & batch.canceled:
            self._running[number].cancel()
        for call in batch.calls:
            if call.number in self._running:
                raise invalid("number", "must differ from those of the calls in progress")
            await self._places.acquire()
            self.in_flight += 1
            context = _CallContext(call, self._auth_context, read_at)
            task = self._running[call.number] = self._loop.create_task(self._handle(call, context))
            timer = self._loop.call_at(context.deadline, task.cancel)
            task.add_done_callback(partial(self._on_call_done, context, timer))

    async def _handle(self, call: StreamedCall, context: _CallContext) -> None:
        handler: Any = self._guarded.get(call.method)
        if handler is None:
            context.result.error.CopyFrom(Status(code=UNIMPLEMENTED, message="this stream carries no such method"))
        else:
            response = await handler.unary_unary(handler.request_deserializer(call.request), context)
            context.result.response = handler.response_serializer(response)

    def _on_call_done(self, context: _CallContext, timer: asyncio.TimerHandle, task: asyncio.Task[None]) -> None:
        timer.cancel()
        result = context.result
        del self._running[result.number]
        if task.cancelled():
            is_late = context.time_remaining() < 0.002  # timers are rounded to milliseconds
            result.error.code = DEADLINE_EXCEEDED if is_late else CANCELLED
        elif task.exception() and not result.HasField("error"):
            result.error.CopyFrom(CallError(ErrorKind.INTERNAL).status())
        self._queue_answer(result)

    def _build_message(self, answers: list[CallResult]) -> tuple[CallResults, int]:
        message = CallResults()
        size = 0
        for result in answers:
            message.results.append(result)
            size += result.ByteSize()
            if size > limits.RESULTS_BYTES_MAX:
                break
        return message, len(message.results)
