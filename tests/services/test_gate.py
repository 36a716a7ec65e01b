"""The interceptor of all calls: authentication, authorisation, limits and errors."""

import asyncio
import gc
from collections.abc import AsyncIterator
from datetime import timedelta
from functools import partial
from typing import Any

import grpc
import pytest
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from grpc import aio
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc

from cluster.services import limits, roles
from cluster.services.core import gate
from cluster.services.core.admission import Admission
from cluster.services.core.gate import current_caller
from cluster.services.server import HEALTH_NAMES
from cluster.state.core.records import Role
from tests.support.services.certificates import Authority, client_uri
from tests.support.services.running_server import (
    INCARNATION,
    RunningServer,
    Services,
    details_of,
    reason_of,
    run_server,
    told_incarnation,
)
from watchword.v1 import (
    administration_pb2,
    administration_pb2_grpc,
    api_keys_pb2,
    app_pb2,
    authentication_pb2,
    authentication_pb2_grpc,
    backup_pb2,
    calls_pb2,
    challenges_pb2,
    cluster_pb2,
    cluster_pb2_grpc,
    console_pb2,
    errands_pb2,
    events_pb2,
    people_pb2,
    phones_pb2,
    rules_pb2,
    self_service_pb2,
    site_pb2,
    store_app_pb2,
)

SECRET_TEXT = "hunter2"
BROKEN = authentication_pb2.VerifyRequest(request_id="r", user_id="break")


class Authentication(authentication_pb2_grpc.AuthenticationServicer):
    """Answers with the caller's identity. The user ids "wait" and "break" make it wait for `go_on`, or fail."""

    def __init__(self) -> None:
        self.entered = asyncio.Semaphore(0)
        self.go_on = asyncio.Event()

    async def Verify(  # noqa: N802 - named as in the contract
        self, request: authentication_pb2.VerifyRequest, context: Any
    ) -> authentication_pb2.VerifyResponse:
        if request.user_id == "break":
            raise RuntimeError(f"the passcode was {request.passcode}")
        if request.user_id == "wait":
            self.entered.release()
            await self.go_on.wait()
        return authentication_pb2.VerifyResponse(token_id=current_caller().identity)


@pytest.fixture
def authentication() -> Authentication:
    return Authentication()


@pytest.fixture(params=[False, True], ids=["own intake", "wide intake"])
async def server(request, authority: Authority, authentication: Authentication) -> AsyncIterator[RunningServer]:
    """A server whose clients are named after their roles."""
    identities = {client_uri(role.value): frozenset({role}) for role in Role}
    services = Services(
        authentication, administration_pb2_grpc.AdministrationServicer(), cluster_pb2_grpc.ClusterServicer()
    )
    async with run_server(
        authority, lambda uri: identities.get(uri, frozenset()), lambda _gate, _log: services, wide_intake=request.param
    ) as opened:
        yield opened


def every_rpc() -> list[tuple[str, type[Message]]]:
    """Every method of the contract, with the class of its request."""
    return [
        (f"/{service.full_name}/{method.name}", GetMessageClass(method.input_type))
        for module in (
            authentication_pb2,
            administration_pb2,
            cluster_pb2,
            events_pb2,
            backup_pb2,
            calls_pb2,
            people_pb2,
            challenges_pb2,
            errands_pb2,
            phones_pb2,
            self_service_pb2,
            console_pb2,
            site_pb2,
            rules_pb2,
            api_keys_pb2,
            app_pb2,
            store_app_pb2,
        )
        for service in module.DESCRIPTOR.services_by_name.values()
        for method in service.methods
    ]


async def code_of(call: Any) -> grpc.StatusCode:
    try:
        await call
    except aio.AioRpcError as error:
        code: grpc.StatusCode = error.code()
        return code
    return grpc.StatusCode.OK


def test_the_table_of_roles_has_every_method_of_the_contract() -> None:
    assert set(roles.ALLOWED) == {method for method, _ in every_rpc()}


def test_every_service_has_a_limit_of_calls_under_way() -> None:
    methods = {*roles.ALLOWED, *roles.FOR_ANY_CERTIFICATE}
    assert set(limits.CALLS_IN_FLIGHT_MAX) == {method[1:].partition("/")[0] for method in methods}


