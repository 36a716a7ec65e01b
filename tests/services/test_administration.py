"""The Administration service: users, tokens, fresh reads, retries and wrong input."""

from typing import Any
from urllib.parse import parse_qs, unquote, urlsplit

import grpc
import pytest

from cluster.services.core.node_interfaces import Unavailable, UnavailableCause
from cluster.state.core.records import Role
from cluster.state.sign_in.excused_failures import RETYPED_MS
from cluster.state.tokens.records import TokenStatus, TokenType
from cluster.state.users import reads as user_reads
from factors.otp import Algorithm, Otp, code_at, step_at
from tests.services.administrator import SECRET, TOTP, Administrator, error_of, hotp_code
from tests.support.base32 import parse_base32
from tests.support.services.certificates import client_uri
from tests.support.services.direct_node import ROLES, START_MS, DirectNode, first_state
from tests.support.services.running_server import RunningServer, details_of, field_of, reason_of
from watchword.v1 import administration_pb2 as messages
from watchword.v1 import authentication_pb2, authentication_pb2_grpc

HOTP = messages.TOKEN_TYPE_HOTP


@pytest.fixture
def operator(server: RunningServer) -> Administrator:
    return Administrator(server, "operator")


async def test_a_user_is_added_changed_and_deleted(operator: Administrator, node: DirectNode) -> None:
    added = await operator("AddUser", user_id="Alice")
    assert added.user.user_id == "alice"
    assert (added.user.state, added.user.created_ms) == (messages.USER_STATE_ENABLED, START_MS)
    await operator("DisableUser", user_id="ALICE")
    assert (await operator("GetUser", user_id="alice")).user.state == messages.USER_STATE_DISABLED
    await operator("DisableUser", user_id="alice")
    await operator("EnableUser", user_id="alice")
    assert (await operator("GetUser", user_id="alice")).user.state == messages.USER_STATE_ENABLED
    await operator("DeleteUser", user_id="alice")
    error = await error_of(operator("GetUser", user_id="alice"))
    assert error.code() is grpc.StatusCode.NOT_FOUND


async def test_two_spellings_of_a_name_are_one_user(operator: Administrator) -> None:
    await operator("AddUser", user_id="Straße")
    error = await error_of(operator("AddUser", user_id="STRASSE"))
    assert error.code() is grpc.StatusCode.ALREADY_EXISTS
    assert details_of(error)["ResourceInfo"].resource_type == "watchword.v1.User"
    assert "strasse" not in str(details_of(error)), "an error names no user"


async def test_a_retry_of_add_user_succeeds(operator: Administrator) -> None:
    first = await operator("AddUser", user_id="alice", request_id="same")
    assert await operator("AddUser", user_id="alice", request_id="same") == first
    error = await error_of(operator("AddUser", user_id="bob", request_id="same"))
    assert (error.code(), field_of(error)) == (grpc.StatusCode.INVALID_ARGUMENT, "request_id")
    await operator("DeleteUser", user_id="alice")
    assert not (await operator("AddUser", user_id="alice", request_id="same")).HasField("user")


async def test_lockout_and_attempts_are_shown_and_cleared(
    server: RunningServer, node: DirectNode, operator: Administrator
) -> None:
    await operator("AddUser", user_id="alice")
    token_id = (await operator("AddToken", user_id="alice", type=HOTP, secret=SECRET)).token_id
    authentication = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))

    async def attempt(number: int, passcode: str) -> None:
        node.now_ms += 1_000
        await authentication.Verify(
            authentication_pb2.VerifyRequest(
                request_id=f"attempt-{number}",
                user_id="alice",
                passcode=passcode,
                client=authentication_pb2.ClientInfo(application="vpn", address="192.0.2.7"),
            )
        )

    await attempt(0, hotp_code(5))
    node.now_ms += RETYPED_MS
    for number in range(1, 5):
        await attempt(number, hotp_code(number))
    shown = await operator("GetUser", user_id="alice")
    assert shown.user.lockout == messages.Lockout(failures=4)
    await attempt(5, hotp_code(5))
    await attempt(6, hotp_code(6))
    shown = await operator("GetUser", user_id="alice")
    assert shown.user.lockout.locked
    assert shown.user.lockout.locked_until_ms > node.now_ms
    reasons = [authentication_pb2.Reason.Name(each.reason) for each in shown.attempts]
    assert reasons == ["REASON_LOCKED", *["REASON_REPLAYED"] * 5, "REASON_ACCEPTED"]
    newest, oldest = shown.attempts[0], shown.attempts[-1]
    assert newest.at_ms > oldest.at_ms
    assert oldest.decision == authentication_pb2.DECISION_ACCEPT
    assert (oldest.token_id, oldest.client_identity) == (token_id, client_uri("frontend"))
    assert (oldest.client.application, oldest.client.address) == ("vpn", "192.0.2.7")
    assert shown.tokens[0].last_used_ms == oldest.at_ms
    for _ in range(2):
        await operator("UnlockUser", user_id="alice")
        assert (await operator("GetUser", user_id="alice")).user.lockout == messages.Lockout()


