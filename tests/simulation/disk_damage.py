"""Damage to synced files: flipped bits, misdirected writes, and a disk that was rolled back to an older copy.

At most a minority of the voters is damaged at a time. A machine finds damage in its files at its next start, and
refuses to run. It can't see that the whole end of its journal is missing: its peers remember what it had, and refuse
it. They can do so only while they are reachable. So such a machine starts again only when all others follow one leader,
and all other faults pause until it was refused or has caught up.

A machine with a damaged data file uses the last known good one, if its files prove that nothing is lost. Otherwise the
operator replaces it.
"""

from dataclasses import dataclass
from typing import NamedTuple

from cluster.state.members import reads as member_reads
from tests.simulation.cluster import Cluster
from tests.simulation.faults import COPY_AGE_S, DOWN_S, UNNOTICED_S
from tests.simulation.machine import Machine
from tests.simulation.operators import Operator
from tests.simulation.process import Process
from tests.simulation.rebuilding import Rebuilding
from tests.simulation.world import Violation, World
from tests.support.datastore.memory_files import SECTOR_BYTES

MACHINES_MAX = 14  # in one history, replaced machines included
LOOK_S = 0.05
BACK_S = 10.0  # the time within which a machine that came back is refused, or has caught up


class Leading(NamedTuple):
    """The leader when a damaged machine comes back.

    `counted`: the last index that the leader counts as stored on that machine.
    """

    process: Process
    term: int
    committed: int
    counted: int


@dataclass(slots=True)
class Return:
    """A machine that came back while the other faults pause. `began_with`: the last index of its log."""

    machine: Machine
    leading: Leading
    process: Process
    began_with: int
    until_s: float


