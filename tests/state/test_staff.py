"""Staff: persons with a role, their sessions in the console, and whom they may do something for."""

import pytest

from cluster.state.clients.commands import AddClient
from cluster.state.core.codec import pack
from cluster.state.core.commands import Command
from cluster.state.core.records import AccessContext, Role
from cluster.state.core.results import Code, Decision, Reason
from cluster.state.invariants import find_violations
from cluster.state.sessions.commands import AddOwnApp, CloseSession, OpenByCode
from cluster.state.sessions.records import OWN_ACCESS, SESSIONS
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import IssueBypass, IssueRecoveryCodes, Verify
from cluster.state.sign_in.one_time_codes import BYPASS_GENERATED_BYTES
from cluster.state.staff.commands import OpenConsoleByCode, SetUserRole, UseSession
from cluster.state.staff.records import IDLE_MS, PROOF_MS, STAFF
from cluster.state.tokens.commands import DeleteToken
from cluster.state.users.commands import (
    AddUser,
    BlockUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    PutUser,
    UnblockUser,
    UnlockUser,
)
from tests.state.staff import CONSOLE, HELPDESK, PORTAL, SECRETS, Desk, person
from tests.support.state.fixtures import FRONTEND, reloaded, settings_with


def test_a_user_has_rights_in_an_open_session_only() -> None:
    desk = Desk()
    assert desk.by("anna", UnlockUser("user")) is Code.PERMISSION_DENIED
    session = desk.session("anna")
    assert desk.by("anna", UnlockUser("user")) is Code.OK
    assert desk.by("anna", DisableUser("user")) is Code.PERMISSION_DENIED
    desk.run(CloseSession(session), client=CONSOLE)
    assert desk.by("anna", UnlockUser("user")) is Code.PERMISSION_DENIED


@pytest.mark.parametrize(
    "end",
    [
        DisableUser("anna"),
        BlockUser("anna", 3600, "lost the phone"),
        SetUserRole("anna", None),
        SetUserRole("anna", Role.AUDITOR),
        PutUser("anna", former_user_id="", values=(("enabled", "0"),)),
    ],
    ids=["disabled", "blocked", "without a role", "another role", "disabled by the directory"],
)
def test_whoever_may_not_work_any_more_is_out_at_once(end: Command) -> None:
    desk = Desk()
    desk.session("anna")
    assert desk.run(end).code is Code.OK
    assert desk.by("anna", UnlockUser("user")) is Code.PERMISSION_DENIED


def test_wrong_codes_at_the_vpn_end_the_work_but_those_at_a_portal_do_not() -> None:
    desk = Desk()
    desk.session("anna")
    for wrong in range(10):
        desk.run(OpenByCode("anna", f"99{wrong:04}"), client=PORTAL)
    assert desk.by("anna", UnlockUser("user")) is Code.OK
    for wrong in range(5):
        after_password = AccessContext("vpn", "", True)
        desk.entry(
            [pack(Verify("anna", f"88{wrong:04}"), request_id=f"vpn-{wrong}", client=FRONTEND, access=after_password)]
        )
    assert desk.by("anna", UnlockUser("user")) is Code.PERMISSION_DENIED


