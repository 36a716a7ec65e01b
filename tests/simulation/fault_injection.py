"""Injects the faults whose odds are per second: outages, crashes, pauses, disk faults and wrong clocks."""

from collections.abc import Callable

from tests.simulation.cluster import Cluster
from tests.simulation.disk_damage import DiskDamage
from tests.simulation.faults import (
    ARMED,
    DOWN_S,
    JUMP_MS,
    OUTAGE_S,
    PAUSE_S,
    ROOM_BYTES_MAX,
    SLOW_DISK_LASTS_S,
    SLOW_DISK_S,
    SLOW_PEER_S_MAX,
    STEP_MS_MAX,
    Odds,
)
from tests.simulation.machine import Machine
from tests.simulation.network import Link
from tests.simulation.operators import MEMBERS_MIN, Operator
from tests.simulation.world import World

WRITES_MAX = 12  # a crash in the middle of a write comes at one of this many next disk operations


class FaultInjector:
    """Each fault strikes at random times of its own. `stop` ends all faults and repairs their effects.

    A fault counts only if it hit a running machine.
    """

    def __init__(self, world: World, odds: Odds, cluster: Cluster, operator: Operator, disk_damage: DiskDamage) -> None:
        self._world = world
        self._odds = odds
        self._cluster, self._operator = cluster, operator
        self._random = world.random("disturbances")
        self._stopped = False
        self._actions: dict[str, Callable[[], object]] = {  # an action returns False if it had no effect
            "cut": lambda: self._cut(cluster.network.cut),
            "cut_dialled": lambda: self._cut(cluster.network.cut_dialled),
            "cut_in_frame": lambda: self._cut(cluster.network.cut_in_frame),
            "slow_peer": self._slow_peer,
            "partition": self._partition,
            "one_way": self._one_way,
            "isolate_leader": self._isolate_leader,
            "crash": lambda: self._crash([self._any()]),
            "crash_leader": lambda: self._crash(self._leaders()),
            "crash_all": lambda: self._crash(list(cluster.machines)),
            "crash_in_write": self._crash_in_write,
            "pause": lambda: self._pause([self._any()]),
            "pause_leader": lambda: self._pause(self._leaders()),
            "hand_over": self._hand_over,
            "transfer": operator.transfer,
            "members": operator.change,
            "rotation": operator.rotate,
            "upgrade": operator.upgrade,
            "sync_fails": lambda: self._any().fail_next_sync(),
            "disk_full": self._fill_disk,
            "bit_rot": disk_damage.rot,
            "misdirected_write": disk_damage.misdirect,
            "older_copy": disk_damage.copy,
            "clock_step": self._clock_step,
            "clock_jump": self._clock_jump,
            "slow_disk": self._slow_disk,
        }
        for name in self._actions:
            if name in odds.of:
                self._schedule(name)

    def stop(self) -> None:
        self._stopped = True
        self._cluster.network.mend()
        for machine in self._cluster.machines:
            machine.mend()

    def _schedule(self, name: str) -> None:
        self._world.after(self._random.expovariate(self._odds.of[name]), self._strike, name)

    def _strike(self, name: str) -> None:
        if self._stopped:
            return
        if not self._cluster.network.faults_paused:
            self._world.note("fault", name)
            hit = self._actions[name]() is not False
            self._world.counts[name] += hit and name not in ARMED
        self._schedule(name)

    def _any(self) -> Machine:
        return self._random.choice(self._cluster.machines)

    def _leaders(self) -> list[Machine]:
        return [machine for machine in self._cluster.machines if machine.is_leader()]

    def _running(self) -> set[str]:
        return {machine.name for machine in self._cluster.machines if machine.up}

    def _cut(self, cut: Callable[[str, str], object]) -> bool:
        if len(self._cluster.machines) < 2:
            return False
        a, b = self._random.sample(self._cluster.machines, 2)
        return cut(a.name, b.name) is not False

    def _slow_peer(self) -> bool:
        name, slow, running = self._any().name, self._cluster.network.slow_s, self._running()
        slow[name] = self._random.uniform(0, SLOW_PEER_S_MAX)
        self._world.after(self._random.uniform(*OUTAGE_S), slow.pop, name, None)
        return name in running and len(running) > 1

    def _slow_disk(self) -> bool:
        machine = self._random.choice([self._any(), *self._leaders()])
        machine.slow_disk_s = self._random.uniform(*SLOW_DISK_S)
        self._world.after(self._random.uniform(*SLOW_DISK_LASTS_S), setattr, machine, "slow_disk_s", 0.0)
        return machine.up

    def _fill_disk(self) -> None:
        machine = self._any()
        machine.fill_disk(self._random.randint(0, ROOM_BYTES_MAX))
        self._world.after(self._random.uniform(*OUTAGE_S), machine.free_disk)

    def _partition(self) -> bool:
        names = [machine.name for machine in self._cluster.machines]
        side = {name for name in names if self._random.random() < 0.5}
        return self._outage([(a, b) for a in names for b in names if (a in side) != (b in side)])

    def _one_way(self) -> bool:
        here = self._any().name
        others = list(self._cluster.network.peers_of(here))
        if others and self._random.random() < 0.5:
            others = [self._random.choice(others)]
        outward = self._random.random() < 0.5
        return self._outage([(here, other) if outward else (other, here) for other in others])

    def _isolate_leader(self) -> bool:
        hit = False
        for leader in self._leaders():
            others = list(self._cluster.network.peers_of(leader.name))
            links = [link for other in others for link in ((leader.name, other), (other, leader.name))]
            hit = self._outage(links) or hit
        return hit

    def _outage(self, directions: list[Link]) -> bool:
        running = self._running()
        self._cluster.network.block(directions)
        self._world.after(self._random.uniform(*OUTAGE_S), self._end_outage, directions)
        return any(running.issuperset(link) for link in directions)

    def _end_outage(self, directions: list[Link]) -> None:
        if not self._stopped:
            self._cluster.network.unblock(directions)

    def _crash(self, machines: list[Machine]) -> bool:
        hit = any(machine.up for machine in machines)
        for machine in machines:
            machine.crash()
            self._world.after(self._random.uniform(*DOWN_S), machine.start)
        return hit

    def _crash_in_write(self) -> None:
        self._any().crash_in_write(self._random.randint(1, WRITES_MAX))

    def _pause(self, machines: list[Machine]) -> bool:
        hit = any(machine.up and not machine.is_paused for machine in machines)
        for machine in machines:
            machine.pause()
            self._world.after(self._random.uniform(*PAUSE_S), machine.resume)
        return hit

    def _hand_over(self) -> bool:
        leaders = self._leaders()
        for leader in leaders:
            leader.transfer_leadership()
        return bool(leaders)

    def _clock_step(self) -> bool:
        machine = self._any()
        machine.clock.set_off(self._random.randint(-STEP_MS_MAX, STEP_MS_MAX))
        return machine.up

    def _clock_jump(self) -> bool:
        """The clock of one machine jumps, always of the same one, and only in a cluster of three or more.

        The cluster promises nothing if a majority of the clocks is wrong.
        """
        if len(self._operator.members()) < MEMBERS_MIN:
            return False
        machine, sign = self._cluster.machines[0], self._random.choice((-1, 1))
        machine.clock.set_off(sign * self._random.randint(*JUMP_MS))
        return machine.up
