"""Mutants for the revocations that a recovery keeps, and for its continuing of an older source."""

from cluster.node.histories import line
from cluster.node.restore import restored_node
from cluster.node.restore.revocations import choice, comparison, ledger, of_deleted_users, of_users
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.restore import differences, later_histories

_TESTS = "tests/recovery/test_revocations.py::test_"
_ABSENT = "tests/recovery/test_absent_subjects.py::test_"
_ACROSS = "tests/recovery/test_across_recoveries.py::test_"


def _row(name, edit, test, complaint="revocations: "):
    return Mutant(name, "a recovery lets nobody back in", editing(*edit), Test(test), complaint)


MUTANTS = (
    _row(
        "recovery_forgets_newer_users",
        (comparison.Comparison._compare, "for name in names:", "for name in ():"),
        f"{_ABSENT}a_repeated_import_gives_what_it_would_without_the_restore[disabled-False]",
    ),
    _row(
        "recovery_forgets_what_staff_have_ended",
        (of_users.compare_details, "own.ended != other.ended", "False"),
        f"{_ABSENT}a_repeated_import_gives_what_it_would_without_the_restore[left-True]",
    ),
    _row(
        "recovery_forgets_users_who_were_deleted_then",
        (of_deleted_users.find_kept, "restored.count(DELETED_USERS)", "False"),
        f"{_ABSENT}a_token_that_went_to_a_colleague_does_not_return_with_its_deleted_user",
    ),
    _row(
        "recovery_undoes_a_reported_loss",
        (choice.Answer.undoes, "not revocation.is_loss and ", ""),
        f"{_ABSENT}its_caller_can_be_undone_unless_it_is_a_loss[False-lost]",
    ),
    _row(
        "recovery_charges_customers_to_the_site",
        (choice._limit_each_name_space, "application_of(revocation.user)", '""'),
        "tests/recovery/test_owned_users.py::test_after_a_break_in_each_name_space_has_its_own_limit",
    ),
    _row(
        "recovery_repeats_no_revocation",
        (restored_node.begin_incarnation, "recovered.revocations", "()"),
        "tests/recovery/test_months.py::test_restores_in_a_row[1]",
    ),
    _row(
        "recovery_forgets_what_preceded_a_deletion",
        (ledger._lasts, " or has_gone_with_subject(entry.revocation, shown)", ""),
        f"{_TESTS}many_revocations_need_an_answer_and_only_the_named_callers_are_undone",
    ),
    _row(
        "recovery_keeps_the_name_that_a_program_has_erased",
        (comparison.Comparison.of_command, "event.kind in _ERASURES", "event.kind == 'user_forgotten'"),
        "tests/recovery/test_owned_users.py::test_a_user_whom_both_have_deleted_stays_out[op-False]",
    ),
    _row(
        "recovery_keeps_what_an_attempt_has_repeated",
        (ledger.RevocationLedger._follow_conversion, "converted is None or", "True or"),
        f"{_ACROSS}what_a_recovery_converts_keeps_its_first_caller",
        "line: ",
    ),
    _row(
        "recovery_repeats_what_an_attempt_has_undone",
        (ledger.RevocationLedger._pass_recovery, "Answer(origin.undone_callers)", "Answer()"),
        f"{_ACROSS}what_a_recovery_has_undone_stays_undone",
        "line: ",
    ),
    _row(
        "recovery_loses_what_an_attempt_could_not_read",
        (ledger.RevocationLedger._pass_recovery, "elif is_read:", "else:"),
        f"{_ACROSS}what_a_recovery_could_not_read_is_in_force_at_the_second_attempt",
        "line: ",
    ),
    _row(
        "recovery_lists_inherited_changes",
        (differences._without_inherited, "not in inherited", "not in ()"),
        f"{_ACROSS}what_a_first_attempt_has_lacked_from_its_start_is_no_change",
        "line: ",
    ),
    _row(
        "recovery_takes_a_practice_copy_for_the_site",
        (line._continues, "not is_rival(last, history)", "True"),
        f"{_ACROSS}a_failover_only_names_what_a_practice_copy_has_revoked",
        "line: ",
    ),
    _row(
        "recovery_takes_all_forged_revocations",
        (choice._limit_unproven, "<= users_max", ">= 0"),
        f"{_TESTS}after_a_break_in_restrictions_are_limited_and_reversible",
    ),
    _row(
        "recovery_drops_later_entries",
        (later_histories._LaterHistoryScan.continue_source, "not may_continue", "True"),
        f"{_TESTS}a_node_that_was_behind_is_continued",
        "continuing: ",
    ),
)