async def test_an_expired_lockout_is_not_shown(
    server: RunningServer, node: DirectNode, operator: Administrator
) -> None:
    await operator("AddUser", user_id="alice")
    await operator("AddToken", user_id="alice", type=HOTP, secret=SECRET)
    authentication = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    for number in range(5):
        await authentication.Verify(
            authentication_pb2.VerifyRequest(request_id=f"{number}", user_id="alice", passcode=f"00000{number}")
        )
    assert (await operator("GetUser", user_id="alice")).user.lockout.locked
    node.now_ms += 15 * 60 * 1000 + 1
    assert not (await operator("GetUser", user_id="alice")).user.lockout.locked


async def test_users_are_listed_in_pages(operator: Administrator, monkeypatch: pytest.MonkeyPatch) -> None:
    """The node assembles each page from smaller parts."""
    monkeypatch.setattr(user_reads, "USERS_SHOWN_MAX", 2)
    names = [f"user-{number:02d}" for number in range(7)]
    for name in (*names, "another"):
        await operator("AddUser", user_id=name)
    await operator("DisableUser", user_id="user-03")
    seen: list[list[str]] = []
    token = ""
    while not seen or token:
        page = await operator("ListUsers", page_size=3, page_token=token, prefix="USER-")
        seen.append([user.user_id for user in page.users])
        token = page.next_page_token
    assert seen == [names[0:3], names[3:6], names[6:7]]
    disabled = await operator("ListUsers", state=messages.USER_STATE_DISABLED)
    assert [user.user_id for user in disabled.users] == ["user-03"]
    assert len((await operator("ListUsers", state=messages.USER_STATE_ENABLED)).users) == 7
    named = await operator("ListUsers", user_ids=["user-05", "nobody", "another"], source_ids=["no-entry"])
    assert [user.user_id for user in named.users] == ["another", "user-05"]
    assert len((await operator("ListUsers", locked=True)).users) == 0
    assert len((await operator("ListUsers", locked=False)).users) == 8
    assert len((await operator("ListUsers")).users) == 8


async def test_the_cluster_generates_a_secret(operator: Administrator, node: DirectNode) -> None:
    await operator("AddUser", user_id="alice")
    answer = await operator(
        "AddToken", user_id="alice", type=TOTP, algorithm=messages.ALGORITHM_SHA256, digits=8, period=60
    )
    uri = urlsplit(answer.uri)
    query = {key: value[0] for key, value in parse_qs(uri.query).items()}
    assert (uri.scheme, uri.netloc, unquote(uri.path)) == ("otpauth", "totp", "/Watchword:alice")
    assert {key: query.get(key) for key in ("algorithm", "digits", "period", "issuer")} == {
        "algorithm": "SHA256",
        "digits": "8",
        "period": "60",
        "issuer": "Watchword",
    }
    secret = parse_base32(query["secret"])
    assert len(secret) == 32
    code = code_at(Otp(secret, Algorithm.SHA256, 8), step_at(node.now_ms, 60))
    await operator("DisableToken", token_id=answer.token_id)
    await operator("EnableToken", token_id=answer.token_id)
    assert await accepted(operator, node, code)


async def accepted(operator: Administrator, node: DirectNode, code: str, user_id: str = "alice") -> bool:
    """Whether the state accepts the code."""
    from cluster.state.core.codec import pack
    from cluster.state.sign_in.commands import Verify

    command = Verify(user_id=user_id, passcode=code)
    result = await node.propose(pack(command, request_id=f"check-{code}", client=client_uri("frontend")), 1.0)
    return result.decision == 1


