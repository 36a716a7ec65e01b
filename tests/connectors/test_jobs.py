"""Errands: begun once, ended when their challenge is over, and finished after their own report."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

import structlog

from connectors.jobs import Report, serve_jobs
from watchword.errors import NoQuorum
from watchword.v1 import errands_pb2 as errands
from watchword.v1.challenges_pb2 import OUTCOME_PRESSED
from watchword.v1.leases_pb2 import Lease
from watchword.v1.phones_pb2 import Route, Routes

CALL = errands.Errand(challenge_id="c", attempt=1, to="+493023125001")
OVER = errands.Errand(challenge_id="c", attempt=1, over=True)


class Cluster:
    """Sends errands as the test puts them, and answers reports with `next_step`, once `answers` is set."""

    def __init__(self, next_step: errands.Next.ValueType = errands.NEXT_VERIFIED) -> None:
        self.next_step = next_step
        self.errands: asyncio.Queue[errands.Errand | None] = asyncio.Queue()
        self.answers = asyncio.Event()
        self.renewed = asyncio.Event()
        self.request_ids: list[str] = []
        self.routes: asyncio.Queue[list[str]] = asyncio.Queue()

    async def acquire_lease(self, name: str, _ttl_s: float) -> Lease:
        return Lease(name=name, epoch=1)

    async def renew_lease(self, name: str, _epoch: int, _ttl_s: float) -> Lease:
        self.renewed.set()
        return Lease(name=name, epoch=1)

    async def release_lease(self, _name: str, _epoch: int) -> None:
        pass

    async def attend(self, _lease: object) -> AsyncGenerator[errands.Errand]:
        while (errand := await self.errands.get()) is not None:
            yield errand
            self.errands.task_done()
        raise NoQuorum("the node has stopped")

    async def put_connector(self, _lease: object, memory: bytes) -> None:
        self.routes.put_nowait([route.name for route in Routes.FromString(memory).routes])

    async def report(self, *_: object, request_id: str, **_more: object) -> errands.Next.ValueType:
        self.request_ids.append(request_id)
        if len(self.request_ids) == 1 and not self.answers.is_set():
            await self.answers.wait()
            raise NoQuorum("the leader was killed")
        return self.next_step


@asynccontextmanager
async def serving(cluster: Cluster, work: Callable[[errands.Errand, Report], Awaitable[None]]) -> AsyncIterator[None]:
    made: Any = cluster
    running = asyncio.ensure_future(serve_jobs(made, "voice", work, structlog.get_logger()))
    try:
        async with asyncio.timeout(10):
            yield
    finally:
        running.cancel()
        with suppress(asyncio.CancelledError):
            await running


async def test_a_user_is_told_the_result_although_the_challenge_is_over_by_then() -> None:
    cluster, told, reporting = Cluster(), asyncio.Event(), asyncio.Event()

    async def work(_job: errands.Errand, report: Report) -> None:
        reporting.set()
        assert await report(OUTCOME_PRESSED, "", "") == errands.NEXT_VERIFIED
        await asyncio.sleep(0.05)  # the last words
        told.set()

    async with serving(cluster, work):
        cluster.errands.put_nowait(CALL)
        await reporting.wait()
        cluster.errands.put_nowait(OVER)
        cluster.answers.set()
        await told.wait()
    assert len(set(cluster.request_ids)) == 1, "the second try was the same request"


async def test_a_challenge_that_is_over_ends_its_work() -> None:
    cluster, began, ended = Cluster(errands.NEXT_AGAIN), asyncio.Event(), asyncio.Event()
    cluster.answers.set()

    async def work(_job: errands.Errand, report: Report) -> None:
        await report(OUTCOME_PRESSED, "1111", "")  # a wrong PIN: the call goes on
        try:
            began.set()
            await asyncio.sleep(60)
        finally:
            ended.set()

    async with serving(cluster, work):
        cluster.errands.put_nowait(CALL)
        await began.wait()
        cluster.errands.put_nowait(OVER)
        await ended.wait()


async def test_nobody_is_asked_again_for_a_challenge_that_ended_meanwhile() -> None:
    cluster, reporting, answered = Cluster(errands.NEXT_AGAIN), asyncio.Event(), asyncio.Event()

    async def work(_job: errands.Errand, report: Report) -> None:
        reporting.set()
        assert await report(OUTCOME_PRESSED, "1111", "") == errands.NEXT_OVER
        answered.set()

    async with serving(cluster, work):
        cluster.errands.put_nowait(CALL)
        await reporting.wait()
        cluster.errands.put_nowait(OVER)
        await cluster.errands.join()
        cluster.answers.set()
        await answered.wait()


async def test_a_job_that_comes_again_after_a_reconnect_is_not_begun_twice() -> None:
    cluster, begun, all_begun = Cluster(), [], asyncio.Event()

    async def work(errand: errands.Errand, _report: Report) -> None:
        begun.append(errand.challenge_id)
        if errand.challenge_id == "d":
            all_begun.set()

    async with serving(cluster, work):
        for errand in (CALL, None, CALL, errands.Errand(challenge_id="d", attempt=1)):
            cluster.errands.put_nowait(errand)
        await all_begun.wait()
    assert begun == ["c", "d"]
    assert cluster.renewed.is_set(), "at once, so that the node does not give the lease back"


async def test_operators_see_the_routes() -> None:
    """They are stored when they change, and not at each look."""
    cluster, routes = Cluster(), [Route(name="one")]

    async def work(_job: errands.Errand, _report: Report) -> None:
        pass

    serving = serve_jobs(cluster, "texts", work, structlog.get_logger(), lambda: Routes(routes=routes))
    running = asyncio.ensure_future(serving)
    assert await asyncio.wait_for(cluster.routes.get(), 5) == ["one"]
    running.cancel()
    await asyncio.gather(running, return_exceptions=True)
    assert cluster.routes.empty()
