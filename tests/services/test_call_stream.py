"""Calls.Stream between the client library and a real server: its calls behave as single calls do."""

import asyncio
import subprocess
import sys
import time
from collections import Counter
from contextlib import AsyncExitStack
from dataclasses import replace

import grpc
import pytest
from google.rpc import code_pb2

from cluster.services import limits
from cluster.services import server as servers
from cluster.services.core.gate import current_caller
from cluster.services.core.streams import StreamLimits, Streams
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.state.core.records import Role
from tests.services.stream_node import until
from tests.support.client.fake_cluster import write_profile
from tests.support.client.streaming import decided
from tests.support.services.certificates import client_uri
from tests.support.services.running_server import Services, field_of, run_server
from watchword import batching, call_stream, errors, verify_stream
from watchword.failover import FailoverPolicy
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2_grpc import AdministrationServicer
from watchword.v1.authentication_pb2 import VerifyRequest, VerifyResponse, VerifyResults
from watchword.v1.authentication_pb2_grpc import AuthenticationServicer
from watchword.v1.calls_pb2 import CallBatch, StreamedCall
from watchword.v1.calls_pb2_grpc import CallsStub
from watchword.v1.cluster_pb2_grpc import ClusterServicer

VERIFY, STREAM = "/watchword.v1.Authentication/Verify", "/watchword.v1.Calls/Stream"
SLOW = VerifyRequest(user_id="slow").SerializeToString()


class Node(AuthenticationServicer):
    """Answers with the user's name and the caller's identity. The user "slow" waits for `go_on`."""

    def __init__(self):
        self.roles = {client_uri(role): frozenset({role}) for role in Role} | {client_uri("new"): {Role.FRONTEND}}
        self.streams = Streams(StreamLimits(roles_interval_s=0.01))
        self.go_on = asyncio.Event()
        self.ended = Counter()
        self.singles = 0
        self.seen = []
        self.error = None

    async def Verify(self, request, context):  # noqa: N802 - named as in the contract
        self.singles += hasattr(context, "peer")
        self.seen.append((request.request_id, context.time_remaining(), dict(context.invocation_metadata())))
        if self.error:
            raise self.error
        if request.user_id == "slow":
            await self.go_on.wait()
        return VerifyResponse(group=request.user_id, token_id=current_caller().identity)

    async def VerifyStream(self, batches, context):  # noqa: N802 - named as in the contract
        async for batch in batches:
            quick = [each for each in batch.requests if each.user_id != "slow"]
            await context.write(VerifyResults(results=map(decided, quick)))

    def services(self, gate, _log):
        gate._on_call = lambda method, status, _seconds: self.ended.update([(method, status)])
        return Services(self, AdministrationServicer(), ClusterServicer())


@pytest.fixture
async def start(authority, monkeypatch):
    async def started():
        node = Node()
        monkeypatch.setattr(servers, "Streams", lambda: node.streams)
        running = run_server(
            authority, lambda uri: node.roles.get(uri, frozenset()), node.services, lambda uri: uri not in node.roles
        )
        node.server = await stack.enter_async_context(running)
        return node

    async with AsyncExitStack() as stack:
        yield started


@pytest.fixture
async def node(start):
    return await start()


@pytest.fixture
def client_of(authority, tmp_path):
    def client(*nodes, name="frontend", attempt_s=20.0):
        addresses = [each.server.address for each in nodes]
        profile = load_profile(write_profile(tmp_path, authority, addresses, authority.leaf(client_uri(name))))
        # A hedged attempt would open a second stream, and hide what happens on the first.
        policy = FailoverPolicy(attempt_s_max=attempt_s, hedge_s=60.0)
        return InternalClient(profile, timeout_s=30, policy=policy, random=lambda: 0.0)

    return client


async def slow_call(client, node):
    before, task = len(node.seen), asyncio.create_task(client.verify("slow", "1"))
    await until(lambda: len(node.seen) > before)
    return task


async def test_a_burst_shares_one_stream_and_a_slow_call_delays_no_other(node, client_of):
    async with client_of(node) as client:
        slow, names = await slow_call(client, node), [f"user-{number}" for number in range(300)]
        passcodes = ["1"] * 296 + ["1" * 40_000] * 4  # more calls and more bytes than one message holds
        answers = await asyncio.gather(
            *(client.verify(*each, request_id="same") for each in zip(names, passcodes, strict=True))
        )
        assert [each.group for each in answers] == names
        assert not slow.done(), "the others waited for the slow call"
        node.go_on.set()
        await slow
        assert (node.singles, node.streams.open, node.ended) == (0, 1, {(VERIFY, "OK"): 301})


