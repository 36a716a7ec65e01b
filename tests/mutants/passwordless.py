"""Mutants for the guards of linked passkeys, local users, and the end of a sign-in."""

from cluster.services.staff import history
from cluster.state.browsers import finishing
from cluster.state.challenges import challenge_ends
from cluster.state.first_factor import deciding
from cluster.state.rules import enforcement, known_groups
from cluster.state.sessions.own_devices import _is_phishable
from cluster.state.sign_in import tallies
from cluster.state.tokens import account_links
from cluster.state.users import details, resolver, standing
from frontends.password.directories import Directories
from frontends.sign_in.finishing import _account_of
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.users import passwordless

GUARDS = "a password is left out only where that was earned, and a sign-in counts once"
_FILE, _COMPLAINT = "tests/sign_in/test_passwordless.py::test_", "it was let in|miscounted"

# By test: the mutants' names, and the functions with the text to replace.
_ROWS = {
    "a_passkey_replaces_the_password_once_it_was_used_with_it": [
        ("no_link", account_links.lacks_link, "standing.is_strict(reads)", "False"),
    ],
    "the_portal_asks_for_the_password_after_a_pin_and_links_passkeys": [
        ("pin_opens_portal", account_links.needs_password, "standing.is_strict(reads)", "False"),
    ],
    "a_passkey_that_is_added_after_a_password_is_linked_only_to_the_users_own_account": [
        ("link_to_namesake", account_links.link, "bound_account(transaction, token.user_id)", "account"),
    ],
    "while_the_version_is_held_only_an_adopted_user_needs_a_link": [
        ("adoption_forgotten", details._adopt, "transaction.write(ADOPTED, key, True)", "pass"),
    ],
    "an_unmatched_user_needs_the_mark_and_then_no_directory": [
        ("no_mark", standing.needs_mark, "is_strict(reads)", "False"),
    ],
    "while_the_version_is_held_a_disabled_account_stops_the_unmatched_user_of_its_name": [
        ("leaver", _account_of, "if account else", "if directory_id else"),
    ],
    "a_local_user_gets_nothing_from_an_account_of_the_same_name": [
        ("local_adopted", details._adopt, "resolver.is_local(transaction, key)", "False"),
        ("local_in_groups", known_groups.account_of, "is_local(reads, key)", "False"),
        ("local_exempted", resolver._is_other_account, "return True", "pass"),
    ],
    "the_console_marks_a_user_only_if_the_directory_has_no_such_account": [
        ("console_marks_leaver", Directories.has_account, "found.directory_id or found.others", "False"),
    ],
    "the_command_marks_a_user_only_if_the_directory_has_no_such_account": [
        ("command_marks_leaver", passwordless._check_directories, "if await", "if False and await"),
    ],
    "a_sign_in_is_counted_once_and_as_successful_only_with_an_acceptance": [
        ("steps_counted", tallies.is_sign_in, "isinstance(event, StepEvent)", "False"),
        ("steps_listed", history.sign_ins_among, "event.step", "False"),
        ("call_counted", challenge_ends.decision_event, "challenge.on_page", "False"),
        ("repeat_counted", finishing._record, "command.sign_in_id in finished", "False"),
    ],
    "an_application_for_passkeys_refuses_a_new_one_that_a_code_has_added": [
        ("phished_passkey", enforcement.counts_for, "token.phishable", "False"),
        ("chained_passkey", _is_phishable, "passkey.phishable", "False"),
        ("no_common_method", enforcement._narrow_rule, " or (Proof.LINK,)", ""),
    ],
    "a_pin_stops_standing_for_an_unmatched_user_when_the_version_rises": [
        ("released_pin", deciding.stands, "== directory_id", "is not None"),
        ("released_no_mark", deciding.stands, "standing.needs_mark(reads, user_id)", "False"),
    ],
}
MUTANTS = tuple(
    Mutant(f"passwordless_{name}", GUARDS, editing(function, old, new), Test(_FILE + test), _COMPLAINT)
    for test, rows in _ROWS.items()
    for name, function, old, new in rows
)
