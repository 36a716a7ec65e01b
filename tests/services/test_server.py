"""The gRPC server: ports, connections, TLS and health."""

import asyncio
import socket

import grpc
import pytest
from grpc import aio
from grpc_health.v1 import health_pb2, health_pb2_grpc

from cluster.services import limits
from cluster.services import server as server_module
from cluster.services.core.gate import Gate
from cluster.services.core.health import Health
from cluster.services.server import HEALTH_NAMES, build_server, server_credentials
from tests.support.services.certificates import CLUSTER_ID, Authority, client_uri
from tests.support.services.direct_node import DirectNode


async def node_server(node: DirectNode, connections_max: int = limits.CONNECTIONS_MAX) -> tuple[aio.Server, Health]:
    gate = Gate(
        cluster_id=CLUSTER_ID,
        roles_of=node.roles_of,
        is_revoked=node.is_revoked,
        log=None,  # type: ignore[arg-type] # nothing is logged
    )
    health_servicer = Health(HEALTH_NAMES)
    services = node.services(gate, None)  # type: ignore[arg-type] # nothing is logged
    server = build_server(
        gate=gate,
        authentication=services.authentication,
        administration=services.administration,
        cluster=services.cluster,
        events=services.events,
        backup=services.backup,
        people=services.people,
        phones=services.phones,
        self_service=services.self_service,
        console=services.console,
        site=services.site,
        api_keys=services.api_keys,
        rules=services.rules,
        health_servicer=health_servicer,
        connections_max=connections_max,
    )
    return server, health_servicer


async def test_a_port_in_use_is_an_error(authority: Authority, node: DirectNode) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        server, _ = await node_server(node)
        with pytest.raises(RuntimeError, match="bind"):
            server.add_secure_port(
                f"127.0.0.1:{taken.getsockname()[1]}", server_credentials(authority.server_identity())
            )
        await server.stop(None)


async def test_programs_without_a_certificate_cannot_take_all_connections(
    authority: Authority, node: DirectNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A connection is an open file. The server closes it if the TLS handshake does not begin in time."""
    monkeypatch.setattr(
        server_module,
        "OPTIONS",
        tuple((name, 1_000 if "handshake" in name else value) for name, value in server_module.OPTIONS),
    )
    server, _ = await node_server(node, connections_max=8)
    port = server.add_secure_port("127.0.0.1:0", server_credentials(authority.server_identity()))
    await server.start()
    loop = asyncio.get_running_loop()

    async def stays() -> bool:
        """Whether the server keeps a silent connection for half a second."""
        with socket.socket() as silent:
            silent.setblocking(False)
            await loop.sock_connect(silent, ("127.0.0.1", port))
            try:
                async with asyncio.timeout(0.5):
                    return bool(await loop.sock_recv(silent, 1))
            except TimeoutError:
                return True
            except ConnectionResetError:
                return False

    assert sum(await asyncio.gather(*(stays() for _ in range(40)))) <= 8
    await asyncio.sleep(1.5)
    assert await stays(), "there is room again"
    await server.stop(None)


async def test_many_handshakes_at_once(authority: Authority, node: DirectNode) -> None:
    """The process survives them, which it does not with gRPC's dynamic credentials."""
    credentials = authority.channel_credentials(authority.leaf(client_uri("x")))
    options = [("grpc.use_local_subchannel_pool", 1)]

    async def greet(port: int) -> None:
        async with aio.secure_channel(f"127.0.0.1:{port}", credentials, options=options) as channel:
            await health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=20)

    for _ in range(5):
        server, _ = await node_server(node)
        port = server.add_secure_port("127.0.0.1:0", server_credentials(authority.server_identity()))
        await server.start()
        # A server or a call that is left behind would make the next tests fail, too.
        answers = await asyncio.gather(*(greet(port) for _ in range(60)), return_exceptions=True)
        await server.stop(None)
        assert None in answers
        assert {each.code() for each in answers if each} <= {grpc.StatusCode.CANCELLED}  # a busy machine sheds load


async def test_an_old_connection_ends(authority: Authority, node: DirectNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """So a client must show its certificate again now and then."""
    ages = {"grpc.max_connection_age_ms": 100, "grpc.max_connection_age_grace_ms": 100}
    assert ages.keys() <= dict(server_module.OPTIONS).keys()
    monkeypatch.setattr(server_module, "OPTIONS", tuple({**dict(server_module.OPTIONS), **ages}.items()))
    server, _ = await node_server(node)
    port = server.add_secure_port("127.0.0.1:0", server_credentials(authority.server_identity()))
    await server.start()
    credentials = authority.channel_credentials(authority.leaf(client_uri("x")))
    async with aio.secure_channel(f"127.0.0.1:{port}", credentials) as channel:
        watched = health_pb2_grpc.HealthStub(channel).Watch(health_pb2.HealthCheckRequest())
        await watched.read()
        with pytest.raises(aio.AioRpcError):
            async with asyncio.timeout(30):
                await watched.read()
        await health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), wait_for_ready=True)
    await server.stop(None)


async def test_health_shows_the_state_of_the_node(authority: Authority, node: DirectNode) -> None:
    server, health_servicer = await node_server(node)
    port = server.add_secure_port("127.0.0.1:0", server_credentials(authority.server_identity()))
    await server.start()
    credentials = authority.channel_credentials(authority.leaf(client_uri("x")))
    async with aio.secure_channel(f"127.0.0.1:{port}", credentials) as channel:
        stub = health_pb2_grpc.HealthStub(channel)
        for serving in (False, True, False):
            health_servicer.set_serving(serving=serving)
            for name in HEALTH_NAMES:
                answer = await stub.Check(health_pb2.HealthCheckRequest(service=name))
                assert (answer.status == health_pb2.HealthCheckResponse.SERVING) == serving
    await server.stop(None)


def test_the_repr_of_an_identity_has_no_key(authority: Authority) -> None:
    assert "PRIVATE KEY" not in repr(authority.server_identity())


async def test_a_health_watcher_that_does_not_read_delays_no_others(authority: Authority, node: DirectNode) -> None:
    """Any client may watch the health, and the node must still be able to stop."""
    server, health = await node_server(node)
    health._write_s = 0.2
    port = server.add_secure_port("127.0.0.1:0", server_credentials(authority.server_identity()))
    await server.start()
    credentials = authority.channel_credentials(authority.leaf(client_uri("x")))
    window = (("grpc.http2.lookahead_bytes", 0), ("grpc.http2.bdp_probe", 0))
    async with aio.secure_channel(f"127.0.0.1:{port}", credentials, options=window) as channel:
        stub = health_pb2_grpc.HealthStub(channel)
        deaf = stub.Watch(health_pb2.HealthCheckRequest())
        watching = stub.Watch(health_pb2.HealthCheckRequest())
        unknown = stub.Watch(health_pb2.HealthCheckRequest(service="another"))
        assert (await unknown.read()).status == health_pb2.HealthCheckResponse.SERVICE_UNKNOWN
        for serving in (False, True, False):
            health.set_serving(serving=serving)
            async with asyncio.timeout(20):
                said = await watching.read()
            assert (said.status == health_pb2.HealthCheckResponse.SERVING) == serving
        deaf.cancel()
        with pytest.raises(aio.AioRpcError) as none:
            await stub.Check(health_pb2.HealthCheckRequest(service="another"))
        assert none.value.code() is grpc.StatusCode.NOT_FOUND
    await server.stop(None)
