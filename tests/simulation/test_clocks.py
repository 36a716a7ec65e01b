"""Wrong clocks in a cluster of five: the leader's clock and one wrong clock are no majority there."""

from collections.abc import Sequence

import pytest

from cluster.raft.timestamps import LEAD_MS_MAX
from cluster.state.users.commands import AddUser
from tests.simulation.clients import Call, Client
from tests.simulation.clocks import true_ms
from tests.simulation.history import History
from tests.simulation.machine import Machine

HOUR_MS = 3_600_000


def five_nodes() -> tuple[History, list[Machine]]:
    """A cluster without faults. The first machine is the leader."""
    history = History(7, nodes=5, severity=0.0)
    history.cluster.start()
    history.world.run_until(3.0)
    machines = sorted(history.cluster.machines, key=lambda machine: not machine.is_leader())
    assert [machine.is_leader() for machine in machines] == [True, False, False, False, False]
    return history, machines


def after(history: History, machines: Sequence[Machine], seconds: float) -> list[bool]:
    """Runs for some seconds, then returns for each machine whether it trusts its own clock."""
    history.world.run_until(history.world.now + seconds)
    return [machine.process is not None and machine.process.node_clock.is_trusted() for machine in machines]


def test_a_follower_believes_its_clock_again_once_it_is_set_right() -> None:
    history, machines = five_nodes()
    machines[4].clock.set_off(HOUR_MS)
    assert after(history, machines, 5.0) == [True, True, True, True, False]
    machines[4].clock.set_off(0)
    assert after(history, machines, 3.0) == [True] * 5, "a clock that is right again is not trusted"


def test_a_minority_of_wrong_clocks_convinces_nobody() -> None:
    """Two machines with the same wrong time convince neither each other nor the machines with right clocks."""
    history, machines = five_nodes()
    for machine in machines[3:]:
        machine.clock.set_off(-HOUR_MS)
    assert after(history, machines, 5.0) == [True, True, True, False, False]
    for machine in machines[:3]:
        assert machine.process is not None
        assert abs(machine.process.engine.status().clock_offset_ms or 0) < 1_000
    assert [machine.is_leader() for machine in machines] == [True, False, False, False, False]


@pytest.mark.long
def test_clocks_of_a_minority_that_drift_by_percents_hold_nobody_up() -> None:
    """In a minute the leader's clock gains more than its time stamps may be ahead of a majority. Then another leads."""
    history, machines = five_nodes()
    world, answered = history.world, list[Call]()
    machines[0].clock.drift(0.05)
    machines[4].clock.drift(-0.05)
    assert after(history, machines, 60.0) == [True] * 5
    assert machines[0].clock.wall_ms() - true_ms(world) > LEAD_MS_MAX
    assert machines[4].clock.wall_ms() - true_ms(world) < -LEAD_MS_MAX
    Client("client-0", world, history.odds, machines, history.book).ask(AddUser("anna"), answered.append)
    world.run_until(world.now + 5.0)
    assert [call.answer is not None for call in answered] == [True]
    assert not machines[0].is_leader()
    log = history.cluster.checks.log
    assert log[max(log)].stamp_ms < true_ms(world) + 1_000
