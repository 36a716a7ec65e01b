"""Divides an import into batches, and retries calls while the cluster is unavailable."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from connectors.pace import Pace, Status
from watchword.errors import FailedPrecondition, InvalidArgument, NotFound, Unavailable, WatchwordError

RETRIES_S: Final = (1.0, 2.0, 4.0, 8.0, 15.0, 15.0, 15.0, 15.0, 15.0)  # a busy cluster may refuse calls for a while
# The rows in one call that changes the cluster. A sign-in waits while the nodes apply the call, so the p99 latency
# depends on this number. The node may also have to compute a slow PIN hash for each row.
CHANGED_MAX: Final = 20
BATCH_BYTES_MAX: Final = 48 * 1024  # a request may have 64 KiB


def batches[Item](items: Iterable[Item], size_bytes: Callable[[Item], int], items_max: int) -> Iterator[list[Item]]:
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


async def with_retries[Answer](
    call: Callable[[], Awaitable[Answer]], sleep: Callable[[float], Awaitable[None]] = asyncio.sleep
) -> Answer:
    """Repeat a call while the cluster is unavailable. If a call timed out, the next one continues its work."""
    for wait_s in RETRIES_S:
        with suppress(Unavailable):
            return await call()
        await sleep(wait_s)
    return await call()


async def call_for_each[Item, T](
    cluster: Status, items: Sequence[Item], call: Callable[[Item], Awaitable[T]]
) -> AsyncIterator[tuple[Item, T | WatchwordError]]:
    """Make one call for each item, in batches, and yield its result or the error that concerns only this item."""

    async def attempt(item: Item) -> T | WatchwordError:
        try:
            return await call(item)
        except (NotFound, InvalidArgument, FailedPrecondition) as error:
            return error

    pace = Pace(cluster)
    for first in range(0, len(items), CHANGED_MAX):
        begun_s = time.monotonic()
        batch = items[first : first + CHANGED_MAX]
        for pair in zip(batch, await asyncio.gather(*map(attempt, batch)), strict=True):
            yield pair
        await pace.pause(begun_s)