def test_a_helpdesk_sees_no_secrets_and_an_auditor_changes_nothing() -> None:
    changing = {method for method, request in every_rpc() if "request_id" in request.DESCRIPTOR.fields_by_name}
    own = "/watchword.v1.Administration/RenewClient"  # its own certificate
    report = "/watchword.v1.Cluster/ReportHolder"  # the same, while the authority is replaced
    assert {method for method in changing if Role.AUDITOR in roles.ALLOWED[method]} == {own, report}
    assert Role.HELPDESK not in roles.ALLOWED["/watchword.v1.Administration/AddToken"]
    assert {method for method, allowed in roles.ALLOWED.items() if not allowed} <= roles.FOR_INVITED | roles.FOR_NODES
    assert {method for method, allowed in roles.ALLOWED.items() if Role.FRONTEND in allowed} == {
        "/watchword.v1.Site/CheckServiceAccount",
        "/watchword.v1.Authentication/Verify",
        "/watchword.v1.Authentication/VerifyMsChap",
        "/watchword.v1.Challenges/Assess",
        "/watchword.v1.Challenges/RememberBrowser",
        "/watchword.v1.Challenges/UseBrowser",
        "/watchword.v1.Challenges/RecheckSignIn",
        "/watchword.v1.Challenges/FinishSignIn",
        "/watchword.v1.Challenges/RequestSetupLink",
        "/watchword.v1.Authentication/VerifyStream",
        "/watchword.v1.Calls/Stream",
        "/watchword.v1.Authentication/BeginPasskey",
        "/watchword.v1.Authentication/CheckOfflineKey",
        "/watchword.v1.Challenges/UseWebSession",
        "/watchword.v1.Challenges/EndWebSession",
        "/watchword.v1.Challenges/RecordSignedIn",
        "/watchword.v1.Challenges/TakeDisconnects",
        "/watchword.v1.Authentication/ChangePin",
        "/watchword.v1.Authentication/PutContinuation",
        "/watchword.v1.Authentication/GetContinuation",
        "/watchword.v1.Authentication/TakeContinuation",
        "/watchword.v1.Authentication/FindAccount",
        "/watchword.v1.Authentication/BindAccount",
        "/watchword.v1.Authentication/GetPermanentId",
        "/watchword.v1.Authentication/GetClaims",
        "/watchword.v1.Authentication/IsUserActive",
        "/watchword.v1.Authentication/GetAcrRules",
        "/watchword.v1.Authentication/ReservePasswordTry",
        "/watchword.v1.Authentication/ReleasePasswordTry",
        "/watchword.v1.Authentication/RecordRefusals",
        "/watchword.v1.Authentication/IdentifyByPasskey",
        "/watchword.v1.Authentication/IdentifyByCode",
        "/watchword.v1.Authentication/FindKnownNames",
        "/watchword.v1.Authentication/RecordLogonNames",
        "/watchword.v1.Authentication/BeginPasswordChange",
        "/watchword.v1.Authentication/FinishPasswordChange",
        "/watchword.v1.Authentication/RecheckFirstFactor",
        "/watchword.v1.Cluster/GetStatus",
        "/watchword.v1.Cluster/ReportFailedServers",
        "/watchword.v1.Cluster/GetAuthority",
        "/watchword.v1.Cluster/ReportHolder",
        "/watchword.v1.Challenges/Begin",
        "/watchword.v1.Challenges/Exempt",
        "/watchword.v1.Challenges/Await",
        "/watchword.v1.Challenges/Cancel",
        "/watchword.v1.Phones/ReportFraud",
        own,
    }


def test_every_method_that_changes_something_has_a_request_id() -> None:
    reads = {
        "GetUser",
        "GetEnrollment",
        "ListUsers",
        "SelectUsers",
        "ListDeletedUsers",
        "ListDeletedTokens",
        "GetBreakIn",
        "ListTokens",
        "GetSettings",
        "ListApprovals",
        "ListClients",
        "ListLeases",
        "GetStatus",
        "ReportFailedServers",  # changes only the answering node's memory
        "GetKeys",
        "GetAuthority",
        "Read",
        "ListMail",
        "GetConnector",
        "GetContinuation",
        "FindKnownNames",
        "RecheckFirstFactor",
        *("FindAccount", "GetPermanentId", "GetClaims", "IsUserActive", "GetIdentity", "GetAcrRules"),
        "Await",
        "Attend",
        "GetPhones",
        "BeginPasskey",
        "GetLink",
        "GetSelf",
        "GetQuestions",
        "BeginVisit",
        "BeginActivation",
        "FindPeople",
        *("ListGroups", "CheckGroups"),
        "ExplainPerson",
        "GetOverview",
        "ListSignIns",
        "ListSigned",
        "GetReport",
        "ListChanges",
        *("GetRules", "ExplainRules", "ListForwarded", "GetWantedGroups", "ListMemberships", "ListApiKeys"),
        "ListJoinCodes",
        *("CheckServiceAccount", "ListApplications"),
        *("GetSite", "ListSecrets", "ListMachines", "Follow", "ListProblems", "ReportProblems"),
    }
    without = {method for method, request in every_rpc() if "request_id" not in request.DESCRIPTOR.fields_by_name}
    assert {method.rpartition("/")[2] for method in without} == {*reads, "VerifyStream", "Stream"}, (
        "a stream has one in each of its requests"
    )


