"""Mutants for the histories in a backup folder."""

from cluster.node.backup.archiver import Archiver
from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.backup.log_positions import LogPoint
from cluster.node.backup.own_history_check import OwnHistoryCheck
from cluster.node.histories import choosing, line
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

OWN = "a cluster appends only to its own history"
LIVE = "a restore gives the live history, or asks"
_RAISES = "DID NOT RAISE"
_CAUGHT_UP = "a_folder_that_returns_after_the_numbers_have_caught_up_is_noticed"
_RESUMED = "a_leader_that_resumes_from_a_snapshot_of_its_memory_adds_nothing"
_REPLACED = "what_a_failover_has_replaced_counts_only_if_it_was_written_last"
_SECOND = "a_second_copy_is_a_problem_and_neither_prunes_the_other"

_ROWS = (
    (
        "history_by_numbers_alone",
        OWN,
        OwnHistoryCheck._compare_with_log,
        "self.foreign is None",
        "False",
        _CAUGHT_UP,
        "archive_ahead",
    ),
    ("history_of_old_listing", OWN, BackupDirectory.append, "!= self._expected", "is None", _RESUMED, "archive"),
    (
        "history_forgotten_at_restart",
        OWN,
        Archiver._has_only_own_files_since,
        " and not self.is_stopped",
        "",
        "after_a_revert_the_problem_stays_and_the_folder_is_left_alone",
        "contents",
    ),
    ("history_prunes_a_copy", OWN, BackupDirectory.prune, "self._others_wrote_ms", "()", _SECOND, "theirs"),
    (
        "history_takes_a_remount_for_a_copy",
        OWN,
        BackupDirectory._find_other_writers,
        "if has_grown and ",
        "if ",
        "a_share_that_is_mounted_again_after_a_restore_shows_no_second_copy",
        "second_copy",
    ),
    (
        "history_ignores_the_order_of_stamps",
        LIVE,
        LogPoint.contradicts,
        " or gap_ms < 0",
        "",
        "both_histories_of_one_incarnation_can_be_chosen",
        "does not continue",
    ),
    (
        "history_takes_the_newest",
        LIVE,
        choosing.choose_newest,
        "is_rival(other, newest)",
        "False",
        "a_copy_that_wrote_beside_the_live_site_needs_a_choice",
        _RAISES,
    ),
    (
        "history_trusts_a_fence",
        LIVE,
        line.is_rival,
        "other.written_ms > newest.written_ms or ",
        "",
        _REPLACED,
        _RAISES,
    ),
)
MUTANTS = tuple(
    Mutant(name, promise, editing(*edit), Test(f"tests/node/test_histories.py::test_{test}"), complaint)
    for name, promise, *edit, test, complaint in _ROWS
)
