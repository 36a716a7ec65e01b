"""Mutants for what a restore or a failover learns from later data, and for the used codes of a secret."""

from cluster.node.histories import choosing
from cluster.state import codes_used_later, restored_state
from cluster.state.tokens import serial_numbers, used_codes
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.restore import history_finder, later_histories, preparation, restore_run

_FORGED = "a_forged_backup_hides_nothing_stops_nothing_and_moves_tokens_only_so_far"
# fmt: off
_ROWS = (
    ("later_trusts_the_recovery_key", later_histories._LaterHistoryScan.read_later_histories, "OpeningKeys(keys.keks)",
     "keys", _FORGED),
    ("later_moves_tokens_any_distance", restored_state._StateConverter._limit_claim, "min(claimed, limit)", "claimed",
     _FORGED),
    ("later_ignores_renamed_nodes", history_finder.HistoryFinder.search_known_places,
     "self._search_renamed(self._request.node_directory)", "pass",
     "a_history_under_other_keys_adds_one_jump_and_retires_the_key"),
    ("later_takes_the_abandoned_history", choosing.limit_to_origin, "origin is None", "True",
     "a_time_before_a_restored_sites_first_backup_is_not_taken_from_the_abandoned_history"),
)
# fmt: on
_OF_LATER_DATA = tuple(
    Mutant(
        name,
        "a second restore is as safe as the first",
        editing(*edit),
        Test(f"tests/recovery/test_later.py::test_{test}"),
        "later data: ",
    )
    for name, *edit, test in _ROWS
)


def _row(name, edit, test, complaint="used codes: "):
    return Mutant(name, "a used code belongs to its secret", editing(*edit), Test(f"tests/{test}"), complaint)


_ADVANCER = codes_used_later.TokenAdvancer
_RECOVERY = "recovery/test_used_codes.py::test_"
_FAILOVER = "recovery/test_failovers.py::test_"
_STATE = "state/test_token_mistakes.py::test_"

MUTANTS = (
    *_OF_LATER_DATA,
    Mutant(
        "stated_stop_ignores_later_data",
        "later data overrides a stated stop",
        editing(restored_state._StateConverter._find_end_of_use, "later.written_ms", "0"),
        Test("tests/recovery/test_stated_stop.py::test_later_data_overrides_the_statement[earlier file]"),
        "stated stop: ",
    ),
    _row(
        "later_forgets_tokens_that_were_added",
        (_ADVANCER.list_records, "not _is_assigned(self._restored, key)", "False"),
        f"{_RECOVERY}a_repeated_import_reopens_no_code[False-archive]",
    ),
    _row(
        "later_ignores_successors",
        (_ADVANCER.advance, "key in self._later.withdrawn", "False"),
        f"{_RECOVERY}a_token_that_returns_refuses_the_codes_of_its_successor[False-archive]",
    ),
    _row(
        "later_takes_a_twin_for_a_successor",
        (_ADVANCER._list_uses_of_successors, "later_key in added_twins", "False"),
        f"{_RECOVERY}a_token_that_was_added_beside_another_does_not_move_it[True]",
    ),
    _row(
        "later_trusts_forged_codes",
        (_ADVANCER._apply_use, "._replace(accepted=progress.accepted)", ""),
        f"{_RECOVERY}data_that_may_be_forged_skips_codes_and_the_cure_gives_them_back[False]",
    ),
    _row(
        "later_takes_imported_counters_as_accepted",
        (used_codes.advance_by_import, "Progress(accepted, ", "Progress(counter - 1, "),
        "recovery/test_used_codes.py::test_a_wrongly_imported_counter_can_be_cured_after_a_recovery[False-archive]",
    ),
    _row(
        "assign_without_used_codes",
        (serial_numbers._assign, "used_codes.take_from_stock(transaction, token, context)", "token"),
        f"{_STATE}a_token_from_stock_refuses_the_codes_of_the_one_that_it_replaces[False-]",
    ),
    _row(
        "fail_over_with_the_nodes_own_number",
        (
            preparation.prepare_failover,
            "source, recovered, later,",
            "source, replace(recovered, highest_incarnation=own.highest_incarnation), later,",
        ),
        f"{_FAILOVER}a_second_failover_takes_a_higher_number",
        "failover: ",
    ),
    Mutant(
        "restore_without_a_place_for_the_key",
        "a copy of a node's directory has no key to its data",
        editing(
            restore_run._choose_kek_spec,
            "choose_kek_file(directory, None, arguments.write_kek).path",
            "(arguments.write_kek or directory / 'kek.key')",
        ),
        Test("tests/tools/test_restore.py::test_with_the_recovery_key_alone_a_new_key_is_made"),
        "beside the data",
    ),
)
