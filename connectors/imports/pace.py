"""Paces an import so that sign-ins stay fast, and retries calls while the cluster is unavailable."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from typing import Final, Protocol, TypeVar

from watchword.errors import Unavailable, WatchwordError
from watchword.v1.cluster_pb2 import GetStatusResponse

RETRIES_S: Final = (1.0, 2.0, 4.0, 8.0, 15.0, 15.0, 15.0, 15.0, 15.0)  # a busy cluster may refuse calls for a while
# The rows in one call that changes the cluster. A sign-in waits while the nodes apply the call, so the p99 latency
# depends on this number. The node may also have to compute a slow PIN hash for each row.
CHANGED_MAX: Final = 20
BATCH_BYTES_MAX: Final = 48 * 1024  # a request may have 64 KiB
# The pause after a batch is the batch's duration times a factor.
BUSY_FACTOR: Final = 3.0  # while users sign in
IDLE_FACTOR: Final = 0.5  # while no user does
LOOK_EVERY_S: Final = 1.0
PAUSE_S_MAX: Final = 2.0  # a batch can take minutes without using the cluster, for example without a quorum

Answer = TypeVar("Answer")
Item = TypeVar("Item")


class Status(Protocol):
    async def get_status(self) -> GetStatusResponse: ...


class Pace:
    """Pauses between an import's batches. It assumes that users sign in until a node's status shows none."""

    def __init__(
        self,
        cluster: Status,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._cluster = cluster
        self._monotonic = monotonic
        self._sleep = sleep
        self._factor = BUSY_FACTOR
        self._look_at_s: float | None = None

    async def pause(self, begun_s: float) -> None:
        """Pause after a batch that began at `begun_s`."""
        now_s = self._monotonic()
        await self._sleep(min(self._factor * (now_s - begun_s), PAUSE_S_MAX))
        if self._look_at_s is None:
            self._look_at_s = now_s + LOOK_EVERY_S
        elif now_s >= self._look_at_s:
            self._look_at_s = now_s + LOOK_EVERY_S
            with suppress(WatchwordError):  # the next batch deals with that
                self._factor = BUSY_FACTOR if (await self._cluster.get_status()).has_sign_ins else IDLE_FACTOR


def batches(items: Iterable[Item], size_bytes: Callable[[Item], int], items_max: int) -> Iterator[list[Item]]:
    """Group items into batches that each fit into one request."""
    batch: list[Item] = []
    total = 0
    for item in items:
        size = size_bytes(item)
        if batch and (total + size > BATCH_BYTES_MAX or len(batch) == items_max):
            yield batch
            batch = []
            total = 0
        batch.append(item)
        total += size
    if batch:
        yield batch


async def with_retries(
    call: Callable[[], Awaitable[Answer]], sleep: Callable[[float], Awaitable[None]] = asyncio.sleep
) -> Answer:
    """Repeat a call while the cluster is unavailable. If a call timed out, the next one continues its work."""
    for wait_s in RETRIES_S:
        with suppress(Unavailable):
            return await call()
        await sleep(wait_s)
    return await call()
