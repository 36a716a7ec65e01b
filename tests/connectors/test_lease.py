"""Work under a lease: it begins with the lease, and stops when the lease is lost. The clock is simulated."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, NoReturn

import pytest
import structlog

from connectors.errors import LeaseLost
from connectors.lease import TTL_S, always_under_lease, run_under_lease
from watchword.errors import FailedPrecondition, NoQuorum, Unexpected
from watchword.v1.leases_pb2 import Lease
from watchword.v1.people_pb2 import HeldLease


class Cluster:
    """A cluster with one lease, and a clock that moves only when all tasks sleep."""

    def __init__(self) -> None:
        self.now_s = 100.0
        self.epoch = 0
        self.until_s = 0.0
        self.calls: list[str] = []
        self.answers = True

    async def sleep(self, seconds: float) -> None:
        until = self.now_s + seconds
        await asyncio.sleep(0)
        self.now_s = max(self.now_s, until)

    async def acquire_lease(self, name: str, ttl_s: float) -> Lease:
        if self.now_s < self.until_s:
            raise FailedPrecondition("held", reason="LEASE_HELD")
        self.epoch += 1
        self.until_s = self.now_s + ttl_s
        self.calls.append("acquire")
        return Lease(name=name, epoch=self.epoch)

    async def renew_lease(self, name: str, epoch: int, ttl_s: float) -> Lease:
        if not self.answers:
            raise NoQuorum("no majority")
        if epoch != self.epoch or self.now_s >= self.until_s:
            raise FailedPrecondition("lost", reason="LEASE_LOST")
        self.until_s = self.now_s + ttl_s
        self.calls.append("renew")
        return Lease(name=name, epoch=epoch)

    async def release_lease(self, name: str, epoch: int) -> None:
        self.until_s = self.now_s
        self.calls.append("release")

    async def under(self, work: Callable[[HeldLease], Awaitable[Any]]) -> Any:
        return await run_under_lease(self, "directory", work, monotonic=lambda: self.now_s, sleep=self.sleep)


async def test_the_lease_is_renewed_during_the_work_and_then_released() -> None:
    cluster = Cluster()

    async def work(lease: HeldLease) -> int:
        while cluster.now_s < 100 + 3 * TTL_S:  # noqa: ASYNC110  # time moves while the others sleep
            await asyncio.sleep(0)
        return lease.epoch

    assert await cluster.under(work) == 1
    assert cluster.calls == ["acquire", *["renew"] * cluster.calls.count("renew"), "release"]
    assert cluster.calls.count("renew") >= 6
    assert await cluster.under(work) == 2


@pytest.mark.parametrize("how", ["taken", "silence"])
async def test_work_stops_when_the_lease_is_lost(how: str) -> None:
    """If the cluster does not answer, the work stops before the lease expires, counted from the last renewal."""
    cluster = Cluster()
    ended: list[float] = []

    async def work(lease: HeldLease) -> None:
        if how == "taken":
            cluster.epoch += 1
        else:
            cluster.answers = False
        try:
            await asyncio.Event().wait()
        finally:
            ended.append(cluster.now_s)

    with pytest.raises(LeaseLost):
        await cluster.under(work)
    assert 100 < ended[0] <= 100 + TTL_S


async def test_only_one_connector_works_and_its_errors_are_raised() -> None:
    cluster = Cluster()

    async def fails(lease: HeldLease) -> None:
        with pytest.raises(FailedPrecondition, match="held"):
            await cluster.under(fails)
        raise ValueError("the work's own")

    with pytest.raises(ValueError, match="own"):
        await cluster.under(fails)
    assert cluster.calls[-1] == "release"


async def test_endless_work_starts_again_until_an_error_stops_it() -> None:
    cluster = Cluster()
    cluster.until_s = cluster.now_s + 12  # another connector has the lease
    begun: list[int] = []
    heard: list[str] = []

    async def work(lease: HeldLease) -> NoReturn:
        begun.append(lease.epoch)
        if len(begun) == 1:
            cluster.epoch += 1  # another connector takes it
            await asyncio.Event().wait()
        if len(begun) == 2:
            raise NoQuorum("no majority")
        if len(begun) == 3:
            raise Unexpected("a node of another version")
        raise FailedPrecondition("of the work", reason="OTHER")

    with structlog.testing.capture_logs() as logs, pytest.raises(FailedPrecondition, match="of the work"):
        await always_under_lease(
            cluster, "mail", work, structlog.get_logger(), monotonic=lambda: cluster.now_s, sleep=cluster.sleep
        )
    heard.extend(line["event"] for line in logs)
    assert begun == [1, 3, 4, 5]
    assert heard == ["lease_held_elsewhere", "lease_lost", "unavailable", "unavailable"]
