"""Mutants for the guards of password changes."""

from cluster.state.first_factor import password_changes as deciding
from frontends.password.directory import Directory
from frontends.sign_in.browser import BrowserSignIn
from frontends.web import around_factor
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

GUARDS = "a password is changed only after a second factor, and only once"
_FILE = "tests/sign_in/test_password_changes.py::test_"

# By test: the mutants' names, and the functions with the text to replace.
_ROWS = {
    "mistakes_can_be_corrected_and_a_repeated_form_is_sent_once": [
        ("repeated", deciding._begin, "change.change_id == command.change_id", "False"),
    ],
    "only_a_second_factor_that_stands_earns_one_change_of_its_own_account": [
        ("no_factor", deciding._second_factor, "is Reason.ACCEPTED", "is not None"),
        ("other_account", deciding._is_own_account, "bound == command.directory_id", "True"),
    ],
    "a_link_that_the_user_has_requested_changes_no_password": [
        ("own_link", deciding._second_factor, "session.self_enrolled", "False"),
    ],
    "an_expired_password_earns_no_exemption_browser_or_enrollment": [
        ("remembered", BrowserSignIn.assess_requirement, ", remember_ms=0", ""),
        ("enrolls", around_factor.take, "step.question.has_expired_password", "False"),
    ],
    "the_new_password_must_bind": [
        ("no_bind", Directory.change_password, "await session.bind(name, new, timeout_s_min=BIND_S)", "pass"),
    ],
    "an_unanswered_change_goes_to_no_other_server": [
        ("fails_over", Directory.change_password, "raise BindUnanswered", "raise ServerFailed"),
    ],
}
MUTANTS = tuple(
    Mutant(f"change_{name}", GUARDS, editing(function, old, new), Test(_FILE + test), "it was (let in|sent)")
    for test, rows in _ROWS.items()
    for name, function, old, new in rows
)
