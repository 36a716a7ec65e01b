"""A credential is never stronger than what made it: second proofs in the portal, and devices in the console.

Tests with both versions also show the weakness of release 0.2.0, whose logs must replay as they were decided then.
"""

import pytest
from msgspec.msgpack import encode
from msgspec.structs import replace

from cluster.state.core import expiring
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Reason
from cluster.state.core.store import IDENTITY, SINGLE, Transaction
from cluster.state.mail.records import MailKind
from cluster.state.sessions import links, second_proof
from cluster.state.sessions.commands import (
    ConfirmByMail,
    MailConfirmation,
    OpenByLink,
    OpenByPasskey,
    OwnPinFacts,
    ReportSignIn,
    SetOwnPin,
    ShowLink,
)
from cluster.state.sessions.records import SESSIONS
from cluster.state.sessions.second_proof import SecondProof
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import IssueBypass, VerifyPasskey
from cluster.state.sign_in.records import ATTEMPTS, PinHash
from cluster.state.staff.approvals import list_unapproved
from cluster.state.staff.commands import ApproveDevices, OpenConsoleByCode, SetUserRole
from cluster.state.tokens.commands import AssignToken, PutToken
from cluster.state.tokens.records import TOKENS, AddedBy, TokenType
from cluster.state.users.commands import PutUser, UnlockUser
from factors.recovery import fingerprint
from tests.support.state.accounts import CLIENTS, CONSOLE, HELPDESK, PORTAL, Accounts
from tests.support.state.fixtures import OPERATOR

BOTH = pytest.mark.parametrize(("version", "is_weak"), [(6, True), (7, False)])
MAIL = "anna@example.org"


def upgrade(cluster):
    """Raise the command version, as the nodes do once all of them know version 7."""
    transaction = Transaction(cluster.state._store)
    transaction.write(IDENTITY, SINGLE, replace(cluster.state.identity, command_version=7))
    cluster.state._store.commit(transaction.writes)
    cluster.state._refresh_caches()


def added_by(cluster, token_id):
    return cluster.state.read(TOKENS, token_id.encode()).added_by


def mail_code(cluster, session):
    sent = cluster.ok(MailConfirmation(session), client=PORTAL, generated=cluster.draw(16))
    if sent.reason is not Reason.ACCEPTED:
        return sent.reason
    return max((each for each in cluster.mails() if each.kind is MailKind.CONFIRMATION), key=lambda each: each.pin).pin


def choose_pin(cluster, session):
    facts = OwnPinFacts(b"", False, False, PinHash(cluster.draw(16), bytes(32), 8, 1, 1))
    return cluster.run(SetOwnPin(session), client=PORTAL, generated=encode(facts))


def by_shown_link(cluster, user_id):
    key = bytes.fromhex(cluster.ok(ShowLink(user_id), request_id=f"show-{user_id}").token_id)
    secret = key[:4] + links.derive_secret(cluster.state, OPERATOR, f"show-{user_id}", user_id)
    return bytes.fromhex(cluster.ok(OpenByLink(expiring.key_of(secret), bytes(16)), client=PORTAL).token_id)


@BOTH
def test_one_code_at_the_portal_does_not_lead_to_the_console(version, is_weak):
    cluster = Accounts(version)
    cluster.user("olga", Role.OPERATOR)
    added = cluster.add_passkey(cluster.by_code("olga"))
    assert (added.code is Code.OK) is is_weak, "a code alone added a passkey"
    assert cluster.in_console(added.token_id) is is_weak


def test_a_passkey_that_one_code_added_stays_one_proof():
    cluster = Accounts(self_code_alone=1)
    cluster.user("olga", Role.OPERATOR)
    weak = cluster.add_passkey(cluster.by_code("olga")).token_id
    session = bytes.fromhex(cluster.by_passkey(weak).token_id)
    assert not cluster.state.read(SESSIONS, session).confirmed, "it counts as two proofs"
    second = cluster.add_passkey(session).token_id
    assert not cluster.in_console(weak), "it opens the console"
    assert list_unapproved(cluster.state, b"olga") == [weak, second]
    assert choose_pin(cluster, session).field == "password_needed", "one proof made a second one"
    cluster.ok(ApproveDevices("olga", (weak,)))
    assert (cluster.in_console(weak), cluster.in_console(second)) == (True, False)


