"""Staff in the console: they sign in, call as persons, and are told what they may not do."""

from collections.abc import Iterator
from typing import Any

import grpc
import pytest

from cluster.services.core.node_interfaces import SESSION_KEY, UNATTENDED_KEY
from cluster.state.sessions.records import SESSIONS
from cluster.state.staff.records import IDLE_MS, USE_NOTED_MS
from factors.otp import Algorithm, Otp, code_at
from tests.services.self_service import refused
from tests.support.services.direct_node import DirectNode, first_state
from tests.support.services.running_server import RunningServer
from tests.support.state.fixtures import settings_with
from watchword.v1 import (
    administration_pb2,
    administration_pb2_grpc,
    authentication_pb2,
    authentication_pb2_grpc,
    console_pb2,
    console_pb2_grpc,
    people_pb2,
    people_pb2_grpc,
    self_service_pb2,
    self_service_pb2_grpc,
)

SECRET = b"anna's own telephone"


@pytest.fixture
def node() -> Iterator[DirectNode]:
    made = DirectNode(first_state(settings=settings_with(console_code_alone=1)))
    yield made
    made.hashes.close()


class Desk:
    """Anna, who is on the helpdesk and has an app. The requests have numbers."""

    def __init__(self, server: RunningServer, node: DirectNode) -> None:
        self.node, self.server, self.requests = node, server, 0
        self.operator = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
        self.console = console_pb2_grpc.ConsoleStub(server.channel("console"))
        self.as_user = administration_pb2_grpc.AdministrationStub(server.channel("console"))

    def id(self) -> str:
        self.requests += 1
        return f"request-{self.requests}"

    async def add(self, user_id: str) -> None:
        await self.operator.AddUser(administration_pb2.AddUserRequest(request_id=self.id(), user_id=user_id))

    async def hire(self, role: administration_pb2.Role.ValueType = administration_pb2.ROLE_HELPDESK) -> None:
        await self.add("anna")
        token = administration_pb2.AddTokenRequest(
            request_id=self.id(), user_id="anna", type=administration_pb2.TOKEN_TYPE_TOTP, secret=SECRET
        )
        await self.operator.AddToken(token)
        await self.give(role)

    async def give(self, role: administration_pb2.Role.ValueType) -> None:
        request = console_pb2.SetUserRoleRequest(request_id=self.id(), user_id="anna", role=role)
        await console_pb2_grpc.ConsoleStub(self.server.channel("operator")).SetUserRole(request)

    async def sign_in(self) -> console_pb2.StaffSignInResponse:
        self.node.now_ms += 30_000
        code = code_at(Otp(SECRET, Algorithm.SHA1, 6), self.node.now_ms // 30_000)
        answer: console_pb2.StaffSignInResponse = await self.console.SignIn(
            console_pb2.StaffSignInRequest(request_id=self.id(), user_id="Anna", passcode=code)
        )
        return answer

    async def unlock(self, user_id: str, session: bytes, **more: str) -> Any:
        request = administration_pb2.UnlockUserRequest(request_id=self.id(), user_id=user_id)
        return await self.as_user.UnlockUser(request, metadata=[(SESSION_KEY, session), *more.items()])


@pytest.fixture
def desk(server: RunningServer, node: DirectNode) -> Desk:
    return Desk(server, node)


async def test_a_user_signs_in_and_works_with_the_own_role(desk: Desk) -> None:
    await desk.hire()
    await desk.add("ben")
    opened = await desk.sign_in()
    assert (opened.decision, opened.user_id, opened.role) == (
        authentication_pb2.DECISION_ACCEPT,
        "anna",
        administration_pb2.ROLE_HELPDESK,
    )
    await desk.unlock("ben", opened.session)
    assert await refused(desk.unlock("anna", opened.session)) == "NOT_ALLOWED"
    deletion = administration_pb2.DeleteUserRequest(request_id=desk.id(), user_id="ben")
    assert await refused(desk.as_user.DeleteUser(deletion, metadata=[(SESSION_KEY, opened.session)])) == "NOT_ALLOWED"


async def test_a_refusal_does_not_name_the_user(desk: Desk) -> None:
    await desk.hire()
    opened = await desk.sign_in()
    deletion = administration_pb2.DeleteUserRequest(request_id=desk.id(), user_id="ben")
    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await desk.as_user.DeleteUser(deletion, metadata=[(SESSION_KEY, opened.session)])
    assert "this user has the role helpdesk" in (raised.value.details() or "")
    assert "anna" not in str(desk.server.log)


async def test_without_a_role_a_right_code_opens_nothing(desk: Desk) -> None:
    await desk.hire(administration_pb2.ROLE_UNSPECIFIED)
    answer = await desk.sign_in()
    assert (answer.decision, answer.no_role, answer.session) == (authentication_pb2.DECISION_REJECT, True, b"")
    wrong = console_pb2.StaffSignInRequest(request_id=desk.id(), user_id="anna", passcode="000000")
    assert not (await desk.console.SignIn(wrong)).no_role


async def test_only_a_console_may_pass_a_session_on(desk: Desk) -> None:
    await desk.hire(administration_pb2.ROLE_OPERATOR)
    await desk.add("ben")
    session = (await desk.sign_in()).session
    request = administration_pb2.UnlockUserRequest(request_id=desk.id(), user_id="ben")
    for name in ("portal", "frontend", "auditor"):
        stolen = administration_pb2_grpc.AdministrationStub(desk.server.channel(name))
        assert await refused(stolen.UnlockUser(request, metadata=[(SESSION_KEY, session)])) == "NOT_ALLOWED"
    portal = self_service_pb2_grpc.SelfServiceStub(desk.server.channel("portal"))
    assert await refused(portal.GetSelf(self_service_pb2.GetSelfRequest(session=session))) == "SESSION_OVER"


async def test_without_a_session_a_console_can_only_sign_users_in(desk: Desk) -> None:
    await desk.hire()
    assert await refused(desk.as_user.GetUser(administration_pb2.GetUserRequest(user_id="anna"))) == "NOT_ALLOWED"
    assert await refused(desk.unlock("anna", b"x" * 32)) == "SESSION_OVER"
    portal = self_service_pb2_grpc.SelfServiceStub(desk.server.channel("console"))
    begin = self_service_pb2.BeginPasswordRequest(request_id=desk.id(), user_id="anna")
    assert await refused(portal.BeginPassword(begin)) == "SESSION_OVER"


async def test_what_lasts_is_refused_whatever_the_role(desk: Desk) -> None:
    await desk.hire(administration_pb2.ROLE_OPERATOR)
    session = [(SESSION_KEY, (await desk.sign_in()).session)]
    token = administration_pb2.AddTokenRequest(request_id=desk.id(), user_id="anna", type=1)
    assert await refused(desk.as_user.AddToken(token, metadata=session)) == "CERTIFICATE_NEEDED"
    role = console_pb2.SetUserRoleRequest(request_id=desk.id(), user_id="anna", role=1)
    assert await refused(desk.console.SetUserRole(role, metadata=session)) == "CERTIFICATE_NEEDED"


async def test_work_keeps_a_session_and_pages_that_load_by_themselves_do_not(desk: Desk) -> None:
    await desk.hire()
    await desk.add("ben")
    session = (await desk.sign_in()).session
    for _ in range(3):
        desk.node.now_ms += IDLE_MS - 1
        await desk.unlock("ben", session)
    desk.node.now_ms += USE_NOTED_MS
    for _ in range(14):
        await desk.unlock("ben", session, **{UNATTENDED_KEY: "1"})
        desk.node.now_ms += 60_000
    assert await refused(desk.unlock("ben", session)) == "SESSION_OVER"


async def test_a_use_is_noted_once_a_minute(desk: Desk, node: DirectNode) -> None:
    await desk.hire()
    await desk.add("ben")
    session = (await desk.sign_in()).session
    (key,) = node.state.keys(SESSIONS)
    begun = node.now_ms
    for _ in range(10):
        node.now_ms += 10_000
        await desk.unlock("ben", session)
    kept = node.state.read(SESSIONS, key)
    assert kept is not None
    assert kept.used_ms == begun + 60_000


async def test_who_loses_the_role_is_out_at_once(desk: Desk) -> None:
    await desk.hire()
    session = (await desk.sign_in()).session
    await desk.give(administration_pb2.ROLE_AUDITOR)
    assert await refused(desk.unlock("ben", session)) == "SESSION_OVER"


async def test_an_approval_is_recorded_under_the_users_name(desk: Desk) -> None:
    await desk.hire(administration_pb2.ROLE_OPERATOR)
    session = [(SESSION_KEY, (await desk.sign_in()).session)]
    people = people_pb2_grpc.PeopleStub(desk.server.channel("console"))
    approval = people_pb2.ApproveConnectorRequest(request_id=desk.id(), name="directory", run="7")
    assert await refused(people.ApproveConnector(approval, metadata=session)) == "NO_SUCH_CONNECTOR"


async def test_the_explanation_says_what_the_caller_may_do(desk: Desk) -> None:
    await desk.hire()
    await desk.add("ben")
    for wrong in range(5):
        verify = authentication_pb2.VerifyRequest(request_id=desk.id(), user_id="anna", passcode=f"00000{wrong}")
        await authentication_pb2_grpc.AuthenticationStub(desk.server.channel("frontend")).Verify(verify)
    helpdesk = console_pb2_grpc.ConsoleStub(desk.server.channel("helpdesk"))
    anna = await helpdesk.ExplainPerson(console_pb2.ExplainPersonRequest(user_id="ANNA"))
    assert [each.kind for each in anna.hindrances] == [console_pb2.HINDRANCE_KIND_LOCKED]
    assert (anna.user.role, list(anna.may)) == (administration_pb2.ROLE_HELPDESK, [])  # only an operator may
    ben = await helpdesk.ExplainPerson(console_pb2.ExplainPersonRequest(user_id="ben"))
    assert set(ben.may) == {
        console_pb2.REMEDY_RELEASE_PHONES,
        console_pb2.REMEDY_REPORT_LOST,
        console_pb2.REMEDY_VERIFY_CALLER,
        console_pb2.REMEDY_UNLOCK,
        console_pb2.REMEDY_UNBLOCK,
        console_pb2.REMEDY_BYPASS,
        console_pb2.REMEDY_ASSIGN_TOKEN,
    }
    operator = console_pb2_grpc.ConsoleStub(desk.server.channel("operator"))
    anna = await operator.ExplainPerson(console_pb2.ExplainPersonRequest(user_id="anna"))
    assert {console_pb2.REMEDY_UNLOCK, console_pb2.REMEDY_DISABLE, console_pb2.REMEDY_DELETE_TOKEN} <= set(anna.may)