@pytest.mark.parametrize("name", [*Role, "nobody"])
async def test_every_method_for_every_role(server: RunningServer, name: str) -> None:
    """Over TLS, the gate allows exactly the calls in the table of roles."""
    channel = server.channel(name)
    for method, request in every_rpc():
        call = channel.unary_unary(method, request_serializer=request.SerializeToString)
        code = await code_of(call(request(), timeout=60))
        allowed = name in set(Role) and Role(name) in roles.ALLOWED[method]
        assert (code is not grpc.StatusCode.PERMISSION_DENIED) == allowed, (name, method, code)


async def test_a_certificate_that_was_revoked_gets_nowhere(
    authority: Authority, authentication: Authentication
) -> None:
    """Neither to methods for every certificate, nor on a connection that was open before."""
    gone: set[str] = set()
    services = Services(
        authentication, administration_pb2_grpc.AdministrationServicer(), cluster_pb2_grpc.ClusterServicer()
    )

    def roles_of(uri: str) -> frozenset[Role]:
        return frozenset() if uri in gone else frozenset({Role.FRONTEND})

    async with run_server(authority, roles_of, lambda _gate, _log: services, gone.__contains__) as server:
        channel = server.channel("frontend")
        await authentication_pb2_grpc.AuthenticationStub(channel).Verify(authentication_pb2.VerifyRequest())
        gone.add(client_uri("frontend"))
        for call in (
            authentication_pb2_grpc.AuthenticationStub(channel).Verify(authentication_pb2.VerifyRequest()),
            health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest()),
            health_pb2_grpc.HealthStub(channel).Watch(health_pb2.HealthCheckRequest()).read(),
            cluster_pb2_grpc.ClusterStub(channel).GetStatus(cluster_pb2.GetStatusRequest()),
        ):
            with pytest.raises(aio.AioRpcError) as raised:
                await call
            assert raised.value.code() is grpc.StatusCode.UNAUTHENTICATED
            assert reason_of(raised.value) == "CERTIFICATE_REVOKED"


async def test_a_refusal_says_why(server: RunningServer) -> None:
    stub = cluster_pb2_grpc.ClusterStub(server.channel("nobody"))
    with pytest.raises(aio.AioRpcError) as raised:
        await stub.GetStatus(cluster_pb2.GetStatusRequest())
    assert raised.value.code() is grpc.StatusCode.PERMISSION_DENIED
    assert reason_of(raised.value) == "NOT_ALLOWED"
    assert [(event["event"], event["reason"]) for event in server.log] == [("call_refused", "NOT_ALLOWED")]


async def test_a_request_id_cannot_forge_a_line_of_the_log(server: RunningServer) -> None:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("nobody"))
    with pytest.raises(aio.AioRpcError):
        await stub.Verify(authentication_pb2.VerifyRequest(request_id="r-1\nforged", user_id="alice"))
    assert [event["request_id"] for event in server.log] == [""]
    assert "alice" not in str(server.log)


async def test_every_answer_has_the_incarnation_of_the_cluster(server: RunningServer) -> None:
    """Errors too, and streams at their beginning. Clients recognise a node from before a restore by it."""
    verify = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend")).Verify
    call = verify(authentication_pb2.VerifyRequest(request_id="r"), timeout=20)
    await call
    assert told_incarnation(await call.trailing_metadata()) == [INCARNATION]
    refused = authentication_pb2_grpc.AuthenticationStub(server.channel("nobody")).Verify
    for attempt in (refused(authentication_pb2.VerifyRequest(request_id="r")), verify(BROKEN)):
        with pytest.raises(aio.AioRpcError) as raised:
            await attempt
        assert told_incarnation(raised.value.trailing_metadata()) == [INCARNATION]
        details_of(raised.value)
    stream = health_pb2_grpc.HealthStub(server.channel("frontend")).Watch(health_pb2.HealthCheckRequest())
    await stream.read()
    assert told_incarnation(await stream.initial_metadata()) == [INCARNATION]
    stream.cancel()


