"""Keeps backups and streams of events alive while the program's event loop is blocked.

A node gives up on a client that doesn't answer its pings or read from its socket. A program may well block its loop
while it stores what it has received. So these calls have a connection of their own, which a thread serves. That thread
reads one message ahead, and then leaves it to flow control to hold the node back.
"""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future
from contextlib import suppress
from typing import Any
from weakref import WeakSet, finalize

from grpc.aio import EOF, Metadata

from watchword import runtime
from watchword.credentials import Credentials
from watchword.transport.call import Invocation
from watchword.transport.dialer import Dialer


class BackgroundDialer:
    """A `Dialer` in a thread of its own, which runs until `close`. Raises RuntimeError and OSError."""

    def __init__(self, endpoint: str, credentials: Credentials) -> None:
        self._calls: WeakSet[BackgroundCall] = WeakSet()
        self._dialer = Dialer(endpoint, credentials)
        self._loop = asyncio.SelectorEventLoop()
        self._has_ended = Future[None]()
        self._has_ended.set_running_or_notify_cancel()  # so that a caller who stops waiting doesn't cancel it
        is_closing = asyncio.Event()
        arguments = (self._loop, self._dialer, is_closing, self._has_ended)
        try:
            threading.Thread(target=_run_loop, args=arguments, name="watchword-streams", daemon=True).start()
        except RuntimeError:
            self._loop.close()
            raise
        # This also runs if the program drops its client without closing it.
        self._end_thread = finalize(self, _call_in, self._loop, is_closing.set)
        self._end_thread.atexit = False

    def begin(self, invocation: Invocation) -> BackgroundCall:
        call = BackgroundCall(invocation, self._dialer, self._loop)
        self._calls.add(call)
        return call

    async def close(self) -> None:
        for call in list(self._calls):
            call.cancel()
        self._end_thread()
        await asyncio.wrap_future(self._has_ended)


def _run_loop(
    loop: asyncio.AbstractEventLoop, dialer: Dialer, is_closing: asyncio.Event, has_ended: Future[None]
) -> None:
    """Serve the calls until `is_closing` is set. This is no method, so that the thread keeps no client in memory."""
    try:
        with asyncio.Runner(loop_factory=lambda: loop) as runner:
            runner.run(is_closing.wait())
            runner.run(dialer.close())
    finally:
        runtime.note_ending(threading.current_thread())
        has_ended.set_result(None)


def _call_in(loop: asyncio.AbstractEventLoop, function: Callable[..., object], *arguments: object) -> None:
    with suppress(RuntimeError):  # that loop is closed, so nothing waits there
        loop.call_soon_threadsafe(function, *arguments)


class BackgroundCall:
    """The caller's side of a stream of responses that the thread receives.

    The thread hands over the initial metadata, then each response, and last EOF or an exception.
    """

    def __init__(self, invocation: Invocation, dialer: Dialer, thread_loop: asyncio.AbstractEventLoop) -> None:
        self._callers_loop = asyncio.get_running_loop()
        self._thread_loop = thread_loop
        self._handed_over: asyncio.Queue[Any] = asyncio.Queue()  # belongs to the caller's loop
        self._may_read_on = asyncio.Semaphore(1)  # belongs to the thread's loop
        self._initial_metadata: Metadata | None = None
        self._last_item: Any = None
        self._receiving = asyncio.run_coroutine_threadsafe(self._receive(invocation, dialer), thread_loop)
        self._receiving.add_done_callback(self._hand_over_end)

    async def _receive(self, invocation: Invocation, dialer: Dialer) -> None:
        """Make the call, in the thread."""
        call = dialer.begin(invocation)
        try:
            self._hand_over(await call.initial_metadata())
            async for response in call:
                self._hand_over(response)
                await self._may_read_on.acquire()
        finally:
            call.cancel()

    def _hand_over_end(self, receiving: Future[None]) -> None:
        if receiving.cancelled():
            self._hand_over(asyncio.CancelledError())
        else:
            self._hand_over(receiving.exception() or EOF)

    def _hand_over(self, item: object) -> None:
        _call_in(self._callers_loop, self._handed_over.put_nowait, item)

    async def __aiter__(self) -> AsyncIterator[Any]:
        while (response := await self.read()) is not EOF:
            yield response

    async def initial_metadata(self) -> Metadata:
        if self._initial_metadata is None:
            self._initial_metadata = await self._next_item()
        return self._initial_metadata

    async def read(self) -> Any:
        await self.initial_metadata()
        response = await self._next_item()
        _call_in(self._thread_loop, self._may_read_on.release)
        return response

    def done(self) -> bool:
        return self._last_item is not None

    def cancel(self) -> None:
        if not self.done():
            self._last_item = asyncio.CancelledError()
            self._receiving.cancel()

    async def _next_item(self) -> Any:
        """Return what the thread has handed over next, or raise it. The last item is repeated."""
        try:
            item = self._last_item if self.done() else await self._handed_over.get()
        except asyncio.CancelledError:
            self.cancel()
            raise
        if item is EOF or isinstance(item, BaseException):
            self._last_item = item
        if isinstance(item, BaseException):
            raise item
        return item