def test_the_pin_is_a_second_proof():
    cluster = Accounts()
    cluster.user("olga", Role.OPERATOR)
    cluster.set_pin("olga")
    session = cluster.by_code("olga")
    assert cluster.confirm_by_pin(session, "olga", right=False) is Reason.WRONG
    assert cluster.add_passkey(session).field == "password_needed"
    assert cluster.confirm_by_pin(session, "olga") is Reason.ACCEPTED
    passkey = cluster.add_passkey(session).token_id
    assert (added_by(cluster, passkey), cluster.in_console(passkey)) == (AddedBy.TWO_PROOFS, True)


def test_signing_in_again_gives_no_further_guesses_of_the_pin():
    cluster = Accounts()
    cluster.user("anna")
    cluster.set_pin("anna")
    for _ in range(5):
        cluster.confirm_by_pin(cluster.by_code("anna"), "anna", right=False)
    assert cluster.confirm_by_pin(cluster.by_code("anna"), "anna") is Reason.LOCKED, "the guesses were forgotten"
    assert cluster.verify("anna", cluster.code("anna")).reason is Reason.ACCEPTED
    cluster.ok(UnlockUser("anna"))
    assert cluster.confirm_by_pin(cluster.by_code("anna"), "anna") is Reason.ACCEPTED


def test_an_emailed_code_confirms_only_its_own_session():
    cluster = Accounts()
    cluster.user("anna", mail=MAIL)
    own, other = cluster.by_code("anna"), cluster.by_code("anna")
    mail_code(cluster, other)
    code = mail_code(cluster, own)
    assert cluster.ok(ConfirmByMail(other, code), client=PORTAL).reason is Reason.WRONG
    assert cluster.ok(ConfirmByMail(own, code), client=PORTAL).reason is Reason.ACCEPTED
    assert added_by(cluster, cluster.add_passkey(own).token_id) is AddedBy.TWO_PROOFS
    assert second_proof.list_available_proofs(cluster.state, "anna") == (SecondProof.PASSKEY,)


def test_emailed_codes_are_limited_and_do_not_wait_for_ever():
    cluster = Accounts()
    cluster.user("anna", mail=MAIL)
    session = cluster.by_code("anna")
    asked = [cluster.ok(MailConfirmation(session), client=PORTAL, generated=cluster.draw(16)) for _ in range(4)]
    assert [each.reason for each in asked] == [Reason.ACCEPTED] * 3 + [Reason.LIMITED]
    cluster.pass_time(15 * 60)
    assert cluster.mails() == []


@pytest.mark.parametrize("who", ["staff", "operator's name", "has a PIN"])
def test_email_is_no_proof_for_staff_or_users_with_a_better_one(who):
    cluster = Accounts()
    name = "operator" if who == "operator's name" else "anna"
    cluster.user(name, Role.HELPDESK if who == "staff" else None, mail=MAIL)
    if who == "has a PIN":
        cluster.set_pin(name)
    assert mail_code(cluster, cluster.by_code(name)) is Reason.METHOD_NOT_ALLOWED, "a code was sent"


def test_a_user_without_email_enrolls_by_a_shown_link_and_chooses_a_pin():
    cluster = Accounts()
    cluster.add_user("paul")
    session = by_shown_link(cluster, "paul")
    assert choose_pin(cluster, session).reason is Reason.ACCEPTED
    assert added_by(cluster, cluster.add_passkey(session).token_id) is AddedBy.LINK
    assert cluster.run(ShowLink("paul")).field == "has_factor"


def test_the_link_of_staff_is_never_shown():
    cluster = Accounts()
    cluster.add_user("olga")
    cluster.ok(SetUserRole("olga", Role.AUDITOR))
    assert cluster.run(ShowLink("olga")).field == "link_of_staff", "the link was shown"


