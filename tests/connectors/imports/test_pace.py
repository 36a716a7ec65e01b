"""Imports pause longer while people sign in."""

from connectors.imports.pace import BUSY_FACTOR, IDLE_FACTOR, Pace
from watchword.errors import Unavailable
from watchword.v1.cluster_pb2 import GetStatusResponse


class Cluster:
    def __init__(self, *answers: bool | None) -> None:
        self.answers = [*answers]

    async def get_status(self) -> GetStatusResponse:
        if (answer := self.answers.pop(0)) is None:
            raise Unavailable("no connection")
        return GetStatusResponse(has_sign_ins=answer)


async def test_the_pauses_follow_the_sign_ins_and_the_cluster_is_asked_once_a_second() -> None:
    factors: list[float] = []

    async def sleep(seconds: float) -> None:
        factors.append(4 * seconds)

    cluster = Cluster(False, None, True)
    pace = Pace(cluster, lambda: len(factors) / 2, sleep)
    for _ in range(8):
        await pace.pause(len(factors) / 2 - 1 / 4)
    assert factors == [BUSY_FACTOR] * 3 + [IDLE_FACTOR] * 4 + [BUSY_FACTOR]
    assert not cluster.answers
