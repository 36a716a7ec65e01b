"""Changes of the cluster: with pauses, retries, and refusals as problems."""

from collections.abc import Sequence

import pytest

from connectors.directory.cluster import BATCH, TRIES, apply
from connectors.directory.plan import Action, Change
from connectors.directory.users import Problem, Trouble
from watchword.errors import FailedPrecondition, NoQuorum, WatchwordError
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.people_pb2 import HeldLease, PersonChange


class FakeCluster:
    """A cluster whose calls take 0.1 s. `silent`: how many calls get no answer."""

    def __init__(self, silent: int = 0) -> None:
        self.now_s = 0.0
        self.silent = silent
        self.is_busy = True
        self.added: list[str] = []
        self.waits: list[float] = []

    async def put_people(
        self, changes: Sequence[PersonChange], *, lease: HeldLease, **_: bool
    ) -> Sequence[WatchwordError | None]:
        assert lease.epoch == 7
        self.now_s += 0.1
        if self.silent:
            self.silent -= 1
            raise NoQuorum("no majority")
        self.added += [change.user_id for change in changes]
        return [FailedPrecondition("not yours") if change.user_id == "3" else None for change in changes]

    async def get_status(self) -> GetStatusResponse:
        return GetStatusResponse(is_busy=self.is_busy)

    async def sleep(self, seconds: float) -> None:
        self.waits.append(seconds)

    async def apply(self, changes: Sequence[Change]) -> tuple[list[Problem], list[int]]:
        told: list[int] = []

        async def progress(done: int) -> None:
            told.append(done)

        lease = HeldLease(name="directory", epoch=7)
        problems = await apply(self, lease, changes, progress, monotonic=lambda: self.now_s, sleep=self.sleep)
        return problems, told


CHANGES = tuple(Change(Action.ADD, str(number), str(number)) for number in range(2 * BATCH + 1))


async def test_pauses_between_batches_and_refusals_of_single_users() -> None:
    cluster = FakeCluster()
    problems, told = await cluster.apply(CHANGES)
    assert problems == [Problem("3", Trouble.REFUSED, "not yours")]
    assert cluster.added == [change.user_id for change in CHANGES]
    assert told == [BATCH, 2 * BATCH, 2 * BATCH + 1]
    assert len(cluster.waits) == 2, "a pause after the last batch"
    assert min(cluster.waits) >= 0.3


async def test_no_pauses_unless_the_cluster_is_busy() -> None:
    cluster = FakeCluster()
    cluster.is_busy = False
    await cluster.apply(CHANGES)
    assert not any(cluster.waits)


async def test_retries_end_if_the_cluster_stays_unavailable() -> None:
    cluster = FakeCluster(silent=TRIES - 1)
    await cluster.apply(CHANGES[:1])
    assert cluster.added == ["0"]
    with pytest.raises(NoQuorum):
        await FakeCluster(silent=TRIES).apply(CHANGES)
