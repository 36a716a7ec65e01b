"""Receives the jobs of challenges (calls, text messages, push notifications), and reports their outcomes.

Each job is started only once, and is canceled when its challenge ends. In the gRPC contract, a job is an `Errand`.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress
from typing import Final, NoReturn, Protocol
from uuid import uuid4

from structlog.typing import FilteringBoundLogger

from connectors.lease import POLL_S, Leases, always_under_lease
from watchword.errors import Unavailable, WatchwordError
from watchword.v1 import errands_pb2 as errands
from watchword.v1.challenges_pb2 import Outcome
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.phones_pb2 import Routes

TTL_S: Final = 10.0
RECONNECT_S: Final = 0.2
ROUTES_S: Final = 1.0  # how often the routes are checked for changes
STEP_BACK_S: Final = 2.0  # time for a standby connector to take a lease that this one has given up
REMEMBERED: Final = 10_000  # jobs, so that none is started again after a reconnect

Report = Callable[[Outcome.ValueType, str, str], Awaitable[errands.Next.ValueType]]
Work = Callable[[errands.Errand, Report], Awaitable[None]]


class Jobs(Leases, Protocol):
    """The methods of `InternalClient` that are used here."""

    def attend(self, lease: HeldLease) -> AsyncGenerator[errands.Errand]: ...

    async def put_connector(self, lease: HeldLease, memory: bytes) -> None: ...

    async def report(
        self,
        lease: HeldLease,
        job: errands.Errand,
        outcome: Outcome.ValueType,
        *,
        digits: str = "",
        detail: str = "",
        request_id: str | None = None,
    ) -> errands.Next.ValueType: ...


async def serve_jobs(
    client: Jobs,
    lease_name: str,
    work: Work,
    log: FilteringBoundLogger,
    routes: Callable[[], Routes] | None = None,
    prepare: Callable[[HeldLease], Awaitable[None]] | None = None,
    connect: Callable[[], Awaitable[NoReturn]] | None = None,
) -> NoReturn:
    """Run jobs whenever no other connector does. `work` gets a job, and a function that reports its outcome.

    `routes` returns the status of the trunks or accounts for operators. `prepare` runs each time the lease is acquired.
    `connect` runs for as long as the lease is held, and keeps connections that only the holder may have. If it raises
    Unavailable, the lease is given up, so that a connector on another machine can try.

    Raises errors that a retry can't fix, such as NotAllowed.
    """
    has_given_up = False

    async def wait_until_free() -> None:
        """Return as soon as no connector has the lease, and after POLL_S in any case."""
        nonlocal has_given_up
        if has_given_up:
            has_given_up = False
            await asyncio.sleep(STEP_BACK_S)
        try:
            async with asyncio.timeout(POLL_S):
                async with aclosing(client.attend(HeldLease(name=lease_name))) as found:
                    async for job in found:
                        if job.lease_free:
                            return
                await asyncio.sleep(POLL_S)
        except TimeoutError, WatchwordError:
            await asyncio.sleep(RECONNECT_S)

    async def stay_connected() -> None:
        nonlocal has_given_up
        if connect is not None:
            try:
                await connect()
            except Unavailable:
                has_given_up = True
                raise

    async def work_under_lease(lease: HeldLease) -> NoReturn:
        if prepare is not None:
            await prepare(lease)
        attendance = _Attendance(client, lease, work, log)
        await _together(stay_connected(), attendance.tell(routes), attendance.attend())

    await always_under_lease(
        client,
        lease_name,
        work_under_lease,
        log,
        ttl_s=TTL_S,
        pause=wait_until_free,
    )


async def _together(*parts: Awaitable[None]) -> NoReturn:
    """Run the tasks until one raises an error, which always happens eventually. Then cancel the others."""
    tasks = [asyncio.ensure_future(part) for part in parts]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
        for task in done:
            task.result()
        raise AssertionError("attending ends only with an error")
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class _Attendance:
    """Handles the jobs during one epoch of the lease."""

    def __init__(self, client: Jobs, lease: HeldLease, work: Work, log: FilteringBoundLogger) -> None:
        self._client = client
        self._lease = lease
        self._work = work
        self._log = log
        self._begun: dict[tuple[str, int], _Begun] = {}

    async def tell(self, routes: Callable[[], Routes] | None) -> None:
        """Store the routes in the cluster whenever they have changed."""
        told: Routes | None = None
        while routes is not None:
            if (now := routes()) != told:
                with suppress(WatchwordError):  # retried at the next check
                    await self._client.put_connector(self._lease, now.SerializeToString())
                    told = now
            await asyncio.sleep(ROUTES_S)

    async def attend(self) -> NoReturn:
        """Start each job as it arrives. Raises FailedPrecondition once the epoch has ended."""
        try:
            while True:
                try:
                    async with aclosing(self._client.attend(self._lease)) as found:
                        async for job in found:
                            self._take(job)
                except Unavailable as error:
                    self._log.warning("errands_interrupted", reason=error.reason)
                await asyncio.sleep(RECONNECT_S)
                with suppress(Unavailable):
                    # The node whose stream broke releases the lease, unless it is renewed soon.
                    await self._client.renew_lease(self._lease.name, self._lease.epoch, TTL_S)
        finally:
            working = [begun.task for begun in self._begun.values() if not begun.task.done()]
            for task in working:
                task.cancel()
            await asyncio.gather(*working, return_exceptions=True)

    def _take(self, job: errands.Errand) -> None:
        key = (job.challenge_id, job.attempt)
        if job.over:
            if (begun := self._begun.get(key)) is not None:
                begun.end()
        elif key not in self._begun:
            self._begun[key] = _Begun(self._client, self._lease, job, self._work, self._log)
            while len(self._begun) > REMEMBERED and next(iter(self._begun.values())).task.done():
                del self._begun[next(iter(self._begun))]


class _Begun:
    """A job in progress."""

    def __init__(
        self, client: Jobs, lease: HeldLease, job: errands.Errand, work: Work, log: FilteringBoundLogger
    ) -> None:
        self._client = client
        self._lease = lease
        self._job = job
        self._log = log
        self._is_over = self._is_reported = False
        self.task = asyncio.create_task(self._carry_out(work))

    def end(self) -> None:
        """Handle the end of the challenge. A job that has reported its outcome continues, to announce the result."""
        self._is_over = True
        if not self._is_reported:
            self.task.cancel()

    async def _carry_out(self, work: Work) -> None:
        try:
            await work(self._job, self._report)
        except WatchwordError as error:  # such as LEASE_LOST: another connector has taken over
            self._log.warning("errand_dropped", reason=error.reason)
        except Exception:  # noqa: BLE001 - one defect must not end all other jobs
            self._log.exception("errand_failed")

    async def _report(self, outcome: Outcome.ValueType, digits: str, detail: str) -> errands.Next.ValueType:
        """Report the outcome, and retry until a node answers. The request id makes retries safe."""
        self._is_reported = True
        request_id = uuid4().hex
        while True:
            try:
                next_step = await self._client.report(
                    self._lease, self._job, outcome, digits=digits, detail=detail, request_id=request_id
                )
            except Unavailable as error:
                self._log.warning("report_delayed", reason=error.reason)
                await asyncio.sleep(RECONNECT_S)
            else:
                break
        if next_step == errands.NEXT_AGAIN:
            if self._is_over:
                return errands.NEXT_OVER
            self._is_reported = False
        return next_step
