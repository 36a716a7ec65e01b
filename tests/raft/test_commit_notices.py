"""A follower applies a commit at once, and answers the notice only if the leader may need the answer."""

from cluster.raft.messages import Append, AppendReply
from tests.raft.stage import SETTINGS, START_INDEX, Stage, entries, group

LAST = START_INDEX + 3


def acknowledged() -> Stage:
    """Member a has acknowledged three entries to its leader b, and none is committed."""
    stage = Stage("a", members="abc")
    stage.send("b", "a", Append(START_INDEX, 0, START_INDEX, entries(1, b"x", b"y", b"z"), LAST), 1)
    stage.settle()
    assert stage.sent(AppendReply) == [AppendReply(True, LAST)]
    return stage


def is_answered(stage: Stage, commit_index: int, leader: str = "b", term: int = 1) -> bool:
    stage.network.clear()
    stage.send(leader, "a", Append(LAST, 1, commit_index, (), max(LAST, commit_index)), term)
    stage.settle()
    return bool(stage.sent(AppendReply))


def test_all_members_apply_an_entry_after_six_frames_and_no_timer() -> None:
    stage = Stage("abc")
    stage.elect("a").engine.hand_over(group(b"x"))
    frames = 0
    for _ in range(10):
        stage.sync()
        stage.tick()
        frames += stage.deliver()
    assert [actor.machine.payloads for actor in stage.actors.values()] == [[b"x"]] * 3
    assert frames == 6


def test_a_heartbeat_is_answered_even_if_the_follower_is_behind() -> None:
    stage = acknowledged()
    assert [is_answered(stage, index) for index in (LAST, LAST, LAST + 5)] == [False, True, True], (
        "an answer is missing"
    )


def test_a_new_leader_is_answered() -> None:
    assert is_answered(acknowledged(), LAST, "c", 2), "an answer is missing"


def test_a_series_of_notices_does_not_silence_a_follower() -> None:
    stage, answered = acknowledged(), []
    for index in range(START_INDEX + 1, LAST + 1):
        stage.time.now += 0.6 * SETTINGS.heartbeat
        answered.append(is_answered(stage, index))
    assert answered == [False, True, False], "an answer is missing"
