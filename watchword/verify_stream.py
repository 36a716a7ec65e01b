"""One VerifyStream call to one endpoint. It sends requests in batches, and reports their results and its end."""

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

import grpc
import grpc.aio

from watchword import errors
from watchword.batching import CLIENT_SHARE, Batching
from watchword.incarnation import Metadata
from watchword.v1.authentication_pb2 import VerifyBatch, VerifyRequest, VerifyResult, VerifyResults
from watchword.verification import Verification

BATCH_REQUESTS_MAX = 512
BATCH_BYTES_MAX = 60 * 1024  # a node accepts messages of up to 64 KiB
END_S_MAX = 2.0
WRITE_ERRORS = (grpc.aio.AioRpcError, grpc.aio.InternalError, asyncio.InvalidStateError)  # the stream has ended

type Call = grpc.aio.StreamStreamCall[VerifyBatch, VerifyResults]


async def wait_for_change(changed: asyncio.Event, timeout_s: float | None) -> None:
    """Clear the event, and wait until it is set again or the timeout has passed."""
    changed.clear()
    timer = None if timeout_s is None else asyncio.get_running_loop().call_later(timeout_s, changed.set)
    try:
        await changed.wait()
    finally:
        if timer is not None:
            timer.cancel()


@dataclass(slots=True, eq=False)
class Pending:
    """A request without an answer yet. `deadline` is a time of the event loop's clock, in seconds."""

    request: VerifyRequest
    size: int
    deadline: float
    answer: asyncio.Future[Verification]
    failures: list[errors.Unavailable] = field(default_factory=list)
    sent_at: float = 0.0  # when a stream last accepted it
    attempts: int = 0
    hedging: asyncio.TimerHandle | None = None

    @property
    def request_id(self) -> str:
        return self.request.request_id


