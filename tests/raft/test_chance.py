"""A cluster under random network faults and power cuts: all members must apply the same entries."""

import random

import pytest

from cluster.raft.engine import RaftSettings
from tests.raft.actor import AppliedEntry
from tests.raft.stage import Stage, group, member
from tests.support.long import long_except


@pytest.mark.parametrize("seed", long_except(range(5), 0))
def test_whatever_the_network_and_the_power_do_the_logs_agree(seed: int) -> None:
    """Loss, duplication, reordering, power cuts, snapshots and transfers. Without faults, all members must agree."""
    stage = Stage("abcde" if seed % 5 == 4 else "abc", seed=seed, settings=RaftSettings(snapshot_chunk_bytes=150))
    chance = random.Random(seed)
    history: dict[int, tuple[bytes, ...]] = {}
    leaders: dict[int, str] = {}
    for step in range(2500):
        stage.time.now += 0.005
        _disturb(stage, chance, step)
        for name, actor in stage.actors.items():
            actor.engine.tick()
            if chance.random() < 0.7:
                actor.sync()
            _check(name, actor.machine.log, history)
            if actor.is_leader:
                assert leaders.setdefault(actor.engine.status().term, name) == name, "each term has one leader"
    stage.heal()
    for actor in stage.actors.values():
        actor.snapshots.deferred = False
        actor.snapshots.answer()
    stage.run(6.0)
    assert any(actor.is_leader for actor in stage.actors.values()), "there is a leader without faults"
    last = {actor.machine.applied for actor in stage.actors.values()}
    assert len(last) == 1, "all members have the same index and digest"
    assert len(history) > 50


def _disturb(stage: Stage, chance: random.Random, step: int) -> None:
    packets, stage.network = stage.network, []
    chance.shuffle(packets)
    for packet in packets:
        fate = chance.random()
        if fate < 0.25 and len(packets) < 400:
            stage.network.append(packet)  # it is delayed
        arrives = fate >= 0.25 or 0.05 < fate < 0.1  # between 0.05 and 0.1 it arrives now, and again later
        if arrives and frozenset((packet.sender, packet.to)) not in stage.cuts:
            stage[packet.to].engine.receive(member(packet.sender), packet.data)
    name = chance.choice(stage.names)
    actor = stage[name]
    if step % 3 == 0:
        actor.engine.hand_over(group(b"%d" % step))
    fate = chance.random()
    if fate < 0.002:
        actor.crash()
    elif fate < 0.006:
        stage.isolate(name)
    elif fate < 0.02:
        stage.heal()
    elif fate < 0.023:
        actor.engine.transfer_leadership()
    elif fate < 0.028 and actor.machine.applied.index > actor.journal.base_index:
        term = actor.journal.term_at(actor.machine.applied.index)
        assert term is not None
        actor.snapshots.take(term)
        actor.journal.compact(actor.machine.applied.index - chance.randrange(2))
    elif fate < 0.04:
        actor.snapshots.deferred = not actor.snapshots.deferred
    elif fate < 0.2:
        actor.snapshots.answer()


def _check(name: str, log: list[AppliedEntry], history: dict[int, tuple[bytes, ...]]) -> None:
    for index, term, _, payloads in log[-12:]:
        applied = (b"%d" % term, *payloads)
        assert history.setdefault(index, applied) == applied, f"{name} applied another entry at index {index}"
