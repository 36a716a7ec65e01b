"""The three libraries offer the same to a program: the method that was used, a health check, and advice."""

import asyncio
from datetime import timedelta

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.balancer import balancing
from tests.support.client.fake_cluster import HANG, FakeNode
from tests.support.client.libraries import Failed, pointed
from tests.support.services.certificates import Authority
from watchword.lookups import DNS_ADVICE
from watchword.v1.authentication_pb2 import VerifyResponse
from watchword.v1.cluster_pb2 import GetStatusResponse

pytestmark = pytest.mark.timeout(900)  # Go's first build takes long
go_and_node = pytest.mark.parametrize("library", ["go", "node"], indirect=True)
QUORUM = GetStatusResponse(quorum=True)
NO_QUORUM = GetStatusResponse(quorum=False)
REVOKED = CallError(ErrorKind.NOT_ALLOWED, "shop", "no role", "a role")
BEFORE_RESTORE = f"1-{'1' * 32}"
AFTER_RESTORE = f"2-{'2' * 32}"


class ExpiredAuthority(Authority):
    def leaf(self, *uris, valid_for=None, host="127.0.0.1"):
        is_node = "/node/" in uris[0]
        return super().leaf(*uris, valid_for=timedelta(days=-1 if is_node else 1), host=host)


def start_with_statuses(cluster, *statuses):
    nodes = cluster.start(len(statuses))
    for node, status in zip(nodes, statuses, strict=True):
        node.answers["GetStatus"] = [status]
    return nodes


async def until_healthy(client):
    """On a slow machine, a check may end before its connection is open."""
    async with asyncio.timeout(120):
        while not await client.has_quorum():  # noqa: ASYNC110 - only a check shows it
            await asyncio.sleep(0.05)


async def assert_unhealthy(client, node):
    """Check until the node has been asked, so that its answer is the reason."""
    asked_before = len(node.asked("GetStatus"))
    async with asyncio.timeout(120):
        while len(node.asked("GetStatus")) == asked_before:
            assert not await client.has_quorum()


async def connection_error(client):
    """The error of the first call that has not run out of time before its handshake."""
    async with asyncio.timeout(120):
        while True:
            with pytest.raises(Failed) as raised:
                await client.admits()
            if raised.value.reason != "DEADLINE":
                assert (raised.value.kind, raised.value.reason) == ("UnavailableError", "NO_CONNECTION")
                return raised.value


async def test_an_acceptance_names_the_method_that_was_used(library, fake_cluster):
    (node,) = start_with_statuses(fake_cluster, QUORUM)
    names = {0: "", 1: "CODE", 4: "TEXT_MESSAGE", 5: "RECOVERY_CODE", 6: "BYPASS", 99: ""}
    async with library.opened(fake_cluster.profile_path().parent, 30) as client:
        for number, name in names.items():
            node.answers["Verify"] = [VerifyResponse(decision="DECISION_ACCEPT", method=number)]
            verified = await client.call("Verify", user="anna", passcode="123456")
            assert (verified["accepted"], verified["method"]) == (True, name)


async def test_one_node_with_a_quorum_is_healthy(library, fake_cluster):
    stopped, *_ = start_with_statuses(fake_cluster, QUORUM, HANG, NO_QUORUM, QUORUM)
    stopped.stop()
    async with library.opened(fake_cluster.profile_path().parent, 30) as client:
        await until_healthy(client)


@pytest.mark.parametrize("status", [NO_QUORUM, REVOKED, HANG], ids=["no quorum", "revoked", "silent"])
async def test_the_health_check_fails_and_recovers_with_the_node(library, fake_cluster, status):
    (node,) = start_with_statuses(fake_cluster, status)
    async with library.opened(fake_cluster.profile_path().parent, 30) as client:
        await assert_unhealthy(client, node)
        node.answers["GetStatus"] = [QUORUM]
        await until_healthy(client)


async def test_a_quorum_from_before_a_restore_is_not_healthy(library, fake_cluster):
    (node,) = start_with_statuses(fake_cluster, QUORUM)
    node.incarnation = AFTER_RESTORE
    async with library.opened(fake_cluster.profile_path().parent, 30) as client:
        await until_healthy(client)
        node.incarnation = BEFORE_RESTORE
        await assert_unhealthy(client, node)


async def test_behind_a_load_balancer_the_health_check_leaves_a_node_without_a_quorum(library, fake_cluster):
    nodes = start_with_statuses(fake_cluster, NO_QUORUM, QUORUM)
    folder = fake_cluster.profile_path().parent
    async with balancing(nodes) as balancer, library.opened(pointed(folder, balancer.endpoint), 30) as client:
        await until_healthy(client)


@go_and_node
async def test_a_closed_client_is_not_healthy(library, fake_cluster):
    start_with_statuses(fake_cluster, QUORUM)
    async with library.opened(fake_cluster.profile_path().parent, 30) as client:
        await until_healthy(client)
        await client.call("Close")
        assert not await client.has_quorum()


@pytest.mark.parametrize("mistake", ["another cluster", "a missing name"])
async def test_a_refused_certificate_comes_with_its_remedies(library, fake_cluster, mistake):
    if mistake == "another cluster":
        node = FakeNode(Authority())
    else:
        node = FakeNode(fake_cluster.authority, name="node-1.test")
    fake_cluster.nodes.append(node)
    async with library.opened(fake_cluster.profile_path().parent, 1) as client:
        error = await connection_error(client)
    assert "has a certificate that the profile's CA did not issue, or not for this address" in error.message
    assert "use the profile of that cluster" in error.advice
    assert "nodes.certificate_names" in error.advice
    assert node.requests == []


async def test_an_expired_node_comes_with_its_remedy(library, fake_cluster):
    fake_cluster.authority = ExpiredAuthority()
    fake_cluster.start(1)
    async with library.opened(fake_cluster.profile_path().parent, 1) as client:
        error = await connection_error(client)
    assert "has expired" in error.message
    assert "watchword node renew" in error.advice


@go_and_node
async def test_a_stopped_node_does_not_hide_a_refused_certificate(library, fake_cluster):
    foreign = FakeNode(Authority())
    fake_cluster.nodes.append(foreign)
    (stopped,) = fake_cluster.start(1)
    stopped.stop()
    async with library.opened(fake_cluster.profile_path().parent, 3) as client:
        error = await connection_error(client)
    assert f"{foreign.endpoint} has a certificate" in error.message


@go_and_node
async def test_an_unknown_name_comes_with_its_remedy(library, fake_cluster):
    folder = fake_cluster.profile_path("nodes.invalid:7400").parent
    without_network = ("unshare", "--map-root-user", "--net")
    async with library.opened(folder, 1, without_network) as client:
        error = await connection_error(client)
    assert error.advice == DNS_ADVICE
