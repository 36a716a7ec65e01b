"""A follower that doesn't read for a while costs its leader one copy of the entries, however long that lasts."""

import pytest

from cluster.raft.entries import NO_OP
from cluster.raft.messages import Append, AppendReply
from cluster.raft.wire import HELD_MAX
from tests.raft.stage import START_INDEX, TICK, Stage, member

ENTRIES = [bytes([number]) * 32_000 for number in range(20)]


def entry_bytes(stage: Stage) -> int:
    return sum(len(data) for each in stage.sent(Append, "b") for data, _ in each.entries)


@pytest.mark.parametrize("frames_read", range(6))
def test_a_joining_node_that_stalls_is_sent_the_log_once(frames_read: int) -> None:
    """It stalls at any step of its first conversation, and then works through its backlog."""
    stage = Stage("a", "a")
    stage.run(2.0)
    leader = stage["a"]
    leader.snapshots.take(1)
    stage.propose("a", *ENTRIES)
    joined = stage.join("b")
    leader.engine.change_configuration(leader.engine.configuration.with_learner(member("b")))
    sent_bytes = stalled_ticks = 0
    for _ in range(round(8 / TICK)):
        stage.time.now += TICK
        stage.sync()
        stage.tick()
        if not frames_read and (stalled_ticks := stalled_ticks + 1) < 6 / TICK:
            stage.deliver(keep=lambda packet: packet.to == "b")
            continue
        frames_read -= bool(frames_read and stage.bodies("b"))
        sent_bytes += entry_bytes(stage)
        stage.deliver()
    assert ENTRIES[-1] in joined.machine.payloads
    assert sent_bytes < 2.5 * sum(map(len, ENTRIES))


def test_a_hanging_sync_holds_a_bounded_number_of_acknowledgments_and_the_newest() -> None:
    stage = Stage("a", "abc")
    last = START_INDEX + 2 * HELD_MAX
    for index in range(START_INDEX, last):
        stage.send("b", "a", Append(index, int(index > START_INDEX), 0, ((NO_OP, 1),)), 1)
    stage.sync()
    assert len(stage.sent(AppendReply)) == HELD_MAX
    assert stage.last(AppendReply) == AppendReply(True, last)
