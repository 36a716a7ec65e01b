"""The status that a member reports of itself and its peers."""

import pytest

from cluster.raft.follower import STALLED_S
from cluster.raft.messages import CLOCK_WANTED, Append, Heartbeat, PreVote, SnapshotChunk
from cluster.raft.status import LAG_ENTRIES_MAX
from tests.raft.stage import EPOCH_MS, START_INDEX, Stage, entries, member


def test_a_silent_peer_does_not_count_as_connected() -> None:
    """A hanging process keeps its connections. The leader notices the missing answers; a follower doesn't know."""
    stage = Stage("abc")
    stage.elect("a")
    stage.run(0.5)

    def seen(by: str) -> dict[str, bool | None]:
        return {peer.member_id: peer.connected for peer in stage[by].engine.status().peers}

    assert seen("a") == {member("b"): True, member("c"): True}
    assert seen("b") == {member("a"): True, member("c"): None}
    stage.isolate("c")
    stage.run(2.0, "ab")
    assert seen("a") == {member("b"): True, member("c"): False}
    assert seen("b") == {member("a"): True, member("c"): None}
    stage.heal()
    stage.run(0.5)
    assert seen("a") == {member("b"): True, member("c"): True}


def test_a_follower_counts_its_lag_from_what_its_leader_has_committed() -> None:
    stage = Stage("b", members="abc")
    stage.send("a", "b", Append(START_INDEX + 5_000, 1, START_INDEX + 5_000, ()), 1)
    status = stage["b"].engine.status()
    assert (status.commit_index, status.leader_commit_index) == (START_INDEX, START_INDEX + 5_000)
    assert status.lag == 5_000
    assert stage["b"].engine.is_behind()
    assert not status.caught_up


def test_a_member_that_lacks_few_entries_is_not_behind() -> None:
    """That holds without a leader, too: requests then wait for the election."""
    stage = Stage("b", members="abc")
    assert not stage["b"].engine.is_behind()
    stage.send("a", "b", Append(START_INDEX + LAG_ENTRIES_MAX, 1, START_INDEX + LAG_ENTRIES_MAX, ()), 1)
    assert not stage["b"].engine.is_behind()


def test_a_follower_has_caught_up_only_with_an_entry_of_the_current_term() -> None:
    """After all members have restarted, the new leader's first commit index is that of its data file."""
    stage = Stage("b", members="abc")
    log = (*entries(1, b"committed before the restart"), *entries(2, b"the new leader's"))
    stage.send("a", "b", Append(START_INDEX, 0, START_INDEX, log), 2)
    stage.settle()
    assert not stage["b"].engine.status().caught_up, "it is ready with an old state"
    stage.send("a", "b", Append(START_INDEX + 2, 2, START_INDEX + 2, ()), 2)
    stage.settle()
    assert stage["b"].engine.status().caught_up


def test_a_follower_has_caught_up_only_with_what_was_committed_at_its_start() -> None:
    stage = Stage("b", members="abc")
    stage.send("a", "b", Append(START_INDEX, 0, START_INDEX + 2, entries(1, b"first")), 1)
    stage.settle()
    assert not stage["b"].engine.status().caught_up, "it is ready with an old state"
    stage.send("a", "b", Append(START_INDEX + 1, 1, START_INDEX + 3, entries(1, b"second")), 1)
    stage.settle()
    assert stage["b"].engine.status().caught_up, "it may lack a few of the later entries"


def test_a_follower_that_lacks_one_entry_for_long_is_behind() -> None:
    """A leader that doesn't hear it goes on sending heartbeats, but no entries."""
    stage = Stage("b", members="abc")
    seen = []
    for _ in range(round(2 * STALLED_S) + 2):
        stage.send("a", "b", Append(START_INDEX, 0, START_INDEX + 1, ()), 1)
        stage.run(0.5)
        seen.append(stage["b"].engine.is_behind())
    assert not any(seen[:-3])
    assert seen[-1], "it waits for the entry without a limit"
    stage.send("a", "b", Append(START_INDEX, 0, START_INDEX + 1, entries(1, b"at last")), 1)
    stage.settle()
    assert not stage["b"].engine.is_behind()


def test_a_member_that_receives_a_snapshot_is_behind() -> None:
    """Until it has the whole snapshot, it neither learns of commits nor applies entries."""
    stage = Stage("b", members="abc")
    ahead = START_INDEX + 1
    stage.send("a", "b", SnapshotChunk("s", ahead, 1, EPOCH_MS, bytes(32), 1_000, 0, b"part"), 1)
    assert stage["b"].engine.is_behind()
    stage.send("a", "b", Append(START_INDEX, 0, ahead, entries(1, b"after all")), 1)
    stage.settle()
    assert not stage["b"].engine.is_behind(), "the leader sent entries instead of the snapshot"


def test_a_member_whose_disk_hangs_is_behind() -> None:
    """It can't apply unsynced entries. Without much traffic it lacks only one entry, but is behind all the same."""
    stage = Stage("b", members="abc")
    b = stage["b"]
    b.disk_hangs = True
    stage.send("a", "b", Append(START_INDEX, 0, START_INDEX, entries(1, b"one")), 1)
    stage.settle()
    assert not b.engine.is_behind()
    stage.run(2 * stage.settings.election_timeout_max)
    assert b.engine.is_behind()
    b.disk_hangs = False
    stage.settle()
    assert not b.engine.is_behind()


def test_a_leader_is_never_behind() -> None:
    stage = Stage("b", members="b")
    stage.elect("b")
    stage["b"].engine._follower.record_leader_commit(START_INDEX + 5_000)
    assert not stage["b"].engine.is_behind()


def test_a_request_for_the_clock_is_answered_and_changes_nothing() -> None:
    stage = Stage("a", "abcde")
    a = stage["a"]
    stage.send("b", "a", Heartbeat(), 1)
    stage.settle()
    before = a.engine.status()
    stage.send("c", "a", CLOCK_WANTED, 1, wall_ms=a.clock.wall_ms() + 3_600_000)
    stage.settle()
    assert stage.bodies("c") == [PreVote(0, False)]
    assert a.engine.status() == before


@pytest.mark.parametrize("isolated", ["a", "b"], ids=["the leader", "a follower"])
def test_only_an_isolated_member_counts_as_cut_off_and_within_three_seconds(isolated: str) -> None:
    stage = Stage("abc")
    stage.elect("a")
    stage.run(5.0)
    stage.isolate(isolated)
    seen = set()
    for _ in range(28):
        stage.run(0.1)
        seen |= {name for name in "abc" if stage[name].engine.is_cut_off()}
    assert seen == {isolated}
    stage.heal()
    stage.run(0.5)
    assert not stage[isolated].engine.is_cut_off()