async def test_a_retry_of_an_enrollment_gets_the_first_answer(operator: Administrator, node: DirectNode) -> None:
    """The retry draws another secret, which is not used. The token's counter has moved on meanwhile."""
    await operator("AddUser", user_id="alice")
    enrolment = {"user_id": "alice", "type": HOTP, "counter": 5, "request_id": "same"}
    first = await operator("AddToken", **enrolment)
    secret = parse_base32(parse_qs(urlsplit(first.uri).query)["secret"][0])
    assert await accepted(operator, node, code_at(Otp(secret, Algorithm.SHA1, 6), 7))
    assert await operator("AddToken", **enrolment) == first
    assert "counter=5" in first.uri
    assert len((await operator("ListTokens", user_id="alice")).tokens) == 1
    other = await operator("AddToken", user_id="alice", type=HOTP)
    assert other.uri != first.uri
    await operator("DeleteToken", token_id=first.token_id)
    assert reason_of(await error_of(operator("AddToken", **enrolment))) == "NO_SUCH_TOKEN"


async def test_a_pending_token_is_confirmed_by_its_code(operator: Administrator) -> None:
    await operator("AddUser", user_id="alice")
    token_id = (await operator("AddToken", user_id="alice", type=HOTP, secret=SECRET, pending=True)).token_id
    error = await error_of(operator("EnableToken", token_id=token_id))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "TOKEN_STATE")
    error = await error_of(operator("ConfirmToken", token_id=token_id, code="000000"))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "CODE_NOT_ACCEPTED")
    assert details_of(error)["PreconditionFailure"].violations[0].subject == "code"
    await operator("ConfirmToken", token_id=token_id, code=hotp_code(0))
    (token,) = (await operator("ListTokens", user_id="alice")).tokens
    assert (token.token_id, token.state, token.counter) == (token_id, messages.TOKEN_STATE_ACTIVE, 1)
    assert reason_of(await error_of(operator("ConfirmToken", token_id=token_id, code=hotp_code(1)))) == "TOKEN_STATE"


async def test_a_token_is_resynchronized_by_two_codes(operator: Administrator) -> None:
    await operator("AddUser", user_id="alice")
    token_id = (await operator("AddToken", user_id="alice", type=HOTP, secret=SECRET)).token_id
    far = {"token_id": token_id, "first_code": hotp_code(500), "second_code": hotp_code(501)}
    wrong = {**far, "second_code": hotp_code(502)}
    assert reason_of(await error_of(operator("ResyncToken", **wrong))) == "CODE_NOT_ACCEPTED"
    await operator("ResyncToken", **far)
    (token,) = (await operator("ListTokens", user_id="alice")).tokens
    assert token.counter == 502


async def test_check_token_adds_nothing(operator: Administrator) -> None:
    await operator("AddUser", user_id="alice")
    token = messages.AddTokenRequest(user_id="alice", type=TOTP, secret=SECRET)
    await operator.stub.CheckToken(token)
    assert (await operator("GetUser", user_id="alice")).user.token_count == 0
    await operator("AddToken", user_id="alice", type=TOTP, secret=SECRET)
    error = await error_of(operator.stub.CheckToken(token))
    assert reason_of(error) == "TOKEN_EXISTS"


async def test_the_limit_of_tokens_per_user_is_an_error(operator: Administrator) -> None:
    await operator("AddUser", user_id="alice")
    await operator("AddToken", user_id="alice", type=TOTP, secret=SECRET)
    error = await error_of(operator("AddToken", user_id="alice", type=HOTP, secret=SECRET))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.ALREADY_EXISTS, "TOKEN_EXISTS")
    for _ in range(9):
        await operator("AddToken", user_id="alice", type=TOTP)
    error = await error_of(operator("AddToken", user_id="alice", type=TOTP))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "LIMIT_REACHED")


@pytest.mark.parametrize("method", ["GetUser", "EnableUser", "DisableUser", "DeleteUser", "UnlockUser", "ListTokens"])
async def test_unknown_users(operator: Administrator, method: str) -> None:
    error = await error_of(operator(method, user_id="nobody"))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.NOT_FOUND, "NO_SUCH_USER")
    assert details_of(error)["ResourceInfo"].resource_type == "watchword.v1.User"
    assert "nobody" not in str(error)


@pytest.mark.parametrize(
    ("method", "fields"),
    [
        ("ConfirmToken", {"code": "123456"}),
        ("ResyncToken", {"first_code": "123456", "second_code": "123457"}),
        ("EnableToken", {}),
        ("DisableToken", {}),
        ("DeleteToken", {}),
    ],
)
async def test_unknown_tokens(operator: Administrator, method: str, fields: dict[str, str]) -> None:
    error = await error_of(operator(method, token_id="unknown", **fields))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.NOT_FOUND, "NO_SUCH_TOKEN")


