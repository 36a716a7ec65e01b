"""Newer calls at a node of an earlier release."""

import pytest

from tests.support.client.fake_cluster import FakeCluster, FakeNode
from watchword.client import Client
from watchword.errors import FailedPrecondition
from watchword.v1.cluster_pb2 import FailedServer


async def test_a_node_that_lacks_the_call_is_too_old(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(FakeNode, "service", lambda *_: None)  # gRPC answers UNIMPLEMENTED
    fake_cluster.start(1)
    async with Client(fake_cluster.profile()) as client:
        with pytest.raises(FailedPrecondition) as raised:
            await client.find_account("entra:tenant/object", "anna")
        await client.report_failed_servers("reporter", [FailedServer(kind="ldap")])  # raises nothing
    assert raised.value.reason == "CLUSTER_VERSION"
