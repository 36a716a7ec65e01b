"""How an import leaves the cluster to sign-ins, and waits while the cluster is unavailable."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, TypeVar

from watchword.errors import Unavailable

RETRIES_S: Final = (1.0, 2.0, 4.0, 8.0, 15.0, 15.0, 15.0, 15.0, 15.0)  # a busy cluster may refuse calls for a while
# In one call that changes the cluster. A sign-in waits while the nodes apply it, so p99 follows this number, and hardly
# the pause. Besides, each person may get a PIN, whose slow hash the node computes during the call.
CHANGED_MAX: Final = 20
# After each batch, pause for this many times its duration, so that sign-ins have the cluster to themselves.
PAUSE_FACTOR: Final = 0.6
PAUSE_S_MAX: Final = 2.0  # a batch can take minutes without using the cluster, for example without a quorum

Answer = TypeVar("Answer")


def pause_s(took_s: float) -> float:
    """The pause after a batch that took so long."""
    return min(PAUSE_FACTOR * took_s, PAUSE_S_MAX)


async def with_retries(
    call: Callable[[], Awaitable[Answer]], sleep: Callable[[float], Awaitable[None]] = asyncio.sleep
) -> Answer:
    """Repeat a call while the cluster is unavailable. If a call timed out, the next one continues its work."""
    for wait_s in RETRIES_S:
        with suppress(Unavailable):
            return await call()
        await sleep(wait_s)
    return await call()
