"""Mutants for the comparison of records: between running nodes, and with earlier releases."""

from cluster.node.consensus.comparisons import Comparisons, hash_of
from cluster.services.problems.comparisons import find_record_problems
from cluster.state.mail import lockouts
from cluster.state.members.comparisons import _judge_answers, begin_comparison, report_records
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

EQUAL = "nodes with different records are reported, and no others"
_NAMED = "only_the_altered_node_is_named_until_it_is_removed", "the wrong problems"
_ALONE = "the_problem_ends_only_when_a_majority_agrees_with_the_node", "the wrong problems"
_SLOW = "a_slow_node_has_time_to_decide_between_two_hashes", "a false alarm"
_TIE = "a_tie_is_a_dispute_that_a_restore_ends", "the wrong problems"
_SILENT = "a_node_that_gives_no_answer_for_a_day_is_reported", "the wrong problems"
_MISSED = "a_node_that_misses_a_comparison_makes_up_for_it", "a false alarm"
_OFF = "a_cluster_that_was_switched_off_during_a_comparison_has_no_problem", "a false alarm"
_LATE = "late_malformed_and_foreign_reports_change_nothing", "a false alarm"
_PACKED = "a_record_as_the_first_release_packed_it_is_equal_and_an_unreadable_one_is_not", "the wrong problems"
_PACED = "hashing_pauses_for_the_event_loop", "too few pauses"

_ROWS = (
    ("records_outvoted_by_half", _judge_answers, "> len(found)", ">= len(found)", _TIE),
    ("records_judged_by_answers", _judge_answers, "len(found)", "len(answers)", _ALONE),
    ("records_disputed_at_once", find_record_problems, " + DECIDED_WITHIN_MS", "", _SLOW),
    ("records_doubted_by_outvoted", _judge_answers, " if not each.is_outvoted", "", _NAMED),
    ("records_equal_without_answer", begin_comparison, " + waited_ms", "", _SILENT),
    ("records_missed_while_off", begin_comparison, "INTERVAL_MS", "2**60", _OFF),
    ("records_of_earlier_comparison", report_records, "command.begun_ms ==", "", _LATE),
    ("records_of_later_index", Comparisons.on_state_replaced, "comparisons.begun_ms(self._state())", "0", _MISSED),
    ("records_compared_as_packed", hash_of, "comparisons.comparable", "iter", _PACKED),
    (
        "records_hashed_without_pauses",
        hash_of,
        "iterate_with_pauses(snapshot.records(pause), pause)",
        "snapshot.records()",
        _PACED,
    ),
)
MUTANTS = (
    *(
        Mutant(name, EQUAL, editing(*edit), Test(f"tests/node/test_comparisons.py::test_{test}"), complaint)
        for name, *edit, (test, complaint) in _ROWS
    ),
    Mutant(
        "records_of_forgotten_version_check",
        "released logs replay to the same records",
        editing(lockouts.notify_of_lock, "context.command_version >= features.LOCKOUT_NOTICES", "True"),
        Test("tests/state/test_released_logs.py::test_each_version_check_has_a_log_that_fails_without_it"),
        "end otherwise than in the earlier release",
    ),
)
