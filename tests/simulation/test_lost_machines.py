"""One machine of three comes back with damaged files, or with an older copy of them: it is refused and replaced."""

from collections.abc import Callable

import pytest

from cluster.node.directory import DATA_FILE, journal_directory
from cluster.raft.rollback_detection import PeerHistory
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import RemoveMember
from cluster.state.users.commands import AddUser
from datastore.generations import Generations
from tests.simulation import disk_damage
from tests.simulation.clients import Call, Client
from tests.simulation.history import History, run_seed
from tests.simulation.machine import Machine
from tests.simulation.operators import Operator
from tests.simulation.run import report
from tests.simulation.storage import DIRECTORY
from tests.simulation.world import Violation
from tests.support.long import long_except

WAIT_S = 8.0


class Scene:
    """A cluster of three without other faults. `machine`: the follower that gets damaged."""

    def __init__(self) -> None:
        self.history = History(22, nodes=3, severity=0.0)
        self.world, self.cluster = self.history.world, self.history.cluster
        self.cluster.start()
        self.world.run_until(3.0)
        self.machine = next(machine for machine in self.cluster.machines if not machine.is_leader())
        self.added = 0
        others = [machine for machine in self.cluster.machines if machine is not self.machine]
        self.client = Client("client-0", self.world, self.history.odds, others, self.history.book)
        self.operator = Operator(self.world, self.history.odds, self.cluster, self.history.book)

    def add_users(self) -> None:
        """Adds three users. The follower acknowledges them as well."""
        answered: list[Call] = []
        for _ in range(3):
            self.added += 1
            self.client.ask(AddUser(f"user-{self.added}"), answered.append)
        self.world.run_until(self.world.now + 2.0)
        assert [call.answer is not None for call in answered] == [True] * 3

    def start_again(self, change: Callable[[Machine], None]) -> None:
        self.machine.crash()
        change(self.machine)
        self.machine.start()
        self.world.run_until(self.world.now + WAIT_S)

    def replace(self) -> None:
        """Stops and removes the machine as an operator does, and lets a new one join, which gets the same state."""
        machine, done = self.machine, list[Call]()
        machine.retired = True
        if machine.up:
            machine._end(power_cut=False)
        self.client.ask(RemoveMember(machine.member_id), done.append)
        self.world.run_until(self.world.now + 2.0)
        assert [call.answer is not None for call in done] == [True]
        self.operator.invite()
        self.world.run_until(self.world.now + WAIT_S)
        states = [each.process.state.now for each in self.cluster.active if each.process]
        assert len(states) == 3
        assert len({state.position for state in states}) == 1
        members = member_reads.members(states[0])
        assert machine.member_id not in members
        assert len(members) == 3
        assert all(member.settled for member in members.values())


def flip_a_bit(path: str) -> Callable[[Machine], None]:
    def flip(machine: Machine) -> None:
        data = bytearray(machine.files.contents(path))
        data[len(data) // 2] ^= 1
        machine.files.overwrite(path, bytes(data))

    return flip


def newest_segment(machine: Machine) -> str:
    directory = journal_directory(DIRECTORY)
    return f"{directory}/{[name for name in machine.files.list(directory) if name.endswith('.journal')][-1]}"


@pytest.mark.parametrize("place", ["data file", "journal"])
def test_a_bit_that_rots_is_found_at_the_next_start_and_the_machine_is_replaced(place: str) -> None:
    scene = Scene()
    scene.add_users()
    path = str(DIRECTORY / DATA_FILE) if place == "data file" else newest_segment(scene.machine)
    if place == "data file":  # with a good copy, the node would repair itself
        for copy in Generations(scene.machine.files, str(DIRECTORY)).list_older():
            flip_a_bit(copy.path)(scene.machine)
    with pytest.raises(Violation, match="could not start: Damaged"):
        scene.start_again(flip_a_bit(path))
    scene.add_users()
    scene.replace()


def go_back(scene: Scene) -> None:
    copy = scene.machine.files.snapshot()
    scene.add_users()
    scene.machine.damage = "older_copy"  # the peers, not the simulation's checks, must detect the loss
    scene.start_again(lambda machine: machine.files.restore(copy))


def test_a_machine_with_an_older_copy_is_refused_by_name_and_replaced() -> None:
    scene = Scene()
    scene.add_users()
    with pytest.raises(Violation, match="RolledBack"):
        go_back(scene)
    scene.replace()


@pytest.mark.parametrize("fault", long_except(["bit_rot", "misdirected_write", "older_copy"], "bit_rot"))
def test_drawn_damage_is_refused_by_name_and_the_cluster_has_its_members_again(fault: str) -> None:
    outcome = run_seed(2, nodes=3, severity=0.0, emphasis={fault: 0.7})
    assert outcome.failure is None, report(outcome)
    assert outcome.counts[fault] > 0
    assert outcome.counts.get("replaced", 0) + outcome.counts.get("last known good put back", 0) > 0


@pytest.mark.parametrize("seed", long_except([1, 2, 3], 2))
def test_machines_repair_their_data_files_and_no_code_works_twice_after_a_restore(monkeypatch, seed: int) -> None:
    def end_of_the_data_file(_self: object, machine: Machine, _size: int) -> tuple[str, int]:
        return str(DIRECTORY / DATA_FILE), machine.files.synced_sizes()[str(DIRECTORY / DATA_FILE)] - 1

    def once_there_are_copies(self: disk_damage.DiskDamage, rot=disk_damage.DiskDamage.rot) -> bool:
        disks = [each.files for each in self._cluster.active if each.holds_something]
        return all(Generations(each, str(DIRECTORY)).list_older() for each in disks) and rot(self)

    monkeypatch.setattr(disk_damage.DiskDamage, "rot", once_there_are_copies)
    monkeypatch.setattr(disk_damage.DiskDamage, "_somewhere", end_of_the_data_file)
    monkeypatch.setattr(disk_damage, "UNNOTICED_S", (0.0, 0.0))  # before the next data file replaces it
    outcome = run_seed(seed, nodes=3, severity=0.0, emphasis={"bit_rot": 3.0}, source="copy")
    assert outcome.failure is None, report(outcome)
    assert min(outcome.counts.get(each, 0) for each in ("last known good put back", "codes replayed")) > 0, (
        outcome.counts
    )


def test_an_older_copy_is_a_failure_if_peers_do_not_remember_what_it_had(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PeerHistory, "_is_behind", lambda self, start_term, start_index: False)
    monkeypatch.setattr(disk_damage, "BACK_S", 2.0)
    outcome = run_seed(1, nodes=3, severity=0.0, emphasis={"older_copy": 0.7})
    assert "came back with less" in str(outcome.failure)
