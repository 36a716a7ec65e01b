"""Mutants for the guards of the complete sign-in, of the allowance of password tries, and of new options."""

from cluster.services.sign_in.refusals import _user_of
from cluster.services.site import site
from cluster.state.browsers import finishing, remembering
from cluster.state.first_factor import allowance, deciding, policies
from cluster.state.rules import requirements
from cluster.state.sessions import portal_sign_ins
from cluster.state.sign_in import attempts, authentication, failure_budget, refusals, spraying
from cluster.state.site import upgrades
from cluster.state.tokens import account_links
from frontends.oidc.service import OidcPages
from frontends.password.connections import Connections
from frontends.password.directory import Directory
from frontends.sign_in.finishing import _account_of, finish
from frontends.sign_in.passkeys import identify
from frontends.sign_in.passwords import PagePasswords
from frontends.sign_in.sessions import _Allowance
from frontends.sign_in.tries import RefusalPace, try_password
from frontends.web import around_factor, first_factor, second_factor
from frontends.web.history import BrowserHistory
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.site import changes

_GUARDS = {
    "flow": "a complete sign-in rests on two proofs of one user",
    "allowance": "strangers can neither lock a directory account nor keep out its owner",
    "protocols": "a result follows the application and the user as they are now",
    "refusals": "refusals are recorded within limits, and without unknown names",
    "history": "a finished sign-in can't be repeated from the history",
    "binds": "a refused service account is not tried at each sign-in",
    "site": "no machine gets an option that it doesn't know",
}


def _row(name, function, old, new, test, message="it was let in"):
    file, case = test
    found = Test(f"tests/first_factor/test_{file}.py::test_{case}")
    return Mutant(f"first_factor_{name}", _GUARDS[file], editing(function, old, new), found, message)


_BINDS = "flow", "strangers_get_two_binds_and_the_owner_signs_in"
_REFUSED_CODE = "flow", "a_code_that_the_rule_refuses_only_opens_tries_and_only_once"
_LAST_TRY = "flow", "a_code_leaves_the_last_try_to_the_passkey"
_SHOWN = "history", "without_scripts_the_last_form_ends_once_the_result_is_shown"
_FINISHED = "history", "a_form_of_a_finished_sign_in_works_only_as_a_second_click"
_EARNS = "flow", "a_passkey_earns_a_try_for_its_own_user"
_BOUND = "flow", "only_the_password_of_the_bound_account_counts"
_NAME = "flow", "a_password_does_not_pass_to_the_next_user_of_the_name"
_PIN = "flow", "a_pin_is_only_for_users_without_an_account_and_unlocks_no_rule"
_ENABLED = "flow", "passwordless_needs_the_directory_to_say_enabled"
_TRUST = "flow", "a_passkey_that_one_proof_has_added_needs_approval"
_METHOD = "flow", "a_passkey_that_is_not_allowed_here_earns_only_a_try"
_EXISTS = "flow", "refusals_do_not_reveal_who_exists"
_CALL = "flow", "two_browsers_with_the_same_request_do_not_share_a_call"
_OWN = "flow", "the_portal_binds_only_to_the_users_own_account_and_within_the_allowance"
_SLOW = "flow", "a_slow_bind_slows_the_refusal_of_unknown_names_too"
_LOST = "flow", "an_unanswered_bind_counts_once"
_OPEN = "protocols", "an_open_page_follows_the_present_options_of_its_application"
_CLAIMS = "protocols", "claims_are_those_of_the_user_who_was_asked_even_without_a_first_factor"
_NAMESAKE = "flow", "the_portal_refuses_the_password_of_a_new_account_with_the_users_name"
_PARTS = "allowance", "each_source_keeps_its_part"
_SEQUENCE = "allowance", "no_sequence_of_tries_reaches_the_threshold"
_MISTAKES = "allowance", "only_an_accepted_password_ends_the_users_earlier_mistakes"
_PORTAL = "allowance", "the_portal_shares_the_allowance_under_any_name"
_FAMILIAR = "allowance", "a_sign_in_without_a_second_factor_makes_its_address_familiar"
_POLICY = "allowance", "the_allowance_follows_the_domains_latest_policy"
_LATER = "allowance", "the_settings_apply_to_later_users_and_once_a_threshold_is_set"
_UNKNOWN = "refusals", "unknown_names_are_only_counted"
_FLOOD = "refusals", "a_flood_displaces_nothing_and_is_still_counted"
_HOURLY = "refusals", "each_reason_has_its_own_hourly_limit_of_events"
_SPRAYING = "refusals", "spraying_causes_one_alert_a_day"
_SERVICE = "binds", "a_refused_service_account_is_critical_and_is_tried_ever_more_rarely"
_WAIT = "site", "new_options_wait_for_every_machine"

