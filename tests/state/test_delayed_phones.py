"""A directory's change of a phone number waits for a day, unless an operator confirms it."""

import pytest

from cluster.node.consensus.versions import find_due_version_rise
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Reason
from cluster.state.invariants import find_violations
from cluster.state.members.commands import ReportMember
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.problems import Kind, Remedy, explain
from cluster.state.staff.commands import ApproveDevices, SetUserRole
from cluster.state.tokens.commands import ReleasePhones, ReportLost
from cluster.state.users.commands import ConfirmPhones, DeleteUser, ImportUser, PutUser, RestoreUser
from cluster.state.users.reads import get_details
from cluster.state.users.records import PHONE_DELAY_MS, Method
from tests.support.state.accounts import CLIENTS, Accounts, person
from tests.support.state.fixtures import FRONTEND, reloaded
from tests.support.state.former_side import list_kinds
from tests.support.state.restored import restore
from tests.support.state.site import NODE

OLD, NEW, OTHER, SPARE = (f"+49171392001{digit}" for digit in range(4))
REACHED = "a removed number gets codes"


@pytest.fixture
def site():
    """Anna gets text messages at the number OLD, which comes from the directory."""
    made = Accounts(deleted_users_days=30, self_code_alone=1)
    made.from_directory("anna", phone=OLD, method=str(int(Method.TEXT_MESSAGE)), mail="anna@example.org")
    return made


def in_effect(site, user_id="anna"):
    return get_details(site.state, user_id).phones_at(site.now_ms)


def text(site):
    """Begin a sign-in by text message, and return its challenge."""
    return site.network.challenge(site.begin("anna", FRONTEND, Method.TEXT_MESSAGE).token_id)


def problems(site, user_id="anna"):
    return {problem.kind: problem for problem in explain(site.state, user_id, site.now_ms, lambda _: "DE").problems}


