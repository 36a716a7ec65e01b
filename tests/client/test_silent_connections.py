"""The client behind a relay that stops forwarding without closing its connections, or that forwards slowly."""

import asyncio
from contextlib import aclosing, closing, suppress

import pytest

from cluster.services import limits
from cluster.state.core.records import Role
from tests.support.client.fake_cluster import write_profile
from tests.support.client.streaming import decided
from tests.support.services.certificates import client_uri
from tests.support.services.running_server import Services, run_server
from watchword import errors
from watchword.client import Client
from watchword.profile import load_profile
from watchword.transport import interface
from watchword.v1.administration_pb2_grpc import AdministrationServicer
from watchword.v1.authentication_pb2 import VerifyResponse, VerifyResults
from watchword.v1.authentication_pb2_grpc import AuthenticationServicer
from watchword.v1.backup_pb2 import CreateBackupResponse
from watchword.v1.backup_pb2_grpc import BackupServicer
from watchword.v1.cluster_pb2_grpc import ClusterServicer
from watchword.v1.events_pb2 import ReadEventsRequest, ReadEventsResponse
from watchword.v1.events_pb2_grpc import EventsServicer

# ruff: noqa: N802 - methods are named as in the contract

PARTS, PART_BYTES = 32, 64 * 1024


class Node(AuthenticationServicer, EventsServicer, BackupServicer):
    async def Verify(self, request, context):
        return VerifyResponse()

    async def VerifyStream(self, batches, context):
        async for batch in batches:
            await context.write(VerifyResults(results=map(decided, batch.requests)))

    async def Read(self, request, context):
        await context.write(ReadEventsResponse())
        await asyncio.Event().wait()

    async def Create(self, request, context):
        for _ in range(PARTS):
            await context.write(CreateBackupResponse(data=bytes(PART_BYTES)))


class Relay:
    """Takes all data at once, and passes it on at a limited rate. After `cut`, only new connections work."""

    def __init__(self, address):
        self.host, _, self.port = address.partition(":")
        self.bytes_per_s = 1e12
        self.connections = self._cut = 0
        self._serving = []

    def cut(self):
        self._cut = self.connections

    def accept(self, reader, writer):
        self.connections += 1
        self._serving.append(asyncio.create_task(self._serve(self.connections, reader, writer)))

    async def close(self):
        await asyncio.gather(*(each for each in self._serving if each.cancel()), return_exceptions=True)

    async def _serve(self, number, reader, writer):
        async def copy(source, sink):
            with closing(sink), suppress(OSError):
                while data := await source.read(16 * 1024):
                    await asyncio.sleep(len(data) / self.bytes_per_s)
                    if number > self._cut:
                        sink.write(data)

        behind = await asyncio.open_connection(self.host, self.port, limit=1 << 24)
        await asyncio.gather(copy(reader, behind[1]), copy(behind[0], writer))


@pytest.fixture
async def relayed(authority, tmp_path, transport):
    node = Node()
    services = Services(node, AdministrationServicer(), ClusterServicer(), backup=node, events=node)
    async with run_server(authority, lambda _uri: frozenset(Role), lambda _gate, _log: services) as server:
        relay = Relay(server.address)
        async with await asyncio.start_server(relay.accept, "127.0.0.1", 0) as listener:
            endpoint = f"127.0.0.1:{listener.sockets[0].getsockname()[1]}"
            profile = write_profile(tmp_path, authority, [endpoint], authority.leaf(client_uri("frontend")))
            async with Client(load_profile(profile), timeout_s=30) as client:
                yield client, relay
            await relay.close()


def test_pings_find_a_silent_connection_within_ten_seconds_and_nodes_allow_them():
    assert limits.PING_INTERVAL_MS_MIN < interface.PING_AFTER_MS < 10_000 - interface.PING_TIMEOUT_MS


@pytest.mark.parametrize("idle_s", [0, pytest.param(40, marks=pytest.mark.long)])
@pytest.mark.timed
async def test_all_streams_recover_from_a_silent_connection(relayed, idle_s):
    client, relay = relayed
    following = ReadEventsRequest(follow=True)
    async with client.stream() as verifier, aclosing(client.read_events(following)) as events:
        await asyncio.gather(client.verify("anna", "1"), verifier.verify("anna", "1"), anext(events))
        await asyncio.sleep(idle_s)  # long enough for a node to object to pings, or for gRPC to stop sending them
        ending = asyncio.ensure_future(anext(events))
        await asyncio.wait({ending}, timeout=0.1)
        assert not ending.done(), "a healthy connection was closed"
        relay.cut()
        async with asyncio.timeout(25):
            verifying = asyncio.gather(client.verify("anna", "1"), verifier.verify("anna", "1"))
            with pytest.raises(errors.Unavailable):
                await ending
            await verifying
    async with aclosing(client.read_events(following)) as events:
        await anext(events)


@pytest.mark.long
@pytest.mark.timed
async def test_a_download_over_a_slow_link_is_not_taken_for_silence(relayed):
    client, relay = relayed
    relay.bytes_per_s = PARTS * PART_BYTES / 15
    assert len([each async for each in client.create_backup()]) == PARTS
