"""Clients report their failed outside servers to a node, which shows them for a limited time."""

import grpc
import pytest

from cluster.services.clients import failed_servers
from cluster.services.clients.failed_servers import StatusWithReports
from tests.support.services.direct_node import DirectNode
from tests.support.services.running_server import RunningServer
from watchword.v1.cluster_pb2 import FailedServer, FrontEndLoad, GetStatusRequest, ReportFailedServersRequest
from watchword.v1.cluster_pb2_grpc import ClusterStub


def report(reporter: str, *servers: str, problem: str = "connection refused") -> ReportFailedServersRequest:
    failed = [FailedServer(kind="ldap", server=each, problem=problem, client="forged", since_ms=1) for each in servers]
    return ReportFailedServersRequest(reporter=reporter, servers=failed)


async def test_a_report_is_shown_once_until_it_is_withdrawn_or_expires(server: RunningServer, node: DirectNode) -> None:
    frontend, operator = ClusterStub(server.channel("frontend")), ClusterStub(server.channel("operator"))

    async def shown(stub: ClusterStub = operator) -> list[tuple[str, str, int]]:
        status = await stub.GetStatus(GetStatusRequest())
        return [(each.client, each.server, each.since_ms) for each in status.failed_servers]

    first_ms = node.now_ms
    await frontend.ReportFailedServers(report("one", "dc-1"))
    node.now_ms += 60_000
    await frontend.ReportFailedServers(report("one", "dc-1"))
    await frontend.ReportFailedServers(report("two", "dc-1", "dc-2"))
    assert await shown() == [("frontend", "dc-1", first_ms), ("frontend", "dc-2", node.now_ms)]
    assert await shown(frontend) == []
    await frontend.ReportFailedServers(report("two"))
    node.now_ms += 60_000
    assert await shown() == [("frontend", "dc-1", first_ms)]
    node.now_ms += 30_000
    assert await shown() == []


@pytest.mark.parametrize(
    "wrong",
    [
        report("", "dc-1"),
        report("one", "x" * 301),
        report("one", "dc-1", problem="\x1b[2J"),
        report("one", "dc-1", problem="a\nOK"),
        report("one", *map(str, range(33))),
    ],
)
async def test_an_invalid_report_is_refused(server: RunningServer, wrong: ReportFailedServersRequest) -> None:
    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await ClusterStub(server.channel("frontend")).ReportFailedServers(wrong)
    assert raised.value.code() is grpc.StatusCode.INVALID_ARGUMENT


def test_a_node_keeps_a_limited_number_of_failures(node: DirectNode) -> None:
    status = StatusWithReports(node, lambda: 0)
    for number in range(100):
        status.report("noisy", report(str(number), f"dc-{number}"))
    assert len(status.cluster_status().failed_servers) == failed_servers.SERVERS_OF_A_CLIENT_MAX
    for number in range(300):
        status.report(f"client-{number}", report("one", "dc-1"))
    assert len(status.cluster_status().failed_servers) == failed_servers.SERVERS_MAX


async def test_loads_are_merged_for_each_client_checked_and_limited(server: RunningServer, node: DirectNode) -> None:
    frontend, operator = ClusterStub(server.channel("frontend")), ClusterStub(server.channel("operator"))

    async def tell(reporter: str, ratio: float, *overloaded: str) -> None:
        load = FrontEndLoad(overloaded=overloaded, used_ratios={"places": ratio}, client="forged", since_ms=1)
        await frontend.ReportFailedServers(ReportFailedServersRequest(reporter=reporter, load=load))

    merged = FrontEndLoad(overloaded=["vpn"], used_ratios={"places": 0.5}, client="frontend", since_ms=node.now_ms)
    await tell("one", 0.25, "vpn")
    node.now_ms += 60_000
    await tell("one", 0.25, "vpn")
    for number in range(failed_servers.LOADS_OF_A_CLIENT_MAX - 1):
        await tell(str(number), 0.5)
    await tell("too-many", 1, "wiki")
    assert [*(await operator.GetStatus(GetStatusRequest())).loads] == [merged]
    for wrong in ((float("nan"),), (2,), (0, "line\nbreak"), (0, *"a" * 33)):
        with pytest.raises(grpc.aio.AioRpcError, match="INVALID_ARGUMENT"):
            await tell("one", *wrong)
    node.now_ms += failed_servers.KEPT_MS
    assert not (await operator.GetStatus(GetStatusRequest())).loads