@pytest.mark.parametrize(
    ("name", "error"),
    [
        ("auditor", None),
        ("revoked", None),
        ("frontend", invalid("user_id", "is too long")),
        ("frontend", CallError(ErrorKind.SESSIONS_MAX)),
        ("frontend", RuntimeError("a secret")),
    ],
)
async def test_an_error_is_raised_logged_and_counted_as_for_a_single_call(node, client_of, monkeypatch, name, error):
    node.error, found = error, []
    for carried in (call_stream.CARRIED, ()):
        monkeypatch.setattr(call_stream, "CARRIED", carried)
        async with client_of(node, name=name) as client:
            with pytest.raises(errors.WatchwordError) as raised:
                await client.verify("alice", "1", request_id="r")
        logged = [each for each in node.server.log if each["method"] == VERIFY]
        found.append((raised.type, vars(raised.value), logged))
        node.server.log.clear()
    assert found[0] == found[1]
    await until(lambda: [count for (method, _), count in node.ended.items() if method == VERIFY] == [2])


async def test_a_stream_is_cut_off_when_its_certificate_is_revoked(node, client_of):
    async with client_of(node) as client:
        slow = await slow_call(client, node)
        del node.roles[client_uri("frontend")]
        assert (await asyncio.wait({slow}, timeout=10))[0], "the stream stayed open"
        assert slow.exception().reason == "CERTIFICATE_REVOKED"
        await until(lambda: node.streams.open == 0 and node.ended[VERIFY, "CANCELLED"] == 1)


async def test_each_call_has_its_own_deadline_metadata_and_cancellation(node, client_of):
    async with client_of(node) as client:
        first, second = await slow_call(client.with_session(b"\xff"), node), await slow_call(client, node)
        assert [metadata for _, _, metadata in node.seen] == [{"watchword-session-bin": b"\xff"}, {}]
        assert all(limits.DEADLINE_S_DEFAULT < left_s <= 20 for _, left_s, _ in node.seen)
        first.cancel()
        await until(lambda: node.ended[VERIFY, "CANCELLED"] == 1)
        node.go_on.set()
        await second
        assert len(node.seen) == 2


async def test_a_call_beyond_the_limit_of_its_service_goes_to_the_next_node(node, start, client_of, monkeypatch):
    monkeypatch.setitem(limits.CALLS_IN_FLIGHT_MAX, "watchword.v1.Authentication", 1)
    async with client_of(node, other := await start()) as client:
        slow = await slow_call(client, node)
        await client.verify("alice", "1")
    assert (node.ended[VERIFY, "RESOURCE_EXHAUSTED"], len(other.seen)) == (1, 1)
    await until(slow.cancelled)  # by closing the client


async def test_a_silent_node_loses_its_stream_and_the_next_one_gets_the_call(node, start, client_of):
    other = await start()
    async with client_of(node, other) as client:
        await client.verify("alice", "1")
        client._policy = FailoverPolicy(attempt_s_max=0.3)
        [served], [stream] = node.streams._streams, client._stubs_of(node.server.address).channel._streams
        served._queue_answer = lambda _result: None
        other.go_on.set()  # the first node stays silent on a new stream, too, if the other is slow to connect
        await client.verify("slow", "1", request_id="r")
        assert (await asyncio.wait({stream.reader}, timeout=10))[0], "calls would pile up"
        await until(lambda: served not in node.streams._streams)
    assert other.seen[0][0] == "r"


async def test_a_node_that_stops_answers_its_calls_and_ends_the_stream(node, client_of):
    async with client_of(node) as client:
        slow = await slow_call(client, node)
        node.streams.drain()
        node.go_on.set()
        await slow
        await until(lambda: node.streams.open == 0)


async def test_an_answer_from_before_a_restore_is_not_used(node, client_of):
    async with client_of(node) as client:
        await client.verify("alice", "1")
        client._incarnations.observe([("watchword-incarnation", f"3-{'3' * 32}")])
        asking = asyncio.create_task(client.verify("alice", "1"))
        await until(lambda: asking.done() or len(node.seen) > 2)
        assert asking.cancel(), "the answer was used"


async def test_a_request_that_fills_a_message_is_a_single_call(node, client_of):
    async with client_of(node) as client:
        await client.verify("alice", "1" * (limits.MESSAGE_RECEIVED_BYTES_MAX - 50))
    assert node.singles == 1


async def test_a_node_that_refuses_the_stream_gets_single_calls_for_a_while(node, client_of):
    node.streams.limits = StreamLimits(streams_per_identity=0)
    async with client_of(node) as client:
        for _ in range(3):
            await client.verify("alice", "1")
        node.streams.limits = StreamLimits()
        client._stubs_of(node.server.address).channel._streams[-1].refused_until -= call_stream.REFUSED_S
        await client.verify("alice", "1")
        assert (node.singles, node.ended[STREAM, "RESOURCE_EXHAUSTED"]) == (3, 1)


