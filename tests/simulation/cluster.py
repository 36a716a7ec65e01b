"""The simulated cluster: its machines, their network, and the checks that compare machines."""

from copy import copy

from cluster.state.apply import State
from cluster.state.handlers import CURRENT
from cluster.state.members import reads as member_reads
from cluster.state.members.records import Member
from cluster.state.settings.records import Settings
from tests.simulation.checks import Applied, Checks
from tests.simulation.faults import Odds
from tests.simulation.machine import Machine
from tests.simulation.network import Network
from tests.simulation.storage import Founding
from tests.simulation.world import World
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.versions import NEXT

MATCH_S = 0.5  # between two comparisons of all logs


class Cluster:
    """A cluster whose machines have their first files. `start` starts them."""

    def __init__(self, world: World, odds: Odds, settings: Settings, *, strict: bool = False) -> None:
        self._world, self._odds = world, odds
        self.network = Network(world, odds)
        self.founding = founding = Founding(world.random("founding"), odds, settings, strict=strict)
        self.machines: list[Machine] = []
        self.program = CURRENT  # the program of machines that join
        self.former: list[Machine] = []  # machines of earlier incarnations
        self.lost_disks: dict[str, MemoryFiles] = {}  # disks that were lost for good, by their machine's name
        self.checks = self._new_checks(list(founding.names))
        for name in founding.member_ids:
            self._add(name, None)
        self._let_clocks_drift()

    def _let_clocks_drift(self) -> None:
        """Lets the clocks of a minority drift. It includes the machine whose clock jumps (`clock_jump`)."""
        drift, random = self._odds.of.get("clock_drift"), self._world.random("drift")
        for machine in self.machines[: (len(self.machines) - 1) // 2] if drift else ():
            self._world.counts["clock_drift"] += 1
            machine.clock.drift(random.choice((-1, 1)) * drift)

    def _new_checks(self, voters: list[str]) -> Checks:
        at = self.founding.state.position
        checks = Checks(self._world, self.machines, voters)
        checks.log[0] = Applied(0, 0, (), bytes(32))  # the empty state of machines that join
        checks.log[at.index] = Applied(at.term, at.stamp_ms, (), at.running_digest)
        return checks

    def _add(self, name: str, state: State | None) -> Machine:
        machine = Machine(name, self._world, self._odds, self.network, self.checks, self.founding, state)
        self.machines.append(machine)
        self.network.add(machine)
        return machine

    def look_at_programs(self) -> None:
        """Lets new machines join with the next program once all remaining members run it.

        From then on the command version may rise, and a machine with the present program could not join. Lost, leaving
        and removed members don't count.
        """
        state = self.latest()
        members = {} if state is None else member_reads.members(state)
        gone = {member_id for member_id, member in members.items() if member.leaving}
        gone |= self.founding.names.keys() - members.keys() if members else set()
        if all(machine.vocabulary is NEXT for machine in self.active if machine.member_id not in gone):
            self.program = NEXT

    def latest(self) -> State | None:
        """The state of the running machine that has applied the most entries."""
        states = [machine.process.current_state for machine in self.active if machine.process]
        return max(states, key=lambda state: state.position.index, default=None)

    def join(self, name: str, members: dict[str, Member]) -> None:
        """Starts an empty machine that the cluster has already accepted as a member."""
        self.look_at_programs()
        machine = self._add(name, self.founding.unfilled(members))
        machine.faults_ended = self.network.faults_ended
        machine.vocabulary = self.program
        machine.start()

    def begin_again(self, founding: Founding, name: str) -> Machine:
        """Begins the restored cluster with one new machine. The old machines keep their place in the network."""
        self.former += self.machines
        self.checks.part(self.machines)
        self.machines.clear()
        self.founding, self.program = founding, CURRENT
        self.checks = self._new_checks([founding.member_ids[name]])
        machine = self._add(name, None)
        machine.faults_ended = self.network.faults_ended
        return machine

    def beside(self, founding: Founding, name: str) -> Cluster:
        """A restored cluster with one new machine, in the same network, while this one goes on."""
        other = copy(self)
        other.machines, other.former, other.founding = [], [], founding
        other.checks = other._new_checks([founding.member_ids[name]])
        other._add(name, None)
        return other

    @property
    def active(self) -> list[Machine]:
        return [machine for machine in self.machines if not machine.retired]

    def leader(self) -> Machine | None:
        """The leader; if several machines believe that they lead, the one with the highest term."""
        leaders = [machine for machine in self.machines if machine.is_leader()]
        return max(leaders, key=lambda machine: machine.leading_term() or 0, default=None)

    def start(self) -> None:
        for machine in self.machines:
            machine.start()
        self._world.after(MATCH_S, self._match)

    def _match(self) -> None:
        self.checks.logs_match()
        self._world.after(MATCH_S, self._match)
