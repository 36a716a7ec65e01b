"""Mutants for disconnects."""

from cluster.state.browsers import forgetting
from cluster.state.disconnects import departures, queue, signed_in, triggers
from frontends.oidc import back_channel
from frontends.oidc.tokens import Tokens
from frontends.radius import disconnects
from tests.mutants.directory import _of

OUT = "a user who loses access is disconnected"
NOBODY = "nothing else disconnects anybody"
_QUEUE, _SENT = "rules/test_disconnects.py::test_", "sign_in/test_disconnects.py::test_"
_STAYED, _KICKED, _OPEN = "stays connected", "without cause", "stays open"

# fmt: off
MUTANTS = (
    *_of(OUT, "rules/test_disconnect_histories.py::test_one_gateways_confirmation_does_not_speak_for_another",
         ("receipt-by-one-ack", disconnects._disconnect, " and not is_confirmed", " and False", "receipt is false")),
    *_of(OUT, f"{_QUEUE}a_sign_in_at_another_gateway_does_not_save_a_thief",
         ("disconnect-saves-thief", signed_in._spare, "len(spared) <= MESSAGE_PLACES_MAX", "False", _STAYED)),
    *_of(NOBODY, "rules/test_disconnect_limit.py::test_a_slow_script_is_limited_too",
         ("disconnect-slow-script", departures.settle, "limit - released", "limit", _KICKED)),
    *_of(OUT, f"{_QUEUE}a_user_who_loses_access_is_disconnected_under_the_name_that_was_typed",
         ("disconnect-forgets-deleted", triggers._disconnect_everywhere, "transaction if exists else before",
          "transaction", _STAYED)),
    *_of(OUT, f"{_QUEUE}a_connection_that_was_still_being_made_is_ended_a_minute_later",
         ("disconnect-once", queue.finish, "answer in DONE and not message.is_repetition", "False", _STAYED),
         ("disconnect-late-sign-in", signed_in.record_signed_in, "is_user and (is_out or", "False and (is_out or",
          _STAYED)),
    *_of(OUT, f"{_QUEUE}another_server_takes_over_and_failures_are_repeated_for_a_day",
         ("disconnect-lost-with-server", queue.take, "context.now_ms + TAKEN_MS", "context.now_ms * 2", _STAYED)),
    *_of(OUT, f"{_QUEUE}only_the_applications_own_servers_record_and_take_its_disconnects",
         ("disconnect-taken-by-others", signed_in.is_callers, "return not any(", "return True or any(", _STAYED)),
    *_of(OUT, f"{_SENT}an_answer_without_the_secret_counts_as_none",
         ("disconnect-forged-answer", disconnects._ask, "is_answer and", "is_answer or", _OPEN)),
    *_of(OUT, f"{_SENT}a_changed_password_logs_nobody_out_and_disabling_then_names_every_session",
         ("logout-without-sessions", back_channel._log_out, "in disconnect.places]", "in ()]", _OPEN)),
    *_of(OUT, f"{_SENT}a_code_from_before_a_revocation_opens_nothing_that_no_logout_would_end",
         ("logout-before-the-code", Tokens._record, "access.generation)", "0)", _OPEN)),
    *_of(OUT, f"{_SENT}a_sign_out_reaches_the_applications_of_that_browser_only",
         ("logout-at-no-sign-out", forgetting.end_session, "cause is EndCause.SIGNED_OUT", "False", _OPEN),
         ("logout-of-all-browsers", back_channel._log_out, "disconnect.is_sign_out or ", "", _OPEN)),
    *_of(NOBODY, f"{_QUEUE}nothing_else_disconnects_anybody",
         ("disconnect-after-fraud", triggers._is_out, "isinstance(command, BlockUser)", "True", _KICKED),
         ("disconnect-possible-member", signed_in.has_left, "is NO_MEMBER", "is not None", _KICKED)),
    *_of(NOBODY, f"{_QUEUE}a_restore_sends_nothing_and_a_trial_never_does",
         ("disconnect-in-trial", queue._put, "trial_of(transaction) is None", "True", _KICKED)),
    *_of(NOBODY, f"{_QUEUE}a_late_message_is_dropped_when_the_name_signs_in_again",
         ("disconnect-new-sign-in", signed_in._spare, "if late is None or", "if True or", _KICKED)),
    *_of(NOBODY, f"{_QUEUE}a_renamed_user_is_disconnected_under_the_old_name_unless_it_has_passed_on",
         ("disconnect-namesake", queue.put, "is_exact and signed_in.is_shared", "False and signed_in.is_shared",
          _KICKED)),
    *_of(NOBODY, f"{_QUEUE}a_run_disconnects_up_to_departures_max_and_a_deleted_group_nobody",
         ("disconnect-many", departures.settle, "count > allowed", "False", _KICKED)),
)
# fmt: on
