"""The web program's client sends passcodes on a stream, and everything else in single calls."""

import asyncio
import threading
from dataclasses import replace
from datetime import UTC, datetime

from frontends.web_server.streaming import StreamingClient
from tests.client.fake_cluster import FakeCluster
from tests.client.streaming import decided, each, ids, until
from tests.services.certificates import Authority, client_uri
from watchword.access import AccessContext
from watchword.client import Client
from watchword.credentials import load_credentials
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, VerifyRequest, VerifyResponse, VerifyResult

ACCEPTED = VerifyResponse(decision=DECISION_ACCEPT)


async def test_the_stream_carries_the_same_request_as_a_single_call(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    each(decided, node)
    node.answers["Verify"] = [ACCEPTED]
    access = AccessContext("wiki", "192.0.2.7", password_checked=False)
    for kind in (Client, StreamingClient):
        async with kind(fake_cluster.profile()) as client:
            verification = await client.verify(
                "al",
                "al",
                application="Wiki",
                address="192.0.2.1",
                access=access,
                without_password=True,
                request_id="r",
            )
        assert verification.accepted
    [single], [batch] = node.asked("Verify"), node.batches
    assert [*batch.requests] == [single]
    assert single.without_password


async def test_a_passkey_and_a_call_for_another_user_are_single_calls(fake_cluster: FakeCluster) -> None:
    """A node would treat a passkey on a stream as an empty passcode, and count a failure."""
    [node] = fake_cluster.start(1)
    each(decided, node)
    node.answers["Verify"] = [ACCEPTED]
    async with StreamingClient(fake_cluster.profile()) as client:
        assert (await client.verify("alice", passkey="{}")).accepted
        assert (await client.with_session(b"session").verify("alice", "123456")).accepted
    assert [request.passkey for request in node.asked("Verify")] == ["{}", ""]
    assert not node.streams


async def test_a_form_that_arrives_twice_at_once_gets_two_answers(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    released = threading.Event()

    def held(request: VerifyRequest) -> VerifyResult:
        released.wait(20)
        return decided(request)

    each(held, node)
    node.answers["Verify"] = [ACCEPTED]
    async with StreamingClient(fake_cluster.profile()) as client:
        first = asyncio.ensure_future(client.verify("alice", "alice", request_id="form"))
        await until(lambda: bool(node.batches))
        second = await client.verify("alice", "alice", request_id="form")
        released.set()
        assert (await first).accepted
        assert second.accepted
    assert ids(node.batches) == [request.request_id for request in node.asked("Verify")] == ["form"]


async def test_a_new_certificate_begins_a_new_stream(fake_cluster: FakeCluster, authority: Authority) -> None:
    [node] = fake_cluster.start(1)
    each(decided, node)
    first, leaf = load_credentials(fake_cluster.profile(), datetime.now(UTC)), authority.leaf(client_uri("new"))
    async with StreamingClient(fake_cluster.profile()) as client:
        streams = []
        for credentials in (first, first, replace(first, certificate=leaf.certificate_pem, key=leaf.key_pem)):
            client.use_credentials(credentials)
            assert (await client.verify("alice", "alice")).accepted
            streams.append(node.streams)
    assert streams == [1, 1, 2]
