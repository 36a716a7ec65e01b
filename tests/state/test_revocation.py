"""Revocation is complete: sessions, links, activation codes and calls end for good, and a lost phone gives nothing."""

import pytest

from cluster.state import invariants
from cluster.state.core import expiring
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Next, Reason
from cluster.state.sessions.commands import OpenByCall, OpenByLink, RemoveDevice, SendEnrollment
from cluster.state.sign_in.commands import IssueBypass, IssueRecoveryCodes
from cluster.state.staff.commands import OpenConsoleByCode
from cluster.state.tokens.commands import (
    DeleteToken,
    DisableToken,
    EnableToken,
    PutClassifiedToken,
    PutToken,
    ReleasePhones,
    ReportLost,
    UnassignToken,
)
from cluster.state.tokens.records import DELETED_TOKENS, TokenType
from cluster.state.users import reads as user_reads
from cluster.state.users.commands import BlockUser, DisableUser, EnableUser, PutUser, UnblockUser
from cluster.state.users.records import USERS
from factors.challenge import Outcome
from factors.recovery import draw, fingerprint
from tests.support.state.accounts import CLIENTS, CONSOLE, HELPDESK, PORTAL, Accounts
from tests.support.state.phones import BACKUP, PHONE

FRONTEND = CLIENTS[Role.FRONTEND]
BOTH = pytest.mark.parametrize(("version", "is_weak"), [(6, True), (7, False)])
REVOCATIONS = {
    "disable": lambda _: (DisableUser("olga"), EnableUser("olga")),
    "disable by import": lambda _: (PutUser("olga", values=(("enabled", "0"),)), EnableUser("olga")),
    "block": lambda _: (BlockUser("olga", 0, "stolen"), UnblockUser("olga")),
    "reset the PIN": lambda _: (),
    "delete a token": lambda token_id: (DeleteToken(token_id),),
    "disable a token": lambda token_id: (DisableToken(token_id), EnableToken(token_id)),
    "take a token back": lambda _: (UnassignToken("S1"),),
    "remove the phone": lambda _: (PutUser("olga", values=(("phone", ""),)),),
}


@BOTH
@pytest.mark.parametrize("revocation", REVOCATIONS)
def test_a_revocation_ends_sessions_and_activation_codes_for_good(version, is_weak, revocation):
    cluster = Accounts(version, console_code_alone=1)
    token_id = cluster.user("olga", Role.OPERATOR, phone=PHONE, method="2")
    cluster.ok(PutToken("olga", TokenType.HOTP, period_s=0, secret=bytes(20), serial="S1"), generated=b"s" * 30)
    cluster.set_pin("olga")
    console = cluster.ok(OpenConsoleByCode("olga", cluster.code("olga")), client=CONSOLE).token_id
    portal, activation = cluster.by_code("olga"), cluster.activation("olga", CLIENTS[Role.OPERATOR])
    for command in REVOCATIONS[revocation](token_id):
        cluster.ok(command)
    if revocation == "reset the PIN":
        cluster.set_pin("olga")
    survived = (cluster.is_open(portal), cluster.is_open(bytes.fromhex(console)), bool(cluster.activate(activation)))
    assert survived == (is_weak,) * 3, "something survived the revocation"
    assert not list(invariants.find_violations(cluster.state))


@BOTH
def test_a_link_does_not_come_back_with_its_user(version, is_weak):
    cluster = Accounts(version)
    cluster.ok(PutUser("anna", values=(("mail", "anna@example.org"),)))
    cluster.ok(SendEnrollment("anna"))
    (mail,) = cluster.mails()
    cluster.set_pin("anna")  # a first PIN takes nothing away
    link = OpenByLink(expiring.key_of(mail.link), bytes(16))
    assert cluster.ok(link, client=PORTAL).token_id
    cluster.ok(DisableUser("anna"))
    cluster.ok(EnableUser("anna"))
    assert bool(cluster.ok(link, client=PORTAL).token_id) is is_weak


def test_a_user_who_removes_a_device_keeps_that_one_session():
    cluster = Accounts(self_code_alone=1)
    stolen = cluster.user("anna")
    thiefs, own = cluster.by_code("anna"), cluster.by_code("anna")
    cluster.add_passkey(own)
    cluster.ok(RemoveDevice(own, stolen), client=PORTAL)
    assert (cluster.is_open(own), cluster.is_open(thiefs)) == (True, False)


@pytest.mark.parametrize("is_accepted", [True, False])
def test_a_call_from_before_a_revocation_opens_no_session(is_accepted):
    cluster = Accounts()
    cluster.user("anna", phone=PHONE, method="2")
    call = cluster.begin("anna").token_id
    if is_accepted:
        assert cluster.network.report(call, Outcome.PRESSED) is Next.VERIFIED
    cluster.ok(BlockUser("anna", 0, "stolen"))
    cluster.ok(UnblockUser("anna"))
    assert cluster.network.report(call, Outcome.PRESSED) is Next.OVER, "the call went on"
    assert not cluster.ok(OpenByCall(bytes.fromhex(call)), client=PORTAL).token_id, "the call opened a session"


