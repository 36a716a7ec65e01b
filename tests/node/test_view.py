"""The status of a lone node, and of one of three whose peers are not there."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from cluster.node.cluster_views import ROLES
from tests.node.endpoints import until
from tests.node.lone import Lone
from tests.support.node.directories import make_cluster
from watchword.v1 import cluster_pb2


@pytest.fixture
async def lone(tmp_path: Path) -> AsyncIterator[Lone]:
    lone = Lone(make_cluster(tmp_path, nodes=1)[0])
    yield lone
    await lone.consensus.close()


async def test_a_lone_node_leads(lone: Lone) -> None:
    await until(lone.views.is_ready)
    status = lone.views.cluster_status()
    assert (status.quorum, status.failure_tolerance, len(status.peers)) == (True, 0, 0)
    assert status.node.role == cluster_pb2.NODE_ROLE_LEADER
    assert (status.leader, status.leader_member_id) == (status.node.id, status.node.member_id)
    assert status.node.applied_index == lone.consensus.state.position.index


async def test_zero_is_shown_and_what_is_unknown_is_absent(lone: Lone) -> None:
    await until(lone.views.is_ready)
    status = lone.views.cluster_status()
    assert status.node.HasField("lag")
    assert status.node.lag == 0
    assert not status.node.HasField("archive")
    assert not status.HasField("last_backup")


async def test_peers_that_do_not_answer_are_unreachable(tmp_path: Path) -> None:
    lone = Lone(make_cluster(tmp_path)[0])
    unreachable = cluster_pb2.NODE_ROLE_UNREACHABLE
    await until(lambda: [peer.role for peer in lone.views.cluster_status().peers] == [unreachable] * 2)
    status = lone.views.cluster_status()
    assert [peer.id for peer in status.peers] == sorted(peer.id for peer in status.peers)
    assert not any(peer.HasField("term") for peer in status.peers)
    assert (status.quorum, status.failure_tolerance) == (False, 0)
    await lone.consensus.close()


def test_every_role_has_a_name_in_the_contract() -> None:
    others = {cluster_pb2.NODE_ROLE_UNSPECIFIED, cluster_pb2.NODE_ROLE_UNREACHABLE}
    assert set(ROLES.values()) == set(cluster_pb2.NodeRole.values()) - others
