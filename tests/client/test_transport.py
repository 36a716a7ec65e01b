"""What gRPC's C core does for the client without being asked, and what our own transport must do in its place."""

import asyncio
import gc
import logging
import socket
import threading
import time
from contextlib import aclosing
from functools import partial

import grpc
import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.balancer import balancing
from tests.support.client.fake_cluster import HANG, FakeNode
from tests.support.client.transports import only_h2
from watchword import backup_calls, errors
from watchword.client import Client
from watchword.failover import FailoverPolicy
from watchword.transport import grpc_core, wire
from watchword.v1 import administration_pb2 as administration
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, VerifyResponse
from watchword.v1.backup_pb2 import CreateBackupResponse
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.events_pb2 import ReadEventsRequest, ReadEventsResponse

ACCEPT = VerifyResponse(decision=DECISION_ACCEPT)
LARGE_PART = CreateBackupResponse(data=bytes(2 * 1024 * 1024 - 9))
FOLLOWING = ReadEventsRequest(follow=True)
PATIENT = FailoverPolicy(attempt_s_max=30, hedge_s=30)


@pytest.fixture
def node(fake_cluster):
    (started,) = fake_cluster.start(1)
    started.answers = {"Verify": [ACCEPT], "GetStatus": [GetStatusResponse()], "Read": [ReadEventsResponse(), HANG]}
    return started


async def until(holds):
    async with asyncio.timeout(30):
        while not holds():  # noqa: ASYNC110 - it depends on other threads
            await asyncio.sleep(0.01)


def start_node_with(fake_cluster, monkeypatch, **options):
    arguments = [(f"grpc.{name.replace('__', '.')}", value) for name, value in options.items()]
    monkeypatch.setattr(grpc, "server", partial(grpc.server, options=arguments))
    return fake_cluster.start(1)[0]


async def test_calls_in_progress_outlast_a_goaway(fake_cluster, node):
    may_answer = threading.Event()
    node.answers |= {"Verify": [lambda _: may_answer.wait(30) and ACCEPT], "Create": [LARGE_PART] * 8}
    async with Client(fake_cluster.profile(), policy=PATIENT, timeout_s=30) as client:
        backup = client.create_backup()
        assert await anext(backup) == LARGE_PART
        verifying = asyncio.create_task(client.verify("alice", "1"))
        await until(lambda: node.asked("Verify"))
        node._server.stop(60)
        while await client.has_quorum() or not isinstance(*(await client.get_statuses()).values(), errors.Unavailable):
            pass  # until the client has seen GOAWAY
        may_answer.set()
        assert (await verifying).accepted
        assert [part == LARGE_PART async for part in backup] == [True] * 7
    assert len(node.asked("Verify")) == 1


async def test_a_connection_that_has_grown_old_is_replaced_without_a_lost_call(fake_cluster, monkeypatch):
    node = start_node_with(fake_cluster, monkeypatch, max_connection_age_ms=100)
    node.answers["Verify"] = [ACCEPT]
    async with balancing([node]) as balancer:
        async with Client(fake_cluster.profile().at(balancer.endpoint), timeout_s=30) as client:
            while balancer.opened < 4:
                answers = await asyncio.gather(*(client.verify("alice", "1") for _ in range(4)))
                assert all(answer.accepted for answer in answers)
        await until(lambda: not balancer.open)


async def test_a_stream_that_nobody_reads_holds_up_nothing_and_is_not_buffered(fake_cluster, node):
    sent = []

    class Endless(list):
        def __iter__(self):
            while True:
                sent.append(LARGE_PART)
                yield LARGE_PART

    node.answers["Create"] = Endless([LARGE_PART])
    async with Client(fake_cluster.profile(), timeout_s=30) as client, aclosing(client.create_backup()) as backup:
        await anext(backup)
        await until(lambda: len(sent) > 2)
        for _ in range(20):
            async with aclosing(client.read_events(FOLLOWING)) as events:
                await anext(events)
            assert (await client.verify("alice", "1")).accepted
        assert len(sent) <= 7