GOOD: dict[str, dict[str, Any]] = {
    "AddUser": {"user_id": "a"},
    "GetUser": {"user_id": "a"},
    "ListUsers": {},
    "AddToken": {"user_id": "a", "type": TOTP},
    "ConfirmToken": {"token_id": "t", "code": "1"},
    "ResyncToken": {"token_id": "t", "first_code": "1", "second_code": "2"},
}


@pytest.mark.parametrize(
    ("method", "field", "value"),
    [
        ("AddUser", "request_id", ""),
        ("AddUser", "user_id", "a\x00b"),
        ("GetUser", "user_id", ""),
        ("ListUsers", "page_size", 1_001),
        ("ListUsers", "page_token", "!"),
        ("ListUsers", "page_token", "\U0001f600"),
        ("ListUsers", "page_token", "_w=="),
        ("ListUsers", "page_token", "A" * 4_000),
        ("ListUsers", "prefix", "\x00"),
        ("ListUsers", "prefix", "x" * 257),
        ("ListUsers", "state", 9),
        ("AddToken", "type", 0),
        ("AddToken", "type", 9),
        ("AddToken", "algorithm", 9),
        ("AddToken", "digits", 7),
        ("AddToken", "period", 14),
        ("AddToken", "period", 301),
        ("AddToken", "counter", 0),
        ("AddToken", "secret", b""),
        ("AddToken", "secret", b"x" * 9),
        ("AddToken", "secret", b"x" * 129),
        ("AddToken", "user_id", "x" * 257),
        ("ConfirmToken", "code", ""),
        ("ConfirmToken", "code", "1" * 10_000),
        ("ConfirmToken", "token_id", ""),
        ("ResyncToken", "second_code", ""),
    ],
)
async def test_an_error_names_the_wrong_field_and_quotes_no_text(
    operator: Administrator, node: DirectNode, method: str, field: str, value: Any
) -> None:
    error = await error_of(operator(method, **{**GOOD[method], field: value}))
    assert (error.code(), field_of(error)) == (grpc.StatusCode.INVALID_ARGUMENT, field)
    assert not isinstance(value, str) or len(value) < 3 or value not in str(error)
    assert node.timeouts == []


@pytest.mark.parametrize(("field", "value"), [("period", 30), ("counter", 2**63)])
async def test_wrong_fields_of_hotp_are_named(operator: Administrator, field: str, value: int) -> None:
    error = await error_of(operator("AddToken", user_id="a", type=HOTP, **{field: value}))
    assert (error.code(), field_of(error)) == (grpc.StatusCode.INVALID_ARGUMENT, field)


@pytest.mark.parametrize(
    ("method", "fields"), [("GetUser", GOOD["GetUser"]), ("ListUsers", {}), ("ListTokens", {"user_id": "a"})]
)
async def test_reads_go_through_the_log(
    operator: Administrator, node: DirectNode, method: str, fields: dict[str, Any]
) -> None:
    def refuse() -> None:
        raise Unavailable(UnavailableCause.NO_QUORUM)

    node.before = refuse
    assert (await error_of(operator(method, **fields))).code() is grpc.StatusCode.UNAVAILABLE


async def test_a_read_includes_earlier_changes(operator: Administrator, node: DirectNode) -> None:
    """The node is behind until it has applied its barrier."""
    behind, ahead = node.state, first_state()
    node.state = ahead
    await operator("AddUser", user_id="alice")
    node.state = behind

    def catch_up() -> None:
        node.state = ahead

    node.before = catch_up
    assert (await operator("GetUser", user_id="alice")).user.user_id == "alice"


async def test_a_read_checks_the_roles_after_its_barrier(operator: Administrator, node: DirectNode) -> None:
    def revoke() -> None:
        node.state = first_state(roles={**ROLES, "operator": frozenset({Role.FRONTEND})})

    node.before = revoke
    assert (await error_of(operator("ListUsers"))).code() is grpc.StatusCode.PERMISSION_DENIED


def test_enumerations_have_the_numbers_of_the_contract() -> None:
    def names(kind: Any, prefix: str) -> dict[str, int]:
        return {name.removeprefix(prefix): number for name, number in kind.items() if number}

    assert names(messages.TokenType, "TOKEN_TYPE_") == {kind.name: kind for kind in TokenType}
    assert names(messages.TokenState, "TOKEN_STATE_") == {status.name: status for status in TokenStatus}
    assert names(messages.Algorithm, "ALGORITHM_") == {algorithm.name: algorithm for algorithm in Algorithm}
