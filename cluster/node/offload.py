"""Worker threads for work that may block: disk, mounts, slow packing. Their results come back to the event loop.

Each resource has a thread of its own, so that a mount that hangs holds up neither the loop nor the data files. Only
short reads of local files may use `asyncio.to_thread`: its threads are shared, and the process waits for them when it
stops.
"""

import asyncio
import contextlib
import threading
from collections.abc import Callable
from queue import SimpleQueue
from typing import Final, Protocol

HANGING_S: Final = 10.0


class Offload(Protocol):
    """Runs `work` in another thread. Then calls `then` with its result, or `failed` with its error, in the loop."""

    def __call__[T](
        self, work: Callable[[], T], then: Callable[[T], None], failed: Callable[[Exception], None]
    ) -> None: ...


class WorkerThread:
    """One thread that runs its work in order of submission.

    After `close`, work that was already submitted is still finished, but its results are dropped. This is not an
    executor, because an executor's futures and locks would take more time than everything else between a sync and the
    answers that wait for it.
    """

    def __init__(self, name: str) -> None:
        self._loop = asyncio.get_running_loop()
        self._work: SimpleQueue[Callable[[], None] | None] = SimpleQueue()
        self._closed = False
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def __call__[T](
        self, work: Callable[[], T], then: Callable[[T], None], failed: Callable[[Exception], None]
    ) -> None:
        if self._closed:
            return

        def run() -> None:
            try:
                result = work()
            except Exception as error:  # noqa: BLE001 - the owner decides what any error means
                self._call_in_loop(failed, error)
            else:
                self._call_in_loop(then, result)

        self._work.put(run)

    def _run(self) -> None:
        while (run := self._work.get()) is not None:
            run()
            del run  # it may hold a copy of the state

    def _call_in_loop[T](self, callback: Callable[[T], None], outcome: T) -> None:
        if not self._closed:
            with contextlib.suppress(RuntimeError):  # the loop has ended
                self._loop.call_soon_threadsafe(callback, outcome)

    def close(self, *, wait: bool) -> None:
        """Stop the thread. Use `wait=False` after a storage failure and for mounts, where a write may never return."""
        self._closed = True
        self._work.put(None)
        if wait:
            self._thread.join()


def run_in[T](worker: Offload, work: Callable[[], T]) -> asyncio.Future[T]:
    """Submits `work` to the worker thread at once. The future has its result, or its error."""
    done: asyncio.Future[T] = asyncio.get_running_loop().create_future()

    def on_result(result: T) -> None:
        if not done.done():
            done.set_result(result)

    def on_failure(error: Exception) -> None:
        if not done.done():
            done.set_exception(error)

    worker(work, on_result, on_failure)
    return done


class SingleTaskWorker:
    """Gives a worker thread one task at a time, and notices a task that hangs. Event loop only.

    A task that hangs blocks its thread and nothing else: no further tasks queue up behind it.
    """

    def __init__(self, worker: Offload, monotonic: Callable[[], float]) -> None:
        self._worker = worker
        self._monotonic = monotonic
        self._since: float | None = None  # when the task began, or last reported progress

    @property
    def busy(self) -> bool:
        return self._since is not None

    @property
    def hangs(self) -> bool:
        return self._since is not None and self._monotonic() - self._since >= HANGING_S

    def note_progress(self) -> None:
        """Record that the task is still making progress. May be called from any thread."""
        if self._since is not None:
            self._since = self._monotonic()

    def begin[T](self, work: Callable[[], T], then: Callable[[T], None], failed: Callable[[Exception], None]) -> None:
        assert self._since is None, "one task at a time"
        self._since = self._monotonic()

        def on_result(outcome: T) -> None:
            self._since = None
            then(outcome)

        def on_failure(error: Exception) -> None:
            self._since = None
            failed(error)

        self._worker(work, on_result, on_failure)