async def test_the_caller_is_the_identity_in_the_certificate(server: RunningServer) -> None:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    answers = await asyncio.gather(*(stub.Verify(authentication_pb2.VerifyRequest()) for _ in range(20)))
    assert {answer.token_id for answer in answers} == {client_uri("frontend")}


@pytest.mark.parametrize(
    "uris",
    [
        (),
        (client_uri("frontend", "ee" * 16),),
        ("watchword://short/client/frontend",),
        (client_uri("frontend") + "/more",),
        (client_uri("frontend"), client_uri("operator")),
        ("https://example.org/frontend",),
    ],
)
async def test_certificates_without_one_identity_of_this_cluster(server: RunningServer, uris: tuple[str, ...]) -> None:
    channel = server.channel_of(server.authority.leaf(*uris))
    with pytest.raises(aio.AioRpcError) as raised:
        await authentication_pb2_grpc.AuthenticationStub(channel).Verify(authentication_pb2.VerifyRequest())
    assert raised.value.code() is grpc.StatusCode.UNAUTHENTICATED
    assert reason_of(raised.value) == "NO_IDENTITY"


async def test_certificates_that_tls_refuses(server: RunningServer) -> None:
    expired = server.authority.leaf(client_uri("frontend"), valid_for=timedelta(hours=-1))
    strange = Authority().leaf(client_uri("frontend"))
    for leaf in (None, expired, strange):
        stub = cluster_pb2_grpc.ClusterStub(server.channel_of(leaf))
        with pytest.raises(aio.AioRpcError) as raised:
            await stub.GetStatus(cluster_pb2.GetStatusRequest(), timeout=10)
        assert raised.value.code() is grpc.StatusCode.UNAVAILABLE


async def test_health_and_reflection_are_for_every_certificate_of_the_cluster(server: RunningServer) -> None:
    node = server.channel_of(server.authority.leaf(f"watchword://{'c0' * 16}/node/{'d1' * 16}"))
    for channel in (node, server.channel("nobody")):
        health = health_pb2_grpc.HealthStub(channel)
        answer = await health.Check(health_pb2.HealthCheckRequest())
        assert answer.status == health_pb2.HealthCheckResponse.NOT_SERVING
        watched = health.Watch(health_pb2.HealthCheckRequest(service="watchword.v1.Authentication"))
        assert (await watched.read()).status == health_pb2.HealthCheckResponse.NOT_SERVING
        watched.cancel()
        reflection = reflection_pb2_grpc.ServerReflectionStub(channel)
        asked = reflection.ServerReflectionInfo(
            iter([reflection_pb2.ServerReflectionRequest(list_services="*")]), timeout=10
        )
        listed = await asked.read()
        assert {service.name for service in listed.list_services_response.service} == {
            "grpc.health.v1.Health",
            "grpc.reflection.v1alpha.ServerReflection",
            *(name for name in HEALTH_NAMES if name),
        }


async def test_health_refuses_certificates_of_other_clusters(server: RunningServer) -> None:
    health = health_pb2_grpc.HealthStub(server.channel_of(server.authority.leaf(client_uri("x", "ee" * 16))))
    assert await code_of(health.Check(health_pb2.HealthCheckRequest())) is grpc.StatusCode.UNAUTHENTICATED
    watched = health.Watch(health_pb2.HealthCheckRequest())
    assert await code_of(watched.read()) is grpc.StatusCode.UNAUTHENTICATED


async def test_a_method_that_does_not_exist(server: RunningServer) -> None:
    call = server.channel("operator").unary_unary("/watchword.v1.Cluster/Destroy")
    assert await code_of(call(b"")) is grpc.StatusCode.UNIMPLEMENTED


@pytest.mark.parametrize("data", [b"\x0a\xff\xff", b"\xff" * 100, b"\x12\x02\xc3\x28"])
async def test_a_malformed_message_is_the_callers_error(server: RunningServer, data: bytes) -> None:
    """In the last message, the user_id is not UTF-8."""
    call = server.channel("frontend").unary_unary("/watchword.v1.Authentication/Verify")
    with pytest.raises(aio.AioRpcError) as raised:
        await call(data)
    assert raised.value.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert reason_of(raised.value) == "MALFORMED_MESSAGE"


