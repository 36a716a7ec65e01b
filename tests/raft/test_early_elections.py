"""An election begins as soon as the leader is known to be gone, and changes nothing else."""

import pytest

from tests.raft.stage import SETTINGS, TICK, Stage, member


def led(names: str) -> tuple[Stage, int]:
    stage = Stage(names)
    stage.elect("a")
    stage.propose("a", b"first")
    return stage, stage["a"].engine.status().term


def kill_leader(stage: Stage) -> None:
    stage.isolate("a")
    for name in stage.names[1:]:
        stage[name].engine.on_peer_disconnected(member("a"))
        stage[name].engine.on_peer_gone(member("a"))


@pytest.mark.parametrize("names", ["abc", "abcde"])
@pytest.mark.parametrize("lagging", ["b", "c"])
def test_a_successor_leads_within_two_heartbeats_and_no_status_lacks_a_quorum(names: str, lagging: str) -> None:
    stage, term = led(names)
    stage.cuts.add(frozenset(("a", lagging)))
    stage.propose("a", b"last")
    kill_leader(stage)
    for _ in range(round(2 * SETTINGS.heartbeat / TICK)):
        stage.time.now += TICK
        for step in (stage.tick, stage.sync, stage.deliver) * 4:
            step()
            assert all(stage[name].engine.status().quorum for name in names[1:])
    assert [stage[name].engine.status().term for name in names[1:] if stage[name].is_leader] == [term + 1]


@pytest.mark.parametrize("delay_s", [0.03, 0.08, 0.16])
def test_distant_voters_do_not_split_the_vote(delay_s: float) -> None:
    stage, term = led("abc")
    kill_leader(stage)
    for _ in range(7):
        stage.time.now += delay_s
        for step in (stage.deliver, stage.tick, stage.sync):
            step()
    assert (stage["b"].is_leader, stage["b"].engine.status().term) == (True, term + 1)


def test_a_lone_survivor_reports_no_quorum_only_after_the_timeout() -> None:
    stage, _ = led("abc")
    stage.isolate("c")
    kill_leader(stage)
    stage.run(SETTINGS.election_timeout_min - 2 * TICK)
    assert (stage["b"].engine.status().quorum, stage["b"].engine.status().caught_up) == (True, True)
    stage.run(4 * TICK)
    assert not stage["b"].engine.status().quorum


def test_links_that_drop_depose_no_leader() -> None:
    stage, term = led("abc")
    for refused, dropped in (("b", "b"), ("c", "c"), ("", "bc"), ("b", "bc")):
        for name in dropped:
            stage.cuts.add(frozenset(("a", name)))
            stage[name].engine.on_peer_disconnected(member("a"))
        for name in refused:
            stage[name].engine.on_peer_gone(member("a"))
        stage.run(0.5)
        stage.heal()
        for name in dropped:
            stage[name].engine.on_peer_connected(member("a"))
        stage.run(0.3)
    assert stage["a"].is_leader
    assert {stage[name].engine.status().term for name in "abc"} == {term}
