"""Mutants for unanswered commit notices, background work, recovery, and the room for sign-ins in progress."""

from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.cluster_views import ClusterViews
from cluster.node.pace import Pace
from cluster.node.progress import ProgressDeadline
from cluster.node.storage.data_files import DataFiles
from cluster.raft.follower import Follower
from cluster.state.core.secondary_index import SecondaryIndex
from cluster.state.sign_in.continuations import limits_at
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

HEARD = "a leader gets every answer that it needs"

# The name, the condition that is removed, and the test.
_NOTICES = (
    ("new_leaders", "self._acknowledged == (term, matched.index)", "a_new_leader_is_answered"),
    (
        "heartbeats",
        "min(commit_index, matched.index) > self.core.commit_index",
        "a_heartbeat_is_answered_even_if_the_follower_is_behind",
    ),
    (
        "endless_notices",
        "self._clock.monotonic() - self._acknowledged_at < self._heartbeat_s",
        "a_series_of_notices_does_not_silence_a_follower",
    ),
)

_TRANSFER = "node/test_snapshots.py::test_a_snapshot_is_sent_and_installed_while_both_nodes_write_a_data_file"
# The name, the edit, the test, and its message.
_RECOVERY = (
    (
        "idle_node_pauses",
        editing(Pace.pause, "self.has_sign_ins", "True"),
        "node/test_pace.py::test_work_does_not_yield_to_other_calls",
        "an idle node has paused",
    ),
    (
        "one_sign_in_slows_a_backup",
        editing(Pace.pause, "self._has_loop_worked()", "True"),
        "node/test_pace.py::test_work_yields_during_a_sign_in_and_not_afterward",
        "a sign-in that was over",
    ),
    ("snapshot_waits_behind_pauses", editing(DataFiles.take_over, "self.hurry()", "pass"), _TRANSFER, "behind pauses"),
    (
        "snapshot_waits_for_an_entry",
        editing(DataFiles.write, "self.on_journal_synced(self._synced)", "pass"),
        _TRANSFER,
        "waits for another entry",
    ),
    (
        "stop_waits_for_the_data_file",
        editing(DataFiles._pause, "raise _Abandoned", "pass"),
        "node/test_pace.py::test_a_stop_abandons_an_unfinished_data_file_and_loses_nothing",
        "the stop has waited",
    ),
    (
        "empty_node_is_ready",
        editing(ClusterViews._is_fit, "== UNFILLED_INDEX", "< 0"),
        "node/test_pace.py::test_a_node_without_its_data_is_not_ready_although_its_log_has_caught_up",
        "an empty node is ready",
    ),
    (
        "failing_transfer_counts_as_progress",
        editing(ProgressDeadline.has_run_out, "done > ", "done != "),
        "tools/test_long_work.py::test_a_join_waits_only_while_the_node_gets_further",
        "DID NOT RAISE",
    ),
    (
        "copies_share_an_index",
        editing(SecondaryIndex.copy, "set(keys)", "keys"),
        "state/test_copies.py::test_a_change_of_one_state_reaches_no_record_order_or_index_of_the_other",
        "the copy has changed",
    ),
)

MUTANTS = (
    *(
        Mutant(name, "recovery works with any amount of data", edit, Test(f"tests/{test}"), message)
        for name, edit, test, message in _RECOVERY
    ),
    *(
        Mutant(
            f"follower_ignores_{name}",
            HEARD,
            editing(Follower._is_commit_notice, condition, "True"),
            Test(f"tests/raft/test_commit_notices.py::test_{test}"),
            "an answer is missing",
        )
        for name, condition, test in _NOTICES
    ),
    Mutant(
        "merging_writes_without_pauses",
        "background work is paced",
        editing(BackupDirectory._merge_run, "digests[last], self._pause", "digests[last]"),
        Test("tests/node/test_backup_schedule.py::test_merging_pauses_while_it_reads_writes_and_verifies"),
        "too few pauses",
    ),
    Mutant(
        "more_continuations_in_released_logs",
        "released logs replay to the same digests",
        editing(limits_at, ">= features.MORE_CONTINUATIONS", ">= 0"),
        Test("tests/state/test_continuations.py::test_the_larger_limits_begin_with_version_8"),
        "the limits of another version apply",
    ),
)