async def test_a_malformed_message_in_a_stream(server: RunningServer) -> None:
    call = server.channel("frontend").stream_stream("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo")
    with pytest.raises(aio.AioRpcError) as raised:
        await call(iter([b"\xff\xff"]), timeout=10).read()
    assert raised.value.code() is grpc.StatusCode.INVALID_ARGUMENT


async def test_a_message_that_is_too_large_is_not_read(server: RunningServer) -> None:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    request = authentication_pb2.VerifyRequest(passcode="1" * limits.MESSAGE_RECEIVED_BYTES_MAX)
    assert await code_of(stub.Verify(request)) is grpc.StatusCode.RESOURCE_EXHAUSTED


async def test_metadata_that_is_too_large_is_refused(server: RunningServer) -> None:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    metadata = (("x-filler", "x" * 2 * limits.METADATA_BYTES_MAX),)
    call = stub.Verify(authentication_pb2.VerifyRequest(), metadata=metadata)
    assert await code_of(call) is grpc.StatusCode.RESOURCE_EXHAUSTED


async def test_calls_beyond_the_limit_are_refused(
    server: RunningServer, authentication: Authentication, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(limits.CALLS_IN_FLIGHT_MAX, "watchword.v1.Authentication", 3)
    channel = server.channel("frontend")
    stub = authentication_pb2_grpc.AuthenticationStub(channel)
    waiting = [asyncio.ensure_future(stub.Verify(authentication_pb2.VerifyRequest(user_id="wait"))) for _ in range(3)]
    for _ in waiting:
        await authentication.entered.acquire()
    with pytest.raises(aio.AioRpcError) as raised:
        await stub.Verify(authentication_pb2.VerifyRequest())
    assert raised.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert details_of(raised.value)["RetryInfo"].retry_delay.ToMilliseconds() > 0
    # Other services still answer, and so does this one when its calls have ended.
    assert (
        await code_of(health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest())) is grpc.StatusCode.OK
    )
    authentication.go_on.set()
    await asyncio.gather(*waiting)
    await stub.Verify(authentication_pb2.VerifyRequest())


