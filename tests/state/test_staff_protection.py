"""Only an operator's certificate changes another staff member's factors, email address or phones."""

import pytest
from msgspec.msgpack import encode

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.mail.records import MailKind
from cluster.state.sessions.commands import CountPassword
from cluster.state.sign_in.problems import explain
from cluster.state.sign_in.records import PinHash
from cluster.state.staff.commands import DecideChange, OpenConsoleByCode, SetUserRole
from cluster.state.staff.records import WAITING_CHANGES, WaitingChange
from cluster.state.tokens.commands import DeleteToken, DisableToken, EnableToken, ReportLost
from cluster.state.users.commands import DeleteUser, DisableUser, EnableUser, InitialPin, PutUser
from cluster.state.users.reads import get_details
from cluster.state.users.records import USERS
from tests.support.state.accounts import CLIENTS, CONSOLE, HELPDESK, PORTAL, Accounts, person
from tests.support.state.phones import BACKUP, PHONE

BOTH = pytest.mark.parametrize(("version", "is_weak"), [(6, True), (7, False)])
OTHER_MAIL = (("mail", "thief@example.net"),)


def with_staff(version=7, **settings):
    """The operator bea is signed in to the console. The operator ben comes from the directory."""
    cluster = Accounts(version, console_code_alone=1, **settings)
    cluster.user("bea", Role.OPERATOR)
    cluster.run(OpenConsoleByCode("bea", cluster.code("bea")), client=CONSOLE)
    cluster.from_directory("ben", mail="ben@example.org", phone=PHONE)
    token_id = cluster.add_hotp("ben")
    cluster.ok(SetUserRole("ben", Role.OPERATOR))
    return cluster, token_id


@BOTH
def test_an_operator_in_the_console_cannot_take_over_another(version, is_weak):
    cluster, token_id = with_staff(version)
    for command in (PutUser("ben", values=OTHER_MAIL), DeleteToken(token_id), DeleteUser("ben")):
        assert (cluster.run(command, client=person("bea")).code is Code.OK) is is_weak, "the console changed staff"


def test_an_operator_in_the_console_can_still_stop_another():
    cluster, _ = with_staff()
    cluster.ok(PutUser("ben", values=(("language", "de"), ("mail", "ben@example.org"))), client=person("bea"))
    cluster.ok(DisableUser("ben"), client=person("bea"))
    assert cluster.run(ReportLost("ben"), client=person("bea")).field == "staff_member"
    assert cluster.run(PutUser("operator", values=OTHER_MAIL), client=person("bea")).field == "staff_member"


@BOTH
def test_a_helpdesk_cannot_touch_the_token_of_an_operator_with_a_certificate(version, is_weak):
    cluster = Accounts(version)
    token_id = cluster.user("operator")
    cluster.ok(DisableToken(token_id))
    for command in (EnableToken(token_id), DeleteToken(token_id)):
        assert (cluster.run(command, client=HELPDESK).code is Code.OK) is is_weak, "the helpdesk changed an operator"


@BOTH
def test_a_directory_changes_no_address_of_staff_by_itself(version, is_weak):
    cluster, _ = with_staff(version)
    cluster.from_directory("ben", mail="thief@example.net", phone=BACKUP, language="fr")
    ben = get_details(cluster.state, "ben")
    assert (ben.mail == "thief@example.net", ben.phone == BACKUP) == (is_weak, is_weak), "the directory changed staff"
    assert ben.language == "fr"


@BOTH
def test_a_connector_gets_no_initial_pin_of_staff(version, is_weak):
    cluster, _ = with_staff(version, oath_pin=1)
    command = PutUser("ben", 0, (), "directory", cluster.network.epochs["directory"], "id-ben", welcome=True)
    initial = encode(InitialPin("4711", PinHash(bytes(16), bytes(32), 8, 1, 1)))
    cluster.ok(command, client=CLIENTS[Role.CONNECTOR], generated=initial)
    assert bool(cluster.pin_version("ben")) is is_weak, "the connector chose the PIN of staff"


def test_only_the_change_that_was_shown_is_approved():
    cluster, _ = with_staff()
    assert [each.kind for each in cluster.from_directory("ben", phone=BACKUP).events] == ["change_waits"]
    assert not cluster.from_directory("ben", phone=BACKUP).events, "each run of the directory repeats it"
    shown = cluster.state.read(WAITING_CHANGES, b"ben")
    cluster.from_directory("ben", mail="thief@example.net")
    assert cluster.run(DecideChange("ben", shown, True)).field == "other_change", "an unseen change was approved"
    cluster.from_directory("ben", mail="ben@example.org")
    cluster.ok(DecideChange("ben", shown, True))
    ben = get_details(cluster.state, "ben")
    assert (ben.phones_at(cluster.now_ms), ben.overrides, cluster.state.count(WAITING_CHANGES)) == ((BACKUP,), (), 0)


def test_a_rejected_change_is_gone():
    cluster, _ = with_staff()
    cluster.from_directory("ben", phone=BACKUP)
    cluster.ok(DecideChange("ben", WaitingChange((("phone", BACKUP),)), False))
    assert (get_details(cluster.state, "ben").phone, cluster.state.count(WAITING_CHANGES)) == (PHONE, 0)


def test_a_new_name_that_needs_approval_is_a_sign_in_problem():
    cluster, _ = with_staff()
    cluster.from_directory("benjamin", former="ben")
    assert explain(cluster.state, "benjamin", cluster.now_ms, str).problems[0].detail == "renamed"


def test_the_password_of_a_new_name_counts_only_after_approval():
    cluster, _ = with_staff()
    cluster.from_directory("mallory", former="ben")
    session = cluster.by_code("mallory")
    assert cluster.ok(CountPassword(session, ""), client=PORTAL).reason is Reason.LIMITED, "another password counts"
    cluster.ok(DecideChange("mallory", WaitingChange(renamed=True), True))
    assert cluster.ok(CountPassword(session, ""), client=PORTAL).reason is Reason.ACCEPTED


@BOTH
def test_a_user_is_told_of_a_first_number_from_the_directory(version, is_weak):
    cluster = Accounts(version)
    cluster.from_directory("anna", mail="anna@example.org")
    cluster.from_directory("anna", phone=PHONE)
    assert [each.kind for each in cluster.mails()] == ([] if is_weak else [MailKind.UPDATED_USER]), "no warning"


def test_the_mailer_sends_email_and_nothing_else():
    cluster, mailer = Accounts(), CLIENTS[Role.MAILER]
    cluster.pass_time(3600)
    assert cluster.run(AcquireLease("directory", 10_000), client=mailer).field == "lease_role", "it got the lease"
    cluster.leases["mail"] = Role.MAILER
    cluster.take_leases()
    cluster.ok(PutUser("anna", values=(("mail", "anna@example.org"),), welcome=True))
    assert len(cluster.mails()) == 1
    change = PutUser("anna", 0, OTHER_MAIL, "mail", cluster.network.epochs["mail"])
    assert cluster.run(change, client=mailer).code is Code.PERMISSION_DENIED


@BOTH
def test_a_connector_does_not_enable_staff_whom_an_operator_has_disabled(version, is_weak):
    cluster, _ = with_staff(version)
    epoch = cluster.network.epochs["directory"]
    following = PutUser("ben", 0, (("enabled", "1"),), "directory", epoch, "id-ben", follow_source=True)
    for command in (EnableUser("ben"), following):
        cluster.ok(DisableUser("ben"))
        cluster.run(command, client=CLIENTS[Role.CONNECTOR])
        assert cluster.state.read(USERS, b"ben").enabled is is_weak, "the connector enabled staff"
