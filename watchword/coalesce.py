"""A verifier for many simultaneous sign-ins. They share one stream, and requests that arrive together share a message.

A request is sent at once, unless many are in progress: then it waits up to 50 ms for others (`watchword.batching`). If
a node does not answer a request, the next node gets it with the same request id, until the time of the call is over.

    async with Client(load_profile(path)) as client, client.stream() as verifier:
        verification = await verifier.verify("alice", passcode)
        if verification.accepted: ...
"""

import asyncio
from collections.abc import Callable, Sequence
from contextvars import Context
from functools import partial
from types import TracebackType
from typing import Self

import grpc
import grpc.aio

from watchword import errors
from watchword.access import AccessContext
from watchword.calls import Stubs
from watchword.connections import Connections
from watchword.failover import FailoverPolicy, RetryBudget
from watchword.grpc_errors import RETRIED, details_of, failed_of, preferred
from watchword.incarnation import IncarnationMemory, checked_error
from watchword.nearness import Nearness
from watchword.v1.authentication_pb2 import VerifyResult
from watchword.verification import Verification, verification_of, verify_request
from watchword.verify_stream import BATCH_BYTES_MAX, Call, Pending, VerifyStream

IN_FLIGHT_MAX = 4_096
REQUEST_ID_CHARACTERS_MAX = 64
SILENCE_S_MORE = 0.5  # added to a node's time limit before its stream is considered broken


