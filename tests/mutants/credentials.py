"""Mutants for second proofs, revocation, the protection of staff, and the limits of portals.

Most of these guards are one condition in a handler, so a mutant replaces that text in the function's source.
"""

import builtins
import dis
import inspect
import re
import textwrap

from cluster.state.challenges import challenges, rate_limits
from cluster.state.clients import leases
from cluster.state.core.store import KEPT
from cluster.state.mail import outbox
from cluster.state.sessions import enrollment, links, own_details, own_rights, portal_sign_ins, revocation, second_proof
from cluster.state.sign_in import barring, failure_budget, working_factors
from cluster.state.sign_in.records import RECOVERY_CODES
from cluster.state.staff import approvals as staff_approvals
from cluster.state.staff import console as staff_console
from cluster.state.staff import protection as staff_protection
from cluster.state.tokens import device_trust, passkeys
from cluster.state.tokens.records import AddedBy
from cluster.state.users import details as user_details
from cluster.state.users import protected_users
from cluster.state.users.records import UserDetails
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import nothing, replacing

STRENGTH = "a credential is never stronger than what made it"
REVOKED = "revocation is complete"
STAFF = "only an operator's certificate changes staff"
PORTAL = "a portal can't disturb other applications"
BUDGET = "guesses without a password are limited across users"
INTRUDER = "intruder.py::test_an_intruder_gains_nothing_beyond_one_proof"


def _globals_in(code):
    own = {each.argval for each in dis.get_instructions(code) if each.opname == "LOAD_GLOBAL"}
    return own.union(*(_globals_in(each) for each in code.co_consts if inspect.iscode(each)))


def editing(function, old, new):
    """A patch that replaces `old` in the source of a function, wherever the function is referred to."""
    function = inspect.unwrap(function)

    def take_out(patch):
        source, made = textwrap.dedent(inspect.getsource(function)), {}
        assert old in source, f"{function.__name__} no longer has {old!r}"
        source = source[re.search("(async )?def ", source).start() :]  # a decorator would register the handler again
        exec(source.replace(old, new), function.__globals__, made)
        code = made[function.__name__].__code__
        unknown = _globals_in(code) - function.__globals__.keys() - vars(builtins).keys()
        assert not unknown, f"the module of {function.__name__} no longer has {unknown}"
        patch.setattr(function, "__code__", code)

    return take_out


def both(*patches):
    def take_out(patch):
        for each in patches:
            each(patch)

    return take_out


def _row(name, guards, patch, test, complaint):
    return Mutant(name, guards, patch, Test(f"tests/state/test_{test}"), complaint)


_trust_all = replacing(device_trust, "is_trusted", lambda _: True)
apps_as_passkeys = editing(passkeys.verify_passkey, "context.command_version >= features.DEVICE_TRUST", "False")
_no_revocation = replacing(revocation, "_WATCHED", frozenset())
_one_proof = replacing(own_rights, "is_single", lambda _: False)