async def test_an_old_stream_ends_after_its_last_call(node, client_of, monkeypatch):
    monkeypatch.setattr(call_stream, "STREAM_S", 0.0)
    async with client_of(node) as client:
        slow = await slow_call(client, node)
        await client.verify("alice", "1")
        node.go_on.set()
        await slow
        await until(lambda: node.ended == {(VERIFY, "OK"): 2, (STREAM, "OK"): 2})


async def test_a_new_certificate_begins_a_new_stream(node, client_of, authority):
    leaf = authority.leaf(client_uri("new"))
    async with client_of(node) as client:
        await client.verify("alice", "1")
        client.use_credentials(
            replace(client._connections.credentials, certificate=leaf.certificate_pem, key=leaf.key_pem)
        )
        assert (await client.verify("alice", "1")).token_id == client_uri("new")


async def results_of(node, calls):
    stream = CallsStub(node.server.channel("frontend")).Stream(iter([CallBatch(calls=calls)]), timeout=20)
    return {each.number: each.error.code async for message in stream for each in message.results}


async def test_an_invalid_call_fails_alone(node):
    cases = [
        ({"method": "/watchword.v1.Cluster/GetStatus"}, code_pb2.UNIMPLEMENTED),
        ({"method": f"{VERIFY}Stream"}, code_pb2.UNIMPLEMENTED),
        ({"request": b"\xff"}, code_pb2.INVALID_ARGUMENT),
        ({"metadata": {"a": bytes(limits.METADATA_BYTES_MAX)}}, code_pb2.INVALID_ARGUMENT),
        ({"request": SLOW, "timeout_ms": 1}, code_pb2.DEADLINE_EXCEEDED),
        ({}, code_pb2.OK),
    ]
    calls = [StreamedCall(number=number, **{"method": VERIFY, **given}) for number, (given, _) in enumerate(cases)]
    assert await results_of(node, calls) == dict(enumerate(code for _, code in cases)), "a call has another result"


@pytest.mark.parametrize(("numbers", "field"), [(range(129), "calls"), ((1, 1), "number")])
async def test_an_invalid_message_ends_the_stream(node, numbers, field):
    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await results_of(node, [StreamedCall(number=number, method=VERIFY) for number in numbers])
    assert field_of(raised.value) == field


SEVERAL_LOOPS = """
import asyncio, sys
from pathlib import Path
from watchword.internal_client import Client
from watchword.profile import load_profile

async def sign_in():
    async with Client(load_profile(Path(sys.argv[1])), timeout_s=30) as client:
        await client.verify("anna", "123456")

for _ in range(20):
    asyncio.run(sign_in())
"""


async def test_a_program_can_run_each_sign_in_on_a_new_event_loop(node, authority, tmp_path):
    profile = write_profile(tmp_path, authority, [node.server.address], authority.leaf(client_uri("frontend")))
    command = [sys.executable, "-c", SEVERAL_LOOPS, profile]
    done = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True, check=True)
    assert (len(node.seen), node.singles) == (20, 0)
    assert "Traceback" not in done.stderr


@pytest.mark.parametrize("coalescing", [False, True])
async def test_closing_waits_until_grpc_has_confirmed_the_last_write(node, client_of, monkeypatch, coalescing):
    """Under load, that confirmation can arrive after the stream's status, and must not find the event loop closed."""
    real, confirmed = grpc.aio._call.StreamStreamCall.done_writing, []

    async def confirmed_late(call):
        await real(call)
        await call.code()
        await asyncio.sleep(0.1)
        confirmed.append(call)

    monkeypatch.setattr(grpc.aio._call.StreamStreamCall, "done_writing", confirmed_late)
    for module in (call_stream, verify_stream):
        monkeypatch.setattr(module, "END_S_MAX", 30)
    async with client_of(node) as client, client.stream() as verifier:
        await (verifier if coalescing else client).verify("anna", "1")
    assert confirmed


async def test_calls_that_wait_for_users_do_not_make_a_client_collect(node, client_of, monkeypatch):
    monkeypatch.setattr(batching, "INTERVAL_S", 3600)
    monkeypatch.setattr(call_stream, "LONG_POLLS", {VERIFY})
    async with client_of(node) as client:
        waiting = [await slow_call(client, node) for _ in range(10)]
        node.go_on.set()
        await asyncio.gather(*waiting)


@pytest.mark.parametrize("streamed", [False, True])
async def test_a_busy_client_collects_calls_for_a_limited_time(node, client_of, streamed):
    async with client_of(node) as client, client.stream() as verifier:
        verify = (verifier if streamed else client).verify
        slow = asyncio.create_task(verify("slow", "1"))  # so the others are not taken for one caller's
        for _ in range(8):
            await asyncio.gather(*(verify("crowd", "1") for _ in range(6)))
        began = time.monotonic()
        await asyncio.gather(*(verify("crowd", "1") for _ in range(6)))
        await verify("alone", "1")
        assert time.monotonic() - began >= batching.INTERVAL_S
        slow.cancel()
