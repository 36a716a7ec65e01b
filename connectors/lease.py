"""Runs work under a lease of the cluster, so that only one of several connectors does it at a time.

Each change in the cluster names the lease, and the cluster refuses it if the lease has expired. A connector that was
paused can therefore change nothing afterwards. Work outside the cluster is cancelled here, when the lease has expired
by this machine's clock.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import NoReturn, Protocol

from structlog.typing import FilteringBoundLogger

from connectors.errors import LeaseLost
from watchword.errors import FailedPrecondition, Unavailable, Unexpected
from watchword.v1.leases_pb2 import Lease
from watchword.v1.people_pb2 import HeldLease

TTL_S = 30.0
RENEWED_AT = 1 / 3  # of the lease's duration
RETRY_S = 1.0  # after a renewal that got no answer
POLL_S = 5.0  # between attempts to acquire a lease that another connector holds
HELD = "LEASE_HELD"
LOST = "LEASE_LOST"

type Work[Done] = Callable[[HeldLease], Awaitable[Done]]


class Leases(Protocol):
    """The methods of `watchword.client.Client` that are used here."""

    async def acquire_lease(self, name: str, ttl_s: float) -> Lease: ...

    async def renew_lease(self, name: str, epoch: int, ttl_s: float) -> Lease: ...

    async def release_lease(self, name: str, epoch: int) -> None: ...


async def run_under_lease[Done](
    client: Leases,
    name: str,
    work: Work[Done],
    *,
    ttl_s: float = TTL_S,
    monotonic: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
) -> Done:
    """Acquire the lease, do the work once, and release the lease.

    Raises:
        FailedPrecondition: another connector has the lease (LEASE_HELD).
        LeaseLost: the work was cancelled, because the lease was not renewed in time or another connector has it.
    """
    begun_s = monotonic()
    epoch = (await client.acquire_lease(name, ttl_s)).epoch

    async def renew(until_s: float) -> None:
        """Renew the lease. Returns when it has expired."""
        wait_s = ttl_s * RENEWED_AT
        while (now_s := monotonic()) + wait_s < until_s:
            await sleep(wait_s)
            now_s = monotonic()
            try:
                async with asyncio.timeout(max(0.0, until_s - now_s)):
                    await client.renew_lease(name, epoch, ttl_s)
            except FailedPrecondition:
                return
            except Unavailable, TimeoutError:
                wait_s = RETRY_S
            else:
                until_s = now_s + ttl_s
                wait_s = ttl_s * RENEWED_AT
        await sleep(max(0.0, until_s - now_s))

    working = asyncio.ensure_future(work(HeldLease(name=name, epoch=epoch)))
    renewing = asyncio.ensure_future(renew(begun_s + ttl_s))
    try:
        await asyncio.wait((working, renewing), return_when=asyncio.FIRST_COMPLETED)
        if not working.done():
            raise LeaseLost(
                f"the lease {name} has expired", advice="another connector may continue; this one tries again"
            )
        return await working
    finally:
        for task in (working, renewing):
            task.cancel()
        await asyncio.gather(working, renewing, return_exceptions=True)
        with suppress(FailedPrecondition, Unavailable):  # in that case the lease simply expires
            await client.release_lease(name, epoch)


async def always_under_lease(
    client: Leases,
    name: str,
    work: Work[NoReturn],
    log: FilteringBoundLogger,
    *,
    ttl_s: float = TTL_S,
    monotonic: Callable[[], float] = time.monotonic,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    pause: Callable[[], Awaitable[None]] | None = None,
) -> NoReturn:
    """Run endless work whenever no other connector does. `pause` waits between attempts; the default is POLL_S.

    The work starts again after the lease or the connection to the cluster is lost. Other errors, such as NotAllowed,
    are raised.
    """
    waiting = False
    while True:
        try:
            await run_under_lease(client, name, work, ttl_s=ttl_s, monotonic=monotonic, sleep=sleep)
        except (Unavailable, Unexpected) as error:
            # The cluster or a required server is unavailable. Unexpected comes from a node of another version, during
            # an upgrade.
            log.warning("unavailable", reason=error.reason)
            waiting = False
        except FailedPrecondition as error:
            if error.reason not in {HELD, LOST}:
                raise
            if error.reason == LOST or not waiting:
                log.info("lease_lost" if error.reason == LOST else "lease_held_elsewhere", lease=name)
            waiting = error.reason == HELD
        await (pause() if pause else sleep(POLL_S))
