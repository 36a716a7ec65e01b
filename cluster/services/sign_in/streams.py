"""Implements Authentication.VerifyStream: many sign-ins on one stream, answered in any order.

A request needs a slot of its client and one on the node, in addition to the one on its stream. These two are freed as
soon as there is a result, so a client that does not read its results takes no slots from others.
"""

from __future__ import annotations  # gRPC's types are generic in their stubs only

import asyncio
from collections.abc import AsyncIterator, Callable
from functools import partial
from typing import Any, Final
from weakref import WeakValueDictionary

from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.deadline import less_margin_s
from cluster.services.core.gate import current_caller
from cluster.services.core.streams import Stream, StreamLimits, Streams
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.state.core.results import Result
from watchword.v1 import authentication_pb2 as messages

type Context = aio.ServicerContext[Any, Any]

TIMEOUT_MS_DEFAULT: Final = round(limits.DEADLINE_S_DEFAULT * 1000)
TIMEOUT_MS_MAX: Final = round(limits.DEADLINE_S_MAX * 1000)


# begin(request, identity, seconds, answered) starts a sign-in. `answered` is called once, after `begin` has returned.
type Begin = Callable[[messages.VerifyRequest, str, float, Callable[[Result | CallError], None]], None]
# Builds a client's response from a result. It depends on the client's roles, so each message needs a new one.
type Respond = Callable[[Result, messages.VerifyRequest], messages.VerifyResponse]
type Answer = tuple[messages.VerifyRequest, Result | CallError]


class VerifyStreams(Streams):
    """All streams of a node. `begin` raises CallError for a request that is refused at once."""

    def __init__(
        self, begin: Begin, respond_to: Callable[[str], Respond], stream_limits: StreamLimits | None = None
    ) -> None:
        super().__init__(stream_limits)
        self._begin = begin
        self._respond_to = respond_to
        self._places = asyncio.Semaphore(self.limits.in_flight_node)
        self._places_of: WeakValueDictionary[str, asyncio.Semaphore] = WeakValueDictionary()  # by identity

    async def serve(self, batches: AsyncIterator[messages.VerifyBatch], context: Context) -> None:
        client_places = self._places_of.setdefault(
            current_caller().identity, asyncio.Semaphore(self.limits.in_flight_identity)
        )
        await self.run(
            _VerifyStream(self._begin, self._respond_to, client_places, self._places, self.limits), batches, context
        )


class _VerifyStream(Stream[messages.VerifyBatch, Answer]):
    def __init__(
        self,
        begin: Begin,
        respond_to: Callable[[str], Respond],
        client_places: asyncio.Semaphore,
        node_places: asyncio.Semaphore,
        stream_limits: StreamLimits,
    ) -> None:
        super().__init__(stream_limits)
        self._begin = begin
        self._respond_to = respond_to
        self._client_places = client_places
        self._node_places = node_places

    async def _begin_all(self, batch: messages.VerifyBatch) -> None:
        """Begin each request of a message as soon as a slot is free.

        Raises:
            CallError: the message is invalid. None of its requests was begun.
        """
        if len(batch.requests) > self._limits.batch_requests:
            raise invalid("requests", f"must be at most {self._limits.batch_requests:,}")
        timeout_ms = fields.check_range("timeout_ms", batch.timeout_ms or TIMEOUT_MS_DEFAULT, 1, TIMEOUT_MS_MAX)
        # The answer repeats the id, so the node must keep it until then.
        if any(len(request.request_id) > limits.ANSWERED_ID_CHARACTERS_MAX for request in batch.requests):
            raise invalid("request_id", f"must have at most {limits.ANSWERED_ID_CHARACTERS_MAX:,} characters")
        deadline = self._loop.time() + less_margin_s(timeout_ms / 1000)
        for request in batch.requests:
            await self._places.acquire()
            await self._take_shared_places()
            self._begin_one(request, deadline)

    async def _take_shared_places(self) -> None:
        await self._client_places.acquire()
        try:
            await self._node_places.acquire()
        except asyncio.CancelledError:
            self._client_places.release()
            raise

    def _free_shared_places(self) -> None:
        self._client_places.release()
        self._node_places.release()

    def _begin_one(self, request: messages.VerifyRequest, deadline: float) -> None:
        self.in_flight += 1
        left_s = deadline - self._loop.time()
        if left_s <= 0:
            self._on_outcome(request, CallError(ErrorKind.DEADLINE_PASSED))
            return
        try:
            self._begin(request, self._caller.identity, left_s, partial(self._on_outcome, request))
        except CallError as error:
            self._on_outcome(request, error)
        except BaseException:
            # `_on_outcome` will not be called for this request, and the error ends the stream.
            self.in_flight -= 1
            self._free_shared_places()
            raise

    def _on_outcome(self, request: messages.VerifyRequest, outcome: Result | CallError) -> None:
        self._free_shared_places()
        if isinstance(outcome, CallError):
            # An invalid request may be large, and the client may read the answer late. Only the id is needed.
            request = messages.VerifyRequest(request_id=request.request_id)
        self._queue_answer((request, outcome))

    def _build_message(self, answers: list[Answer]) -> tuple[messages.VerifyResults, int]:
        respond = self._respond_to(self._caller.identity)
        count = 0
        size = 0
        message = messages.VerifyResults()
        for request, outcome in answers:
            fill_result(message.results.add(), request, outcome, respond)
            count += 1
            size += len(request.request_id)  # the only part of a result without a small limit
            if size > limits.RESULTS_BYTES_MAX:
                break
        return message, count


def fill_result(
    result: messages.VerifyResult, request: messages.VerifyRequest, outcome: Result | CallError, respond: Respond
) -> None:
    result.request_id = request.request_id
    if isinstance(outcome, CallError):
        result.error.CopyFrom(outcome.status())
    else:
        result.response.CopyFrom(respond(outcome, request))