@BOTH
def test_an_activation_code_makes_no_passkey(version, is_weak):
    cluster = Accounts(version)
    cluster.user("paul")
    phone = cluster.activate(cluster.activation("paul"))
    for command, client in ((VerifyPasskey, CLIENTS[Role.FRONTEND]), (OpenByPasskey, PORTAL)):
        accepted = cluster.by_passkey(phone, command, client).decision is Decision.ACCEPT
        assert accepted is is_weak, "the app was accepted as a passkey"


@BOTH
def test_a_spare_token_from_the_helpdesk_is_one_proof(version, is_weak):
    cluster = Accounts(version, console_code_alone=1)
    cluster.add_user("paul")
    cluster.ok(PutToken("", TokenType.HOTP, period_s=0, secret=bytes(20), serial="S1"), generated=cluster.draw(30))
    cluster.ok(AssignToken("S1", "paul"), client=HELPDESK)
    assert (cluster.add_passkey(cluster.by_code("paul")).code is Code.OK) is is_weak
    cluster.ok(SetUserRole("paul", Role.OPERATOR))
    opened = cluster.ok(OpenConsoleByCode("paul", cluster.code("paul")), client=CONSOLE)
    assert (opened.decision is Decision.ACCEPT) is is_weak, "the helpdesk's token opened the console"


def test_a_bypass_needs_a_second_proof_whatever_the_settings_say():
    cluster = Accounts(self_code_alone=1)
    cluster.ok(PutUser("anna", values=(("mail", MAIL),)))
    salt = bytes(16)
    cluster.ok(IssueBypass("anna", 600, "lost"), client=HELPDESK, generated=salt + fingerprint("ABCDEFGH", salt))
    session = cluster.by_code("anna", code="ABCDEFGH")
    assert cluster.add_passkey(session).field == "password_needed"
    cluster.ok(ConfirmByMail(session, mail_code(cluster, session)), client=PORTAL)
    assert cluster.add_passkey(session).code is Code.OK


def test_staff_of_an_earlier_release_keep_their_devices_and_later_staff_need_approval():
    cluster = Accounts(6)
    cluster.user("olga", Role.HELPDESK)
    cluster.user("paul")
    kept, planted = (cluster.add_passkey(cluster.by_code(name)).token_id for name in ("olga", "paul"))
    upgrade(cluster)
    cluster.ok(SetSettings((("self_code_alone", 0),)))
    derived = cluster.add_passkey(bytes.fromhex(cluster.by_passkey(planted).token_id)).token_id
    for name in ("olga", "paul"):
        cluster.ok(SetUserRole(name, Role.OPERATOR))
    assert cluster.in_console(kept)
    assert not cluster.in_console(planted), "an earlier device opened the console of new staff"
    assert not cluster.in_console(derived), "a passkey is stronger than the one that added it"


def test_a_shown_link_ends_when_its_user_gets_a_role():
    cluster = Accounts()
    cluster.add_user("paul")
    link = OpenByLink(bytes.fromhex(cluster.ok(ShowLink("paul")).token_id), bytes(16))
    cluster.ok(SetUserRole("paul", Role.OPERATOR))
    assert not cluster.ok(link, client=PORTAL).token_id, "a shown link enrolled staff"


def test_one_proof_ends_no_session_with_two():
    cluster = Accounts()
    cluster.user("anna")
    cluster.set_pin("anna")
    own, other, stolen = (cluster.by_code("anna") for _ in range(3))
    cluster.confirm_by_pin(own, "anna")
    at_ms = cluster.state.read(ATTEMPTS, b"anna")[-1].at_ms
    cluster.ok(ReportSignIn(stolen, at_ms), client=PORTAL)
    assert cluster.is_open(own), "one proof ended a session with two"
    assert not cluster.is_open(other)
    cluster.ok(ReportSignIn(own, at_ms), client=PORTAL)
    assert not cluster.is_open(stolen)
