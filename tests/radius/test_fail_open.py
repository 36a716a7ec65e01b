"""`on_unavailable = "accept"` applies if the cluster has no quorum or can't be reached, and not if it is busy."""

from pathlib import Path
from typing import Any

import pytest

from frontends.errors import NoDecision
from frontends.radius import packets
from frontends.radius.answers import Accepted, Answer
from frontends.radius.first_factor import Authenticated
from frontends.sign_in.cluster import WatchwordCluster
from tests.radius.upstreams import KEY, SlowUpstream, upstream
from tests.support.radius.asking import access_request
from tests.support.radius.in_process import UNAVAILABLE, FakeCluster, access_requests, client, configured
from watchword import errors
from watchword.v1.cluster_pb2 import GetStatusResponse

OVERLOADED = errors.Overloaded("the queue is full")
# A gateway that can show questions gets a question instead, which needs no cluster.
FORMS = pytest.mark.parametrize("form", ['code_in_password = "end"', 'phones = "hold"'])


async def answer_of(directory: Path, cluster: FakeCluster, form: str) -> Answer:
    options = client('password = "radius"', 'on_unavailable = "accept"', "timeout_s = 1", form) + upstream(1)
    configuration = configured(directory, options)
    sign_in = access_requests(cluster, KEY, configuration.options, {"radius": SlowUpstream(Authenticated())})
    request = packets.read(access_request("alice", "password000000").RequestPacket(), KEY)
    return await sign_in.answer(request, configuration.clients[0], "id")


@FORMS
async def test_a_cluster_without_a_quorum_fails_open(tmp_path: Path, form: str) -> None:
    assert await answer_of(tmp_path, FakeCluster(fails=UNAVAILABLE), form) == Accepted(because="unavailable")


@FORMS
async def test_an_overloaded_cluster_does_not_fail_open(tmp_path: Path, form: str) -> None:
    """This holds even if the nodes are too busy to report their status."""
    with pytest.raises(NoDecision):
        await answer_of(tmp_path, FakeCluster(fails=OVERLOADED), form)


@FORMS
async def test_a_slow_cluster_with_a_quorum_does_not_fail_open(tmp_path: Path, form: str) -> None:
    with pytest.raises(NoDecision):
        await answer_of(tmp_path, FakeCluster(hangs=True, has_quorum=True), form)


class Nodes:
    """A client whose nodes report the given statuses."""

    def __init__(self, *statuses: object) -> None:
        self._statuses = statuses

    async def get_statuses(self, *, timeout_s: float) -> dict[int, object]:
        return dict(enumerate(self._statuses))

    def __getattr__(self, _name: str) -> None:
        return None


@pytest.mark.parametrize(
    ("third", "is_down"),
    [
        (GetStatusResponse(quorum=False), True),
        (errors.NoConnection("refused"), True),
        (GetStatusResponse(quorum=True), False),
        (OVERLOADED, False),
        (errors.NotAllowed("revoked"), False),
    ],
)
async def test_one_node_is_enough_to_show_that_the_cluster_is_up(third: object, is_down: bool) -> None:
    nodes: Any = Nodes(errors.NoConnection("refused"), errors.NoAnswerInTime("silent"), third)
    assert await WatchwordCluster(nodes, nodes).is_down(1) is is_down
