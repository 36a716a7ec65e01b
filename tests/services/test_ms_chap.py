"""Authentication.VerifyMsChap: codes that a device has hidden by MS-CHAPv2."""

from msgspec.structs import replace

from cluster.services.sign_in.ms_chap import typed_text
from cluster.state.core.results import Reason
from cluster.state.settings.records import Rules
from cluster.state.sign_in.authentication import NO_TOKEN
from cluster.state.sign_in.excused_failures import RETYPED_MS
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.tokens.code_search import HIDDEN_KEPT, codes_around, use_hidden_code
from cluster.state.tokens.records import TokenType
from factors.ms_chap import Exchange, authenticator_response, master_key, response_of
from factors.otp import Algorithm, Otp, code_at, step_at
from tests.services.token_user import SECRET, error_of, token_id
from tests.support.services.direct_node import START_MS, DirectNode
from tests.support.services.running_server import RunningServer, field_of, reason_of
from tests.support.state.fixtures import settings_with
from watchword.v1 import administration_pb2, administration_pb2_grpc, authentication_pb2_grpc, settings_pb2
from watchword.v1.authentication_pb2 import (
    DECISION_ACCEPT,
    DECISION_REJECT,
    VerifyMsChapRequest,
    VerifyMsChapResponse,
)

__all__ = ["token_id"]
CHALLENGE = bytes(range(8))
COUNTING = Otp(b"another token's secret", Algorithm.SHA1, 6)


def code(steps: int = 0) -> str:
    return code_at(Otp(SECRET, Algorithm.SHA1, 6), step_at(START_MS, 30) + steps)


async def verify(server: RunningServer, typed: str, request_id: str, **fields: object) -> VerifyMsChapResponse:
    asked = {"challenge": CHALLENGE, "nt_response": response_of(typed, CHALLENGE), "user_id": "alice", **fields}
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    answer: VerifyMsChapResponse = await stub.VerifyMsChap(
        VerifyMsChapRequest(request_id=request_id, **asked),  # type: ignore[arg-type]
        timeout=20,
    )
    return answer


async def failures(server: RunningServer) -> int:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    return int((await stub.GetUser(administration_pb2.GetUserRequest(user_id="alice"))).user.lockout.failures)


async def test_a_right_code_is_accepted_once(server: RunningServer, token_id: str) -> None:
    typed = f"{code()[:3]} {code()[3:]}"  # as an app shows it
    accepted = await verify(server, typed, "first")
    exchange = Exchange(CHALLENGE, response_of(typed, CHALLENGE))
    assert accepted.decision.decision == DECISION_ACCEPT
    assert accepted.decision.token_id == token_id
    assert accepted.authenticator_response == authenticator_response(typed, exchange)
    assert accepted.master_key == master_key(typed, exchange)
    assert await verify(server, typed, "first") == accepted, "a retry gets the same answer"
    again = await verify(server, code(), "second")
    assert (again.decision.decision, again.authenticator_response, again.master_key) == (DECISION_REJECT, b"", b"")


async def test_a_repeated_code_is_one_failure_and_each_wrong_response_counts(
    server: RunningServer, node: DirectNode, token_id: str
) -> None:
    await verify(server, code(), "accepted")
    node.now_ms += RETYPED_MS
    for number in range(6):
        challenge = bytes([number] * 8)
        response = response_of(code(), challenge)
        answer = await verify(server, "", f"again-{number}", challenge=challenge, nt_response=response)
        assert answer.decision.decision == DECISION_REJECT
    assert await failures(server) == 1
    for number in range(4):
        await verify(server, f"guess {number}", f"guess-{number}")
    assert (await verify(server, code(1), "locked")).decision.decision == DECISION_REJECT


async def test_wrong_lengths_and_clusters_with_pins_are_refused(server: RunningServer, token_id: str) -> None:
    assert field_of(await error_of(verify(server, code(), "one", challenge=b"1234567"))) == "challenge"
    assert field_of(await error_of(verify(server, code(), "two", nt_response=b""))) == "nt_response"
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    settings = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_REQUIRED)
    await stub.SetSettings(settings_pb2.SetSettingsRequest(request_id="pins", settings=settings))
    assert reason_of(await error_of(verify(server, code(), "three"))) == "PIN_REQUIRED"
    assert await failures(server) == 0


async def test_a_user_who_does_not_exist_is_rejected_alike(server: RunningServer, token_id: str) -> None:
    unknown = await verify(server, code(), "one", user_id="nobody")
    assert unknown == await verify(server, "000000", "two")
    assert await failures(server) == 1


async def test_a_disabled_tokens_right_code_is_no_failure(
    server: RunningServer, node: DirectNode, token_id: str
) -> None:
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    await stub.DisableToken(administration_pb2.DisableTokenRequest(request_id="disable", token_id=token_id))
    await verify(server, code(), "only-token")
    await add_counting_token(server)
    await verify(server, code(), "beside-another")
    assert [each.reason for each in node.state.read(ATTEMPTS, b"alice") or ()] == [Reason.NO_TOKEN, Reason.DISABLED]
    assert await failures(server) == 0


async def add_counting_token(server: RunningServer) -> None:
    """Give alice a token with the codes of COUNTING."""
    stub = administration_pb2_grpc.AdministrationStub(server.channel("operator"))
    kind = administration_pb2.TOKEN_TYPE_HOTP
    await stub.AddToken(
        administration_pb2.AddTokenRequest(request_id="hotp", user_id="alice", type=kind, secret=COUNTING.secret)
    )


def test_the_codes_that_a_restore_closed_are_searched() -> None:
    """Otherwise such a code is a failure, not RESTORED."""
    token = replace(NO_TOKEN, type=TokenType.HOTP, period_s=0, counter=1510, closed=1500)
    candidates = codes_around(token, START_MS, Rules.from_settings(settings_with()))
    for counter in (10, 1009, 1010):
        typed = code_at(token.otp, counter)
        found = typed_text(candidates, Exchange(CHALLENGE, response_of(typed, CHALLENGE)))
        assert found == (typed if counter < 1010 else "")


async def test_an_old_code_is_one_failure_after_other_sign_ins(
    server: RunningServer, node: DirectNode, token_id: str
) -> None:
    """A device repeats its code of some days ago, and its owner has signed in with another device meanwhile."""
    for day in range(HIDDEN_KEPT):
        node.now_ms = START_MS + day * 86_400_000
        assert (await verify(server, code(day * 2880), f"day-{day}")).decision.decision == DECISION_ACCEPT
    for number in range(20):
        challenge = bytes([number] * 8)
        response = response_of(code(), challenge)
        answer = await verify(server, "", f"again-{number}", challenge=challenge, nt_response=response)
        assert answer.decision.decision == DECISION_REJECT
        assert await failures(server) == 1


def test_a_token_notes_few_positions_and_each_search_is_equally_long() -> None:
    rules, token, now = Rules.from_settings(settings_with()), NO_TOKEN, step_at(START_MS, 30)
    lengths = set()
    for step in range(now - 2000, now + 1, 100):
        lengths.add(len(codes_around(token, START_MS, rules)))
        token = use_hidden_code(token, step, step * 30_000)
    assert (len(lengths), len(token.hidden)) == (1, HIDDEN_KEPT)