async def test_calls_wait_for_the_nodes_limit_of_streams(fake_cluster, monkeypatch):
    node = start_node_with(fake_cluster, monkeypatch, max_concurrent_streams=2)
    node.answers["GetUser"] = [administration.GetUserResponse()]
    async with Client(fake_cluster.profile(), policy=PATIENT, timeout_s=30) as client:
        await asyncio.gather(*(client.get_user(f"{number:60000}") for number in range(100)))
    assert {int(request.user_id) for request in node.asked("GetUser")} == set(range(100))


async def test_a_canceled_call_ends_at_the_node(fake_cluster, node):
    node.answers["GetUser"] = [HANG]
    async with Client(fake_cluster.profile(), policy=PATIENT, timeout_s=30) as client:
        for number in range(1, 21):  # the node has 8 threads, and each call that goes on there keeps one
            asking = asyncio.create_task(client.get_user("alice"))
            await until(lambda number=number: len(node.asked("GetUser")) == number)
            asking.cancel()
            await asyncio.wait({asking})


async def test_closing_the_client_ends_a_stream_and_its_connections(fake_cluster, node):
    async with balancing([node]) as balancer:
        async with Client(fake_cluster.profile().at(balancer.endpoint), timeout_s=30) as client:
            await client.get_status()
            events = client.read_events(FOLLOWING)
            await anext(events)
            waiting = asyncio.ensure_future(anext(events))
            await asyncio.sleep(0)
        await asyncio.wait({waiting}, timeout=30)
        assert waiting.cancelled()
        await until(lambda: not balancer.open)
    await until(lambda: "watchword-streams" not in {thread.name for thread in threading.enumerate()})


@only_h2
async def test_a_dropped_client_closes_its_connections(fake_cluster, node):
    def all_are_closed():
        gc.collect()
        return not balancer.open

    node.answers["Read"] = [ReadEventsResponse()]
    async with balancing([node]) as balancer:
        client = Client(fake_cluster.profile().at(balancer.endpoint), timeout_s=30)
        await client.get_status()
        assert len([response async for response in client.read_events(FOLLOWING)]) == 1
        assert balancer.open == 2
        del client
        await until(all_are_closed)


async def test_streams_survive_a_blocked_event_loop_at_an_impatient_node(fake_cluster, monkeypatch):
    """The node gives up on a silent client after 1.2 s. tests/end_to_end/test_blocked_loop.py takes a minute."""
    node = start_node_with(
        fake_cluster, monkeypatch, keepalive_time_ms=200, keepalive_timeout_ms=1000, http2__ping_timeout_ms=1000
    )
    may_continue = threading.Event()

    class Pausing(list):
        def __iter__(self):
            yield LARGE_PART
            may_continue.wait(30)
            yield from [LARGE_PART] * 5

    node.answers["Create"] = Pausing([LARGE_PART])
    async with Client(fake_cluster.profile(), timeout_s=30) as client:
        monkeypatch.setattr(backup_calls, "SILENCE_S_MAX", 2.0)
        backup = client.create_backup()
        await anext(backup)
        waiting = asyncio.ensure_future(anext(backup))
        await asyncio.sleep(0)
        may_continue.set()
        time.sleep(3)  # noqa: ASYNC251 - the test blocks the loop on purpose
        await waiting
        assert len([part async for part in backup]) == 4


@only_h2
async def test_a_broken_connection_writes_nothing_to_the_log(fake_cluster, node, caplog):
    """The socket fails at a write, as after a node was killed, while many calls begin."""
    async with Client(fake_cluster.profile(), timeout_s=30) as client:
        await client.get_status()
        (stubs,) = client._connections._current.values()
        stubs.channel._channel._dialer._connection._transport.get_extra_info("socket").shutdown(socket.SHUT_WR)
        await asyncio.gather(*(client.get_status() for _ in range(20)))
    assert [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING] == []


async def test_a_message_over_the_limit_ends_the_call(fake_cluster, node):
    node.answers["Create"] = [LARGE_PART, CreateBackupResponse(data=bytes(wire.MESSAGE_BYTES_MAX))]
    async with Client(fake_cluster.profile(), timeout_s=30) as client, aclosing(client.create_backup()) as backup:
        await anext(backup)
        with pytest.raises(errors.Overloaded, match=str(wire.MESSAGE_BYTES_MAX)):
            await anext(backup)


