"""Mutants for unanswered commit notices, paced background work, and the room for sign-ins in progress."""

from cluster.node.backup.directory import BackupDirectory
from cluster.raft.follower import Follower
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

MUTANTS = (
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
        editing(BackupDirectory._merge, "digests[last], self._pause", "digests[last]"),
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