class DiskDamage:
    """Causes damage and repairs it. Each fault returns False if no machine may be damaged now."""

    def __init__(self, world: World, cluster: Cluster, operator: Operator, rebuilding: Rebuilding) -> None:
        self._world, self._cluster, self._operator, self._rebuilding = world, cluster, operator, rebuilding
        self._random = world.random("damages")

    # -- the faults --------------------------------------------------------------------------------------------------
    def rot(self) -> bool:
        """Flips one bit of any synced byte. The running process may read it; the next start must find it."""
        machine = self._victim("bit_rot")
        if machine is None:
            return False
        path, offset = self._somewhere(machine, 1)
        byte = machine.files.contents(path)[offset]
        machine.files.corrupt(path, offset, bytes([byte ^ 1 << self._random.randrange(8)]))
        self._world.note("rot", machine.name, path, offset)
        self._after(UNNOTICED_S, self._restart, machine)
        return True

    def misdirect(self) -> bool:
        """Moves one sector to a wrong place, and leaves zeros where it belongs."""
        machine = self._victim("misdirected_write")
        if machine is None:
            return False
        (path, offset), (other, at) = (self._somewhere(machine, SECTOR_BYTES) for _ in range(2))
        sector = machine.files.contents(path)[offset : offset + SECTOR_BYTES]
        room = machine.files.synced_sizes()[other] - at
        machine.files.corrupt(path, offset, bytes(min(len(sector), machine.files.synced_sizes()[path] - offset)))
        machine.files.corrupt(other, at, sector[:room])
        self._world.note("misdirected", machine.name, path, offset, other, at)
        machine.off = True  # whatever stops it next, it must not start by itself
        self._after(UNNOTICED_S, self._take_down, machine, None)
        return True

    def copy(self) -> bool:
        machine = self._victim("older_copy")
        if machine is None:
            return False
        machine.off = True
        self._after(COPY_AGE_S, self._take_down, machine, machine.files.snapshot())
        return True

    def _victim(self, fault: str) -> Machine | None:
        """A machine that may be damaged: the undamaged voters stay a majority without it.

        No change of members may be under way, since it could change that majority.
        """
        leader, named = self._cluster.leader(), self._cluster.founding.named
        if leader is None or leader.process is None or self._operator.removing or named >= MACHINES_MAX:
            return None
        process, voters = leader.process, member_reads.configuration(leader.process.current_state)[0]
        at, members = process.current_state.position, member_reads.members(process.current_state)
        if (at.index, at.term) != (process.journal.last_index, leader.leading_term()) or not process.leader():
            return None  # the leader has unapplied entries, which may change the members
        whole = [each for each in self._cluster.active if each.member_id in voters and not (each.damage or each.off)]
        if 2 * (len(whole) - 1) <= len(voters) or not all(each.settled for each in members.values()):
            return None
        machine = self._random.choice(whole)
        if not machine.holds_something:
            return None
        machine.damage, machine.on_refused = fault, self._refused
        return machine

    def _somewhere(self, machine: Machine, size: int) -> tuple[str, int]:
        """A file and an offset within its synced bytes, a multiple of `size`."""
        sizes = machine.files.synced_sizes()
        path = self._random.choice(sorted(sizes))
        return path, self._random.randrange(0, sizes[path], size)

    def _after(self, bounds_s: tuple[float, float], action: object, *arguments: object) -> None:
        self._world.after(self._random.uniform(*bounds_s), action, *arguments)  # type: ignore[arg-type]

    # -- the machine starts again ------------------------------------------------------------------------------------
    def _restart(self, machine: Machine) -> None:
        if machine.damage:
            machine.crash()
            self._after(DOWN_S, self._start, machine)

    def _start(self, machine: Machine) -> None:
        """If the machine starts, the damaged byte is no longer in use: a start reads or repairs every file in use."""
        if machine.retired or not machine.damage or machine not in self._cluster.machines:
            return
        machine.start()
        if machine.up:
            self._is_sound(machine, "rotten bits not in use")
        elif machine.damage:
            self._after(DOWN_S, self._start, machine)

    def _is_sound(self, machine: Machine, why: str) -> None:
        self._world.counts[why] += 1
        machine.damage, machine.on_refused = "", None

    def _take_down(self, machine: Machine, older: dict[str, bytes] | None) -> None:
        machine.crash()
        if older is not None and machine.holds_something:
            machine.files.restore(older)
            self._world.counts["older_copy"] += 1
        self._bring_back(machine)

    def _bring_back(self, machine: Machine) -> None:
        if machine.retired or machine not in self._cluster.machines:
            return  # it was removed, or the whole cluster was lost
        leading = None if self._cluster.network.faults_paused else self._leading_all_but(machine)
        if leading is None:
            self._world.after(LOOK_S, self._bring_back, machine)
            return
        self._pause_faults()
        machine.off = False
        machine.free_disk()
        machine.start()
        if machine.process is None:
            self._retry_return(machine)
            return
        began_with = machine.process.journal.last_index
        until_s = self._world.now + BACK_S
        self._watch(Return(machine, leading, machine.process, began_with, until_s))

    def _leading_all_but(self, machine: Machine) -> Leading | None:
        """The leader, if all other undamaged machines run, follow it and reach each other; otherwise None."""
        leader = self._cluster.leader()
        others = [each for each in self._cluster.active if each is not machine and not each.damage]
        processes = [each.process for each in others if each.process and not (each.is_paused or each.full)]
        if leader is None or leader not in others or leader.process is None or len(processes) < len(others):
            return None
        if not self._cluster.network.is_whole([each.name for each in others]):
            return None
        status, journal = leader.process.engine.status(), leader.process.journal
        theirs = [(each.leader(), each.engine.status().term) for each in processes]
        if journal.synced != journal.written or set(theirs) != {(leader.member_id, status.term)}:
            return None
        reached = {peer.member_id: peer for peer in status.peers}
        if not all(reached[each.member_id].connected for each in others if each is not leader):
            return None
        counted = reached[machine.member_id].match_index if machine.member_id in reached else None
        return Leading(leader.process, status.term, status.commit_index, counted or 0)

    def _pause_faults(self) -> None:
        """Pauses all other faults, and cancels those that wait for the next disk operation."""
        self._cluster.network.faults_paused = True
        for machine in self._cluster.machines:
            machine.files.before, machine.files.failing_syncs = None, 0

    def _retry_return(self, machine: Machine) -> None:
        """The machine stopped before it caught up: ends the pause, and brings the machine back once more."""
        self._cluster.network.faults_paused = False
        machine.off = True
        self._bring_back(machine)

    def _watch(self, back: Return) -> None:
        """Waits until the machine has caught up.

        A machine that lost acknowledged entries must be refused. It may catch up only if this leader never counted
        those entries, and so can't know that they are missing.
        """
        machine, leading = back.machine, back.leading
        if machine.process is not back.process:
            self._retry_return(machine)
            return
        status, journal = back.process.engine.status(), back.process.journal
        filled = min(status.synced_index, status.commit_index) >= leading.committed
        if filled and status.term >= leading.term and journal.synced == journal.written:
            if back.began_with < leading.counted and leading.process.leading_term() == leading.term:
                raise Violation(f"{machine.name} came back with less than it had acknowledged, but is not refused")
            self._cluster.network.faults_paused = False
            # Other peers may remember more than the leader, and still refuse this process. The next process has every
            # entry. It may be refused nevertheless, if its old disk had a term that no other machine had.
            machine.crash()
            self._is_sound(machine, "damaged and filled again")
            machine.on_refused = self._refused
            self._after(DOWN_S, machine.start)
        elif self._world.now > back.until_s:
            raise Violation(f"{machine.name} came back with less, and is neither refused nor filled after {BACK_S} s")
        else:
            self._world.after(LOOK_S, self._watch, back)

    # -- the operator ------------------------------------------------------------------------------------------------
    def _refused(self, machine: Machine, error: Exception) -> None:
        """The operator replaces the machine."""
        if machine not in self._cluster.machines:
            return
        self._world.counts["replaced"] += 1
        machine.retired, machine.damage = True, machine.damage or "older_copy"
        self._rebuilding.keep(len(self._operator.members()))