CREDENTIALS = (
    _row("intruder_finds_one_code", STRENGTH, both(_one_proof, _trust_all), INTRUDER, "a staff session|two proofs"),
    _row(
        "intruder_finds_activation_codes",
        STRENGTH,
        both(apps_as_passkeys, replacing(device_trust, "_TRUSTED", device_trust._TRUSTED | {AddedBy.HELPDESK})),
        INTRUDER,
        "a device that counts as two proofs.*role helpdesk",
    ),
    _row(
        "intruder_finds_sessions", REVOKED, _no_revocation, INTRUDER, "(a session|an activation code) after revocation"
    ),
    _row(
        "change_with_one_proof",
        STRENGTH,
        _one_proof,
        "second_proof.py::test_one_code_at_the_portal_does_not_lead_to_the_console",
        "a code alone added",
    ),
    _row(
        "count_each_passkey_as_two",
        STRENGTH,
        replacing(device_trust, "counts_as_two", lambda _: True),
        "second_proof.py::test_a_passkey_that_one_code_added_stays_one_proof",
        "counts as two proofs",
    ),
    _row(
        "open_the_console_with_any_device",
        STRENGTH,
        replacing(device_trust, "opens_console", lambda *_: True),
        "second_proof.py::test_a_spare_token_from_the_helpdesk_is_one_proof",
        "opened the console",
    ),
    _row(
        "choose_a_pin_with_one_proof",
        STRENGTH,
        replacing(own_details, "_check_first_pin", nothing),
        "second_proof.py::test_a_passkey_that_one_code_added_stays_one_proof",
        "made a second one",
    ),
    _row(
        "trust_what_an_earlier_passkey_adds",
        STRENGTH,
        editing(device_trust.origin_of_device, "session.by_earlier_passkey", "False"),
        "second_proof.py::test_staff_of_an_earlier_release_keep_their_devices_and_later_staff_need_approval",
        "stronger than the one",
    ),
    _row(
        "accept_the_app_as_a_passkey",
        STRENGTH,
        apps_as_passkeys,
        "second_proof.py::test_an_activation_code_makes_no_passkey",
        "accepted as a passkey",
    ),
    _row(
        "forget_wrong_pins_at_each_sign_in",
        STRENGTH,
        editing(second_proof._decide_proof, "SECOND_PROOF_FAILURES", "attempts.FAILURES_WITHOUT_PASSWORD"),
        "second_proof.py::test_signing_in_again_gives_no_further_guesses_of_the_pin",
        "were forgotten",
    ),
    _row(
        "confirm_staff_by_email",
        STRENGTH,
        replacing(second_proof, "may_use_email", lambda *_: True),
        "second_proof.py::test_email_is_no_proof_for_staff_or_users_with_a_better_one",
        "a code was sent",
    ),
    _row(
        "show_the_link_of_staff",
        STAFF,
        editing(enrollment.show_link, "if protected_users", "if False and protected_users"),
        "second_proof.py::test_the_link_of_staff_is_never_shown",
        "was shown",
    ),
    _row(
        "only_suspend_sessions",
        REVOKED,
        _no_revocation,
        "revocation.py::test_a_revocation_ends_sessions_and_activation_codes_for_good",
        "survived",
    ),
    _row(
        "keep_calls_after_a_revocation",
        REVOKED,
        replacing(revocation, "_end_challenge", lambda *_: ()),
        "revocation.py::test_a_call_from_before_a_revocation_opens_no_session",
        "the call (went on|opened)",
    ),
    _row(
        "keep_recovery_codes_of_a_lost_phone",
        REVOKED,
        lambda patch: patch.setattr(RECOVERY_CODES, "revoked", KEPT),
        "revocation.py::test_a_lost_phone_gives_nothing",
        "ACCEPTED",
    ),
    _row(
        "call_barred_numbers",
        REVOKED,
        replacing(UserDetails, "is_barred", lambda *_: False),
        "revocation.py::test_a_lost_phone_gives_nothing",
        "the lost phone rang",
    ),
    _row(
        "forget_that_a_phone_was_enrolled",
        REVOKED,
        replacing(working_factors, "mark_enrolled", nothing),
        "revocation.py::test_a_phone_marks_its_user_as_enrolled_for_good",
        "unenrolled again",
    ),
    _row(
        "let_the_console_change_staff",
        STAFF,
        replacing(staff_protection, "check", nothing),
        "staff_protection.py::test_an_operator_in_the_console_cannot_take_over_another",
        "the console changed staff",
    ),
    _row(
        "let_the_directory_change_staff",
        STAFF,
        replacing(protected_users, "PROTECTED_FIELDS", frozenset()),
        "staff_protection.py::test_a_directory_changes_no_address_of_staff_by_itself",
        "the directory changed staff",
    ),
    _row(
        "mail_the_first_pin_of_staff",
        STAFF,
        editing(user_details._late_welcome, "and context.command_version >= features.STAFF_PROTECTION", "and False"),
        "staff_protection.py::test_a_connector_gets_no_initial_pin_of_staff",
        "chose the PIN",
    ),
    _row(
        "approve_unseen_changes",
        STAFF,
        editing(staff_approvals.decide_change, "!= command.change", "is None"),
        "staff_protection.py::test_only_the_change_that_was_shown_is_approved",
        "unseen change",
    ),
    _row(
        "take_the_password_of_a_new_name",
        STAFF,
        replacing(protected_users, "note_renamed", lambda *_: ()),
        "staff_protection.py::test_the_password_of_a_new_name_counts_only_after_approval",
        "another password",
    ),
    _row(
        "add_a_first_number_silently",
        STRENGTH,
        editing(
            user_details._is_always_told, "if context.command_version >= features.MOVED_CONTACT_NOTICES", "if False"
        ),
        "staff_protection.py::test_a_user_is_told_of_a_first_number_from_the_directory",
        "no warning",
    ),
    _row(
        "give_the_mailer_any_lease",
        STAFF,
        replacing(leases, "MAIL", ""),
        "staff_protection.py::test_the_mailer_sends_email_and_nothing_else",
        "it got the lease",
    ),
    _row(
        "treat_portals_as_front_ends",
        PORTAL,
        editing(barring.is_portal, "return Role.PORTAL", "return False and Role.PORTAL"),
        "portal_limits.py::test_a_portal_cannot_pause_the_vpn",
        "the VPN is paused",
    ),
    _row(
        "confirm_sessions_by_a_call_alone",
        STRENGTH,
        editing(portal_sign_ins.open_by_call, "not challenge.apart", "True"),
        "portal_limits.py::test_a_portals_call_asks_for_the_number_and_is_one_proof",
        "a call alone",
    ),
    _row(
        "count_the_portals_calls_with_all",
        PORTAL,
        editing(rate_limits._key, "if apart", "if False"),
        "portal_limits.py::test_a_portal_cannot_use_up_the_calls_of_the_vpn",
        "no calls left",
    ),
    _row(
        "let_a_portal_contest_calls",
        PORTAL,
        editing(challenges._contest, "if apart:", "if False:"),
        "portal_limits.py::test_a_portals_call_yields_to_that_of_the_vpn",
        "the portal ended",
    ),
    _row(
        "keep_a_shown_link_for_staff",
        STRENGTH,
        editing(staff_console.set_user_role, "only_shown=True", "only_for_pin=True"),
        "second_proof.py::test_a_shown_link_ends_when_its_user_gets_a_role",
        "a shown link enrolled",
    ),
    _row(
        "report_with_one_proof_ends_all",
        STRENGTH,
        editing(own_details.report_sign_in, "ends_all or", "True or"),
        "second_proof.py::test_one_proof_ends_no_session_with_two",
        "one proof ended",
    ),
    _row(
        "send_a_link_after_revocation",
        REVOKED,
        replacing(outbox, "withhold_links", lambda *_: ()),
        "revocation.py::test_an_unsent_link_ends_with_a_revocation",
        "a link was sent",
    ),
    _row(
        "keep_the_former_links_session",
        REVOKED,
        editing(links.put, "if context.command_version >= features.REVOCATION", "if False"),
        "revocation.py::test_a_new_link_ends_the_session_of_the_former_one",
        "session survived",
    ),
    _row(
        "let_a_connector_enable_staff",
        STAFF,
        editing(staff_protection.check, "overrules and", "False and"),
        "staff_protection.py::test_a_connector_does_not_enable_staff_whom_an_operator_has_disabled",
        "the connector enabled",
    ),
    _row(
        "let_a_portal_fill_the_challenges",
        PORTAL,
        editing(challenges._store_new_challenge, "is_minor=wanted.apart", "is_minor=False"),
        "portal_limits.py::test_a_portal_cannot_fill_the_table_of_challenges",
        "took the last place",
    ),
    _row(
        "guess_without_a_budget",
        BUDGET,
        replacing(failure_budget, "is_refused", lambda *_: False),
        "portal_limits.py::test_guessing_across_users_ends_with_the_budget",
        "beyond the budget",
    ),
    _row(
        "give_each_name_of_a_portal_a_budget",
        BUDGET,
        editing(failure_budget._budget_key, "context.roles.isdisjoint({Role.FRONTEND, Role.PROGRAM})", "False"),
        "portal_limits.py::test_guessing_across_users_ends_with_the_budget",
        "failure_budget_exhausted",
    ),
    Mutant(
        "send_one_notice_for_any_session",
        "only an enrollment adds methods without a notice for each",
        editing(own_rights.announces, "session.proof is Proof.LINK", "True"),
        Test("tests/services/test_self_service.py::test_an_enrollment_sends_one_notice_and_hides_no_other_change"),
        "a change was not reported",
    ),
)
