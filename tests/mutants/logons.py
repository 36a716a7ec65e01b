"""Mutants for the guards of Windows logon, of its offline keys, and of passkeys at plug-ins."""

from cluster.services.tokens import passkeys
from cluster.state.challenges import first_method
from cluster.state.tokens import offline_keys
from frontends.plugins import answers
from frontends.plugins.sign_in import PluginRequests
from frontends.sign_in import tries
from frontends.sign_in.logons import Logons
from tests.mutants.credentials import editing
from tests.mutants.directory import _of
from tests.mutants.mutant import Mutant, Test

GUARDS = "a logon needs its account's password, and an assertion counts only for its own plug-in"
_FILE = "tests/sign_in/test_plugins.py::test_"

# By test: the mutants' names, and the functions with the text to replace.
_ROWS = {
    "a_typo_at_windows_logon_costs_one_bind_and_no_code_replaces_the_password": [
        ("code_alone", PluginRequests._resume, "return False", "return True"),
    ],
    "a_name_that_windows_may_take_for_another_account_is_refused": [
        ("by_email", Logons.__init__, ", login_attributes=BIND_ATTRIBUTES", ""),
    ],
    "the_password_of_a_logon_ages_and_is_not_the_next_users": [
        ("next_user", Logons.resume, "return False", "pass"),
    ],
    "an_assertion_for_one_plugin_is_good_nowhere_else": [
        ("any_application", passkeys._plugin_purpose, "application, user_id))", "user_id))"),
        ("any_computer", passkeys._is_of_plugin, "each.upper()", "'*'"),
        ("readable_refusal", answers.unreadable_unless_accepted, "content.pop", "content.get"),
    ],
    "only_windows_logon_admits_an_account_with_a_list_of_computers": [
        ("any_front_end", tries.try_password, "if logon and ", "if "),
    ],
}
_SCREEN, _OFFLINE = "Windows logon has no dead end", "only a lasting cause deletes a PC's offline key"
_FIRST, _KEYS = "sign_in/test_first_method.py::test_", "sign_in/test_offline_logon.py::test_"
_DEAD_END, _ADMITS, _LOCKED_OUT = "it is a dead end", "the PC still admits", "is locked out"
_causes, _denied = offline_keys._lasting_cause, offline_keys._is_always_denied

# fmt: off
MUTANTS = (
    *(
        Mutant(f"logon_{name}", GUARDS, editing(function, old, new), Test(_FILE + test), "it was let in")
        for test, rows in _ROWS.items()
        for name, function, old, new in rows
    ),
    *_of(_SCREEN, "sign_in/test_plugins.py::test_enter_during_an_approval_keeps_the_number_and_the_polling",
         ("logon_stops_polling", PluginRequests._reject, "if outcome.challenge.is_open", "if False", _DEAD_END)),
    *_of(_SCREEN, "sign_in/test_plugins.py::test_after_a_declined_approval_or_a_typo_enter_returns_to_the_password",
         ("logon_stays_declined", PluginRequests._go_on, "if is_poll and progress.logon", "if False", _DEAD_END)),
    *_of(_SCREEN, f"{_FIRST}windows_logon_waits_only_for_a_security_key_or_the_only_method",
         ("logon_awaits_synced", first_method._has_security_key, "each.synced or each.syncable", "False", _DEAD_END)),
    *_of("a phone rings only after a password", f"{_FIRST}without_a_password_no_phone_rings_instead_of_a_code",
         ("first_method_for_strangers", first_method.first_method, "place.password and ", "", "a stranger has")),
    *_of(_OFFLINE, f"{_KEYS}a_lasting_cause_deletes_the_copy",
         ("offline_disabled", _causes, " or not user.enabled", "", _ADMITS),
         ("offline_blocked", _causes, "blocks.is_blocked(reads, key, context.now_ms)", "False", _ADMITS),
         ("offline_unpermitted", _causes, "rule is NO_MEMBER", "False", _ADMITS),
         ("offline_key_disabled", _causes, " or token.status is not TokenStatus.ACTIVE", "", _ADMITS),
         ("offline_option_off", _causes, "not command.is_offered", "False", _ADMITS),
         ("offline_denied", _denied, "return True", "return False", _ADMITS)),
    *_of(_OFFLINE, f"{_KEYS}any_other_refusal_leaves_the_copy_without_renewing_it",
         ("offline_by_schedule", _denied, " and rule.schedule is None", "", _LOCKED_OUT),
         ("offline_by_possible_group", _denied, "bit & facts.groups and ", "", _LOCKED_OUT),
         ("offline_after_allowing", _denied, "DENY:\n            return False", "DENY: continue", _LOCKED_OUT),
         ("offline_always_renewed", offline_keys._temporary_cause, "if refusal :=", "if False and", "was renewed")),
    *_of("an offline key needs a proof", f"{_KEYS}a_key_is_given_only_for_its_own_logon_or_refill_token",
         ("offline_any_token", offline_keys._is_proven, "return compare_digest", "return True or ", "a stranger got"),
         ("offline_any_logon", offline_keys._is_proven, "return logon in", "return True or", "a stranger got"),
         ("offline_any_application", offline_keys.refill_token, ", application))", "))", "a stranger got")),
)
# fmt: on
