"""Holds one of the agents' leases, so that only one machine at a time does something."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

from watchword.client import Client
from watchword.errors import FailedPrecondition, WatchwordError

LEASE_S: Final = 15.0  # a machine that falls silent loses the lease after this time


@asynccontextmanager
async def hold_lease(client: Client, name: str, wait_s: float) -> AsyncIterator[bool]:
    """Gives False if another machine has kept the lease for all of `wait_s`. Raises WatchwordError."""
    epoch = 0
    deadline = time.monotonic() + wait_s
    while not epoch:
        try:
            epoch = (await client.acquire_lease(name, LEASE_S)).epoch
        except FailedPrecondition:
            if time.monotonic() >= deadline:
                break
            await asyncio.sleep(0.5)

    async def renew() -> None:
        while epoch:
            await asyncio.sleep(LEASE_S / 3)
            with suppress(WatchwordError):
                await client.renew_lease(name, epoch, LEASE_S)

    renewing = asyncio.create_task(renew())
    try:
        yield bool(epoch)
    finally:
        renewing.cancel()
        if epoch:
            with suppress(WatchwordError):
                await client.release_lease(name, epoch)
