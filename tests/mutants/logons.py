"""Mutants for the guards of Windows logon, and of passkeys at plug-ins."""

from cluster.services.tokens import passkeys
from frontends.plugins import answers
from frontends.plugins.sign_in import PluginRequests
from frontends.sign_in.logons import Logons
from tests.mutants.credentials import editing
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
        ("any_application", passkeys._at_plugin, "application, user_id))", "user_id))"),
        ("any_computer", passkeys._is_of_plugin, "each.upper()", "'*'"),
        ("readable_refusal", answers.unreadable_unless_accepted, "content.pop", "content.get"),
    ],
}
MUTANTS = tuple(
    Mutant(f"logon_{name}", GUARDS, editing(function, old, new), Test(_FILE + test), "it was let in")
    for test, rows in _ROWS.items()
    for name, function, old, new in rows
)
