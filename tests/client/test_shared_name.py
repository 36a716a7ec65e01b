"""A profile with one DNS name for all nodes. The name is localhost, whose real address is that of the first node."""

import asyncio
import socket
from contextlib import nullcontext
from dataclasses import replace
from itertools import chain, repeat
from unittest.mock import Mock

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import HANG, FakeNode
from tests.support.client.streaming import decided, each, failing
from watchword import errors, shared_name
from watchword.client import Client
from watchword.failover import FailoverPolicy, RetryBudget
from watchword.lookups import lookups
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, VerifyResponse
from watchword.v1.cluster_pb2 import GetStatusResponse

NO_QUORUM = CallError(ErrorKind.NO_QUORUM)


def record(monkeypatch, *addresses):
    found = [(socket.AF_INET6 if ":" in each else socket.AF_INET, 0, 0, "", (each, 0)) for each in addresses]
    monkeypatch.setattr(socket, "getaddrinfo", Mock(return_value=found))


def two_nodes(cluster, second_name="localhost"):
    """The first has no quorum, and the second accepts. Returns them with the profile."""
    first = FakeNode(cluster.authority, name="localhost")
    port = int(first.endpoint.rpartition(":")[2])
    second = FakeNode(cluster.authority, "127.0.0.2", port, second_name)
    cluster.nodes += [first, second]
    first.answers |= {"Verify": [NO_QUORUM], "GetStatus": [GetStatusResponse()]}
    second.answers |= {"Verify": [VerifyResponse(decision=DECISION_ACCEPT)], "GetStatus": [GetStatusResponse()]}
    each(failing(NO_QUORUM), first)
    each(decided, second)
    return first, second, cluster.profile().at(f"localhost:{port}")


@pytest.mark.parametrize("failure", [NO_QUORUM, HANG])
async def test_a_call_leaves_a_node_that_keeps_its_connection(fake_cluster, monkeypatch, failure):
    first, second, profile = two_nodes(fake_cluster)
    first.answers["Verify"] = [failure]
    record(monkeypatch, "127.0.0.1", "127.0.0.2")
    async with Client(profile, policy=FailoverPolicy(attempt_s_max=1.0)) as client:
        assert (await client.verify("alice", "123456")).accepted
        assert first.asked("Verify")[0] == second.asked("Verify")[0]
        assert [*await client.get_statuses()] == [*profile.endpoints]


@pytest.mark.parametrize("status", [GetStatusResponse(), HANG], ids=["no quorum", "silent"])
@pytest.mark.parametrize("is_stream", [False, True])
async def test_a_new_client_begins_at_an_address_with_a_quorum(fake_cluster, monkeypatch, status, is_stream):
    """A node without a quorum would keep the sign-in waiting for an election."""
    first, second, profile = two_nodes(fake_cluster)
    first.answers["GetStatus"] = [status]
    second.answers["GetStatus"] = [GetStatusResponse(quorum=True)]
    record(monkeypatch, "127.0.0.1", "127.0.0.2")
    monkeypatch.setattr(shared_name, "FIRST_LOOKUP_S", 10.0)  # the machine may be busy
    monkeypatch.setattr("watchword.client.FIRST_STATUS_S", 1.0)
    async with Client(profile, timeout_s=30) as client, client.stream() as verifier:
        assert (await (verifier if is_stream else client).verify("alice", "alice")).accepted
    assert (first.asked("Verify"), first.streams) == ([], 0), "the node without a quorum got the sign-in"
    async with Client(profile, timeout_s=30) as client:
        assert await client.has_quorum()


@pytest.mark.long
@pytest.mark.timed
async def test_a_new_client_signs_in_within_a_second(fake_cluster, monkeypatch):
    first, second, profile = two_nodes(fake_cluster)
    first.answers["Verify"] = [HANG]
    second.answers["GetStatus"] = [GetStatusResponse(quorum=True)]
    record(monkeypatch, "127.0.0.1", "127.0.0.2")
    async with asyncio.timeout(1), Client(profile) as client:
        assert (await client.verify("alice", "123456")).accepted


