"""Authentication.VerifyStream: the limits, and the end of a stream."""

import asyncio
from collections.abc import AsyncIterator, Awaitable

import grpc
import pytest

from cluster.services import limits
from cluster.services.core.streams import StreamLimits
from tests.services.stream_client import Stream, requests
from tests.services.stream_node import IN_FLIGHT, STREAM_LIMITS, NodeWithStreams, settled, until
from tests.support.services.certificates import Authority
from tests.support.services.direct_node import first_state
from tests.support.services.running_server import RunningServer, details_of, reason_of, run_server
from watchword.v1.authentication_pb2 import VerifyBatch


@pytest.fixture
async def node() -> NodeWithStreams:
    return NodeWithStreams()


@pytest.fixture
async def server(authority: Authority, node: NodeWithStreams) -> AsyncIterator[RunningServer]:
    async with run_server(authority, node.roles_of, node.services) as opened:
        yield opened


# Limits


async def send_without_end(stream: Stream) -> None:
    number = 0
    while True:
        await stream.call.write(VerifyBatch(requests=requests(*(f"{number}-{each}" for each in range(100)))))
        number += 1


async def test_requests_are_read_as_fast_as_they_are_answered(server: RunningServer, node: NodeWithStreams) -> None:
    """The sender never pauses. The node stops reading at its limit, and HTTP/2 stops the sender."""
    node.hold = True
    stream = Stream(server)
    sending = asyncio.create_task(send_without_end(stream))
    assert await settled(node) == IN_FLIGHT
    assert len(node.held) == IN_FLIGHT
    assert not sending.done()
    node.answer_held()
    answered = 0
    while answered < 20_000:
        answered += len(await stream.message())
        assert node.streams.in_flight <= IN_FLIGHT
    sending.cancel()
    stream.cancel()
    await until(lambda: node.streams.open == 0)


async def test_streams_share_the_limit_of_the_node(server: RunningServer, node: NodeWithStreams) -> None:
    node.hold = True
    streams = [Stream(server), Stream(server), Stream(server, "everything")]
    totals = (IN_FLIGHT, STREAM_LIMITS.in_flight_identity, STREAM_LIMITS.in_flight_node)
    for stream, total in zip(streams, totals, strict=True):
        await stream.send(requests(*(f"{number}" for number in range(IN_FLIGHT))))
        await until(lambda total=total: len(node.held) >= total)
        assert len(node.held) == total, "more requests have begun than the limit allows"
    node.answer_held()
    for stream in streams:
        assert len(await stream.results(IN_FLIGHT)) == IN_FLIGHT
        stream.cancel()


async def test_a_client_that_reads_no_answers_is_cut_off(server: RunningServer, node: NodeWithStreams) -> None:
    # The client buffers 64 KiB of answers, without gRPC's adaptation to the bandwidth.
    stream = Stream(server, "frontend", ("grpc.http2.lookahead_bytes", 65_535), ("grpc.http2.bdp_probe", 0))
    sent = 0

    def taken_or_given_up() -> bool:
        return len(node.timeouts) == sent or (sent > IN_FLIGHT and not node.streams._streams)

    while len(node.timeouts) == sent:
        await stream.send(requests(*(f"{sent + number:064}" for number in range(IN_FLIGHT))))
        sent += IN_FLIGHT
        await until(taken_or_given_up)
        assert node.streams.in_flight <= IN_FLIGHT
    assert 500 < sent < 16_000, "then the node stopped reading"
    assert node.streams.open == 1, "it counts until the client reads the status"
    assert node.streams._places._value == STREAM_LIMITS.in_flight_node, "but it takes no places from other streams"
    error = await stream.error()
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "ANSWERS_NOT_READ")
    await until(lambda: node.streams.open == 0)


async def test_streams_beyond_the_limit_are_refused(server: RunningServer, node: NodeWithStreams) -> None:
    streams = [Stream(server) for _ in range(4)]
    for stream in streams:
        await stream.send(requests("1"))
        await stream.results(1)
    error = await Stream(server).error()
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "TOO_MANY_CALLS")
    other = Stream(server, "everything")
    await other.send(requests("1"))
    await other.results(1)
    streams[0].cancel()
    await until(lambda: node.streams.open == 4)
    again = Stream(server)
    await again.send(requests("2"))
    await again.results(1)
    for stream in (*streams, again, other):
        stream.cancel()


