"""Mutants for long locks, repeated requests, the notices of new methods, and what a review predicts."""

from cluster.services.rules import applications
from cluster.services.sign_in.sign_ins import SignIns
from cluster.state.break_in import new_keys
from cluster.state.challenges import jobs
from cluster.state.disconnects import queue
from cluster.state.mail import new_methods
from cluster.state.sign_in import attempts, authentication, failure_budget, failures, problems, retries
from cluster.state.tokens import lifecycle, skipped_codes
from connectors.voice import media_filter, sip
from factors.lockout import Streak
from frontends.sign_in.binds import Binds
from tests.mutants.directory import _of
from tests.mutants.permitted import REVIEW

ENDS, BLIND = "guessing comes to an end", "no answer tells a secret for free"
_CALLS, _LOCKS = "sign_in/test_guessing.py::test_", "state/test_long_locks.py::test_"
ONLY_GUESSES, _COUNTED = "a guard against guessing counts only guesses", "state/test_counted_guesses.py::test_"
PEER_ONLY, _SENDERS = "a call takes keys only from its peer", "connectors/voice/test_media_senders.py::test_"
_ENDLESS, _TOLD = "guessing doesn't end", "tells the right secret"

# fmt: off
MUTANTS = (
    *_of(ONLY_GUESSES, f"{_COUNTED}the_first_thousand_skipped_codes_count_nowhere[portal]",
         ("skipped-hundred", skipped_codes.is_skipped, "= SEARCHED_MAX if", "= 100 if", "was counted"),
         ("skipped-costs-budget", authentication._charge_budget, "if is_excused and", "if False and", "was counted")),
    *_of(ONLY_GUESSES, f"{_COUNTED}the_first_thousand_skipped_codes_count_nowhere[resync]",
         ("skipped-at-resync", lifecycle.resync_token, "if is_skipped and", "if False and", "was counted")),
    *_of(ONLY_GUESSES, f"{_COUNTED}the_first_thousand_skipped_codes_count_nowhere[confirm]",
         ("skipped-at-confirm", lifecycle.confirm_token, "skipped_codes.is_skipped(token, code, context)", "False",
          "was counted")),
    *_of(ENDS, f"{_COUNTED}a_skipped_code_is_no_free_guess_of_a_resyncs_other_code",
         ("skipped-half-pair", skipped_codes.find_pair, "if first_positions and", "if", "a free guess")),
    *_of(ENDS, f"{_COUNTED}a_code_that_never_counts_is_no_free_guess_of_another_token[disabled]",
         ("excused-code-guesses", authentication._refuse_free_guess, "if not other_ids", "if True", "a free guess")),
    *_of(ONLY_GUESSES, f"{_COUNTED}one_name_cannot_use_up_the_budget[100-nobody]",
         ("name-without-share", failure_budget._take_from_share, "return False", "pass", "kept out")),
    *_of(ENDS, f"{_COUNTED}many_names_use_up_the_budget_and_it_is_named_until_it_ends",
         ("names-share-one", failure_budget._take_from_share, "(budget_key, name)", "budget_key", "beyond the budget"),
         ("budget-unnamed", problems.explain, "_find_used_up_budgets(case)", "()", "is not named")),
    *_of(PEER_ONLY, f"{_SENDERS}the_kernel_drops_all_but_the_allowed_senders[127.0.0.1-::/0]",
         ("rtp-from-anyone", media_filter.compile_filter, "0, 0, 0))", "0, 0, _WHOLE_PACKET))", "another sender"),
         ("rtp-from-any-port", media_filter._list_comparisons, "if sender.port:", "if False:", "another sender")),
    *_of(PEER_ONLY, f"{_SENDERS}a_call_without_a_filter_takes_no_keys",
         ("keys-without-filter", sip.Conversation._on_key, "self._filter is None", "False", "another sender")),
    *_of(ENDS, f"{_CALLS}a_year_allows_at_most_100_guesses[slowly-verify-False]",
         ("guess-codes", authentication._effect_of_locks, "not lock.long_until_ms", "True", _ENDLESS)),
    *_of(ENDS, f"{_CALLS}a_year_allows_at_most_100_guesses[slowly-confirm_pin-False]",
         ("guess-pins", attempts.lock_of, "if is_long else", "if False else", _ENDLESS)),
    *_of(ENDS, f"{_LOCKS}a_repeated_passcode_counts_once_across_locks_and_stays_refused",
         ("guess-repeated", authentication._has_failed_before, " or streak.has_passcode(fingerprint)", "",
          "a repeated guess")),
    *_of(ENDS, f"{_LOCKS}a_strangers_long_lock_spares_sign_ins_with_a_password",
         ("guess-stranger", Streak.is_locked, "not after_password", "True", "kept out")),
    *_of(BLIND, f"{_CALLS}a_locked_user_gets_the_same_answers_for_right_and_wrong[long-keypad-True]",
         ("guess-keypad", jobs._objection_to_guess, "return Reason.LOCKED", "pass", _TOLD)),
    *_of(BLIND, f"{_CALLS}an_error_is_repeated_for_any_pin",
         ("guess-errors", retries.choose_form, "forms.failed", "forms.accepted", _TOLD)),
    *_of(BLIND, f"{_CALLS}an_acceptance_is_repeated_for_the_old_pin_and_not_for_a_new_one",
         ("guess-any-pin", retries.forms_of, " + _name_secret(command, envelope.generated)", "", _TOLD)),
    *_of(BLIND, "services/test_pins.py::test_a_full_queue_is_no_way_to_guess_without_being_counted",
         ("guess-full-queue", SignIns.verify, "if cached is not None:", "if cached and any(cached.right):",
          "a free guess")),
    *_of(ENDS, "services/test_pins.py::test_a_passcode_counts_once_at_nodes_that_have_all_cached_the_pin",
         ("guess-provisional", authentication.rehash_failure, "old, new)", "old, old)", "counted again"),
         ("guess-each-cache", SignIns._check_splits_in_cache, "return None", "pass", "counted again")),
    *_of(BLIND, "ldap_proxy/test_proxy.py::test_a_remembered_code_cannot_be_guessed_during_a_long_lock",
         ("guess-remembered", Binds._check, ", remember_s=0", "", "a free guess")),
    *_of(BLIND, f"{_CALLS}a_locked_user_gets_the_same_answers_for_right_and_wrong[long-resync_token-False]",
         ("guess-resync", lifecycle._check_lock, "if is_locked and", "if False and", _TOLD)),
    *_of(ENDS, f"{_CALLS}a_stranger_at_a_gateway_without_passwords_keeps_nobody_out_elsewhere[ordinary-begin]",
         ("guess-shared-lock", attempts.lock_of, "and after_password:", "and False:", "kept out")),
    *_of("honest users meet no long lock", f"{_CALLS}a_year_of_sprayed_words_causes_no_long_lock[passcode_only-True]",
         ("guess-words", failures.count_failure, "extends_streak and ", "", "locked out")),
    *_of("a key that was handed out is not new",
         "recovery/test_break_ins.py::test_a_thief_who_accepts_and_records_the_break_in_gains_nothing[rotate-0]",
         ("key-off-the-record", new_keys.note_known_kek, "if result.events", "if False", "issuing key")),
    *_of("users are told of new methods", "rules/test_new_method_notices.py::test_the_user_is_told_once",
         ("notice-none", new_methods.follow, "not _is_notice_handled", "_is_notice_handled", "not told once")),
    *_of(REVIEW, "sign_in/test_review.py::test_the_review_predicts_real_sign_ins[radius relay hold-no-pin]",
         ("review-any-method", applications.offer_of, "if has_prompts:", "if True:", "prediction differs")),
    *_of("an undone change disconnects nobody",
         "rules/test_disconnect_limit.py::test_undoing_an_approved_change_cancels_what_has_no_other_cause",
         ("departure-stays", queue._is_undone, "bool(users)", "False", "without cause")),
)
# fmt: on