def test_a_replaced_number_counts_for_a_day_even_if_the_new_value_is_repeated(site):
    site.from_directory("anna", phone=NEW)
    for command in (PutUser, ImportUser):
        assert site.ok(command("anna", values=(("phone", NEW),))).events == ()
    delay = problems(site)[Kind.PHONE_CHANGED]
    assert (delay.detail, delay.remedies) == (OLD, (Remedy.CONFIRM_PHONES,))
    assert text(site).phone.number == OLD

    site.pass_time(PHONE_DELAY_MS // 1000)
    assert in_effect(site) == (NEW,)
    assert Kind.PHONE_CHANGED not in problems(site)


def test_a_confirmed_number_counts_at_once_and_goes_on_following_the_directory(site):
    site.from_directory("anna", phone=NEW)
    assert [event.kind for event in site.ok(ConfirmPhones("anna", (NEW,))).events] == ["phones_confirmed"]
    assert text(site).phone.number == NEW
    assert site.ok(ConfirmPhones("anna", (NEW,))).events == ()

    site.from_directory("anna", phone=OTHER)
    assert (get_details(site.state, "anna").phone, in_effect(site)) == (OTHER, (NEW,))
    assert list(find_violations(site.state)) == []


def test_a_removed_number_gets_no_code_and_its_user_still_counts_as_enrolled(site):
    code = text(site).answer
    site.from_directory("anna", phone="")
    assert site.begin("anna", FRONTEND, Method.TEXT_MESSAGE).reason is Reason.NO_PHONE, REACHED
    assert site.verify("anna", code, client=FRONTEND).reason is not Reason.ACCEPTED
    assert working_factors.has_enrolled(site.state, b"anna")
    assert list(find_violations(reloaded(site.state))) == []


@pytest.mark.parametrize(("hours", "expected"), [(23, (OLD,)), (24, ())])
def test_a_removed_number_works_at_once_if_it_returns_within_the_day(site, hours, expected):
    site.from_directory("anna", phone="")
    site.pass_time(hours * 3600)
    site.take_leases()
    site.from_directory("anna", phone=OLD)
    assert in_effect(site) == expected


@pytest.mark.parametrize(
    ("runs", "expected"),
    [
        ([(OLD, SPARE), (OLD, "")], (OLD,)),
        ([(OLD, SPARE), (SPARE, "")], (SPARE,)),
        ([(OLD, SPARE), (SPARE, NEW)], (OLD, SPARE)),
        ([(OLD, SPARE), (NEW, "")], ()),
        ([(OLD, SPARE), (OLD, NEW), (NEW, "")], (SPARE,)),
        ([(OLD, SPARE), (NEW, SPARE), (NEW, "")], (OLD,)),
        ([(OLD, SPARE), (SPARE, ""), (OLD, SPARE)], (OLD, SPARE)),
        ([(OLD, ""), (NEW, ""), ("", "")], ()),
        ([(OLD, ""), ("", ""), (NEW, "")], ()),
        ([(OLD, ""), ("", ""), (NEW, OLD)], (OLD,)),
        ([(OLD, ""), (NEW, ""), ("", ""), (NEW, "")], ()),
    ],
)
def test_only_a_number_with_a_replacement_stays_in_effect(site, runs, expected):
    for phone, backup_phone in runs:
        site.from_directory("ben", phone=phone, backup_phone=backup_phone)
    assert in_effect(site, "ben") == expected


@pytest.mark.parametrize("by_restore", [False, True])
def test_an_upgrade_ends_the_delay_of_a_removal_and_no_other(by_restore):
    site = Accounts(14)
    for name, number in (("anna", ""), ("ben", NEW)):
        site.from_directory(name, phone=OLD)
        site.from_directory(name, phone=number)
    assert in_effect(site) == (OLD,)
    if by_restore:
        site.state = restore(site.state, site.now_ms).driver.state
    else:
        site.ok(ReportMember(15, "0.11.0"), client=NODE)
        site.ok(find_due_version_rise(site.state), client=NODE)
    assert (in_effect(site), in_effect(site, "ben")) == ((), (OLD,)), REACHED
    assert get_details(site.state, "anna").removed_phones_at(site.now_ms) == (OLD,)
    assert list(find_violations(site.state)) == []


def test_a_removed_number_does_not_return_after_a_reported_loss(site):
    site.from_directory("anna", phone="")
    site.ok(ReportLost("anna"))
    site.from_directory("anna", phone=OLD)
    assert in_effect(site) == ()


@pytest.mark.parametrize("shown", [(NEW,), (), (OLD,), (SPARE, OTHER), (OTHER,)])
def test_only_the_numbers_that_were_shown_are_confirmed(site, shown):
    site.from_directory("anna", phone=NEW)
    site.from_directory("anna", phone=OTHER, backup_phone=SPARE)
    assert site.run(ConfirmPhones("anna", shown)).field == "other_phones"
    assert in_effect(site) == (OLD,)


@pytest.mark.parametrize(
    ("former", "supplied", "entered", "expected"),
    [
        ((OLD, ""), (NEW, ""), (NEW, SPARE), (OLD, SPARE)),
        ((OLD, ""), ("", ""), ("", SPARE), (SPARE,)),
        ((OLD, ""), (NEW, OLD), (NEW, ""), ()),
        ((OLD, ""), (NEW, OTHER), (SPARE, OTHER), (SPARE,)),
        ((OLD, SPARE), (NEW, SPARE), (OTHER, SPARE), (OTHER, SPARE)),
        ((OLD, ""), (NEW, ""), ("", ""), ()),
        ((OLD, ""), (NEW, ""), (OTHER, SPARE), (OTHER, SPARE)),
    ],
)
def test_an_entered_number_counts_at_once_and_a_repeated_one_waits(site, former, supplied, entered, expected):
    for phone, backup_phone in (former, supplied):
        site.from_directory("ben", phone=phone, backup_phone=backup_phone)
    site.ok(PutUser("ben", values=(("backup_phone", entered[1]), ("phone", entered[0]))))
    assert in_effect(site, "ben") == expected
    site.pass_time(PHONE_DELAY_MS // 1000)
    assert in_effect(site, "ben") == tuple(filter(None, entered))


def test_what_the_former_number_has_obtained_ends_with_the_confirmation(site):
    site.from_directory("anna", phone=NEW)
    session = site.by_code("anna", code=text(site).answer)
    code = text(site).answer
    assert site.is_open(session)
    site.ok(ConfirmPhones("anna", (NEW,)))
    assert not site.is_open(session)
    assert site.verify("anna", code, client=FRONTEND).reason is not Reason.ACCEPTED


def test_a_confirmed_additional_number_revokes_nothing(site):
    site.from_directory("anna", backup_phone=NEW)
    code = text(site).answer
    site.ok(ConfirmPhones("anna", (OLD, NEW)))
    assert site.verify("anna", code, client=FRONTEND).reason is Reason.ACCEPTED


@pytest.mark.parametrize("role", sorted(set(Role) - {Role.OPERATOR}))
def test_only_an_operator_confirms(site, role):
    site.from_directory("anna", phone=NEW)
    assert site.run(ConfirmPhones("anna", (NEW,)), client=CLIENTS[role]).code is Code.PERMISSION_DENIED
    assert in_effect(site) == (OLD,)


def test_the_number_of_a_staff_member_needs_an_operators_certificate(site):
    site.user("olga")
    passkey = site.add_passkey(site.by_code("olga")).token_id
    site.ok(SetUserRole("olga", Role.OPERATOR))
    site.ok(ApproveDevices("olga", (passkey,)))
    assert site.in_console(passkey)
    site.from_directory("anna", phone=NEW)
    site.ok(SetUserRole("anna", Role.HELPDESK))
    assert site.run(ConfirmPhones("anna", (NEW,)), client=person("olga")).field == "staff_member"
    site.ok(ConfirmPhones("anna", (NEW,)))
    assert in_effect(site) == (NEW,)


def test_a_confirmation_releases_no_lost_phone(site):
    site.from_directory("anna", phone=NEW)
    site.ok(ReportLost("anna"))
    assert {Kind.PHONE_BARRED, Kind.PHONE_CHANGED} <= problems(site).keys()
    site.ok(ConfirmPhones("anna", (NEW,)))
    assert in_effect(site) == ()
    site.ok(ReleasePhones("anna"))
    assert in_effect(site) == (NEW,)


def test_a_number_that_replaces_a_lost_one_waits_for_the_confirmation(site):
    site.ok(ReportLost("anna"))
    site.from_directory("anna", phone=NEW)
    assert problems(site)[Kind.PHONE_CHANGED].total
    assert Kind.NO_PHONE not in problems(site)
    site.ok(ConfirmPhones("anna", (NEW,)))
    assert text(site).phone.number == NEW


def test_the_delay_follows_a_rename(site):
    site.from_directory("anna", phone=NEW)
    site.from_directory("anne", former="anna")
    assert site.run(ConfirmPhones("anna", (NEW,))).code is Code.NOT_FOUND
    assert in_effect(site, "anne") == (OLD,)
    site.ok(ConfirmPhones("anne", (NEW,)))
    assert in_effect(site, "anne") == (NEW,)


@pytest.mark.parametrize("is_confirmed", [False, True])
def test_restoring_a_deleted_user_neither_ends_nor_renews_the_delay(site, is_confirmed):
    site.from_directory("anna", phone=NEW)
    if is_confirmed:
        site.ok(ConfirmPhones("anna", (NEW,)))
    site.ok(DeleteUser("anna"))
    site.ok(RestoreUser("anna"))
    assert in_effect(site) == ((NEW,) if is_confirmed else (OLD,))


def test_a_restore_that_undoes_a_confirmation_lists_the_former_number(site):
    site.from_directory("anna", phone=NEW)
    restored = restore(reloaded(site.state), site.now_ms).driver.state
    fork = reloaded(site.state)
    assert list_kinds(fork, site.state, restored, site.now_ms) == []
    site.ok(ConfirmPhones("anna", (NEW,)))
    assert get_details(restored, "anna").phones_at(site.now_ms) == (OLD,)
    assert list_kinds(fork, site.state, restored, site.now_ms) == [("phone_changed", True)]