async def test_a_cancelled_stream_frees_its_places(server: RunningServer, node: NodeWithStreams) -> None:
    node.hold = True
    stream = Stream(server)
    await stream.send(requests(*(f"{number}" for number in range(IN_FLIGHT))))
    await until(lambda: len(node.held) == IN_FLIGHT)
    stream.cancel()
    await until(lambda: node.streams.open == 0)
    node.answer_held()
    assert node.streams.in_flight == 0
    assert node.streams._places._value == STREAM_LIMITS.in_flight_node
    assert server.log == []


# The end of a stream


def revoke(node: NodeWithStreams) -> None:
    node.state = first_state(roles={})


async def test_an_idle_stream_ends_when_the_client_loses_its_role(server: RunningServer, node: NodeWithStreams) -> None:
    stream = Stream(server)
    await stream.send(requests("1"))
    await stream.results(1)
    revoke(node)
    error = await stream.error()
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.PERMISSION_DENIED, "NOT_ALLOWED")
    assert [event["event"] for event in server.log] == ["call_refused"]


async def test_roles_are_checked_twice_a_second() -> None:
    assert limits.STREAM_ROLES_INTERVAL_S <= 0.5


async def test_a_stream_that_waits_for_answers_ends_when_the_client_loses_its_role(
    server: RunningServer, node: NodeWithStreams
) -> None:
    node.hold = True
    waiting = Stream(server)
    await waiting.send(requests("1"))
    await until(lambda: len(node.held) == 1)
    revoke(node)
    error = await waiting.error()
    assert error.code() is grpc.StatusCode.PERMISSION_DENIED


async def test_no_request_begins_after_the_client_has_lost_its_role(authority: Authority) -> None:
    """The role is checked at each message too, not only at intervals."""
    node = NodeWithStreams(StreamLimits(roles_interval_s=3_600))
    async with run_server(authority, node.roles_of, node.services) as server:
        stream = Stream(server)
        await stream.send(requests("1"))
        await stream.results(1)
        revoke(node)
        await stream.send(requests("2"))
        assert (await stream.error()).code() is grpc.StatusCode.PERMISSION_DENIED
        assert len(node.timeouts) == 1


@pytest.mark.parametrize("name", ["operator", "helpdesk", "auditor", "connector", "nobody"])
async def test_streams_are_for_front_ends(server: RunningServer, name: str) -> None:
    assert (await Stream(server, name).error()).code() is grpc.StatusCode.PERMISSION_DENIED


async def test_a_stopping_node_answers_the_requests_it_has_read(server: RunningServer, node: NodeWithStreams) -> None:
    idle, busy = Stream(server), Stream(server)
    await idle.send(requests("0"))
    await idle.results(1)
    node.hold = True
    await busy.send(requests("1", "2"))
    await until(lambda: len(node.held) == 2)
    node.streams.drain()
    await busy.send(requests("3"))
    told: list[Awaitable[grpc.aio.AioRpcError]] = [idle.error()]
    node.answer_held()
    assert set(await busy.results(2)) == {"1", "2"}
    told.append(busy.error())
    told.append(Stream(server).error())
    for each in told:
        error = await each
        assert (error.code(), reason_of(error)) == (grpc.StatusCode.UNAVAILABLE, "STOPPING")
        assert details_of(error)["RetryInfo"].retry_delay.ToMilliseconds() > 0
    assert len(node.timeouts) == 3


async def test_an_internal_error_reveals_no_passcode(server: RunningServer, node: NodeWithStreams) -> None:
    def fail() -> None:
        raise RuntimeError("the passcode was hunter2")

    node.before = fail
    stream = Stream(server)
    await stream.send(requests("1", passcode="hunter2"))
    error = await stream.error()
    assert error.code() is grpc.StatusCode.INTERNAL
    assert "hunter2" not in f"{error} {server.log}"


async def test_a_request_id_that_is_too_long_ends_the_stream(server: RunningServer) -> None:
    stream = Stream(server)
    await stream.send(requests("x" * 1_025))
    assert (await stream.error()).code() is grpc.StatusCode.INVALID_ARGUMENT