async def test_an_error_has_grpcs_error_as_its_cause(fake_cluster, node):
    node.answers["GetUser"] = [CallError(ErrorKind.NO_SUCH_USER)]
    async with Client(fake_cluster.profile()) as client:
        with pytest.raises(errors.NotFound) as raised:
            await client.get_user("alice")
    cause = raised.value.__cause__
    assert isinstance(cause, grpc.aio.AioRpcError)
    assert cause.code() is grpc.StatusCode.NOT_FOUND
    assert cause.details().startswith(raised.value.message)
    assert [key for key, _ in cause.trailing_metadata()] == ["grpc-status-details-bin"]


async def test_a_refused_connection_has_sent_nothing(fake_cluster, node, transport, monkeypatch):
    if transport == "h2":
        monkeypatch.setattr(grpc_core, "_WORDINGS", None)  # its errors must not depend on wording
    node.stop()
    async with Client(fake_cluster.profile()) as client:
        (error,) = (await client.get_statuses()).values()
    assert (type(error), error.refused, error.not_sent) == (errors.NoConnection, True, True)
    assert "Connection refused" in error.message


@only_h2
async def test_a_peer_cannot_claim_that_a_call_was_not_sent(fake_cluster, node):
    def abort(_request, context):
        context.abort(grpc.StatusCode.UNAVAILABLE, "failed to connect to all addresses: Connection refused")

    node.service = lambda _details: grpc.unary_unary_rpc_method_handler(abort)
    async with Client(fake_cluster.profile()) as client:
        (error,) = (await client.get_statuses()).values()
    assert (type(error), error.refused, error.not_sent) == (errors.NoConnection, False, False)


@only_h2
async def test_a_debug_log_has_no_api_key_and_keeps_other_connections(fake_cluster, node, caplog):
    import hpack

    caplog.set_level(logging.DEBUG)
    node.answers["GetUser"] = [administration.GetUserResponse()]
    method = administration.DESCRIPTOR.services_by_name["Administration"].methods_by_name["GetUser"]
    async with Client(fake_cluster.profile()) as client:
        await client.call_with_key(method, administration.GetUserRequest(), "wwk_example", "192.0.2.1")
    assert [record.name for record in caplog.records if record.name.startswith(("hpack", "h2"))] == []
    assert "wwk_example" not in caplog.text
    hpack.Encoder().encode([("another", "program")])
    assert "program" in caplog.text


@pytest.mark.parametrize(
    ("host", "certified", "written"), [("[::1]", "::1", "[::1]"), ("127.0.0.1", "localhost", "LOCALHOST")]
)
async def test_spellings_of_an_endpoint(fake_cluster, host, certified, written):
    node = FakeNode(fake_cluster.authority, host, 0, certified)
    fake_cluster.nodes.append(node)
    node.answers["Verify"] = [ACCEPT]
    port = node.endpoint.rpartition(":")[2]
    async with Client(fake_cluster.profile().at(f"{written}:{port}")) as client:
        assert (await client.verify("alice", "1")).accepted


@pytest.mark.parametrize(
    ("host", "certified", "written"),
    [
        ("127.0.0.1", "localhost", "dns:///localhost"),
        ("127.0.0.1", "localhost", "dns:localhost"),
        ("127.0.0.1", "127.0.0.1", "ipv4:127.0.0.1"),
        ("[::1]", "::1", "ipv6:[::1]"),
    ],
)
async def test_a_program_may_write_an_endpoint_as_a_target_of_grpc(fake_cluster, host, certified, written):
    node = FakeNode(fake_cluster.authority, host, 0, certified)
    fake_cluster.nodes.append(node)
    node.answers["Verify"] = [ACCEPT]
    port = node.endpoint.rpartition(":")[2]
    async with Client(fake_cluster.profile()) as client:
        client.use_endpoints([f"{written}:{port}"])
        assert (await client.verify("alice", "1")).accepted
