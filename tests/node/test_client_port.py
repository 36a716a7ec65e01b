"""The clients' port changes its certificate under load."""

import asyncio
import ssl
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import grpc
import pytest
from grpc import aio
from grpc_health.v1 import health_pb2, health_pb2_grpc

from cluster.node.certificates.client_port import ClientPort
from cluster.node.certificates.listening_sockets import listen
from cluster.node.certificates.tls_files import TlsFiles
from cluster.node.certificates.x509 import client_identity, issue_client
from cluster.node.clock import system_wall_ms
from cluster.node.errors import AddressError
from cluster.services.core.gate import Gate
from cluster.services.core.health import Health
from cluster.services.server import HEALTH_NAMES, build_server
from cluster.state.core.names import Address
from tests.node.credentials import TestCluster
from tests.support.node.shown_certificate import until_shown
from tests.support.services.certificates import CLUSTER_ID
from tests.support.services.direct_node import DirectNode
from watchword.internal_client import InternalClient
from watchword.profile import Profile
from watchword.v1 import backup_pb2_grpc, events_pb2_grpc

type Watch = aio.UnaryStreamCall[health_pb2.HealthCheckRequest, health_pb2.HealthCheckResponse]
MEMBER_ID = "d0" * 16
CLUSTER = TestCluster.make(CLUSTER_ID)
FRONTEND = issue_client(CLUSTER.issuing, client_identity(CLUSTER_ID, "frontend"), system_wall_ms())
CHANGES, CALLERS = 25, 8


def new_certificate() -> TlsFiles:
    credential = CLUSTER.node(MEMBER_ID)
    return TlsFiles(CLUSTER.root.chain_pem, credential.chain_pem, credential.key_pem)


def free_address() -> Address:
    with listen(Address("127.0.0.1", 0), "any") as listening:
        return Address("127.0.0.1", listening.getsockname()[1])


@pytest.fixture
async def make_server() -> Callable[[], aio.Server]:
    node, health_servicer = DirectNode(), Health(HEALTH_NAMES)
    gate = Gate(
        cluster_id=CLUSTER_ID,
        roles_of=node.roles_of,
        is_revoked=node.is_revoked,
        log=None,  # type: ignore[arg-type] # nothing is logged
    )
    services = node.services(gate, None)  # type: ignore[arg-type] # nothing is logged

    def make() -> aio.Server:
        return build_server(
            gate=gate,
            authentication=services.authentication,
            administration=services.administration,
            cluster=services.cluster,
            events=events_pb2_grpc.EventsServicer(),
            backup=backup_pb2_grpc.BackupServicer(),
            people=services.people,
            phones=services.phones,
            self_service=services.self_service,
            console=services.console,
            site=services.site,
            api_keys=services.api_keys,
            rules=services.rules,
            health_servicer=health_servicer,
        )

    return make


@pytest.fixture
async def port(make_server: Callable[[], aio.Server]) -> AsyncIterator[ClientPort]:
    port = ClientPort(free_address(), make_server, drain_s=5.0)
    await port.open(new_certificate())
    yield port
    await port.close(0.0)


@pytest.fixture
async def profile(port: ClientPort, tmp_path: Path) -> Profile:
    files = {"ca.pem": CLUSTER.root.chain_pem, "client.pem": FRONTEND.chain_pem, "client.key": FRONTEND.key_pem}
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    return Profile((str(port._address),), *(tmp_path / name for name in files))


@pytest.fixture
async def watched(port: ClientPort) -> AsyncIterator[Watch]:
    """A health watch, which is a call that does not end by itself."""
    credentials = grpc.ssl_channel_credentials(CLUSTER.root.chain_pem, FRONTEND.key_pem, FRONTEND.chain_pem)
    async with aio.secure_channel(str(port._address), credentials) as channel:
        call = health_pb2_grpc.HealthStub(channel).Watch(health_pb2.HealthCheckRequest())
        await call.read()
        yield call


async def test_no_call_of_the_client_library_fails_while_the_certificate_changes(
    port: ClientPort, profile: Profile
) -> None:
    """Some clients keep their connection, others connect anew for each call."""
    over, answered = asyncio.Event(), [0] * CALLERS

    async def sign_in(number: int) -> None:
        client = InternalClient(profile)
        while not over.is_set():
            assert not (await client.verify("nobody", "123456")).accepted
            answered[number] += 1
            if number % 2:
                await client.close()
                client = InternalClient(profile)
        await client.close()

    async with asyncio.TaskGroup() as callers:
        for number in range(CALLERS):
            callers.create_task(sign_in(number))
        for _ in range(CHANGES):
            tls, before = new_certificate(), list(answered)
            await port.change(tls, distrusted=False)
            while any(now == then for now, then in zip(answered, before, strict=True)):  # noqa: ASYNC110 - no event
                await asyncio.sleep(0.01)
        context = ssl.create_default_context(cadata=CLUSTER.root.chain_pem.decode())
        await until_shown(*port._address, context, tls.chain_pem)
        over.set()


async def test_a_call_under_way_survives_a_change(port: ClientPort, watched: Watch) -> None:
    await port.change(new_certificate(), distrusted=False)
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.5):
            await watched.read()


async def test_a_call_under_way_is_cut_off_if_the_root_certificate_changed(port: ClientPort, watched: Watch) -> None:
    port.drain_s = 0.0
    await port.change(new_certificate(), distrusted=True)
    with pytest.raises(aio.AioRpcError):
        async with asyncio.timeout(60):
            await watched.read()


async def test_an_ending_server_does_not_delay_the_end_of_the_node(port: ClientPort, watched: Watch) -> None:
    await port.change(new_certificate(), distrusted=False)
    async with asyncio.timeout(60):
        await port.close(0.1)
        with pytest.raises(aio.AioRpcError):
            await watched.read()


async def test_a_port_in_use_is_refused_before_and_after_a_change(
    port: ClientPort, make_server: Callable[[], aio.Server]
) -> None:
    """A second node on the same port would take a part of the calls."""
    other = ClientPort(port._address, make_server, drain_s=0.0)
    for _ in range(2):
        with pytest.raises(AddressError, match="client_address"):
            await other.open(new_certificate())
        await port.change(new_certificate(), distrusted=False)


async def test_a_closed_port_is_free_again(make_server: Callable[[], aio.Server]) -> None:
    address = free_address()
    for _ in range(2):
        port = ClientPort(address, make_server, drain_s=0.0)
        await port.open(new_certificate())
        await port.change(new_certificate(), distrusted=False)
        await port.close(0.0)
        listen(address, "client_address").close()
