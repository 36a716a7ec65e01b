"""Disks that stay slow, under a steady flow of requests."""

from itertools import count

import pytest

from cluster.node.consensus.versions import VersionReporter
from cluster.state.members import locations
from cluster.state.users.commands import AddUser
from tests.simulation import process
from tests.simulation.clients import Client
from tests.simulation.history import History
from tests.simulation.machine import Machine


class Scene:
    def __init__(self, seed: int, nodes: int = 3) -> None:
        history = History(seed, nodes=nodes, severity=0.0)
        self.world, self.cluster, self.numbers = history.world, history.cluster, count()
        self.client = Client("client-0", self.world, history.odds, self.cluster.machines, history.book)
        self.cluster.start()
        self.world.run_until(5.0)

    def leaders(self, seconds: int) -> list[Machine]:
        """Sends two requests a second, and returns who has led, in order."""
        seen = [self.cluster.leader()]
        for _ in range(2 * seconds):
            self.client.ask(AddUser(f"user{next(self.numbers)}"), lambda _: None)
            self.world.run_until(self.world.now + 0.5)
            if (leader := self.cluster.leader()) not in (None, seen[-1]):
                seen.append(leader)
        return seen


@pytest.mark.parametrize(("nodes", "sync_s"), [(3, 0.4), (3, 1.3), (5, 0.7)])
def test_a_slow_leader_hands_over_once(nodes, sync_s):
    scene = Scene(1, nodes)
    scene.cluster.leader().slow_disk_s = sync_s
    assert len(scene.leaders(12)) == 2, "not exactly one handover"
    assert len(scene.leaders(10)) == 1


def test_short_stalls_move_nothing():
    scene = Scene(2)
    leader = scene.cluster.leader()
    for sync_s in (1.0, 0.0) * 3:
        leader.slow_disk_s = sync_s
        assert scene.leaders(3) == [leader]


@pytest.mark.parametrize(("sync_s", "fast"), [(0.4, 0), (0.7, 0), (0.7, 1)])
def test_leadership_stays_unless_a_majority_is_faster(sync_s, fast):
    scene = Scene(3)
    for machine in sorted(scene.cluster.machines, key=Machine.is_leader)[fast:]:
        machine.slow_disk_s = sync_s
    assert len(scene.leaders(40)) == 1


def test_the_preferred_location_takes_leadership_back_only_when_its_disk_has_recovered(monkeypatch):
    monkeypatch.setattr(
        process,
        "VersionReporter",
        lambda key, *more, **named: VersionReporter(key, *more, **named, location=lambda: key),
    )
    scene = Scene(4)
    preferred = scene.cluster.leader()
    monkeypatch.setattr(locations, "preferred_location", lambda _: preferred.member_id)
    preferred.slow_disk_s = 0.35
    assert len(scene.leaders(40)) == 2, "not exactly one handover"
    preferred.slow_disk_s = 0.0
    assert scene.leaders(10)[-1] is preferred
