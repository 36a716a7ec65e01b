"""The more complex faults, each by itself: it takes effect, and the machines recover from it."""

import pytest

from cluster.raft.framing import FrameDecoder
from cluster.state.users.commands import AddUser
from tests.simulation import fault_injection
from tests.simulation.clients import Client
from tests.simulation.disk_damage import DiskDamage
from tests.simulation.fault_injection import FaultInjector
from tests.simulation.faults import APART, ARMED, FAULTS, LATER, QUANTITIES, draw, draw_apart, emphasised
from tests.simulation.history import History
from tests.simulation.operators import Operator
from tests.simulation.rebuilding import Rebuilding
from tests.simulation.world import Violation, World

OF_CONNECTIONS = ("cut", "cut_dialled", "cut_in_frame", "slow_peer", "partition", "one_way", "isolate_leader")


def settled_history(nodes: int = 3) -> History:
    history = History(21, nodes=nodes, severity=0.0)
    history.cluster.start()
    history.world.run_until(3.0)
    assert sum(machine.is_leader() for machine in history.cluster.machines) == 1
    return history


def injector_of(history: History) -> FaultInjector:
    """A fault injector whose faults are so rare that only the test causes them."""
    world, cluster = history.world, history.cluster
    operator = Operator(world, history.odds, cluster, history.book)
    disk_damage = DiskDamage(world, cluster, operator, Rebuilding(world, cluster, operator))
    return FaultInjector(world, emphasised(history.odds, dict.fromkeys(FAULTS, 1e-5)), cluster, operator, disk_damage)


def cut_in_frames(history: History) -> None:
    for machine in history.cluster.machines:
        for other in history.cluster.network.peers_of(machine.name):
            history.cluster.network.cut_in_frame(machine.name, other)
    history.world.run_until(history.world.now + 3.0)


def test_a_connection_that_breaks_within_a_frame_is_made_again() -> None:
    history = settled_history()
    cut_in_frames(history)
    assert history.world.counts["cut_in_frame"] >= 2
    assert sum(machine.is_leader() for machine in history.cluster.machines) == 1
    assert history.world.counts["frames refused"] == 0


def test_a_decoder_that_returns_part_of_a_frame_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FrameDecoder, "next_frame", lambda self: bytes(self._buffer) or None)
    with pytest.raises(Violation, match="returned a frame"):
        cut_in_frames(settled_history())


def test_a_node_whose_disk_is_full_stops_and_comes_back_once_there_is_room() -> None:
    history = settled_history()
    world, leader = history.world, max(history.cluster.machines, key=lambda machine: machine.is_leader())
    leader.fill_disk(0)
    leader.crash()  # without requests it would write nothing, and not notice
    leader.start()
    moments_up = 0
    for _ in range(100):
        world.run_until(world.now + 0.1)
        moments_up += leader.up
    assert moments_up < 50, "after each start, it runs only until its first write"
    assert sum(machine.is_leader() for machine in history.cluster.machines) == 1
    leader.free_disk()
    world.run_until(world.now + 10.0)
    assert leader.up


def test_frames_of_a_slow_peer_take_longer() -> None:
    history = settled_history()
    history.cluster.network.slow_s[history.cluster.machines[0].name] = 0.3
    history.world.run_until(history.world.now + 2.0)
    assert history.world.counts["frames slowed"] > 0


def test_faults_that_are_drawn_later_change_no_other_condition_of_a_seed(monkeypatch: pytest.MonkeyPatch) -> None:
    now = draw(World(5).random("odds"))
    for name in LATER:
        monkeypatch.delitem(FAULTS, name)
    monkeypatch.setattr("tests.simulation.faults.LATER", ())
    before = draw(World(5).random("odds"))
    kept = {name: odds for name, odds in now.of.items() if name not in LATER}
    assert (kept, now.nodes, now.think_s) == (before.of, before.nodes, before.think_s)


def test_a_fault_with_its_own_random_stream_changes_no_other(monkeypatch: pytest.MonkeyPatch) -> None:
    worlds = [World(seed) for seed in range(10)]
    drawn = [draw(world.random("odds")) for world in worlds]
    all_of_them = [draw_apart(odds, world.random).of for odds, world in zip(drawn, worlds, strict=True)]
    monkeypatch.setattr("tests.simulation.faults.APART", APART[1:])
    fewer = [draw_apart(odds, world.random).of for odds, world in zip(drawn, worlds, strict=True)]
    assert any(APART[0] in of for of in all_of_them)
    assert [{name: odds for name, odds in of.items() if name != APART[0]} for of in all_of_them] == fewer


def test_a_fault_without_effect_is_not_counted() -> None:
    """Faults have no effect if no machine runs. Faults of connections have none on a single machine."""
    down, alone = settled_history(), settled_history(nodes=1)
    for machine in down.cluster.machines:
        machine.crash()
    for history, faults in ((down, FAULTS.keys() - QUANTITIES), (alone, OF_CONNECTIONS)):
        striking = injector_of(history)
        struck = [fault for fault in FAULTS if fault in faults and fault in striking._actions]
        for fault in struck:
            striking._strike(fault)
        assert [fault for fault in struck if history.world.counts[fault]] == []
        assert len(struck) >= len(OF_CONNECTIONS)


@pytest.mark.parametrize("fault", sorted(ARMED))
def test_a_delayed_fault_is_counted_when_it_takes_effect(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for bound, value in {"ROOM_BYTES_MAX": 0, "WRITES_MAX": 1, "OUTAGE_S": (9.0, 9.0)}.items():
        monkeypatch.setattr(fault_injection, bound, value)
    history = settled_history()
    world, machines = history.world, history.cluster.machines
    injector_of(history)._strike(fault)
    assert world.counts[fault] == 0
    Client("client-0", world, history.odds, machines, history.book).ask(AddUser("anna"), lambda call: None)
    world.run_until(world.now + 4.0)
    assert world.counts[fault] == 1
