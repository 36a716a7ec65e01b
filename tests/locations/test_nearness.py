"""Which node a client asks. The nodes are fakes over real TLS, and a far one answers late."""

import asyncio
import time

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.client.conftest import authority, fake_cluster
from tests.client.streaming import client_of, decided, each, failing, until
from watchword import nearness
from watchword.v1.authentication_pb2 import VerifyResponse
from watchword.v1.cluster_pb2 import GetStatusResponse, LocationStatus, NodeStatus

__all__ = ["authority", "fake_cluster"]

FAR_S = 0.15


@pytest.fixture(autouse=True)
def _often(monkeypatch):
    for name in ("FIRST_S", "AGAIN_S", "WITHOUT_LOCATIONS_S"):
        monkeypatch.setattr(nearness, name, 0.02)


def place(node, location, delay_s=0.0, *, serving=True):
    def status(_):
        time.sleep(delay_s)
        listed = [LocationStatus(name=location)] if location else []
        return GetStatusResponse(node=NodeStatus(location=location, serving=serving), locations=listed)

    refusal = CallError(ErrorKind.NO_QUORUM)
    node.answers |= {"GetStatus": [status], "Verify": [VerifyResponse() if serving else refusal]}
    each(decided if serving else failing(refusal), node)


def asked(node, method):
    return sum(name == method for name, _ in node.requests)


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

        async def goes_to(node):
            deadline = time.monotonic() + 10
            while True:
                before = asked(node, "Verify") + len(node.batches)
                await (verifier if streams else client).verify("alice", "alice")
                if asked(node, "Verify") + len(node.batches) > before:
                    return
                assert time.monotonic() < deadline, "sign-ins go to another node"
                await asyncio.sleep(0.02)

        await goes_to(far)
        await goes_to(near)
        place(near, "east", serving=False)
        await goes_to(far)
        place(near, "east")
        await goes_to(near)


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
