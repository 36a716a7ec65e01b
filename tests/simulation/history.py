"""One simulated history: a seed draws its conditions, faults strike for a while, then the cluster must recover.

1. Start the cluster, and let clients work while faults strike.
2. In some histories: lose all machines and restore the cluster, once or twice.
3. End all faults, and wait until the cluster has one leader and all its members.
4. Let clients work without faults: every request must be answered soon.
5. Stop the clients, and compare the machines, the answers, the archives and the disks.

`checks` and `ledger` run after every step. This module has the checks at the end.
"""

import dataclasses
import traceback
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from msgspec.structs import replace

from cluster.state.members import reads as member_reads
from cluster.state.settings.records import Settings
from tests.simulation.approvals import SETTINGS as APP
from tests.simulation.approvals import begin_approvals
from tests.simulation.archive_checks import Archives
from tests.simulation.backups import Vault
from tests.simulation.client_operations import check_clients
from tests.simulation.clients import Call, CallBook, Client
from tests.simulation.cluster import Cluster
from tests.simulation.cluster_loss import ClusterLoss
from tests.simulation.disk_damage import DiskDamage
from tests.simulation.fault_injection import FaultInjector
from tests.simulation.faults import ARCHIVING, CLUSTER_LOSSES, COUNTED, Odds, draw, draw_apart, emphasised
from tests.simulation.incarnations import Incarnations
from tests.simulation.leaks import check_disks
from tests.simulation.lease_holders import LeaseHolder
from tests.simulation.ledger import Ledger
from tests.simulation.operators import MEMBERS_MIN, Operator
from tests.simulation.permissions import Clients
from tests.simulation.rebuilding import Rebuilding
from tests.simulation.site_editors import begin_site
from tests.simulation.telephones import begin_calls
from tests.simulation.workload import Workload
from tests.simulation.world import Violation, World
from tests.support.datastore.memory_files import MemoryFiles

FAULTY_S = (3.0, 20.0)
SHORT_S = (1.0, 4.0)  # for most histories: many short ones with different conditions find more than a few long ones
SHORT = 0.7  # the share of short histories, unless the conditions are given
STEPS_MIN = 2_000  # the least number of steps with faults
SETTLE_S = (3.5, 7.0)  # the time for elections, reconnections and snapshots after the faults, from least to most
REPLACED_S = (0.5, 30.0)  # the time for new machines to replace lost ones, from least to most
FAULT_FREE_S = 2.0  # how long clients work without faults
ANSWER_S = 3.0  # how long an answer may take without faults
REST_S = (0.5, 30.0)  # the time until every call is answered and applied on all machines, from least to most
LOOK_S = 0.25
INCARNATION_S = (0.5, 8.0)  # how long a restored cluster runs with the same faults