def test_a_session_ends_when_it_is_not_used() -> None:
    desk = Desk()
    session = desk.session("anna")
    for _ in range(4):
        desk.pass_time(IDLE_MS // 1000 - 1)
        assert desk.run(UseSession(session), client=CONSOLE).code is Code.OK
    desk.pass_time(IDLE_MS // 1000)
    assert desk.by("anna", UnlockUser("user")) is Code.PERMISSION_DENIED
    assert desk.run(UseSession(session), client=CONSOLE).field == "session_over"


def test_a_session_ends_after_eight_hours_of_work() -> None:
    desk = Desk()
    session = desk.session("anna")
    codes = []
    for _ in range(8 * 6 + 1):
        desk.pass_time(600)
        codes.append(desk.run(UseSession(session), client=CONSOLE).code)
    assert codes == [Code.OK] * 47 + [Code.FAILED_PRECONDITION] * 2
    assert desk.state.read(SESSIONS, session) is None


def test_a_bypass_needs_a_recent_proof_whatever_the_console_says() -> None:
    desk = Desk()
    session, bypass = desk.session("anna"), IssueBypass("user", 600, "lost phone")
    assert desk.by("anna", bypass, drawn(bypass)) is Code.OK
    desk.pass_time(PROOF_MS // 1000)
    assert desk.by("anna", bypass, drawn(bypass)) is Code.OK
    desk.run(UseSession(session), client=CONSOLE)
    desk.pass_time(1)
    assert desk.by("anna", bypass, drawn(bypass)) is Code.FAILED_PRECONDITION
    assert desk.by("anna", UnlockUser("user")) is Code.OK
    desk.session("anna")
    assert desk.by("anna", bypass, drawn(bypass)) is Code.OK


def test_only_a_console_opens_such_sessions_and_only_for_staff() -> None:
    desk = Desk()
    assert desk.open("anna", PORTAL).code is Code.PERMISSION_DENIED
    without_role = desk.open("user")
    assert (without_role.decision, without_role.token_id) == (Decision.ACCEPT, "")
    desk.pass_time(30)
    opened = desk.run(OpenByCode("olga", desk.totp(secret=SECRETS["olga"])), client=PORTAL)
    in_portal = bytes.fromhex(opened.token_id)
    assert desk.run(UseSession(in_portal), client=CONSOLE).field == "session_over"
    assert desk.by("olga", UnlockUser("user")) is Code.PERMISSION_DENIED


def test_a_portal_can_not_use_a_session_of_the_console() -> None:
    desk = Desk()
    session = desk.session("olga")
    assert desk.run(AddOwnApp(session), client=PORTAL, generated=bytes(30)).field == "session_over"
    assert desk.run(UseSession(session), client=PORTAL).code is Code.PERMISSION_DENIED


def test_a_bypass_opens_no_console_and_is_not_used_up() -> None:
    desk = Desk()
    desk.run(IssueBypass("anna", 600, "lost phone"), generated=bytes(BYPASS_GENERATED_BYTES))
    tried = desk.run(OpenConsoleByCode("anna", "abcd2345"), client=CONSOLE)
    assert (tried.reason, tried.token_id) == (Reason.METHOD_NOT_ALLOWED, "")


def test_a_code_alone_is_not_enough_unless_the_setting_says_so() -> None:
    desk = Desk(settings_with())
    assert desk.session("anna")
    assert desk.by("anna", UnlockUser("user")) is Code.PERMISSION_DENIED


def drawn(command: Command) -> bytes:
    return bytes(BYPASS_GENERATED_BYTES) if isinstance(command, IssueBypass) else b""


@pytest.mark.parametrize(
    "make",
    [
        UnlockUser,
        UnblockUser,
        lambda user: IssueBypass(user, 600, "lost phone"),
    ],
)
def test_a_helpdesk_does_nothing_for_itself_or_for_staff(make: type[UnlockUser]) -> None:
    desk = Desk()
    desk.session("anna")
    found = {name: desk.by("anna", make(name), drawn(make(name))) for name in SECRETS}
    assert found == {"user": Code.OK, **dict.fromkeys(("anna", "ben", "olga"), Code.PERMISSION_DENIED)}
    by_certificate = {name: desk.run(make(name), client=HELPDESK, generated=drawn(make(name))).code for name in SECRETS}
    assert by_certificate == {"user": Code.OK, **dict.fromkeys(("anna", "ben", "olga"), Code.PERMISSION_DENIED)}


def test_a_token_counts_as_its_owner() -> None:
    desk = Desk()
    desk.session("anna")
    found = {name: desk.by("anna", DeleteToken(token)) for name, token in desk.tokens.items()}
    assert found == {"user": Code.OK, **dict.fromkeys(("anna", "ben", "olga"), Code.PERMISSION_DENIED)}


def test_an_operator_does_nothing_for_himself_in_the_console() -> None:
    desk = Desk()
    desk.session("olga")
    assert desk.by("olga", EnableUser("anna")) is Code.OK
    assert desk.by("olga", EnableUser("olga")) is Code.PERMISSION_DENIED
    assert desk.by("olga", PutUser("olga", values=(("phone", "+493012345678"),))) is Code.PERMISSION_DENIED


@pytest.mark.parametrize(
    "command",
    [
        AddClient("mine", (Role.OPERATOR,), bytes(32), 10**9, 10**15),
        SetUserRole("user", Role.OPERATOR),
        IssueRecoveryCodes("user"),
        SetSettings((("passkey_origins", "https://mfa.example.net"),)),
        SetSettings((("console_code_alone", 0),)),
    ],
)
def test_what_lasts_needs_a_certificate(command: Command) -> None:
    desk = Desk()
    desk.session("olga")
    assert desk.by("olga", command) is Code.PERMISSION_DENIED
    assert desk.by("olga", SetSettings((("ring_ms", 20_000),))) is Code.OK


def test_a_name_can_not_pass_for_a_client() -> None:
    desk = Desk()
    name = "x/client/operator"
    assert desk.run(AddUser(name)).code is Code.OK
    assert desk.by(name, AddUser("another")) is Code.PERMISSION_DENIED


def test_a_role_is_stored_and_goes_with_the_user() -> None:
    desk = Desk()
    session = desk.session("anna")
    assert list(find_violations(desk.state)) == []
    assert reloaded(desk.state).roles_of(person("anna")) == {Role.HELPDESK}
    desk.run(DeleteUser("anna"))
    desk.run(AddUser("anna"))
    assert [desk.state.read(table, b"anna") for table in (STAFF, OWN_ACCESS)] == [None, None]
    assert desk.state.read(SESSIONS, session) is None


def test_the_trail_names_who_did_it() -> None:
    desk = Desk()
    desk.session("anna")
    (event,) = desk.run(UnlockUser("user"), client=person("anna")).events
    assert (event.kind, event.client, event.user_id) == ("user_unlocked", person("anna"), "user")
