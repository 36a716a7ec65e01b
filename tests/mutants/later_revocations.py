"""Mutants for the revocations that a recovery keeps, and for its continuing of an older source."""

from cluster.node.restore import restored_node
from cluster.node.restore.revocations import choice, comparison, ledger
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.restore import later_histories

_TESTS = "tests/recovery/test_revocations.py::test_"


def _row(name, edit, test, complaint="revocations: "):
    return Mutant(name, "a recovery lets nobody back in", editing(*edit), Test(test), complaint)


MUTANTS = (
    _row(
        "recovery_repeats_no_revocation",
        (restored_node.begin_incarnation, "recovered.revocations", "()"),
        "tests/recovery/test_months.py::test_restores_in_a_row[1]",
    ),
    _row(
        "recovery_forgets_what_preceded_a_deletion",
        (ledger.RevocationLedger.conclude, " or is_lasting", ""),
        f"{_TESTS}many_revocations_need_an_answer_and_only_the_named_callers_are_undone",
    ),
    _row(
        "recovery_keeps_the_name_that_a_program_has_erased",
        (comparison.Comparison.of_command, "event.kind in _ERASURES", "event.kind == 'user_forgotten'"),
        "tests/recovery/test_owned_users.py::test_a_user_whom_both_have_deleted_stays_out[op-False]",
    ),
    _row(
        "recovery_keeps_what_an_attempt_has_repeated",
        (choice.merge_histories, "not is_named", "True"),
        f"{_TESTS}a_second_attempt_undoes_what_the_first_has_kept",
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