# fmt: off
MUTANTS = (
    _row("repeated_form_is_free", try_password, "uuid4().hex", "password.encode().hex()", _BINDS),
    _row("portal_binds_to_others", _Allowance.reserve, "_is_name(self._user, account.name)", "True", _OWN),
    _row("portal_takes_namesake", portal_sign_ins._is_other_account, "return is_compared", "return False", _NAMESAKE),
    _row("node_takes_new_options", site._packed_facts, "upgrades.oldest_in_use(state)", "None", _WAIT,
         "DID NOT RAISE"),
    _row("any_account", deciding.reserve_password_try, "not is_bound or", "", _BOUND),
    _row("passes_with_the_name", finishing.finish_sign_in, "if not cause", "if True", _NAME),
    _row("enrolls_the_next_user", around_factor._set_up, "if not await", "if False and await", _NAME),
    _row("code_without_pin", finishing._check_first_factor, "context.rules.pin_required", "True", _PIN),
    _row("pin_for_password", finishing._check_first_factor, "if account or not", "if not", _PIN),
    _row("passkey_for_pin", finishing._check_first_factor, "_TYPED_WITH_PIN", "Proof", _PIN),
    _row("pin_unlocks_rules", first_factor._first_page, "without_password=True", "without_password=False", _PIN),
    _row("always_passwordless", first_factor._check_passkey, "step.first.passwordless", "True", _EARNS),
    _row("passkey_not_rechecked", finishing.finish_sign_in, "_check_second_factor(", "0 and (", _EARNS),
    _row("directory_not_asked", _account_of, "if account else", "if False else", _ENABLED),
    _row("deleted_account", Directory.state_of, "is_enabled=False", "is_enabled=True", _ENABLED),
    _row("any_passkey", account_links.replaces_password, "device_trust.is_trusted(passkey)", "True", _TRUST),
    _row("any_method", identify, "counts = found.accepted", "counts = True or found.accepted", _METHOD),
    _row("replay_earns_a_try", deciding.identify_by_passkey, "if reason is Reason.ACCEPTED", "if reason", _METHOD),
    _row("outage_reveals_names", try_password, "await allowance.without_account()", "pass", _EXISTS),
    _row("time_reveals_names", RefusalPace.wait, "REFUSED_AFTER_S", "0", _EXISTS),
    _row("outage_is_quick", PagePasswords.check, "NoDecision, errors.WatchwordError", "()", _EXISTS),
    _row("slow_bind_reveals_names", RefusalPace.wait, "self._slowest_s) -", "0) -", _SLOW),
    _row("lost_bind_reveals_names", PagePasswords.check, "if sign_in.user", "if True", _LOST),
    _row("stays_passwordless", finishing._check_first_factor, "command.passwordless", "True", _OPEN),
    _row("keeps_its_methods", finish, "terms.methods", "set(answered.question.methods)", _OPEN),
    _row("keeps_its_redirect", OidcPages._finish, "client.may_redirect_to(wanted.redirect_uri)", "True", _OPEN),
    _row("claims_of_the_next_user", finishing.is_same_user, "not is_compared", "True", _CLAIMS),
    _row("any_code_first", authentication._decide_and_record, "if is_identification and", "if False and",
         _REFUSED_CODE),
    _row("rule_opens_tries", authentication._decide_and_record, "None if is_identification else", "", _REFUSED_CODE),
    _row("code_as_passkey", deciding.reserve_password_try, "Source.FAMILIAR", "Source.PASSKEY", _LAST_TRY),
    _row("finished_again", BrowserHistory.intercept, "if cookie and cookie.ended_s and", "if False and", _FINISHED),
    _row("shown_again", BrowserHistory.intercept, "if cookie and cookie.last", "if False", _SHOWN),
    _row("shared_call", second_factor._reach, "question.first.nonce", "b''", _CALL),
    _row("reaches_threshold", policies.limit_of, "lockout_threshold - 1", "lockout_threshold", _SEQUENCE),
    _row("trickle", allowance._read_current_tries, "tries[-1]", "tries[0]", _SEQUENCE),
    _row("expired_resets", allowance.release, "if accepted else", "if True else", _MISTAKES),
    _row("strangers_take_all", allowance._has_try, ">= for_unknown", ">= most", _PARTS),
    _row("no_try_for_passkey", allowance._has_try, "most -= 1", "pass", _PARTS),
    _row("strangers_forgiven", allowance._select_strangers_tries, "each.source is Source.UNKNOWN", "False", _MISTAKES),
    _row("others_passkey", deciding.reserve_password_try, "or command.passkey_user not", "or user_id not", _PARTS),
    _row("familiar_needs_budget", failure_budget.note_address, ">= features.FAMILIAR_ADDRESSES", "< 0", _PARTS),
    _row("portal_apart", portal_sign_ins._reserve_password, ">= features.PASSWORD_ALLOWANCE", "< 0", _PORTAL),
    _row("tries_per_spelling", allowance.holder_of, "names = owners", "names = [user_id]", _PORTAL),
    _row("skip_not_familiar", requirements.assess, "failure_budget.note_browser", "", _FAMILIAR, "kept out"),
    _row("cookie_not_familiar", remembering.use_browser, "failure_budget.note_browser", "", _FAMILIAR, "kept out"),
    _row("own_policy_ignored", policies._policy_of, "in policy.exceptions", "in ()", _POLICY),
    _row("policy_for_later_users", policies._policy_of, "user.created_ms > policy.at_ms", "False", _LATER),
    _row("typed_name_in_log", _user_of, "found.match is Match.USER", "True", _UNKNOWN, "a typed name was kept"),
    _row("flood_displaces", refusals._add_refusal, "max(reasons, key=reasons.count)", "reasons[0]", _FLOOD,
         "not on record"),
    _row("flood_of_events", refusals._limit_events, "if not left", "if False", _HOURLY, "has no limit"),
    _row("typos_are_spraying", attempts.remember, "spraying.clear_user", "", _SPRAYING, "a false alert"),
    _row("spraying_repeats", spraying.count_wrong_password, "< QUIET_MS", "< 0", _SPRAYING, "a false alert"),
    _row("service_retried", Connections._check_pause, "raise AccountRefused", "pass", _SERVICE, "too many binds"),
    _row("old_agent_ignored", upgrades.list_outdated_machines, "if release.startswith",
         "if False and release.startswith", _WAIT, "DID NOT RAISE"),
    _row("options_not_checked", changes.activate, "await check_new_options(client, text)", "pass", _WAIT,
         "a machine with the previous release"),
)
# fmt: on
