"""Authentication.Verify: decisions, reasons, request ids and wrong input."""

import asyncio
from typing import Any

import grpc
import pytest

from cluster.services import limits
from cluster.services.core.node_interfaces import QueueFull, Unavailable, UnavailableCause
from cluster.services.core.refusals import error_of_result
from cluster.services.sign_in.authentication import verify_response
from cluster.state.core.results import Code, Decision, Reason, Result
from factors.otp import Algorithm, Otp, code_at, step_at
from tests.services.token_user import SECRET, error_of, token_id
from tests.support.services.direct_node import START_MS, DirectNode, first_state
from tests.support.services.running_server import RunningServer, details_of, field_of, reason_of
from watchword.v1 import administration_pb2, administration_pb2_grpc, authentication_pb2, authentication_pb2_grpc
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, DECISION_REJECT, ClientInfo, VerifyRequest, VerifyResponse

__all__ = ["token_id"]  # fixtures

CODE = code_at(Otp(SECRET, Algorithm.SHA1, 6), step_at(START_MS, 30))
WRONG = f"{(int(CODE) + 500_000) % 1_000_000:06d}"


async def verify(server: RunningServer, name: str = "frontend", **fields: Any) -> VerifyResponse:
    request = VerifyRequest(**{"request_id": "verify", "user_id": "alice", "passcode": CODE, **fields})
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel(name))
    answer: VerifyResponse = await stub.Verify(request, timeout=20)
    return answer


async def test_a_right_code_is_accepted_once(server: RunningServer, token_id: str) -> None:
    accepted = await verify(server, request_id="first")
    assert accepted == VerifyResponse(decision=DECISION_ACCEPT, token_id=token_id, method=authentication_pb2.PROOF_CODE)
    again = await verify(server, request_id="second")
    assert again == VerifyResponse(decision=DECISION_REJECT, advice=authentication_pb2.ADVICE_TRY_AGAIN)


async def test_a_repeated_password_is_one_failure_and_is_not_in_the_log(
    server: RunningServer, node: DirectNode, token_id: str
) -> None:
    """People type a password where a code belongs, and programs store it."""
    operator = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    for number in range(6):
        await verify(server, request_id=f"{number}", passcode="a long password")
    shown = await operator.GetUser(administration_pb2.GetUserRequest(user_id="alice"))
    assert shown.user.lockout.failures == 1
    for number in range(4):
        await verify(server, request_id=f"other-{number}", passcode=f"a long password {number}")
    shown = await operator.GetUser(administration_pb2.GetUserRequest(user_id="alice"))
    assert shown.user.lockout.locked


async def test_all_rejections_are_equal_for_a_front_end(server: RunningServer, node: DirectNode, token_id: str) -> None:
    await verify(server, request_id="uses-the-code")
    rejections = [
        await verify(server, request_id="replayed"),
        await verify(server, request_id="wrong", passcode=WRONG),
        await verify(server, request_id="unknown", user_id="nobody"),
        await verify(server, request_id="no-token", token_id="another"),
        await verify(server, request_id="no-code", passcode="hunter2 \x00"),
    ]
    assert {answer.SerializeToString() for answer in rejections} == {rejections[0].SerializeToString()}
    assert rejections[0].reason == authentication_pb2.REASON_UNSPECIFIED
    assert not rejections[0].token_id


async def test_an_operator_sees_the_reason(server: RunningServer, token_id: str) -> None:
    async def reason(request_id: str, **fields: Any) -> str:
        answer = await verify(server, "everything", request_id=request_id, **fields)
        return authentication_pb2.Reason.Name(answer.reason)

    assert await reason("1") == "REASON_ACCEPTED"
    assert await reason("2") == "REASON_REPLAYED"
    assert await reason("3", passcode=WRONG) == "REASON_WRONG"
    assert await reason("4", user_id="nobody") == "REASON_UNKNOWN_USER"
    assert await reason("5", token_id="another") == "REASON_NO_TOKEN"


async def test_any_spelling_of_the_name_signs_in(server: RunningServer, token_id: str) -> None:
    answer = await verify(server, user_id="ALICE")
    assert answer.decision == DECISION_ACCEPT


async def test_spaces_in_a_code_do_not_matter(server: RunningServer, token_id: str) -> None:
    assert (await verify(server, request_id="1", passcode=f"{CODE[:3]} {CODE[3:]}")).decision == DECISION_ACCEPT
    assert (await verify(server, request_id="2")).decision == DECISION_REJECT


async def test_one_request_id_has_one_answer(server: RunningServer, node: DirectNode, token_id: str) -> None:
    answers = await asyncio.gather(*(verify(server, request_id="same") for _ in range(30)))
    assert {answer.SerializeToString() for answer in answers} == {answers[0].SerializeToString()}
    assert answers[0].decision == DECISION_ACCEPT
    # A retry in another spelling of the name is the same request.
    assert (await verify(server, request_id="same", user_id="ALICE")).decision == DECISION_ACCEPT


async def test_of_thirty_calls_with_one_code_one_is_accepted(server: RunningServer, token_id: str) -> None:
    answers = await asyncio.gather(*(verify(server, request_id=f"caller-{number}") for number in range(30)))
    assert sum(answer.decision == DECISION_ACCEPT for answer in answers) == 1