async def test_a_new_client_asks_no_other_address_if_the_first_has_a_quorum(fake_cluster, monkeypatch):
    first, second, profile = two_nodes(fake_cluster)
    first.answers["GetStatus"] = [GetStatusResponse(quorum=True)]
    record(monkeypatch, "127.0.0.1", "127.0.0.2")
    monkeypatch.setattr("watchword.client.FIRST_STATUS_S", 10.0)
    async with Client(profile, timeout_s=30) as client:
        await client.get_status()
    assert second.requests == []


async def test_two_attempts_fail_while_the_addresses_become_known(fake_cluster, monkeypatch):
    first, _, profile = two_nodes(fake_cluster)
    first.answers["Verify"] = [HANG]
    record(monkeypatch, "127.0.0.1", "127.0.0.2")
    # One hedge only, so that no new attempt begins between the two failures.
    monkeypatch.setattr(RetryBudget, "hedge", Mock(side_effect=chain([True], repeat(False))))
    async with Client(profile, timeout_s=30, policy=FailoverPolicy(attempt_s_max=1.0, hedge_s=0.2)) as client:
        assert (await client.verify("alice", "123456")).accepted


@pytest.mark.parametrize("is_stream", [False, True])
async def test_the_name_is_looked_up_again_after_a_failure(fake_cluster, monkeypatch, is_stream):
    *_, profile = two_nodes(fake_cluster)
    monkeypatch.setattr(shared_name, "AGAIN_S", 0.0)
    record(monkeypatch, "127.0.0.1", "::2")
    async with Client(profile) as client, client.stream() as verifier:
        await client.get_status()
        asked = socket.getaddrinfo.call_count
        await client.get_status()
        assert socket.getaddrinfo.call_count == asked
        record(monkeypatch, "127.0.0.1", "127.0.0.2")
        assert (await (verifier if is_stream else client).verify("alice", "alice")).accepted


@pytest.mark.parametrize("further", [(), ("127.0.0.1:1",)], ids=["one endpoint", "several"])
async def test_the_systems_resolver_decides_from_the_first_call_on(fake_cluster, monkeypatch, further):
    """The C core's own resolver would wait for silent name servers, even for a name in /etc/hosts."""
    first, second, profile = two_nodes(fake_cluster)
    record(monkeypatch, "127.0.0.2")
    monkeypatch.setattr(lookups, "_hosts", {})
    for module in ("lookups", "connections"):
        monkeypatch.setattr(f"watchword.{module}.WAIT_S", 10.0)  # the machine may be busy
    async with Client(replace(profile, endpoints=(*profile.endpoints, *further))) as client:
        await client.get_statuses()
    assert (len(first.requests), len(second.requests)) == (0, 1), "another resolver has chosen the address"


async def test_an_address_needs_a_certificate_for_the_name(fake_cluster, monkeypatch):
    _, second, profile = two_nodes(fake_cluster, second_name="127.0.0.2")
    record(monkeypatch, "127.0.0.1", "127.0.0.2")
    async with Client(profile, timeout_s=1.5) as client:
        with pytest.raises(errors.Unavailable):
            await client.verify("alice", "123456")
    assert second.requests == []


@pytest.mark.parametrize("further", [(), ("::1",)])
@pytest.mark.parametrize("has_the_name", [True, False])
async def test_without_dns_a_remembered_address_is_used_and_needs_the_name(
    fake_cluster, monkeypatch, has_the_name, further
):
    name = "gone.localhost"
    fake_cluster.nodes.append(
        node := FakeNode(fake_cluster.authority, "127.0.0.2", 0, name if has_the_name else "127.0.0.2")
    )
    node.answers["Verify"] = [VerifyResponse(decision=DECISION_ACCEPT)]
    record(monkeypatch, "127.0.0.2", *further)
    lookups.begin(name).result()
    socket.getaddrinfo.side_effect = socket.gaierror(socket.EAI_AGAIN, "silent")
    profile = fake_cluster.profile().at(f"{name}:{node.endpoint.rpartition(':')[2]}")
    async with Client(profile, timeout_s=30 if has_the_name else 1.5) as client:
        with nullcontext() if has_the_name else pytest.raises(errors.Unavailable):
            assert (await client.verify("alice", "123456")).accepted
    assert bool(node.requests) == has_the_name
