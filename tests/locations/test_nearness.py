"""Which node a client asks. The nodes are fakes over real TLS, and a far one answers late."""

import asyncio
import time

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import authority, fake_cluster
from tests.support.client.streaming import client_of, decided, each, failing, until
from watchword import nearness
from watchword.internal_client import InternalClient
from watchword.v1.authentication_pb2 import VerifyResponse
from watchword.v1.challenges_pb2 import Challenge
from watchword.v1.cluster_pb2 import GetStatusResponse, LocationStatus, NodeStatus

__all__ = ["authority", "fake_cluster"]

FAR_S = 0.15


@pytest.fixture(autouse=True)
def _often(monkeypatch):
    for name in ("FIRST_S", "AGAIN_S", "WITHOUT_LOCATIONS_S"):
        monkeypatch.setattr(nearness, name, 0.02)


def status_of(location, *, serving=True, leads=False, pins=False):
    node = NodeStatus(location=location, serving=serving, role="NODE_ROLE_LEADER" if leads else "NODE_ROLE_FOLLOWER")
    return GetStatusResponse(
        node=node, locations=[LocationStatus(name=location)] if location else [], pins_required=pins
    )


def place(node, location, delay_s=0.0, *, serving=True, **more):
    def status(_):
        time.sleep(delay_s)
        return status_of(location, serving=serving, **more)

    refusal = CallError(ErrorKind.NO_QUORUM)
    node.answers |= {"GetStatus": [status], "Verify": [VerifyResponse() if serving else refusal]}
    each(decided if serving else failing(refusal), node)


def asked(node, method):
    return sum(name == method for name, _ in node.requests)


async def goes_to(node, caller):
    deadline = time.monotonic() + 10
    while True:
        before = asked(node, "Verify") + len(node.batches)
        await caller.verify("alice", "alice")
        if asked(node, "Verify") + len(node.batches) > before:
            return
        assert time.monotonic() < deadline, "sign-ins go to another node"
        await asyncio.sleep(0.02)


def front_end_of(cluster):
    return InternalClient(cluster.profile(), prefer_leader=True, random=lambda: 0.0)


def test_a_location_is_as_near_as_its_nearest_node():
    assert nearness.nearest({0: ("a", 0.030), 1: ("b", 0.020), 2: ("a", 0.001)}) == [0, 2]
    assert nearness.nearest({0: ("a", 0.002), 1: ("b", 0.001), 2: ("c", 0.080)}) == [0, 1]
    assert nearness.nearest({}) == []


@pytest.mark.parametrize("streams", [False, True])
async def test_sign_ins_go_to_the_near_node_and_return_to_it(fake_cluster, streams):
    far, near = fake_cluster.start(2)
    place(far, "west", FAR_S)
    place(near, "east")
    async with client_of(fake_cluster) as client, client.stream() as verifier:
        caller = verifier if streams else client
        await goes_to(far, caller)
        await goes_to(near, caller)
        place(near, "east", serving=False)
        await goes_to(far, caller)
        place(near, "east")
        await goes_to(near, caller)


async def test_a_node_that_is_near_is_not_preferred_if_it_does_not_serve_or_is_of_an_old_incarnation(fake_cluster):
    far, idle, old = fake_cluster.start(3)
    place(far, "west", FAR_S)
    place(idle, "east", serving=False)
    place(old, "east")
    far.incarnation, idle.incarnation, old.incarnation = (f"{each}-{str(each) * 32}" for each in (2, 2, 1))
    async with client_of(fake_cluster) as client:
        await client.verify("alice", "1")
        await until(lambda: asked(idle, "GetStatus") > 2)
        await client.verify("alice", "2")
    assert [asked(node, "Verify") for node in (far, idle, old)] == [2, 0, 0], "an unfit node was asked"


async def test_without_locations_a_client_keeps_its_node_and_asks_no_other(fake_cluster):
    far, near = fake_cluster.start(2)
    place(far, "", FAR_S)
    place(near, "")
    async with client_of(fake_cluster) as client:
        await client.verify("alice", "1")
        await until(lambda: asked(far, "GetStatus") > 2)
        await client.verify("alice", "2")
    assert near.requests == [], "another node was asked"


@pytest.mark.parametrize("streams", [False, True])
async def test_a_front_end_follows_the_leader_until_pins_are_required(fake_cluster, streams):
    usual, first, second = nodes = fake_cluster.start(3)
    async with front_end_of(fake_cluster) as client, client.stream() as verifier:
        for leader, pins, expected in ((first, False, first), (second, False, second), (second, True, usual)):
            for node in nodes:
                place(node, "", leads=node is leader, pins=pins)
            await goes_to(expected, verifier if streams else client)


async def test_a_pin_for_a_phone_call_is_not_sent_to_the_leader(fake_cluster):
    usual, leader = fake_cluster.start(2)
    for node in (usual, leader):
        place(node, "", leads=node is leader)
        node.answers["Begin"] = [Challenge()]
    async with front_end_of(fake_cluster) as client:
        await goes_to(leader, client)
        await client.begin("alice", bytes(16), pin="4711")
    assert asked(usual, "Begin") == 1


async def test_a_leader_that_fails_is_not_asked_first_again(fake_cluster):
    usual, leader = fake_cluster.start(2)
    place(usual, "")
    place(leader, "", leads=True)
    async with front_end_of(fake_cluster) as client:
        await goes_to(leader, client)
        await client._nearness.close()  # so that only the failure can change its choice
        place(leader, "", serving=False)
        for _ in range(3):
            await client.verify("alice", "1")
    assert asked(leader, "Verify") == 2


@pytest.mark.parametrize(
    ("location", "pins", "chosen"), [("east", False, 1), ("west", False, None), ("east", None, None)]
)
async def test_a_leader_is_preferred_only_if_it_is_near_and_known_to_need_no_pins(location, pins, chosen):
    async def ask(endpoint):
        await asyncio.sleep(0.01 * endpoint)
        return status_of(location if endpoint else "east", leads=endpoint == 1, pins=pins)

    found = nearness.Nearness(2, ask, prefer_leader=True)
    found._round_trips[0].append(0.0)
    await found._measure(had_locations=False)
    assert found.leader == chosen, "another node is preferred"
