"""Tokens in bulk, and tokens with a serial number, by way of the Administration service."""

import grpc
import pytest

from tests.services.administrator import SECRET, TOTP, Administrator, error_of, hotp_code
from tests.support.services.running_server import RunningServer, reason_of
from watchword.v1 import administration_pb2 as messages
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, VerifyRequest
from watchword.v1.authentication_pb2_grpc import AuthenticationStub
from watchword.v1.settings_pb2 import SetSettingsRequest, Settings


@pytest.fixture
def operator(server: RunningServer) -> Administrator:
    return Administrator(server, "operator")


def token(number: int, user: str = "", secret: bytes = SECRET) -> messages.AddTokenRequest:
    return messages.AddTokenRequest(user_id=user, type=TOTP, secret=secret + bytes([number]), serial=f"s-{number}")


async def test_a_check_names_tokens_that_were_deleted(operator: Administrator) -> None:
    async def were_deleted() -> list[bool]:
        checked = await operator.stub.CheckTokens(messages.PutTokensRequest(tokens=wanted))
        return [each.was_deleted for each in checked.results]

    await operator("AddUser", user_id="anna")
    wanted = [token(1), token(2, "anna"), messages.AddTokenRequest(user_id="anna", type=TOTP, secret=SECRET)]
    put = await operator("PutTokens", tokens=wanted)
    all_final = SetSettingsRequest(request_id="settings", settings=Settings(deleted_users_days=0))
    await operator.stub.SetSettings(all_final)
    await operator("DeleteToken", token_id=put.results[0].token_id)
    assert await were_deleted() == [True, False, False]
    await operator("DeleteUser", user_id="anna")
    await operator("AddUser", user_id="anna")
    assert await were_deleted() == [True, False, True], "a token with a serial number outlives its user"
    await operator("PutTokens", tokens=wanted)
    assert await were_deleted() == [True, False, True], "they are revoked"
    for request in wanted:
        request.revive = True
    await operator("PutTokens", tokens=wanted)
    assert await were_deleted() == [False] * 3


async def test_tokens_are_put_checked_given_and_listed(operator: Administrator) -> None:
    await operator("AddUser", user_id="Anna")
    wanted = [token(1), token(2, "ANNA"), token(3, "nobody"), messages.AddTokenRequest(type=TOTP, secret=SECRET)]
    checked = await operator.stub.CheckTokens(messages.PutTokensRequest(tokens=wanted))
    put = await operator("PutTokens", tokens=wanted)
    assert [each.error.code for each in checked.results] == [each.error.code for each in put.results] == [0, 0, 5, 3]
    assert [bool(each.token_id) for each in checked.results] == [False] * 4
    assert [(bool(each.token_id), each.user_tokens) for each in put.results[:2]] == [(True, 0), (True, 1)]
    again = await operator.stub.CheckTokens(messages.PutTokensRequest(tokens=wanted))
    assert [each.token_id for each in again.results] == [each.token_id for each in put.results]
    assert [each.HasField("stored") for each in again.results] == [True, True, False, False]
    assert (again.results[0].stored.period, checked.results[0].HasField("stored")) == (30, False)

    (unassigned,) = (await operator("ListTokens", unassigned=True)).tokens
    assert (unassigned.serial, unassigned.user_id) == ("s-1", "")
    given = (await operator("AssignToken", serial="S-1", user_id="Anna")).token
    assert (given.serial, given.user_id, given.state) == ("s-1", "anna", messages.TOKEN_STATE_ACTIVE)
    assert [each.serial for each in (await operator("ListTokens", user_id="anna")).tokens] == ["s-2", "s-1"]
    assert (await operator("ListTokens", serial="s-2")).tokens[0].user_id == "anna"
    assert (await operator("UnassignToken", serial="s-2")).token.user_id == ""
    assert (await operator("GetUser", user_id="anna")).user.had_token


async def test_errors_name_the_serial_number_and_no_user(operator: Administrator) -> None:
    await operator("AddUser", user_id="anna")
    await operator("PutTokens", tokens=[token(1, "anna")])
    missing = await error_of(operator("AssignToken", serial="s-7", user_id="anna"))
    assert (missing.code(), reason_of(missing)) == (grpc.StatusCode.NOT_FOUND, "NO_SUCH_TOKEN")
    assert "s-7" in str(missing.details())
    taken = await error_of(operator("AssignToken", serial="s-1", user_id="ben"))
    assert reason_of(taken) == "TOKEN_ASSIGNED"
    assert "anna" not in str(taken.details())
    for wrong in ({"serial": "a b"}, {"serial": "s-1", "user_id": "anna"}, {"unassigned": True, "user_id": "anna"}, {}):
        assert (await error_of(operator("ListTokens", **wrong))).code() is grpc.StatusCode.INVALID_ARGUMENT


async def test_a_list_of_too_many_tokens_is_refused(operator: Administrator) -> None:
    error = await error_of(operator("PutTokens", tokens=[token(1)] * 101))
    assert "must be at most 100" in str(error.details())


async def test_a_yubikeys_identifier_is_no_part_of_the_code(operator: Administrator, server: RunningServer) -> None:
    await operator("AddUser", user_id="anna")
    await operator("AddToken", user_id="anna", type=messages.TOKEN_TYPE_HOTP, secret=SECRET, serial="5083272")
    verify = AuthenticationStub(server.channel("frontend")).Verify
    for counter, request_id in enumerate(("first", "second")):
        request = VerifyRequest(request_id=request_id, user_id="anna", passcode=f"ubhe05083272{hotp_code(counter)}")
        assert (await verify(request)).decision == DECISION_ACCEPT


async def test_one_token_may_be_added_without_a_user(operator: Administrator) -> None:
    added = await operator("AddToken", type=TOTP, serial="s-1")
    assert added.uri.startswith("otpauth://totp/")
    assert (await error_of(operator("AddToken", type=TOTP))).code() is grpc.StatusCode.INVALID_ARGUMENT
