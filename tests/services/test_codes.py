"""Recovery codes, bypasses and settings: only the request that issued codes, and its retry, see them."""

from collections.abc import Awaitable
from typing import Any
from urllib.parse import parse_qs, urlsplit

import grpc
import pytest
from grpc import aio

from cluster.state.core.records import Role
from cluster.state.settings.declarations import DECLARATIONS, SETTINGS_RANGES, SWITCH, TextForm
from cluster.state.settings.records import Settings
from tests.support.services.direct_node import ROLES, DirectNode, first_state
from tests.support.services.running_server import RunningServer, field_of, reason_of
from tests.support.state.fixtures import settings_with
from watchword.v1 import (
    administration_pb2,
    administration_pb2_grpc,
    authentication_pb2,
    authentication_pb2_grpc,
    codes_pb2,
    settings_pb2,
)
from watchword.v1.settings_pb2 import OATH_PIN_OFF, OATH_PIN_REQUIRED


def administration(server: RunningServer, name: str = "operator") -> Any:
    return administration_pb2_grpc.AdministrationStub(server.channel(name))


@pytest.fixture
async def alice(server: RunningServer) -> str:
    await administration(server).AddUser(administration_pb2.AddUserRequest(request_id="add-user", user_id="alice"))
    return "alice"


async def recovery(server: RunningServer, request_id: str, user: str = "alice", name: str = "operator") -> list[str]:
    request = codes_pb2.IssueRecoveryCodesRequest(request_id=request_id, user_id=user)
    return list((await administration(server, name).IssueRecoveryCodes(request, timeout=20)).codes)


async def bypass(
    server: RunningServer, request_id: str, name: str = "operator", **fields: Any
) -> codes_pb2.IssueBypassResponse:
    asked = {"request_id": request_id, "user_id": "alice", "reason": "ticket 17", **fields}
    answer: codes_pb2.IssueBypassResponse = await administration(server, name).IssueBypass(
        codes_pb2.IssueBypassRequest(**asked), timeout=20
    )
    return answer


async def verify(server: RunningServer, passcode: str, request_id: str) -> tuple[bool, str]:
    stub = authentication_pb2_grpc.AuthenticationStub(server.channel("frontend"))
    request = authentication_pb2.VerifyRequest(request_id=request_id, user_id="alice", passcode=passcode)
    answer = await stub.Verify(request, timeout=20)
    return answer.decision == authentication_pb2.DECISION_ACCEPT, answer.token_id


async def error_of(call: Awaitable[object]) -> aio.AioRpcError:
    with pytest.raises(aio.AioRpcError) as raised:
        await call
    return raised.value


async def test_each_of_ten_recovery_codes_works_once(server: RunningServer, alice: str) -> None:
    codes = await recovery(server, "1")
    assert len(set(codes)) == 10
    assert await verify(server, codes[0].lower(), "v1") == (True, "recovery-code")
    assert await verify(server, codes[0], "v2") == (False, "")
    assert await verify(server, f"{codes[9][:4]} {codes[9][4:]}", "v3") == (True, "recovery-code")
    found = await administration(server).GetUser(administration_pb2.GetUserRequest(user_id="alice"))
    assert found.user.recovery_codes == 8
    assert not any(code in str(found) for code in codes)


async def test_a_retry_gets_the_same_codes_unless_they_were_replaced(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    codes = await recovery(server, "1")
    await verify(server, codes[3], "v1")
    assert await recovery(server, "1") == codes
    others = await recovery(server, "2")
    assert set(others).isdisjoint(codes)
    error = await error_of(recovery(server, "1"))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "CODES_REPLACED")
    issued = await bypass(server, "b1")
    assert await bypass(server, "b1") == issued
    assert await verify(server, issued.passcode, "v2") == (True, "bypass")
    assert reason_of(await error_of(bypass(server, "b1"))) == "CODES_REPLACED"


async def test_a_request_id_that_is_used_again_later_gives_other_codes(
    server: RunningServer, node: DirectNode, alice: str
) -> None:
    codes = await recovery(server, "1")
    node.now_ms += 120_000
    assert set(await recovery(server, "1")).isdisjoint(codes)