def with_lost_phone():
    cluster = Accounts()
    cluster.from_directory("anna", phone=PHONE, backup_phone=BACKUP, method="2")
    cluster.add_hotp("anna")
    return cluster


def test_a_lost_phone_gives_nothing():
    cluster = with_lost_phone()
    hardware = PutClassifiedToken("anna", TokenType.HOTP, period_s=0, secret=bytes(20), serial="S1", hardware=True)
    kept = cluster.ok(hardware, generated=b"s" * 30).token_id
    salt, codes = bytes(16), draw(b"codes", 11)
    cluster.ok(IssueRecoveryCodes("anna"), generated=salt + b"".join(fingerprint(each, salt) for each in codes[:10]))
    cluster.ok(IssueBypass("anna", 600, "lost"), generated=salt + fingerprint(codes[10], salt))
    session = cluster.by_code("anna")
    code = cluster.code("anna")
    cluster.ok(ReportLost("anna"), client=HELPDESK)
    assert not cluster.is_open(session)
    assert [cluster.verify("anna", each).reason for each in (code, codes[0], codes[10])] == [Reason.WRONG] * 3
    assert cluster.state.read(USERS, b"anna").token_ids == (kept,)
    assert cluster.state.count(DELETED_TOKENS) == 1, "an import would bring it back unasked"
    assert cluster.begin("anna", FRONTEND).reason is Reason.NO_PHONE, "the lost phone rang"


def test_a_lost_number_stays_barred_in_spite_of_the_directory_until_it_is_released():
    cluster = with_lost_phone()
    cluster.ok(ReportLost("anna", ("backup_phone",)), client=HELPDESK)
    for phone in ("", f"{PHONE}x1", PHONE):
        cluster.from_directory("anna", phone=phone)
        cluster.pass_time(25 * 3600)
        cluster.take_leases()
        call = cluster.network.challenge(cluster.begin("anna", FRONTEND).token_id)
        assert [each.number for each in call.phones] == [BACKUP], "the lost phone rang"
    cluster.ok(ReleasePhones("anna"), client=HELPDESK)
    cluster.pass_time(600)
    assert cluster.network.challenge(cluster.begin("anna", FRONTEND).token_id).phone.number == PHONE


def test_a_mistyped_exception_revokes_nothing():
    cluster = with_lost_phone()
    assert cluster.run(ReportLost("anna", ("fax",))).code is Code.INVALID_ARGUMENT
    assert cluster.by_code("anna")


@pytest.mark.parametrize("change", [ReportLost("anna"), PutUser("anna", values=(("method", "1"), ("phone", "")))])
def test_a_phone_marks_its_user_as_enrolled_for_good(change):
    cluster = Accounts()
    cluster.ok(PutUser("anna", values=(("phone", PHONE),)))
    assert not user_reads.get_user(cluster.state, "anna", 0).had_token, "a number that is never called is no factor"
    cluster.ok(PutUser("anna", values=(("method", "2"),)))
    assert user_reads.get_user(cluster.state, "anna", 0).had_token
    cluster.ok(change)
    assert cluster.state.read(USERS, b"anna").had_token, "the user counts as unenrolled again"


@BOTH
@pytest.mark.parametrize("is_taken", [False, True])
def test_an_unsent_link_ends_with_a_revocation(version, is_weak, is_taken):
    cluster = Accounts(version)
    cluster.ok(PutUser("anna", values=(("mail", "anna@example.org"),)))
    cluster.ok(SendEnrollment("anna"))
    if is_taken:
        cluster.mails()
    cluster.ok(BlockUser("anna", 0, "stolen"))
    cluster.ok(UnblockUser("anna"))
    assert any(mail.link for mail in cluster.mails()) is is_weak, "a link was sent after the revocation"
    assert not list(invariants.find_violations(cluster.state))


@BOTH
def test_a_new_link_ends_the_session_of_the_former_one(version, is_weak):
    cluster = Accounts(version)
    cluster.ok(PutUser("anna", values=(("mail", "anna@example.org"),)))
    cluster.ok(SendEnrollment("anna"))
    (mail,) = cluster.mails()
    stolen = bytes.fromhex(cluster.ok(OpenByLink(expiring.key_of(mail.link), bytes(16)), client=PORTAL).token_id)
    cluster.ok(SendEnrollment("anna"))
    cluster.mails()
    assert cluster.is_open(stolen) is is_weak, "the former link's session survived"