@pytest.mark.parametrize("limit", ["calls", "sign-ins"])
async def test_one_certificate_leaves_places_for_the_others(
    authority: Authority, authentication: Authentication, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    if limit == "calls":
        monkeypatch.setitem(limits.CALLS_IN_FLIGHT_MAX, "watchword.v1.Authentication", 8)
    else:
        monkeypatch.setattr(gate, "Admission", partial(Admission, answered_max=7, waiting_max=1))
    services = Services(
        authentication, administration_pb2_grpc.AdministrationServicer(), cluster_pb2_grpc.ClusterServicer()
    )
    async with run_server(authority, lambda _uri: frozenset({Role.FRONTEND}), lambda _gate, _log: services) as server:
        greedy, other = (authentication_pb2_grpc.AuthenticationStub(server.channel(each)) for each in ("one", "two"))
        slow, quick = authentication_pb2.VerifyRequest(user_id="wait"), authentication_pb2.VerifyRequest()
        waiting = [asyncio.ensure_future(greedy.Verify(slow)) for _ in range(6)]
        for _ in waiting:
            await authentication.entered.acquire()
        assert await code_of(greedy.Verify(quick)) is grpc.StatusCode.RESOURCE_EXHAUSTED
        assert await code_of(other.Verify(quick)) is grpc.StatusCode.OK
        authentication.go_on.set()
        await asyncio.gather(*waiting)
        assert await code_of(greedy.Verify(quick)) is grpc.StatusCode.OK


async def test_calls_without_a_request_count_toward_a_certificates_share(
    authority: Authority, authentication: Authentication, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "CALLS_MAX", 16)
    services = Services(
        authentication, administration_pb2_grpc.AdministrationServicer(), cluster_pb2_grpc.ClusterServicer()
    )
    async with run_server(authority, lambda _uri: frozenset({Role.FRONTEND}), lambda _gate, _log: services) as server:
        begin = server.channel("one").stream_unary("/watchword.v1.Authentication/Verify")
        calls = [begin() for _ in range(13)]
        codes = [asyncio.ensure_future(each.code()) for each in calls]
        ended, _ = await asyncio.wait(codes, timeout=20, return_when=asyncio.FIRST_COMPLETED)
        assert [each.result() for each in ended] == [grpc.StatusCode.RESOURCE_EXHAUSTED], "no call was refused"
        other = authentication_pb2_grpc.AuthenticationStub(server.channel("two"))
        assert await code_of(other.Verify(authentication_pb2.VerifyRequest())) is grpc.StatusCode.OK
        for call in calls:
            await call.done_writing()
        assert (await asyncio.gather(*codes)).count(grpc.StatusCode.INVALID_ARGUMENT) == 12
        assert await code_of(begin(iter([b""]))) is grpc.StatusCode.OK


async def test_a_sign_in_that_finds_the_queue_full_is_asked_to_come_again(
    authority: Authority, authentication: Authentication, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(gate, "Admission", partial(Admission, answered_max=1, waiting_max=0))
    services = Services(
        authentication, administration_pb2_grpc.AdministrationServicer(), cluster_pb2_grpc.ClusterServicer()
    )
    async with run_server(authority, lambda _uri: frozenset({Role.FRONTEND}), lambda _gate, _log: services) as server:
        stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
        first = asyncio.ensure_future(stub.Verify(authentication_pb2.VerifyRequest(user_id="wait")))
        await authentication.entered.acquire()
        with pytest.raises(aio.AioRpcError) as raised:
            await stub.Verify(authentication_pb2.VerifyRequest())
        assert raised.value.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
        assert reason_of(raised.value) == "TOO_MANY_CALLS"
        assert details_of(raised.value)["RetryInfo"].retry_delay.ToMilliseconds() > 0
        authentication.go_on.set()
        await first
        await stub.Verify(authentication_pb2.VerifyRequest())


async def test_a_cancelled_call_frees_its_place(
    server: RunningServer, authentication: Authentication, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(limits.CALLS_IN_FLIGHT_MAX, "watchword.v1.Authentication", 1)
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    gone = stub.Verify(authentication_pb2.VerifyRequest(user_id="wait"))
    waiting = asyncio.ensure_future(gone)
    await authentication.entered.acquire()
    gone.cancel()
    with pytest.raises(asyncio.CancelledError):
        await waiting
    async with asyncio.timeout(10):
        # The next call may reach the server before the cancellation.
        while await code_of(stub.Verify(authentication_pb2.VerifyRequest())) is not grpc.StatusCode.OK:
            pass


async def test_an_internal_error_reveals_no_passcode(server: RunningServer) -> None:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    with pytest.raises(aio.AioRpcError) as raised:
        await stub.Verify(authentication_pb2.VerifyRequest(request_id="r-1", user_id="break", passcode=SECRET_TEXT))
    assert raised.value.code() is grpc.StatusCode.INTERNAL
    assert reason_of(raised.value) == "INTERNAL"
    assert SECRET_TEXT not in str(raised.value)
    (event,) = server.log
    assert event["event"] == "call_failed"
    assert (event["error"], event["request_id"]) == ("RuntimeError", "r-1")
    assert any("Verify" in frame for frame in event["where"])
    assert SECRET_TEXT not in str(event)


@pytest.mark.parametrize("user_id", ["", "break", "wait"])
async def test_a_failed_call_is_freed_without_the_garbage_collector(
    server: RunningServer, authentication: Authentication, user_id: str
) -> None:
    """The call is refused, fails, or exceeds its deadline. gRPC refuses calls on a connection with many in memory."""
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend" if user_id else "nobody"))
    request = authentication_pb2.VerifyRequest(user_id=user_id)
    timeout_s = 0.05 if user_id == "wait" else 20
    await code_of(stub.Verify(request, timeout=timeout_s))
    gc.collect()
    gc.disable()
    try:
        before = calls_kept() + 1  # the first call's taker may not be waiting for its next one yet
        for _ in range(20):
            assert await code_of(stub.Verify(request, timeout=timeout_s)) is not grpc.StatusCode.OK
        async with asyncio.timeout(10):
            while calls_kept() > before:  # noqa: ASYNC110 - no event
                await asyncio.sleep(0.01)
    finally:
        gc.enable()


def calls_kept() -> int:
    """The number of calls that the server holds in memory."""
    return sum(type(each).__name__ == "RPCState" for each in gc.get_objects())
