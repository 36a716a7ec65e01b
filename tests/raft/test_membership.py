"""Changes of members (Raft dissertation, section 4.1).

Only one voter changes at a time. A change takes effect when it is in the log, and is undone if it is truncated.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.raft.engine import Configuration
from cluster.raft.entries import configuration_in, pack_configuration, stamp_of, unpack
from cluster.raft.errors import ChangeRefused, FrameRefused, RemovedFromCluster, RolledBack
from cluster.raft.membership import Membership, find_objection
from cluster.raft.messages import CLOCK_WANTED, PreVote, PreVoteRequest, Refused, Vote, VoteRequest
from tests.raft.stage import Stage, group, member

THREE = Configuration(("a", "b", "c"))


def test_a_configuration_travels_in_an_entry() -> None:
    configuration = Configuration(("a", "b"), ("c",))
    data = pack_configuration(5, configuration)
    assert unpack(data).configuration == configuration
    assert configuration_in(data) == configuration
    assert stamp_of(data) == 5


@pytest.mark.parametrize(
    "configuration",
    [((), ("a",)), (("b", "a"), ()), (("a",), ("a",)), (("a", "a"), ())],
    ids=["no voter", "unsorted", "both", "twice"],
)
def test_a_malformed_configuration_is_refused(configuration: tuple[tuple[str, ...], tuple[str, ...]]) -> None:
    good = pack_configuration(5, Configuration(("a", "b")))
    whole = object.__new__(Configuration)
    object.__setattr__(whole, "voters", configuration[0])
    object.__setattr__(whole, "learners", configuration[1])
    assert unpack(good).configuration is not None
    with pytest.raises(FrameRefused):
        unpack(pack_configuration(5, whole))


def test_one_member_at_a_time() -> None:
    assert find_objection(THREE, THREE) == "nothing changes"
    assert find_objection(THREE, THREE.with_learner("d")) is None
    assert find_objection(THREE, THREE.without_member("c")) is None
    assert find_objection(THREE, THREE.with_voter("d")) == "a member votes only after it has caught up as a learner"
    assert find_objection(THREE.with_learner("d"), THREE.with_voter("d")) is None
    assert find_objection(THREE, THREE.without_member("c").without_member("b")) == "more than one voter at a time"
    assert find_objection(THREE, THREE.with_learner("d").with_learner("e")) == "more than one member at a time"
    assert find_objection(THREE, THREE.without_member("c").with_learner("d")) == "more than one member at a time"
    assert find_objection(Configuration(("a",)), Configuration((), ("a",))) == "no voter would be left"


@given(st.lists(st.sampled_from("abcdefg"), min_size=1, unique=True), st.data())
def test_majorities_before_and_after_a_permitted_change_share_a_member(voters: list[str], data: st.DataObject) -> None:
    before = Configuration(tuple(sorted(voters)))
    if data.draw(st.booleans()) and len(voters) > 1:
        after = before.without_member(data.draw(st.sampled_from(voters)))
    else:
        added = data.draw(st.sampled_from([m for m in "abcdefgh" if m not in voters]))
        assert find_objection(before.with_learner(added), before.with_voter(added)) is None
        after = before.with_voter(added)
    assert len(before.voters) // 2 + 1 + len(after.voters) // 2 + 1 > len({*before.voters, *after.voters})


def test_a_truncated_change_goes_out_of_effect() -> None:
    changes: list[int] = []
    membership = Membership("a", 1, THREE)
    membership.changed = lambda: changes.append(membership.index)
    membership.on_appended(5, THREE.with_learner("d"))
    membership.on_appended(9, THREE.with_voter("d"))
    membership.on_truncated(10)
    assert membership.index == 9
    membership.on_truncated(7)
    assert membership.configuration == THREE.with_learner("d")
    membership.on_applied(5)
    membership.on_truncated(6)
    assert membership.configuration == THREE.with_learner("d")
    assert changes == [5, 9, 5]


def _led(names: str) -> tuple[Stage, str]:
    stage = Stage(names)
    stage.elect("a")
    return stage, "a"


def test_a_removed_member_gets_nothing_more_and_the_rest_go_on() -> None:
    stage, leader = _led("abc")
    removed = next(name for name in "abc" if name != leader)
    engine = stage[leader].engine
    engine.change_configuration(engine.configuration.without_member(member(removed)))
    with pytest.raises(ChangeRefused, match="another change"):
        engine.change_configuration(engine.configuration)
    stage.isolate(removed)  # the node closes its connections to removed members
    stage.run(2.0)
    others = [name for name in "abc" if name != removed]
    assert all(len(stage[name].engine.configuration.voters) == 2 for name in others)
    assert stage[leader].engine.status().role == "leader"


def test_a_leader_does_not_remove_itself_nor_the_quorum() -> None:
    stage, leader = _led("abc")
    engine = stage[leader].engine
    with pytest.raises(ChangeRefused, match="transfer leadership first"):
        engine.change_configuration(engine.configuration.without_member(member(leader)))
    first, second = (name for name in "abc" if name != leader)
    stage.isolate(first)
    stage.run(1.0)
    with pytest.raises(ChangeRefused, match="lose the quorum"):
        engine.change_configuration(engine.configuration.without_member(member(second)))
    engine.change_configuration(engine.configuration.without_member(member(first)))
    stage.run(1.0)
    assert engine.configuration_index <= engine.status().applied_index


def test_a_voter_that_just_died_does_not_count_for_the_quorum() -> None:
    """The dead voter answered a moment ago. Without the other one, the cluster would lose its majority for good."""
    stage, leader = _led("abc")
    engine = stage[leader].engine
    first, second = (name for name in "abc" if name != leader)
    stage.isolate(first)
    stage.propose(leader, b"remove the other")
    stage.run(0.05)
    assert member(first) in engine._replication.list_responding_followers()
    with pytest.raises(ChangeRefused, match="lose the quorum"):
        engine.change_configuration(engine.configuration.without_member(member(second)))


def test_a_follower_may_not_change_members() -> None:
    stage, leader = _led("abc")
    follower = next(name for name in "abc" if name != leader)
    engine = stage[follower].engine
    with pytest.raises(ChangeRefused, match="is not the leader"):
        engine.change_configuration(engine.configuration.without_member(member(leader)))


def test_a_machine_with_nothing_is_filled_and_then_votes() -> None:
    stage, leader = _led("abc")
    engine = stage[leader].engine
    stage[leader].snapshots.take(1)
    stage.propose(leader, *(b"%d" % number for number in range(20)))
    joined = stage.join("d")
    stage.run(1.0)
    assert joined.engine.status().role == "non-voter"
    assert joined.engine.status().term == 0, "no member sends it frames before it is in the configuration"
    engine.change_configuration(engine.configuration.with_learner(member("d")))
    stage.run(1.0)
    assert joined.machine.payloads[-1] == stage[leader].machine.payloads[-1]
    assert ("snapshot_installed", {"index": 2, "term": 1}) in joined.events
    engine.change_configuration(engine.configuration.with_voter(member("d")))
    stage.run(1.0)
    assert joined.engine.status().role == "follower"
    assert joined.engine.configuration == Configuration(tuple(member(name) for name in "abcd"))


def test_a_machine_that_joins_is_not_removed_by_changes_from_before_its_time() -> None:
    stage, leader = _led("abc")
    engine = stage[leader].engine
    stage[leader].snapshots.take(1)
    removed = next(name for name in "abc" if name != leader)
    engine.change_configuration(engine.configuration.without_member(member(removed)))
    stage.isolate(removed)
    stage.run(1.0)
    joined = stage.join("d")
    engine.change_configuration(engine.configuration.with_learner(member("d")))
    stage.run(1.0)
    assert joined.engine.configuration == engine.configuration
    assert joined.machine.applied.index == stage[leader].machine.applied.index


def test_a_member_that_applies_its_own_removal_stops_by_name() -> None:
    stage, leader = _led("abc")
    stage[leader].snapshots.take(1)
    joined = stage.join("d")
    engine = stage[leader].engine
    engine.change_configuration(engine.configuration.with_learner(member("d")))
    stage.run(1.0)
    stage.isolate("d")
    engine.change_configuration(engine.configuration.without_member(member("d")))
    stage.run(1.0)
    lines = stage[leader].journal.entries(joined.journal.last_index + 1, 1 << 20)
    for line in lines:
        joined.journal.append(line)
    joined.core._SyncObj__raftCommitIndex = lines[-1].index
    joined.sync()
    with pytest.raises(RemovedFromCluster):
        joined.engine.tick()


def test_a_lone_leader_takes_in_a_second_and_a_third() -> None:
    stage = Stage("a", "a")
    stage.run(2.0)
    stage["a"].snapshots.take(1)
    engine = stage["a"].engine
    for name in "bc":
        stage.join(name)
        engine.change_configuration(engine.configuration.with_learner(member(name)))
        stage.run(1.0)
        engine.change_configuration(engine.configuration.with_voter(member(name)))
        stage.run(1.0)
    assert stage["b"].engine.configuration == Configuration(tuple(member(name) for name in "abc"))
    stage.propose("a", b"together")
    stage.run(0.5)
    assert all(stage[name].machine.payloads[-1] == b"together" for name in "abc")


def test_a_learner_catches_up_although_there_is_always_work() -> None:
    """A single voter commits at once, so under load its learner never has all committed entries."""
    stage = Stage("a", "a")
    stage.run(2.0)
    stage["a"].snapshots.take(1)
    engine = stage["a"].engine
    stage.join("b")
    engine.change_configuration(engine.configuration.with_learner(member("b")))
    filled = []
    for number in range(100):
        stage.run(0.02)
        engine.hand_over(group(b"%d" % number))
        stage.tick("a")
        stage["a"].sync()
        stage.tick("a")
        assert engine.status().commit_index > stage["b"].journal.last_index, "the learner lacks an entry"
        filled.append(engine.has_caught_up(member("b")))
    assert not filled[0]
    assert all(filled[50:])


def test_a_member_that_was_away_follows_a_leader_that_joined_meanwhile() -> None:
    stage, leader = _led("abc")
    stage[leader].snapshots.take(1)
    engine = stage[leader].engine
    away = next(name for name in "abc" if name != leader)
    stage.isolate(away)
    stage.cuts.add(frozenset((away, "d")))
    stage.join("d")
    engine.change_configuration(engine.configuration.with_learner(member("d")))
    stage.run(1.0)
    engine.change_configuration(engine.configuration.with_voter(member("d")))
    stage.run(1.0)
    engine.transfer_leadership(member("d"))
    stage.run(1.0)
    assert stage["d"].is_leader
    with pytest.raises(FrameRefused, match="not a member"):
        stage.send("d", away, Vote(), 5)
    stage.cuts.remove(frozenset((away, "d")))
    stage.run(2.0)
    assert stage[away].engine.status().leader == member("d")
    assert stage[away].machine.applied == stage["d"].machine.applied
    assert stage[away].engine.configuration == stage["d"].engine.configuration


def test_a_member_gives_its_clock_and_its_vote_to_one_that_joined_meanwhile() -> None:
    stage = Stage("a", "abc")
    stage.run(1.0)
    stage.send("d", "a", CLOCK_WANTED, 1)
    stage.send("d", "a", PreVoteRequest(2, 9, 1), 1)
    stage.send("d", "a", VoteRequest(9, 1, transfer=False), 2)
    stage.sync()
    assert stage.bodies("d") == [PreVote(0, False), PreVote(2, True), Vote()]


def test_a_removed_member_that_campaigns_changes_no_term() -> None:
    stage, leader = _led("abc")
    engine, removed = stage[leader].engine, stage["c"].journal
    stage.isolate("c")
    engine.change_configuration(engine.configuration.without_member(member("c")))
    stage.run(0.5)
    term, log = engine.status().term, (removed.last_index, removed.last_term)
    for name in "ab":
        for request in (PreVoteRequest(99, *log), VoteRequest(*log, transfer=False), VoteRequest(*log, transfer=True)):
            with pytest.raises(FrameRefused, match="not a member"):
                stage.send("c", name, request, 99)
        assert stage[name].engine.status().term == term
    assert engine.leads


def test_an_older_copy_is_told_so_by_a_member_that_joined_after_it_was_made() -> None:
    stage = Stage("a", "abc")
    refused = Refused(stage["a"].engine._dispatcher.sender.session)
    stage.send("d", "a", Refused(b"another!"), 1)
    with pytest.raises(RolledBack, match="older copy"):
        stage.send("d", "a", refused, 1)


def test_a_learner_of_a_lone_voter_hears_only_of_what_is_on_its_disk() -> None:
    """A single voter commits at once. A learner may still apply only what survives a power cut of that voter."""
    stage = Stage("a", "a")
    stage.run(2.0)
    stage["a"].snapshots.take(1)
    joined = stage.join("b")
    engine = stage["a"].engine
    engine.change_configuration(engine.configuration.with_learner(member("b")))
    stage.run(1.0)
    stage["a"].disk_hangs = True
    stage.propose("a", b"not on the disk")
    for _ in range(20):
        stage.time.now += 0.01
        stage.tick()
        stage.sync()
        stage.deliver()
    assert stage["a"].log[-1].index in {entry.index for entry in joined.log}, "the learner has the entry"
    assert b"not on the disk" not in joined.machine.payloads
    stage["a"].disk_hangs = False
    stage.run(0.5)
    assert joined.machine.payloads[-1] == b"not on the disk"
