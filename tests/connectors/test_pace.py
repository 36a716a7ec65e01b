"""Imports and synchronizations pause only while the cluster is busy."""

from connectors.pace import PAUSE_FACTOR, Pace
from watchword.errors import Unavailable
from watchword.v1.cluster_pb2 import GetStatusResponse

BUSY = GetStatusResponse(has_sign_ins=True, is_busy=True)
CALM = GetStatusResponse(has_sign_ins=True, is_busy=False)


class Cluster:
    def __init__(self, *answers: GetStatusResponse | None) -> None:
        self.answers = [*answers]

    async def get_status(self) -> GetStatusResponse:
        if (answer := self.answers.pop(0)) is None:
            raise Unavailable("no connection")
        return answer


async def list_factors(*answers: GetStatusResponse | None) -> list[float]:
    """Run two batches a second, and return each pause as a multiple of its batch's duration."""
    factors: list[float] = []

    async def sleep(seconds: float) -> None:
        factors.append(4 * seconds)

    cluster = Cluster(*answers)
    pace = Pace(cluster, lambda: len(factors) / 2, sleep)
    for _ in range(2 * len(answers)):
        await pace.pause(len(factors) / 2 - 1 / 4)
    assert not cluster.answers
    return factors


async def test_the_pauses_follow_the_load_and_the_cluster_is_asked_once_a_second() -> None:
    assert await list_factors(CALM, None, BUSY, CALM) == [0, 0, 0, 0, PAUSE_FACTOR, PAUSE_FACTOR, 0, 0]


async def test_a_cluster_that_has_not_answered_counts_as_busy() -> None:
    assert await list_factors(None, CALM) == [PAUSE_FACTOR, PAUSE_FACTOR, 0, 0]
