"""The wide intake, and its test at a node's start. test_gate.py runs the checks of calls with both intakes."""

import asyncio
import sys
from types import SimpleNamespace

import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc

from cluster.services import server as servers
from cluster.services.core import intake
from cluster.state.core.records import Role
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Process, code, enrol
from tests.support.services.running_server import Services, run_server
from watchword.v1 import administration_pb2_grpc, authentication_pb2_grpc, cluster_pb2_grpc
from watchword.v1.authentication_pb2 import VerifyRequest, VerifyResponse

__all__ = ["start"]  # a fixture
REAL = intake._import_grpc_internals()
CHANGES = {
    "a missing name": ("_MethodResolver", None, "AttributeError"),
    "a further argument": ("_handle_rpc", lambda *given, new: None, "TypeError"),
    "another order": (
        "_schedule_rpc_coro",
        lambda a, b, *more: REAL._schedule_rpc_coro(a.close(), more, b, ""),
        "TypeError",
    ),
    "no interceptors": ("_handle_rpc", lambda a, b, _, *more: REAL._handle_rpc(a, b, (), *more), "a wrong answer"),
}


async def test_it_works_with_the_pinned_grpcio() -> None:
    assert await intake.find_failure() is None


@pytest.mark.parametrize(("name", "changed", "reason"), CHANGES.values(), ids=CHANGES)
async def test_a_changed_grpcio_is_noticed(monkeypatch, name: str, changed: object, reason: str) -> None:
    names = {key: value for key, value in (vars(REAL) | {name: changed}).items() if value is not None}
    monkeypatch.setattr(intake, "_import_grpc_internals", lambda: SimpleNamespace(**names))
    monkeypatch.setattr(intake, "PROBE_S", 1.0)
    assert reason in await intake.find_failure()


async def test_takers_outlast_canceled_calls_leave_room_for_others_and_end_with_the_server(authority, monkeypatch):
    class Waiting(authentication_pb2_grpc.AuthenticationServicer):
        async def Verify(self, request, context):  # noqa: N802 - named as in the contract
            entered.release()
            await go_on.wait()
            return VerifyResponse()

    entered, go_on, made = asyncio.Semaphore(0), asyncio.Event(), []
    monkeypatch.setattr(servers, "Takers", lambda *given: made.append(intake.Takers(*given)))
    services = Services(Waiting(), administration_pb2_grpc.AdministrationServicer(), cluster_pb2_grpc.ClusterServicer())
    async with run_server(
        authority, lambda _: frozenset({Role.FRONTEND}), lambda *_: services, wide_intake=True
    ) as node:
        (takers,), channel = made, node.channel("frontend")
        verify = authentication_pb2_grpc.AuthenticationStub(channel).Verify
        calls = [verify(VerifyRequest()) for _ in range(400)]
        for _ in range(intake.TAKERS[intake.SIGN_IN]):
            await entered.acquire()
        await health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=20)
        for call in calls:
            call.cancel()
        await health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=20)
        go_on.set()
        for _ in range(10):
            await verify(VerifyRequest(), timeout=20).code()
        assert takers.taken > 100
        assert not any(each.done() for each in takers.tasks)
    await asyncio.gather(*takers.tasks)


@pytest.mark.long
async def test_a_node_with_a_changed_grpcio_says_so_and_serves(start) -> None:
    cluster = start("--nodes", "1")
    cluster.stop()
    assert "wide_intake_off" not in cluster.log(1)
    changed = (
        "import runpy, types; from cluster.services.core import intake;"
        "names = vars(intake._import_grpc_internals()) | {'_handle_rpc': lambda: None};"
        "intake._import_grpc_internals = lambda: types.SimpleNamespace(**names);"
        "runpy.run_module('tools.main', run_name='__main__')"
    )
    node = Process(
        "serve", "--config", str(cluster.node(1) / "watchword.toml"), program=[sys.executable, "-c", changed]
    )
    cluster.further.append(node)
    await cluster.until_serving(1)
    async with cluster.client() as client:
        await enrol(client, "alice")
        verify = client._stubs_of(cluster.profile.endpoints[0]).authentication.Verify
        for counter in range(4):
            assert (
                await verify(VerifyRequest(request_id=str(counter), user_id="alice", passcode=code(counter)))
            ).token_id
    assert any("wide_intake_off" in line and "TypeError" in line for line in cluster.log(1).splitlines())
    assert node.end() == 0