SETTINGS = Settings(lockout_window_ms=8_000, lockout_duration_ms=4_000, resync_positions=60)
LEASE = "directory"
CHANGES = {"AddMember", "Join", "RemoveMember"}


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of one history. `failure`: the broken promise, or None."""

    seed: int
    steps: int
    counts: dict[str, int]
    trace_hash: str
    odds: Odds
    failure: str | None = None
    trace: str = field(default="", repr=False)
    given: str = ""  # the given conditions, as options for the replay command

    @property
    def faults(self) -> int:
        return sum(count for name, count in self.counts.items() if name in COUNTED)

    @property
    def replay_command(self) -> str:
        return replay_command(self.seed, self.given)


def replay_command(seed: int, given: str = "") -> str:
    return f".venv/bin/python -m tests.simulation.run --seed {seed}{given}"


class History:
    """The cluster, the clients and the checks of one seed. Given arguments replace the drawn conditions."""

    def __init__(
        self,
        seed: int,
        *,
        nodes: int | None = None,
        severity: float | None = None,
        emphasis: Mapping[str, float] | None = None,
        source: str | None = None,
        telephones: bool = False,
        site: bool = False,
    ) -> None:
        self.world = World(seed)
        self._random = random = self.world.random("odds")
        drawn = nodes is None and severity is None and source is None
        odds = draw(random, nodes, severity)
        self.odds = emphasised(draw_apart(odds, self.world.random) if drawn else odds, emphasis or {})
        if telephones:  # the model of calls has no PINs
            self.odds = dataclasses.replace(self.odds, telephones=True, pin_required=False)
        self.odds = dataclasses.replace(self.odds, site=site)
        self.faulty_s = random.uniform(*(SHORT_S if drawn and random.random() < SHORT else FAULTY_S))
        settings = replace(SETTINGS, oath_pin=int(self.odds.pin_required))
        if "mistaken_deletion" in self.odds.of:
            settings = replace(settings, deleted_users_days=365)
        if telephones:
            settings = replace(settings, reach_user_hour=1_000, reach_number_hour=1_000, reach_denials=100, **APP)
        # A history with given conditions archives only if `source` is given: then it loses and restores the cluster.
        fate = self.world.random("fate")
        archives = source is not None or (drawn and fate.random() < ARCHIVING)
        self.cluster = Cluster(self.world, self.odds, settings, strict=archives)
        self.cluster.network.refuses = drawn and self.world.random("refusals").random() > 0.5
        self.book = CallBook()
        founding = self.cluster.founding
        cluster_id, first = founding.identity.cluster_id, frozenset(founding.clients)
        calls = self.book.calls
        self.incarnations = Incarnations(
            lambda: Ledger(settings, Clients(cluster_id, first), calls), founding.state.position.index
        )
        self.cluster.checks.on_first = self.incarnations.on_first
        self.ledger.accounts.command_version = founding.state.identity.command_version
        self.vault: Vault | None = None
        self._source, self._losses = source, 1
        if archives:
            self.book.prefix = founding.prefix
            self.vault = Vault(self.world, self.cluster, self.incarnations, self.book.calls.values)
            self._losses = fate.choice(CLUSTER_LOSSES) if source is None else 1

    @property
    def ledger(self) -> Ledger:
        """The ledger of the present incarnation."""
        return self.incarnations.ledger

    def run(self) -> None:
        """Raises Violation."""
        self._live()
        self.world.counts["files searched"] += check_disks(self._disks(), self.book.calls.values())
        checked, undecided = check_clients(self.book, self.world.shown, pin_required=self.odds.pin_required)
        self.world.counts["operations in order"] += checked
        self.world.counts["subjects undecided"] += undecided

    def _disks(self) -> dict[str, MemoryFiles]:
        """All disks by name, also those of removed machines, of earlier incarnations, and lost ones."""
        disks = {machine.name: machine.files for machine in (*self.cluster.former, *self.cluster.machines)}
        disks |= self.cluster.lost_disks
        if self.vault is not None:
            disks |= {"mount": self.vault.mount, "vault": self.vault.files}
        return disks

    def _live(self) -> None:
        world, machines, book = self.world, self.cluster.machines, self.book
        self.cluster.start()
        workload = Workload(world, self.odds, book, machines, self._index_of, self.ledger.accounts.settings)
        names = [f"connector-{number}" for number in range(self.odds.lease_holders)]
        holders = [LeaseHolder(Client(name, world, self.odds, machines, book), LEASE, world) for name in names]
        calls = [
            actor
            for begin in ((begin_calls, begin_approvals) if self.odds.telephones else ())
            for actor in begin(lambda name: Client(name, world, self.odds, machines, book), machines, world)
        ]
        if self.odds.site:
            calls += begin_site(lambda name: Client(name, world, self.odds, machines, book), self.cluster, world)
        operator = Operator(world, self.odds, self.cluster, book)
        rebuilding = Rebuilding(world, self.cluster, operator)
        disk_damage = DiskDamage(world, self.cluster, operator, rebuilding)
        injector = FaultInjector(world, self.odds, self.cluster, operator, disk_damage)
        world.run_until(self.faulty_s)
        while world.steps < STEPS_MIN:
            world.run_until(world.now + LOOK_S)
        if self.vault is not None:
            loss = ClusterLoss(self.vault, rebuilding, workload, self._source)
            for _ in range(self._losses):
                if not loss.strike():
                    return  # the present program can read none of the backups
                world.run_until(world.now + self._random.uniform(*INCARNATION_S))
        world.note("calm")
        injector.stop()
        book.faults_ended = True
        if self.vault is not None:
            self.vault.end_faults()
        rebuilding.keep(min(self.odds.nodes, MEMBERS_MIN))
        self._run_until(self._is_settled, SETTLE_S)
        if not rebuilding.is_done():
            self._run_until(lambda: rebuilding.is_done() and self._is_settled(), REPLACED_S)
            if not rebuilding.is_done():
                raise Violation(f"the cluster lacks members {REPLACED_S[1]} s after the end of the faults")
        settled_s = world.now
        world.run_until(world.now + FAULT_FREE_S)
        workload.stop()
        for actor in (*holders, *calls):
            actor.stop()
        self._run_until(self._is_at_rest, REST_S)
        self._check_answers(settled_s)
        self._check_rest()
        if self.vault is not None:
            Archives(self.vault).check()

    def _index_of(self, call: Call) -> int | None:
        return self.ledger.index_of(call)

    def _run_until(self, over: Callable[[], bool], bounds_s: tuple[float, float]) -> None:
        """Runs until `over` is true twice in a row, within the given least and most seconds.

        Ending early saves time: a cluster without faults rarely shows a defect.
        """
        began_s, before = self.world.now, False
        while self.world.now < began_s + bounds_s[1]:
            self.world.run_until(self.world.now + LOOK_S)
            now = over()
            if now and before and self.world.now >= began_s + bounds_s[0]:
                return
            before = now

    def _is_settled(self) -> bool:
        """Whether all machines follow one leader and no change of members is under way."""
        machines = self.cluster.active
        processes = [machine.process for machine in machines if machine.process]
        if len(processes) < len(machines) or any(machine.damage for machine in machines):
            return False
        if sum(machine.is_leader() for machine in machines) != 1:
            return False
        if len({process.leader() for process in processes}) != 1 or processes[0].leader() is None:
            return False
        members = member_reads.members(
            max((each.current_state for each in processes), key=lambda state: state.position.index)
        )
        return len(members) == len(machines) and all(member.settled for member in members.values())

    def _is_at_rest(self) -> bool:
        processes = [machine.process for machine in self.cluster.active]
        positions = {each.current_state.position for each in processes if each}
        return None not in processes and len(positions) == 1 and all(call.closed for call in self.book.calls.values())

    def _check_answers(self, settled_s: float) -> None:
        """Every answer that a client got is in the log. Every request after the faults was answered in time."""
        asked = 0
        for call in self.book.calls.values():
            if call.answer is not None:
                self.ledger.answered(call)
            # A change of members waits for the one before, and that may wait for a machine that never started.
            if call.started_s >= settled_s and call.refused is None and call.request.name not in CHANGES:
                asked += 1
                if (call.answered_s if call.answer else self.world.now) - call.waits_since_s > ANSWER_S:
                    raise Violation(f"{call.request_id} got no answer within {ANSWER_S} s, without any fault")
        if not asked:
            raise Violation("no request was sent after the faults: all clients still wait for answers")

    def _check_rest(self) -> None:
        if self.world.counts["left service"]:
            raise Violation("a machine got a command that is newer than its program")
        machines = self.cluster.active
        leaders = [machine.name for machine in machines if machine.is_leader()]
        if len(leaders) != 1:
            raise Violation(f"there must be one leader after the faults, but there are {leaders}")
        doubted = [
            machine.name for machine in machines if machine.process and not machine.process.node_clock.is_trusted()
        ]
        if doubted:
            raise Violation(f"the clocks of {doubted} are right again, but not trusted")
        states = [machine.process.state.now for machine in machines if machine.process]
        if len(states) != len(machines):
            raise Violation("a machine is down after the faults")
        if len({state.position for state in states}) != 1:
            raise Violation(f"the machines differ in their last index: {[state.position.index for state in states]}")
        records = [list(state.records()) for state in states]
        if any(other != records[0] for other in records):
            raise Violation("the machines have equal digests but different states")
        self.ledger.site.check(states[0], self.book.calls.values())


def run_seed(
    seed: int,
    *,
    nodes: int | None = None,
    severity: float | None = None,
    emphasis: Mapping[str, float] | None = None,
    source: str | None = None,
    telephones: bool = False,
    site: bool = False,
) -> Outcome:
    """Runs one history. A broken promise does not raise an exception: it is in the outcome."""
    history = History(
        seed, nodes=nodes, severity=severity, emphasis=emphasis, source=source, telephones=telephones, site=site
    )
    world, failure, trace = history.world, None, ""
    try:
        history.run()
    except Violation as violation:
        failure, trace = str(violation), world.trimmed_trace()
        if violation.__cause__ is not None:
            trace += "\n\n" + "".join(traceback.format_exception(violation.__cause__))
    except Exception as error:  # noqa: BLE001 (a defect of the simulator is also reported with its seed)
        failure = f"the simulator raised {type(error).__name__}: {error}"
        trace = world.trimmed_trace() + "\n\n" + traceback.format_exc()
    stressed = ",".join(f"{name}={odds}" for name, odds in (emphasis or {}).items()) or None
    options = {"nodes": nodes, "severity": severity, "source": source, "emphasis": stressed}
    given = "".join(f" --{name} {value}" for name, value in options.items() if value is not None)
    given += " --site" * site
    ledger = history.ledger
    counts = {
        **world.counts,
        "accepted": ledger.accounts.accepted,
        "users restored": ledger.accounts.users_restored,
        "accepted after a deletion": ledger.accounts.accepted_again,
        "used once": ledger.accounts.one_time_used,
        "remembered": ledger.remembered,
        "reused ids": ledger.reused,
        "late": ledger.late,
        **ledger.site.counts,
        "version risen": ledger.risen,
        "keks exchanged": ledger.exchanged,
        "leases acquired": ledger.leases.acquired,
        "leases refused late": ledger.leases.refused_late,
    }
    return Outcome(
        seed, world.steps, dict(sorted(counts.items())), world.trace_hash, history.odds, failure, trace, given
    )