async def test_a_bypass_expires(server: RunningServer, node: DirectNode, alice: str) -> None:
    issued = await bypass(server, "1", seconds=60)
    assert issued.expires_ms == node.now_ms + 60_000
    assert (await bypass(server, "2")).expires_ms == node.now_ms + 300_000
    assert await verify(server, issued.passcode, "v1") == (False, ""), "the second bypass replaces the first one"
    last = await bypass(server, "3", seconds=60)
    node.now_ms += 60_000
    assert await verify(server, last.passcode, "v2") == (False, "")


async def test_the_attempt_shows_the_reason_of_the_bypass(server: RunningServer, alice: str) -> None:
    issued = await bypass(server, "1", "helpdesk")
    await verify(server, issued.passcode, "v1")
    found = await administration(server, "auditor").GetUser(administration_pb2.GetUserRequest(user_id="alice"))
    assert [attempt.note for attempt in found.attempts] == ["ticket 17"]


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"reason": ""}, "reason"),
        ({"reason": "  "}, "reason"),
        ({"reason": "x" * 257}, "reason"),
        ({"reason": "a\nb"}, "reason"),
        ({"seconds": 9}, "seconds"),
        ({"seconds": 86_401}, "seconds"),
        ({"user_id": ""}, "user_id"),
    ],
)
async def test_wrong_fields_of_a_bypass_are_named(
    server: RunningServer, node: DirectNode, alice: str, fields: dict[str, Any], field: str
) -> None:
    error = await error_of(bypass(server, "1", **fields))
    assert error.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert field_of(error) == field


async def test_a_helpdesk_gets_no_bypass_for_itself_or_an_operator(server: RunningServer, node: DirectNode) -> None:
    for user in ("helpdesk", "operator@example.org", "alice"):
        request = administration_pb2.AddUserRequest(request_id=user, user_id=user)
        await administration(server).AddUser(request)
    for user in ("helpdesk", "HelpDesk", "operator@example.org"):
        before = len(list(node.state.records()))
        error = await error_of(bypass(server, f"h-{user}", "helpdesk", user_id=user))
        assert error.code() is grpc.StatusCode.PERMISSION_DENIED
        assert "operator" in str(error.details())
        assert len([r for r in node.state.records() if r[0] == "bypasses"]) == 0, before
    assert (await bypass(server, "ok", "helpdesk")).passcode
    assert (await bypass(server, "ok-too", "operator", user_id="helpdesk")).passcode


@pytest.mark.parametrize("role", [role for role in Role if role is not Role.OPERATOR])
async def test_only_an_operator_may_change_codes_and_settings(
    server: RunningServer, node: DirectNode, alice: str, role: Role
) -> None:
    before = list(node.state.records())
    stub = administration(server, role.value)
    pin = codes_pb2.SetPinRequest(request_id="1", user_id="alice", pin="2468")
    settings = settings_pb2.SetSettingsRequest(request_id="2", settings=settings_pb2.Settings(pin_history=1))
    token = administration_pb2.AddTokenRequest(request_id="3", user_id="alice", type=administration_pb2.TOKEN_TYPE_TOTP)
    for call in (stub.SetPin(pin), stub.SetSettings(settings), stub.AddToken(token), recovery(server, "4", name=role)):
        assert (await error_of(call)).code() is grpc.StatusCode.PERMISSION_DENIED
    assert list(node.state.records()) == before


async def test_a_disabled_or_unknown_user_gets_no_bypass(server: RunningServer, alice: str) -> None:
    await administration(server).DisableUser(administration_pb2.DisableUserRequest(request_id="d", user_id="alice"))
    error = await error_of(bypass(server, "1"))
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.FAILED_PRECONDITION, "USER_DISABLED")
    for call in (bypass(server, "2", user_id="nobody"), recovery(server, "3", "nobody")):
        assert (await error_of(call)).code() is grpc.StatusCode.NOT_FOUND


# Settings


