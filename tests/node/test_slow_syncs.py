"""When slow syncs become the problem `disk_slow`."""

from unittest.mock import Mock

import pytest

from cluster.node.consensus.journal_syncer import JournalSyncer


@pytest.mark.parametrize(
    ("syncs_s", "pause_s", "ever", "at_the_end"),
    [
        ([1.3] * 60, 0, True, True),
        ([0.4, 0.4, 0.01] * 5, 10, True, True),
        ([1.3] * 60 + [0.01] * 3, 0, True, False),
        ([1.3] * 30, 0, False, False),
        ([20.0, 0.01, 0.01, 0.01] * 9, 30, False, False),
        ([0.1] * 999, 1, False, False),
        ([90.0], 0, True, False),
    ],
    ids=["slow", "mostly slow", "recovered", "short", "stalls", "beside a backup", "hanging"],
)
def test_only_syncs_that_stay_slow_are_a_problem(syncs_s, pause_s, ever, at_the_end):
    now, finishers, seen = 0.0, [], []
    syncing = JournalSyncer(
        Mock(), lambda _work, done, _failed: finishers.append(done), Mock(), Mock(), monotonic=lambda: now
    )
    for seconds in syncs_s:
        syncing.begin()
        now += seconds
        seen.append(syncing.problem())
        finishers.pop()(seconds)
        now += pause_s
    assert (any(seen), bool(syncing.problem())) == (ever, at_the_end)
