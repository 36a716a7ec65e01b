"""Streams find another node behind a load balancer, but only until their first message."""

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.balancer import balancing
from tests.support.client.fake_cluster import HANG
from watchword import errors
from watchword.internal_client import InternalClient
from watchword.v1.backup_pb2 import CreateBackupResponse, ExportTokensResponse
from watchword.v1.errands_pb2 import Errand
from watchword.v1.events_pb2 import ReadEventsRequest, ReadEventsResponse
from watchword.v1.people_pb2 import HeldLease

STREAMS = {
    "Read": (lambda client: client.read_events(ReadEventsRequest()), ReadEventsResponse(file_data=b"1")),
    "Create": (lambda client: client.create_backup(), CreateBackupResponse(data=b"1")),
    "ExportTokens": (lambda client: client.export_tokens(["age1"]), ExportTokensResponse(data=b"1")),
}
NO_QUORUM, RESTORED = CallError(ErrorKind.NO_QUORUM), f"2-{'2' * 32}"
each_stream = pytest.mark.parametrize("method", STREAMS)


@each_stream
@pytest.mark.parametrize("fault", ["no quorum", "silence", "older"])
async def test_a_stream_finds_another_node_behind_a_load_balancer(fake_cluster, method, fault):
    read, message = STREAMS[method]
    bad, good = nodes = fake_cluster.start(2)
    bad.answers[method] = [{"no quorum": NO_QUORUM, "silence": HANG, "older": message}[fault]]
    good.answers[method] = [message, message]
    bad.incarnation, good.incarnation = f"1-{'1' * 32}" if fault == "older" else RESTORED, RESTORED
    profile = fake_cluster.profile()
    profile.incarnation_file.write_text(RESTORED)
    async with balancing(nodes) as balancer, InternalClient(profile.at(balancer.endpoint), timeout_s=3) as client:
        assert [each async for each in read(client)] == [message, message]
    assert bad.asked(method) == good.asked(method)


@each_stream
async def test_nothing_is_retried_after_the_first_message(fake_cluster, method):
    read, message = STREAMS[method]
    for node in fake_cluster.start(2):
        node.answers[method] = [message, NO_QUORUM]
    async with InternalClient(fake_cluster.profile()) as client:
        stream = read(client)
        assert await anext(stream) == message
        with pytest.raises(errors.NoQuorum):
            await anext(stream)
    assert sum(len(node.asked(method)) for node in fake_cluster.nodes) == 1


async def test_jobs_come_from_the_next_node_if_the_first_is_not_current(fake_cluster):
    job = Errand(challenge_id="ab", attempt=1)
    stale, current = fake_cluster.start(2)
    stale.answers["Attend"] = [NO_QUORUM]
    current.answers["Attend"] = [Errand(), job]
    async with InternalClient(fake_cluster.profile(), random=lambda: 0.0) as client:
        assert [each async for each in client.attend(HeldLease(name="texts", epoch=1))] == [job]


async def test_each_endpoint_is_asked_even_after_the_timeout(fake_cluster):
    read, message = STREAMS["Read"]
    for node, answer in zip(fake_cluster.start(3), (NO_QUORUM, NO_QUORUM, message), strict=True):
        node.answers["Read"] = [answer]
    async with InternalClient(fake_cluster.profile(), timeout_s=0.001, random=lambda: 0.0) as client:
        assert [each async for each in read(client)] == [message]


async def test_a_backup_ends_if_its_node_falls_silent(fake_cluster, monkeypatch):
    monkeypatch.setattr("watchword.backup_calls.SILENCE_S_MAX", 1.0)
    read, message = STREAMS["Create"]
    fake_cluster.start(1)[0].answers["Create"] = [message, HANG]
    async with InternalClient(fake_cluster.profile()) as client:
        stream = read(client)
        assert await anext(stream) == message
        with pytest.raises(errors.NoAnswerInTime):
            await anext(stream)