async def get_settings(server: RunningServer, name: str = "operator") -> settings_pb2.Settings:
    answer = await administration(server, name).GetSettings(settings_pb2.GetSettingsRequest(), timeout=20)
    found: settings_pb2.Settings = answer.settings
    return found


async def set_settings(server: RunningServer, request_id: str = "s", **given: Any) -> None:
    request = settings_pb2.SetSettingsRequest(request_id=request_id, settings=settings_pb2.Settings(**given))
    await administration(server).SetSettings(request, timeout=20)


def test_the_contract_matches_the_declarations() -> None:
    fields = settings_pb2.Settings.DESCRIPTOR.fields_by_name
    assert set(fields) == set(DECLARATIONS)
    for name, declared in DECLARATIONS.items():
        field, allowed = fields[name], declared.allowed
        assert field.has_presence, f"{name} must be optional"
        if isinstance(allowed, TextForm):
            assert field.type == field.TYPE_STRING, name
        elif field.enum_type is not None:
            assert len(field.enum_type.values) - 1 == allowed.most - allowed.least + 1, name
        elif allowed == SWITCH:
            assert field.type == field.TYPE_BOOL, name
        else:
            assert field.type == (field.TYPE_UINT64 if name.endswith("_ms") else field.TYPE_UINT32), name


async def test_settings_are_shown_and_set(server: RunningServer, node: DirectNode) -> None:
    found = await get_settings(server, "auditor")
    assert (found.lockout_failures, found.oath_pin, found.pin_no_phone) == (5, OATH_PIN_OFF, True)
    assert len(found.ListFields()) == len(Settings.__struct_fields__)
    await set_settings(server, lockout_failures=10, oath_pin=OATH_PIN_REQUIRED, pin_no_repeated=False, pin_max_age_ms=0)
    changed = await get_settings(server)
    assert (changed.lockout_failures, changed.oath_pin, changed.pin_no_repeated) == (10, OATH_PIN_REQUIRED, False)
    assert node.state.settings == settings_with(lockout_failures=10, oath_pin=1, pin_no_repeated=0)


@pytest.mark.parametrize("name", sorted(set(SETTINGS_RANGES) - {"oath_pin", "call_expects"}))
async def test_an_error_names_the_setting_and_its_range(server: RunningServer, node: DirectNode, name: str) -> None:
    _, most = SETTINGS_RANGES[name]
    if most == 1:
        return  # a boolean has no range
    error = await error_of(set_settings(server, **{name: most + 1}))
    assert error.code() is grpc.StatusCode.INVALID_ARGUMENT
    assert field_of(error) == name
    assert f"{most:,}" in str(error.details())
    assert node.state.settings == settings_with()


async def test_the_issuer_is_in_the_codes_of_new_tokens(server: RunningServer, alice: str) -> None:
    for wrong in ("", "a:b", "x" * 65, "a\u202eb"):
        assert field_of(await error_of(set_settings(server, issuer=wrong))) == "issuer"
    await set_settings(server, issuer="Example & Söhne")
    request = administration_pb2.AddTokenRequest(
        request_id="t", user_id="alice", type=administration_pb2.TOKEN_TYPE_TOTP
    )
    uri = (await administration(server).AddToken(request)).uri
    assert uri.startswith("otpauth://totp/Example%20%26%20S%C3%B6hne:alice?")
    assert parse_qs(urlsplit(uri).query)["issuer"] == ["Example & Söhne"]


async def test_empty_settings_and_unknown_values_are_refused(server: RunningServer) -> None:
    assert field_of(await error_of(set_settings(server))) == "settings"
    unknown = settings_pb2.Settings(oath_pin=settings_pb2.OATH_PIN_UNSPECIFIED)
    request = settings_pb2.SetSettingsRequest(request_id="1", settings=unknown)
    assert field_of(await error_of(administration(server).SetSettings(request))) == "oath_pin"


def test_there_is_a_client_for_each_role() -> None:
    assert {role.value for role in Role} <= set(ROLES)
    assert first_state().settings == settings_with()
