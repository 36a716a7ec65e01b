"""The one rule for the speed of imports and synchronizations: they pause only while the cluster is busy with sign-ins.

Otherwise their small batches are enough: a sign-in waits for one of them at most.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, Protocol

from watchword.errors import WatchwordError
from watchword.v1.cluster_pb2 import GetStatusResponse

PAUSE_FACTOR: Final = 3.0  # so the work keeps a quarter of the time
PAUSE_S_MAX: Final = 2.0  # a batch can take minutes without using the cluster, for example without a quorum
ASK_EVERY_S: Final = 1.0


class Status(Protocol):
    async def get_status(self) -> GetStatusResponse: ...


class Pace:
    """Pauses between batches or pages. It assumes that the cluster is busy until a node's status says otherwise."""

    def __init__(
        self,
        cluster: Status,
        monotonic: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._cluster = cluster
        self._monotonic = monotonic
        self._sleep = sleep
        self._is_busy = True
        self._ask_at_s = -math.inf

    async def pause(self, begun_s: float) -> None:
        """Pause after a batch that began at `begun_s`."""
        await self.pause_after_work(self._monotonic() - begun_s)

    async def pause_after_work(self, worked_s: float) -> None:
        """Even without a pause, other tasks get their turn, such as the renewal of a lease."""
        if self._monotonic() >= self._ask_at_s:
            with suppress(WatchwordError):  # the next batch deals with that
                self._is_busy = (await self._cluster.get_status()).is_busy
            self._ask_at_s = self._monotonic() + ASK_EVERY_S
        await self._sleep(min(PAUSE_FACTOR * worked_s, PAUSE_S_MAX) if self._is_busy else 0)
