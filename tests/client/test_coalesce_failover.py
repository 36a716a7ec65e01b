"""If the node of a stream fails, the next node gets the unanswered requests, with the same request ids."""

import asyncio
import threading
from collections.abc import Iterator

import grpc
import pytest
from google.protobuf.message import Message

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import FakeCluster
from tests.support.client.streaming import Batches, client_of, decided, each, end, failing, ids, some
from watchword.errors import Unavailable
from watchword.failover import FailoverPolicy
from watchword.v1.authentication_pb2 import VerifyResults

QUICK = FailoverPolicy(attempt_s_max=0.3)
NO_QUORUM = CallError(ErrorKind.NO_QUORUM)
STOPPING = CallError(ErrorKind.STOPPING)


@pytest.mark.parametrize("error", [NO_QUORUM, STOPPING, CallError(ErrorKind.QUEUE_FULL, "requests")])
async def test_the_next_node_gets_refused_requests_with_the_same_ids(
    fake_cluster: FakeCluster, error: CallError
) -> None:
    first, second = fake_cluster.start(2)
    each(failing(error), first)
    each(decided, second)
    async with client_of(fake_cluster) as client, client.stream() as verifier:
        assert all(each.accepted for each in await asyncio.gather(*some(verifier, 10)))  # type: ignore[attr-defined]
        again = ids(first.batches)[10:] + ids(second.batches)
    assert sorted(again) == sorted(ids(first.batches)[:10]), "each request was repeated once with its own id"


async def test_a_broken_connection_loses_no_request(fake_cluster: FakeCluster) -> None:
    """The first node answers seven of twenty requests, then its connection breaks."""
    first, second, third = fake_cluster.start(3)

    def stream(batches: Batches, context: grpc.ServicerContext) -> Iterator[Message]:
        batch = next(batches)
        yield VerifyResults(results=[decided(request) for request in batch.requests[:7]])
        context.abort(grpc.StatusCode.UNAVAILABLE, "Socket closed")

    first.streaming = stream
    each(decided, second)
    each(decided, third)
    async with client_of(fake_cluster) as client, client.stream() as verifier:
        found = await asyncio.gather(*some(verifier, 20))
        assert all(each.accepted for each in found)  # type: ignore[attr-defined]
        assert sorted(ids(second.batches)) == sorted(f"r-{n}" for n in range(7, 20))
        await verifier.verify("a", "a", request_id="later")
    assert "later" in ids(second.batches), "the next request goes to the node that answered last"
    assert third.streams == 0


async def test_requests_move_to_another_node_when_one_stops(fake_cluster: FakeCluster) -> None:
    first, second = fake_cluster.start(2)
    stopping = threading.Event()

    def stream(batches: Batches, context: grpc.ServicerContext) -> Iterator[Message]:
        yield VerifyResults(results=[decided(request) for request in next(batches).requests])
        stopping.wait(20)
        end(context, STOPPING)

    first.streaming = stream
    each(decided, second)
    async with client_of(fake_cluster) as client, client.stream() as verifier:
        assert (await verifier.verify("a", "a")).accepted
        late = some(verifier, 5)
        stopping.set()
        assert all(each.accepted for each in await asyncio.gather(*late))  # type: ignore[attr-defined]
    assert sorted(ids(second.batches)) == [f"r-{n}" for n in range(5)]


async def test_requests_move_to_another_node_when_one_hangs(fake_cluster: FakeCluster) -> None:
    first, second = fake_cluster.start(2)

    def hang(batches: Batches, context: grpc.ServicerContext) -> Iterator[Message]:
        first.wait_until_released()
        yield VerifyResults()

    first.streaming = hang
    each(decided, second)
    async with client_of(fake_cluster, policy=QUICK) as client, client.stream() as verifier:
        assert all(each.accepted for each in await asyncio.gather(*some(verifier, 5)))  # type: ignore[attr-defined]


async def test_requests_move_to_another_node_when_a_stream_ends_without_answers(fake_cluster: FakeCluster) -> None:
    first, second = fake_cluster.start(2)

    def nothing(batches: Batches, context: grpc.ServicerContext) -> Iterator[Message]:
        next(batches)
        yield from ()

    first.streaming = nothing
    each(decided, second)
    async with client_of(fake_cluster) as client, client.stream() as verifier:
        assert (await verifier.verify("a", "a")).accepted


async def test_a_node_without_this_call_is_skipped(fake_cluster: FakeCluster) -> None:
    _without, second = fake_cluster.start(2)
    each(decided, second)
    async with client_of(fake_cluster) as client, client.stream() as verifier:
        assert (await verifier.verify("a", "a")).accepted


async def test_a_node_is_tried_again_after_its_stream_broke(fake_cluster: FakeCluster) -> None:
    """There is one endpoint, as with a load balancer, and its stream breaks three times."""
    [node] = fake_cluster.start(1)

    def stream(batches: Batches, context: grpc.ServicerContext) -> Iterator[Message]:
        for batch in batches:
            if node.streams <= 3:
                context.abort(grpc.StatusCode.UNAVAILABLE, "Socket closed")
            yield VerifyResults(results=[decided(request) for request in batch.requests])

    node.streaming = stream
    async with client_of(fake_cluster) as client, client.stream() as verifier:
        assert all(each.accepted for each in await asyncio.gather(*some(verifier, 20)))  # type: ignore[attr-defined]
    assert node.streams == 4


async def test_a_request_that_a_silent_node_has_received_counts_as_sent(fake_cluster: FakeCluster) -> None:
    first, second = fake_cluster.start(2)

    def hang(batches: Batches, context: grpc.ServicerContext) -> Iterator[Message]:
        second.wait_until_released()
        yield VerifyResults()

    first.stop()
    second.streaming = hang
    async with client_of(fake_cluster, timeout_s=0.9) as client, client.stream() as verifier:
        with pytest.raises(Unavailable) as raised:
            await verifier.verify("a", "a")
    assert not raised.value.not_sent
