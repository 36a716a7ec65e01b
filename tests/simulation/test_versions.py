"""A simulated cluster whose machines run programs of two versions."""

from cluster.state.handlers import CURRENT
from tests.simulation.history import History
from tests.simulation.machine import Machine
from tests.support.versions import NEXT


def version_of(machine: Machine) -> int:
    assert machine.process is not None
    return machine.process.state.now.identity.command_version


def test_the_version_rises_once_the_last_machine_is_upgraded_and_an_old_one_leaves_service() -> None:
    history = History(11, nodes=3, severity=0.0)
    world, machines = history.world, history.cluster.machines
    for machine in machines:
        machine.install(CURRENT)
    history.cluster.start()
    world.run_until(3.0)
    for machine in machines:
        assert {version_of(each) for each in machines} == {CURRENT.version}
        machine.crash()
        machine.install(NEXT)
        machine.start()
        world.run_until(world.now + 5.0)
    assert {version_of(each) for each in machines} == {NEXT.version}
    assert world.counts["left service"] == 0
    old = machines[0]
    old.crash()
    old.install(CURRENT)
    old.start()
    world.run_until(world.now + 3.0)
    assert world.counts["left service"] == 1
    old.crash()
    old.install(NEXT)
    old.start()
    world.run_until(world.now + 3.0)
    assert version_of(old) == NEXT.version