class _Endpoint:
    """A node with its stream, if there is one. After a failure the node is avoided until `retry_at`."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.stream: VerifyStream | None = None
        self.failures = 0
        self.retry_at = 0.0


class CoalescingVerifier:
    """The verifier that `Client.stream` returns, for one event loop. Close it, or use it as a context manager.

    At most `in_flight_max` requests are in progress. Others wait for their turn, within their timeout.
    """

    def __init__(
        self,
        begin: Callable[[str], Call],
        endpoints: Sequence[str],
        *,
        first: int,
        timeout_s: float,
        policy: FailoverPolicy,
        budget: RetryBudget,
        in_flight_max: int,
        random: Callable[[], float],
        new_request_id: Callable[[], str],
        incarnations: IncarnationMemory,
        nearness: Nearness | None = None,
        on_failure: Callable[[], None] = lambda: None,
        connections: Connections | None = None,
    ) -> None:
        assert in_flight_max > 0, "at least one request must be allowed"
        self._begin = begin
        self._connections = connections
        self._streams: dict[VerifyStream, Stubs | None] = {}  # all that have not ended, each with its connection
        self._endpoints = [_Endpoint(name) for name in endpoints]
        self._first = first
        self._nearness = nearness or Nearness()
        self._on_failure = on_failure
        self._timeout_s = timeout_s
        self._policy = policy
        self._budget = budget
        self._in_flight_max = in_flight_max
        self._slots = asyncio.Semaphore(in_flight_max)
        self._random = random
        self._new_request_id = new_request_id
        self._incarnations = incarnations
        self._pending: dict[str, Pending] = {}
        self._idle = asyncio.Event()
        self._idle.set()
        self._closed = False

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    @property
    def in_flight(self) -> int:
        """The number of requests in progress."""
        return len(self._pending)

    async def verify(
        self,
        user_id: str,
        passcode: str,
        *,
        token_id: str | None = None,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        without_password: bool = False,
        request_id: str | None = None,
    ) -> Verification:
        """Check a passcode, as `Client.verify` does. Grant access only if `accepted` is true."""
        request_id = self._new_request_id() if request_id is None else request_id
        request = verify_request(
            request_id,
            user_id,
            passcode,
            token_id=token_id,
            application=application,
            address=address,
            access=access,
            without_password=without_password,
        )
        if len(request_id) > REQUEST_ID_CHARACTERS_MAX:
            # The node would end the stream, and with it the requests of other callers.
            raise errors.InvalidArgument(
                f"request_id has {len(request_id)} characters",
                field="request_id",
                advice=f"use at most {REQUEST_ID_CHARACTERS_MAX}",
            )
        size = request.ByteSize() + 8
        if size > BATCH_BYTES_MAX:
            raise errors.InvalidArgument(f"the request is larger than {BATCH_BYTES_MAX} bytes", advice="shorten it")
        loop = asyncio.get_running_loop()
        deadline = loop.time() + self._timeout_s
        if self._connections is not None:
            await self._connections.prepare()
        await self._acquire_slot(deadline)
        try:
            pending = Pending(request, size, deadline, loop.create_future())
            self._check_unused(pending)
            return await self._send_and_wait(pending)
        finally:
            self._slots.release()

    async def close(self) -> None:
        """Accept no further requests, wait for those in progress (at most the time of a call), and end the streams."""
        self._closed = True
        await self._idle.wait()
        await asyncio.gather(*(stream.finish() for stream in self._streams))

    def abandon(self) -> None:
        """Accept no further requests, and end the streams at once. Requests in progress fail with `Unavailable`."""
        self._closed = True
        for pending in self._pending.values():
            self._fail(pending, _make_closed_error())
        for stream in self._streams:
            stream.abandon()

    def use_endpoints(self, names: Sequence[str], first: int) -> None:
        """Use these nodes from now on. The streams to those that stay are kept."""
        known = {endpoint.name: endpoint for endpoint in self._endpoints}
        self._endpoints = [known.get(name) or _Endpoint(name) for name in names]
        self._first = first

    # One request

    async def _acquire_slot(self, deadline: float) -> None:
        """Wait until fewer than `in_flight_max` requests are in progress, and take a slot."""
        if self._slots.locked():
            try:
                async with asyncio.timeout_at(deadline):
                    await self._slots.acquire()
            except TimeoutError:
                raise errors.Overloaded(
                    f"this client has {self._in_flight_max} requests in progress, its maximum",
                    advice="send fewer at a time, or allow more time",
                ) from None
        else:
            await self._slots.acquire()
        if self._closed:
            self._slots.release()
            raise _make_closed_error()

    def _check_unused(self, pending: Pending) -> None:
        """Refuse a request id that is in use: an answer is matched to its request by this id alone.

        After a call was canceled, its id stays reserved for the same request until the node answers or the stream
        ends.
        """
        sent = (stream.unanswered.get(pending.request_id) for stream in self._streams)
        is_reserved = any(other is not None and other.request != pending.request for other in sent)
        if pending.request_id in self._pending or is_reserved:
            raise errors.InvalidArgument(
                "another request with this request_id is in progress",
                field="request_id",
                advice="use a new request_id for each sign-in",
            )

    async def _send_and_wait(self, pending: Pending) -> Verification:
        self._pending[pending.request_id] = pending
        self._idle.clear()
        timer = asyncio.get_running_loop().call_at(pending.deadline, self._expire, pending)
        try:
            self._dispatch(pending)
            return await pending.answer
        finally:
            timer.cancel()
            if pending.hedging is not None:
                pending.hedging.cancel()
            pending.answer.cancel()  # a request that was not sent yet is dropped if its caller was canceled
            del self._pending[pending.request_id]
            if not self._pending:
                self._idle.set()

    def _expire(self, pending: Pending) -> None:
        late = errors.NoAnswerInTime("no answer in time", advice="check `watchword status`, then repeat the call")
        self._fail(pending, preferred(pending.failures) if pending.failures else late)

    def _fail(self, pending: Pending, error: errors.WatchwordError) -> None:
        if not pending.answer.done():
            if isinstance(error, errors.Unavailable):  # an attempt that is still open may have reached its node
                error.not_sent &= sum(failure.not_sent for failure in pending.failures) >= pending.attempts
            pending.answer.set_exception(error)

    def _dispatch(self, pending: Pending) -> None:
        """Send the request now, or later if all nodes are currently in backoff."""
        if pending.answer.done():
            return
        loop = asyncio.get_running_loop()
        endpoint = self._choose_endpoint(loop.time())
        if endpoint.retry_at > loop.time():
            loop.call_at(endpoint.retry_at, self._dispatch, pending)
            return
        stream = self._stream_to(endpoint)
        if stream.unanswered.get(pending.request_id) is not pending:  # a hedged request may still wait there
            pending.attempts += 1
            stream.send(pending)
            if pending.hedging is not None:
                pending.hedging.cancel()
            pending.hedging = loop.call_later(self._policy.hedge_s, self._hedge, endpoint, stream, pending)

    def _hedge(self, endpoint: _Endpoint, stream: VerifyStream, pending: Pending) -> None:
        """Ask the next node as well, if this one is silent."""
        if stream in self._streams and stream.is_silent_since(pending) and self._budget.hedge():
            if pending.attempts >= len(self._endpoints):
                self._report_failure(stream, errors.NoAnswerInTime(f"{endpoint.name} is silent"))
            self._avoid(endpoint, stream)
            self._dispatch(pending)

    def _choose_endpoint(self, now: float) -> _Endpoint:
        """Choose the preferred or last used node, else the next one not in backoff, else the one to retry soonest."""
        count = len(self._endpoints)
        self._first = self._nearness.choose(self._first)
        first = self._first if self._nearness.leader is None else self._nearness.leader
        ring = [self._endpoints[(first + step) % count] for step in range(count)]
        soonest = min(ring, key=lambda endpoint: endpoint.retry_at)
        return next((endpoint for endpoint in ring if endpoint.retry_at <= now), soonest)

    def _try_again(self, pending: Pending, error: errors.Unavailable, wait_s: float = 0.0) -> None:
        pending.failures.append(error)
        rounds = pending.attempts // len(self._endpoints)
        if rounds:
            wait_s = max(wait_s, self._backoff_s(rounds))
        if wait_s > 0:
            asyncio.get_running_loop().call_later(wait_s, self._dispatch, pending)
        else:
            self._dispatch(pending)

    def _backoff_s(self, times: int) -> float:
        most_s = min(self._policy.backoff_first_s * 2.0 ** min(times - 1, 32), self._policy.backoff_s_max)
        return most_s * (0.5 + self._random() / 2)

    # Streams

    def _stream_to(self, endpoint: _Endpoint) -> VerifyStream:
        stubs = None if self._connections is None else self._connections.to(endpoint.name)
        if endpoint.stream is not None:
            if self._streams[endpoint.stream] is stubs:
                return endpoint.stream
            endpoint.stream.retire()
        stream = Context().run(  # it serves all callers, so it belongs to no caller's trace
            VerifyStream,
            endpoint.name,
            partial(self._begin, endpoint.name),
            attempt_s=self._policy.attempt_s_max,
            silence_s=self._policy.attempt_s_max + SILENCE_S_MORE,
            check=lambda metadata: self._incarnations.check(metadata, endpoint.name),
            on_result=partial(self._on_result, endpoint),
            on_end=partial(self._on_stream_end, endpoint),
        )
        endpoint.stream = stream
        self._streams[stream] = stubs
        return stream

    def _report_failure(self, stream: VerifyStream, error: errors.WatchwordError) -> None:
        """Have the stream's connection replaced, if that may help."""
        if self._connections is not None and (stubs := self._streams[stream]) is not None:
            self._connections.failed(stubs, error)

    def _on_result(self, endpoint: _Endpoint, stream: VerifyStream, pending: Pending, result: VerifyResult) -> None:
        if result.WhichOneof("outcome") == "error":
            self._on_error_result(endpoint, stream, pending, result)
            return
        endpoint.failures = 0
        endpoint.retry_at = 0.0
        self._budget.answered()
        if not pending.answer.done():
            # A missing or unknown decision counts as a rejection.
            pending.answer.set_result(verification_of(result.response))

    def _on_error_result(
        self, endpoint: _Endpoint, stream: VerifyStream, pending: Pending, result: VerifyResult
    ) -> None:
        failed = failed_of(result.error, endpoint.name)
        self._report_failure(stream, failed.error)
        if failed.code not in RETRIED or not isinstance(failed.error, errors.Unavailable):
            self._fail(pending, failed.error)
        elif isinstance(failed.error, errors.Overloaded):
            self._avoid(endpoint, stream)  # other nodes may have capacity: each hashes the PINs of its own requests
            if self._budget.refused():
                self._try_again(pending, failed.error, max(failed.retry_after_s, self._backoff_s(1)))
            else:
                self._fail(pending, preferred([*pending.failures, failed.error]))
        else:
            self._avoid(endpoint, stream)
            self._try_again(pending, failed.error)

    def _avoid(self, endpoint: _Endpoint, stream: VerifyStream) -> None:
        """Prefer other nodes for a while, longer after each failure in a row. Simultaneous failures count once."""
        if endpoint.stream not in (stream, None):
            return  # the endpoint has a new connection, which may lead to another node
        now = asyncio.get_running_loop().time()
        self._on_failure()
        if endpoint.retry_at <= now:
            endpoint.failures += 1
            endpoint.retry_at = now + self._backoff_s(endpoint.failures)
        if endpoint in self._endpoints:
            self._nearness.failed(self._endpoints.index(endpoint))
        if self._endpoints[self._first] is endpoint:
            self._first = (self._first + 1) % len(self._endpoints)

    def _on_stream_end(self, endpoint: _Endpoint, stream: VerifyStream, ended: Exception | None) -> None:
        if endpoint.stream is stream:
            endpoint.stream = None
        unanswered = [pending for pending in stream.unanswered.values() if not pending.answer.done()]
        error = _end_error(ended, endpoint.name, self._incarnations)
        self._report_failure(stream, error)
        del self._streams[stream]
        if not isinstance(error, errors.Unavailable):
            for pending in unanswered:
                self._fail(pending, error)
            return
        if ended is not None or unanswered:
            self._avoid(endpoint, stream)
        for pending in unanswered:
            if self._closed:
                self._fail(pending, error)
            else:
                self._try_again(pending, error)


def _end_error(ended: Exception | None, endpoint: str, incarnations: IncarnationMemory) -> errors.WatchwordError:
    """Return the error for the unanswered requests of an ended stream; Unavailable if another node may be tried."""
    if ended is None:
        return errors.Unavailable(f"{endpoint} ended the stream without an answer")
    if isinstance(ended, errors.WatchwordError):
        return ended
    assert isinstance(ended, grpc.aio.AioRpcError), "a stream raises no other error"
    error = checked_error(ended, endpoint, incarnations)
    if isinstance(error, errors.Unavailable | errors.NotAllowed | errors.InvalidArgument):
        return error
    if details_of(ended).reason:
        return error
    # This error comes from gRPC, not from the node. gRPC reports INTERNAL if the connection breaks during a write.
    return errors.Unavailable(error.message, advice=error.advice)


def _make_closed_error() -> errors.Unavailable:
    return errors.Unavailable("the client is closed", reason="CLOSED")