class VerifyStream:
    """One stream.

    - `begin` makes the call.
    - `check` gets the metadata of the node before its answers are used. It raises OlderIncarnation for an outdated
      node.
    - `on_result` is called with each result.
    - `on_end` is called once, with the error that ended the stream, or None. The requests that are in `unanswered` then
      get no answer from this stream.

    If a request has waited for `silence_s` and the node has sent nothing in this time, the stream is ended.
    """

    def __init__(
        self,
        endpoint: str,
        begin: Callable[[], Call],
        *,
        attempt_s: float,
        silence_s: float,
        check: Callable[[Metadata], None],
        on_result: Callable[[VerifyStream, Pending, VerifyResult], None],
        on_end: Callable[[VerifyStream, Exception | None], None],
    ) -> None:
        self.endpoint = endpoint
        self.unanswered: dict[str, Pending] = {}  # by request id, the oldest first
        self._attempt_s = attempt_s
        self._silence_s = silence_s
        self._check = check
        self._on_result = on_result
        self._on_end = on_end
        self._loop = asyncio.get_running_loop()
        self._queue: deque[Pending] = deque()
        self._more = asyncio.Event()
        self._heard_at = self._loop.time()
        self._silent = False
        self._abandoned = False
        self._finishing = False
        self._watch: asyncio.TimerHandle | None = None
        self._call = begin()
        self._writer = self._loop.create_task(self._write())
        self._reader = self._loop.create_task(self._read())

    def send(self, pending: Pending) -> None:
        """Send the request with the next message."""
        assert not self._finishing, "a stream that is being finished accepts no requests"
        pending.sent_at = self._loop.time()
        self.unanswered.pop(pending.request_id, None)  # a request that is sent again moves to the end
        self.unanswered[pending.request_id] = pending
        self._queue.append(pending)
        self._more.set()
        if self._watch is None:
            self._watch = self._loop.call_later(self._silence_s, self._check_silence)

    def is_silent_since(self, pending: Pending) -> bool:
        """Whether the request waits here, and the node has sent nothing since it was sent."""
        return self.unanswered.get(pending.request_id) is pending and self._heard_at <= pending.sent_at

    def retire(self) -> None:
        """Send no further requests. The node ends the stream when it has answered the others."""
        self._finishing = True
        self._more.set()

    async def finish(self) -> None:
        """Send no further requests, and wait a short time for the stream to end."""
        self.retire()
        # gRPC may confirm the last write after the stream's end, and needs a running event loop for that.
        await asyncio.wait({self._reader, self._writer}, timeout=END_S_MAX)
        self._writer.cancel()
        self.abandon()
        await asyncio.wait({self._reader})

    def abandon(self) -> None:
        """End the stream at once."""
        self._abandoned = True
        self._call.cancel()

    async def _write(self) -> None:
        batching = Batching(CLIENT_SHARE)
        with contextlib.suppress(*WRITE_ERRORS):  # the reader reports the error
            while self._queue or not self._finishing:
                now = self._loop.time()
                if not self._queue:
                    await wait_for_change(self._more, None)
                elif wait_s := batching.wait_s(now, unsent=len(self._queue), unanswered=len(self.unanswered)):
                    await wait_for_change(self._more, wait_s)
                elif (batch := self._next_batch()) is not None:
                    batching.sent(now, unsent=len(self._queue))
                    await self._call.write(batch)
            await self._call.done_writing()

    def _next_batch(self) -> VerifyBatch | None:
        """The waiting requests that fit into one message. Requests whose callers were canceled are dropped."""
        now = self._loop.time()
        batch = VerifyBatch()
        size = 0
        longest_s = 0.0
        while self._queue and len(batch.requests) < BATCH_REQUESTS_MAX:
            pending = self._queue[0]
            if pending.answer.done():
                self._queue.popleft()
                if self.unanswered.get(pending.request_id) is pending:
                    del self.unanswered[pending.request_id]
                continue
            if batch.requests and size + pending.size > BATCH_BYTES_MAX:
                break
            self._queue.popleft()
            batch.requests.append(pending.request)
            size += pending.size
            longest_s = max(longest_s, pending.deadline - now)
        batch.timeout_ms = max(1, int(min(longest_s, self._attempt_s) * 1000))
        return batch if batch.requests else None

    async def _read(self) -> None:
        error: Exception | None = None
        try:
            while (message := await self._call.read()) is not grpc.aio.EOF:
                assert isinstance(message, VerifyResults), "the stub decodes messages of this type only"
                self._heard_at = self._loop.time()
                self._check(await self._call.initial_metadata())
                for result in message.results:
                    pending = self.unanswered.pop(result.request_id, None)
                    if pending is not None:
                        self._on_result(self, pending, result)
        except errors.OlderIncarnation as older:
            error = older
            self._call.cancel()
        except (grpc.aio.AioRpcError, asyncio.InvalidStateError) as ended:
            error = self._error_of(ended)
        except asyncio.CancelledError as ended:
            if not self._abandoned:
                raise  # the event loop is shutting down, and the callers with it
            error = self._error_of(ended)
        finally:
            if not self._finishing:
                self._writer.cancel()
            if self._watch is not None:
                self._watch.cancel()
        self._on_end(self, error)

    def _error_of(self, ended: BaseException) -> Exception:
        if self._silent:
            return errors.NoAnswerInTime(
                f"no answer in time from {self.endpoint}",
                advice="check `watchword status` and the log of that node, then repeat the call",
            )
        if isinstance(ended, grpc.aio.AioRpcError):
            return ended
        return errors.Unavailable(
            "the stream was closed", reason="CLOSED", advice="repeat the call with the same request id"
        )

    def _check_silence(self) -> None:
        """End the stream if a request is waiting and the node has been silent for too long."""
        self._watch = None
        oldest = next(iter(self.unanswered.values()), None)
        if oldest is None:
            return
        silent_at = max(oldest.sent_at, self._heard_at) + self._silence_s
        if self._loop.time() < silent_at:
            self._watch = self._loop.call_at(silent_at, self._check_silence)
            return
        self._silent = True
        self.abandon()
