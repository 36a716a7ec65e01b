"""Mutants for the guards of sealed pages, of devices that users add, and against wrong API keys."""

from cluster.state.app import app_devices, approvals, store_app
from cluster.state.browsers import finishing, forgetting, rechecking
from cluster.state.challenges import challenges
from cluster.state.rules import enforcement
from cluster.state.sessions import own_details, own_devices
from cluster.state.sign_in import authentication
from cluster.state.tokens import provenance
from frontends.api.service import Api
from frontends.sign_in.questions import SignInQuestion
from frontends.web import around_factor, second_factor
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools import short_names

SEALED = "a sealed page proves a time, not a permission", "tests/rules/test_sealed_pages.py"
NAMES = "a command changes only the user that was meant", "tests/rules/test_short_names.py"
DEVICES = "a device is no stronger than the proof that added it", "tests/rules/test_devices.py"
KEYS = "the HTTP API does little for a wrong key", "tests/api/test_wrong_keys.py"


def _row(name, group, function, old, new, test):
    guards, file = group
    return Mutant(f"pages_{name}", guards, editing(function, old, new), Test(f"{file}::test_{test}"), "it was let in")


_HELD = "a_page_that_was_held_back_gives_no_token_after_a_change"
_REVIVED = "a_later_sign_in_does_not_revive_a_page"
_PASSKEY = "a_phished_code_adds_no_passkey_for_a_rule_without_codes"
_APP = "an_app_counts_only_if_its_activation_did"
_PHONE = "a_phone_number_counts_like_a_device"
_CODES = "recovery_codes_and_what_they_add_count_like_their_session"
_OF_SESSION = "provenance.proofs_of_session(transaction, session)"
_BODY = "the_body_is_parsed_only_for_a_valid_key"

# fmt: off
MUTANTS = (
    _row("body_before_key", KEYS, Api._check_key, "isinstance(error, errors.NotAllowed)", "False", _BODY),
    _row("body_for_a_revoked_key", KEYS, Api._call, "self._accepted.discard(caller)", "pass", _BODY),
    _row("endless_wrong_keys", KEYS, Api._call, "self._wrong_keys.allows(address, monotonic())", "pass",
         "wrong_keys_are_limited_for_each_address"),
    _row("remember_page_decides", SEALED, finishing.finish_sign_in, "if not cause", "if True", _HELD),
    _row("repeated_form_decides", SEALED, around_factor.after_acceptance, "if proved_ms is None", "if False", _HELD),
    _row("outlasts_revocation", SEALED, forgetting.forget_all, "key, context.now_ms)", "key, 0)", _HELD),
    _row("outlasts_its_rule", SEALED, rechecking.recheck_sign_in, "refusal(verdict.rule", "refusal(None", _HELD),
    _row("revived_page", SEALED, rechecking.is_on_record, "0 < command.proved_ms < revoked_ms", "False", _REVIVED),
    _row("revived_form", SEALED, second_factor._verify, "prompt.shown_s * 1000", "0", _REVIVED),
    _row("revived_by_guesses", SEALED, rechecking.is_on_record, "and revoked_ms <", "and 0 <",
         "wrong_codes_neither_end_nor_revive_a_sign_in"),
    _row("password_never_expires", SEALED, SignInQuestion.with_arrival_time, "self.asked_s or ", "",
         "no_button_extends_the_proof_of_the_password"),
    _row("unconfirmed_short_name", NAMES, short_names._choose_user, ", False)", ", True)",
         "a_change_takes_a_short_name_only_after_a_confirmation"),
    _row("any_token", DEVICES, enforcement.counts_for, "token.added_with", "()", _PASSKEY),
    _row("second_device", DEVICES, provenance.proofs_of_session, ", *session.added_with", "", _PASSKEY),
    _row("any_activation", DEVICES, app_devices.issue_own_activation, _OF_SESSION, "()", _APP),
    _row("any_store_app", DEVICES, store_app.enroll, "activation.added_with", "()",
         "a_store_app_counts_only_if_its_activation_did"),
    _row("any_app_answers", DEVICES, approvals.take, "device=given.token_id", 'device=""', _APP),
    _row("any_number", DEVICES, own_details.confirm_own_phone, _OF_SESSION, "()", _PHONE),
    _row("any_phone_rings", DEVICES, challenges._begin_or_reject, "raise Rejected(Reason.RULE_METHOD)", "pass", _PHONE),
    _row("any_typed_code", DEVICES, authentication._decide_by_rule, "transaction, rule,", "transaction, None,", _PHONE),
    _row("any_recovery_code", DEVICES, own_devices.issue_own_recovery_codes, _OF_SESSION, "()", _CODES),
    _row("any_authenticator", DEVICES, own_devices.add_own_app, _OF_SESSION, "()",
         "an_authenticator_app_counts_like_its_session"),
)
# fmt: on
