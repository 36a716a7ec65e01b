"""Cluster.GetStatus: the answer, and what each role sees of it."""

from cluster.services.core.node_interfaces import Unavailable
from cluster.services.core.node_interfaces import UnavailableCause as NoAnswer
from cluster.services.members.cluster import filter_status
from cluster.services.roles import LEASES, READERS
from cluster.state.core.records import Role
from tests.support.services.direct_node import MEMBER_ID, START_MS, DirectNode
from tests.support.services.running_server import RunningServer
from watchword.v1 import cluster_pb2, cluster_pb2_grpc, keys_pb2, leases_pb2


async def test_the_answer_has_the_node_and_its_peers(server: RunningServer) -> None:
    stub = cluster_pb2_grpc.ClusterStub(server.channel("auditor"))
    status = await stub.GetStatus(cluster_pb2.GetStatusRequest())
    assert (status.quorum, status.failure_tolerance, status.leader) == (True, 1, "node-1")
    assert (status.cluster_id, status.incarnation.counter) == ("c0" * 16, 1)
    assert status.node.member_id == status.leader_member_id == MEMBER_ID
    assert status.node.role == cluster_pb2.NODE_ROLE_LEADER
    assert [peer.id for peer in status.peers] == ["node-2", "node-3"]
    assert status.wall_ms == START_MS


async def test_the_status_needs_no_quorum(server: RunningServer, node: DirectNode) -> None:
    def refuse() -> None:
        raise Unavailable(NoAnswer.NO_QUORUM)

    node.before = refuse
    stub = cluster_pb2_grpc.ClusterStub(server.channel("operator"))
    await stub.GetStatus(cluster_pb2.GetStatusRequest())
    assert node.timeouts == []


def test_paths_keys_and_names_of_clients_are_hidden_from_front_ends() -> None:
    for role in Role:
        whole = cluster_pb2.GetStatusResponse(
            leases=[leases_pb2.Lease(name="mail")],
            keys=keys_pb2.KeyStatus(kek_id="0" * 16),
            last_backup=cluster_pb2.LastBackup(made_by="client/olga"),
            node=cluster_pb2.NodeStatus(problems=[cluster_pb2.Problem(name="x", since=1, text="/var/lib/watchword")]),
        )
        shown = filter_status(frozenset({role}), whole)
        reads = role in READERS
        assert (shown.HasField("keys"), shown.HasField("last_backup")) == (reads, reads), role
        assert [(one.name, bool(one.text)) for one in shown.node.problems] == [("x", reads)], role
        assert bool(shown.leases) == (role in LEASES), role


async def test_leases_are_hidden_from_front_ends(server: RunningServer) -> None:
    connector = cluster_pb2_grpc.ClusterStub(server.channel("connector"))
    await connector.AcquireLease(leases_pb2.AcquireLeaseRequest(request_id="one", name="mail", ttl_ms=10_000))
    request = cluster_pb2.GetStatusRequest()
    assert (await cluster_pb2_grpc.ClusterStub(server.channel("auditor")).GetStatus(request)).leases
    shown = await cluster_pb2_grpc.ClusterStub(server.channel("frontend")).GetStatus(request)
    assert shown.quorum
    assert not shown.leases