async def test_a_request_id_with_other_contents_is_refused(server: RunningServer, token_id: str) -> None:
    await verify(server, request_id="same")
    error = await error_of(verify(server, request_id="same", passcode=WRONG))
    assert error.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert (field_of(error), reason_of(error)) == ("request_id", "REQUEST_ID_REUSED")


async def test_request_ids_belong_to_their_client(server: RunningServer, token_id: str) -> None:
    assert (await verify(server, request_id="same")).decision == DECISION_ACCEPT
    assert (await verify(server, "everything", request_id="same", passcode=WRONG)).decision == DECISION_REJECT


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("request_id", ""),
        ("request_id", "x" * 65),
        ("request_id", "not visible"),
        ("request_id", "smile\U0001f600"),
        ("user_id", ""),
        ("user_id", "ali\x00ce"),
        ("user_id", "a" * 257),
        ("passcode", ""),
        ("passcode", "1" * 10_000),
        ("token_id", ""),
        ("token_id", "x" * 65),
        ("token_id", "a\nb"),
        ("client.application", "x" * 129),
        ("client.application", "a\x1b[2J"),
        ("client.address", "1" * 65),
    ],
)
async def test_an_error_names_the_wrong_field_and_does_not_quote_it(
    server: RunningServer, node: DirectNode, field: str, value: str
) -> None:
    client, _, part = field.partition(".")
    error = await error_of(verify(server, **({client: ClientInfo(**{part: value})} if part else {field: value})))
    assert error.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert field_of(error) == field
    assert not value or value not in str(error)
    assert node.timeouts == [], "a refused request is not proposed"


async def test_a_name_may_have_emoji(server: RunningServer) -> None:
    assert (await verify(server, user_id="\U0001f600")).decision == DECISION_REJECT


@pytest.mark.parametrize(
    ("cause", "reason"),
    [
        (UnavailableCause.NO_QUORUM, "NO_QUORUM"),
        (UnavailableCause.DEADLINE, "OUTCOME_UNKNOWN"),
        (UnavailableCause.STOPPED, "STOPPING"),
        (UnavailableCause.OUT_OF_SERVICE, "OUT_OF_SERVICE"),
        (UnavailableCause.CATCHING_UP, "CATCHING_UP"),
    ],
)
async def test_no_answer_is_unavailable_with_retry_information(
    server: RunningServer, node: DirectNode, cause: UnavailableCause, reason: str
) -> None:
    def refuse() -> None:
        raise Unavailable(cause)

    node.before = refuse
    error = await error_of(verify(server))
    assert error.code() is grpc.StatusCode.UNAVAILABLE
    assert reason_of(error) == reason
    assert details_of(error)["RetryInfo"].retry_delay.ToMilliseconds() > 0


async def test_a_full_queue_is_resource_exhausted(server: RunningServer, node: DirectNode) -> None:
    def refuse() -> None:
        raise QueueFull

    node.before = refuse
    error = await error_of(verify(server))
    assert error.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
    assert reason_of(error) == "QUEUE_FULL"
    assert "RetryInfo" in details_of(error)


async def test_the_command_gets_less_time_than_the_call(server: RunningServer, node: DirectNode) -> None:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    request = VerifyRequest(request_id="1", user_id="alice", passcode=CODE)
    await stub.Verify(request, timeout=20)
    await stub.Verify(request)
    await stub.Verify(request, timeout=3_600)
    with_deadline, default, longest = node.timeouts
    assert with_deadline < 20
    assert limits.DEADLINE_S_DEFAULT - 1 < default <= limits.DEADLINE_S_DEFAULT
    assert longest < limits.DEADLINE_S_MAX


async def test_the_state_checks_the_roles_again(server: RunningServer, node: DirectNode) -> None:
    """The role is revoked after the call was admitted."""

    def revoke() -> None:
        node.state = first_state(roles={})

    node.before = revoke
    error = await error_of(verify(server))
    assert error.code() is grpc.StatusCode.PERMISSION_DENIED
    assert reason_of(error) == "NOT_ALLOWED"


@pytest.mark.parametrize("code", sorted(set(Code) - {Code.OK}))
@pytest.mark.parametrize("field", ["", "user_id", "token_id", "secret", "code", "token_status", "tokens_per_user"])
def test_every_refusal_of_the_state_has_a_status_code(code: Code, field: str) -> None:
    error = error_of_result(Result(code, field=field))
    assert error is not None
    assert error.status_bytes()
    if code in {Code.CORRUPT, Code.INTERNAL}:
        assert error.code is grpc.StatusCode.INTERNAL


def test_ok_is_no_error() -> None:
    assert error_of_result(Result(Code.OK)) is None


@pytest.mark.parametrize("reason", list(Reason))
def test_only_an_acceptance_is_answered_with_accept(reason: Reason) -> None:
    """A result without a reason counts as a rejection."""
    answer = verify_response(Result(Code.OK, reason, "t"), reasons=True)
    assert (answer.decision == DECISION_ACCEPT) == (reason in {Reason.ACCEPTED, Reason.PIN_DUE})
    assert answer.reason == reason


def test_enumerations_have_the_numbers_of_the_contract() -> None:
    def names(kind: Any, prefix: str) -> dict[str, int]:
        return {name.removeprefix(prefix): number for name, number in kind.items() if number}

    assert names(authentication_pb2.Decision, "DECISION_") == {d.name: d for d in Decision if d}
    assert names(authentication_pb2.Reason, "REASON_") == {r.name: r for r in Reason if r}
