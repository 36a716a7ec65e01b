"""Mutants for what a restore learns from later data."""

from cluster.node.restore import histories
from cluster.state import restored_state
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.restore import differences, history_finder, later_histories

_FORGED = "a_forged_backup_hides_nothing_stops_nothing_and_moves_tokens_only_so_far"
# fmt: off
_ROWS = (
    ("later_trusts_the_recovery_key", later_histories._LaterHistoryScan._read_history, "OpeningKeys(keys.keks)",
     "keys", _FORGED),
    ("later_moves_tokens_any_distance", restored_state._Work._limit, "min(claimed, limit)", "claimed", _FORGED),
    ("later_ignores_renamed_nodes", history_finder.HistoryFinder.search_known_places,
     "renamed_directories(self._request.node_directory)", "()",
     "a_history_under_other_keys_adds_one_jump_and_retires_the_key"),
    ("later_lists_inherited_changes", differences.list_undone, "each not in inherited", "True",
     "an_abandoned_history_lists_a_secret_only_if_it_has_changed_that_itself"),
    ("later_takes_the_abandoned_history", histories.until_origin, "origin is None", "True",
     "a_time_before_a_restored_sites_first_backup_is_not_taken_from_the_abandoned_history"),
)
# fmt: on
MUTANTS = tuple(
    Mutant(
        name,
        "a second restore is as safe as the first",
        editing(*edit),
        Test(f"tests/recovery/test_later.py::test_{test}"),
        "later data: ",
    )
    for name, *edit, test in _ROWS
)
