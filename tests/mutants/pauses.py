"""Mutants for the fence after a restore, the hold after a revert, and the state of backups."""

from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.backup.period_watch import PeriodWatch
from cluster.node.histories import fence_rules
from cluster.node.histories.folder_search import FolderSearch
from cluster.node.histories.pause_watch import PauseWatch
from cluster.services.core import sign_in_hold
from cluster.state.members import failovers
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

NO_COPY = "no second copy stops a running site"
HELD = "a reverted cluster signs nobody in"
TRUE = "a backup's state is the truth"
_PAUSES = "node/test_pauses.py::test_"
_STATE = "recovery/test_backup_state.py::test_"

_ROWS = (
    (
        "restore_fences_a_serving_node",
        NO_COPY,
        fence_rules.fence_for,
        "notice.is_restore and not was_paused",
        "False",
        f"{_PAUSES}a_restore_fences_only_a_node_that_had_paused",
        "is None",
    ),
    (
        "clone_counts_as_a_revert",
        NO_COPY,
        PauseWatch._confirm_revert,
        " and self.pauses.includes(foreign.ended_ms)",
        "",
        f"{_PAUSES}a_clone_or_a_forged_date_stops_nothing_even_if_the_site_restarts",
        "holds",
    ),
    (
        "revert_holds_nothing",
        HELD,
        PauseWatch.holds_sign_ins,
        "self.is_superseded or ",
        "",
        f"{_PAUSES}after_a_revert_all_nodes_hold_sign_ins_also_after_a_restart",
        "holds",
    ),
    (
        "paused_restore_sends_its_notice",
        NO_COPY,
        PauseWatch._is_known_to_be_the_site,
        "is FormerNodes.STOPPED",
        "is not None",
        f"{_PAUSES}after_a_pause_the_notice_is_sent_only_if_the_former_nodes_stayed_off",
        "it announces",
    ),
    (
        "failover_inherits_a_restores_peers",
        NO_COPY,
        failovers.new_failover,
        "restore is not None and not fencing.is_failover",
        "restore is not None",
        f"{_PAUSES}a_failover_sends_only_the_restores_notice_to_the_nodes_that_the_restore_separates_from_it",
        "the failover fences the live site|unpack",
    ),
    (
        "fenced_side_holds_the_site",
        NO_COPY,
        FolderSearch._find_first_use,
        "is Relation.AHEAD",
        "is None",
        "node/test_folder_search.py::test_neither_the_past_nor_the_fenced_side_of_a_failover_counts",
        "the fenced side holds the site",
    ),
    (
        "later_incarnation_holds_nothing",
        HELD,
        PauseWatch.tick,
        "each.holds for",
        "False for",
        f"{_PAUSES}nodes_that_return_after_the_site_went_on_hold_from_their_start",
        "holds",
    ),
    (
        "hold_answers_programs",
        HELD,
        sign_in_hold._is_answered,
        "_ANSWERED_ROLES.isdisjoint",
        "frozenset(Role).isdisjoint",
        "services/test_sign_in_hold.py::test_only_staff_agents_and_alerts_get_more_than_the_status",
        "list_answered",
    ),
    (
        "backup_without_the_checks_of_a_restore",
        TRUE,
        BackupDirectory.write_backup,
        "check_snapshot(snapshot, self._pause)",
        "pass",
        f"{_STATE}data_that_a_restore_would_refuse_gives_no_backup_and_is_a_problem",
        "before",
    ),
    (
        "backups_are_never_read_again",
        TRUE,
        PeriodWatch.tick,
        "check_files(lineage, again)",
        "check_files(lineage)",
        f"{_STATE}a_silently_damaged_backup_is_one_problem_until_it_is_gone",
        "damaged",
    ),
)
MUTANTS = tuple(
    Mutant(name, promise, editing(*edit), Test(f"tests/{test}"), complaint)
    for name, promise, *edit, test, complaint in _ROWS
)
