"""The whole cluster is lost and restored: from the archive, a backup, a copied data file, or one machine's directory.

Everything acknowledged before the recovery point must be there, and used codes must stay used. Some old machines start
again later: the restored cluster must refuse them.
"""

from typing import NamedTuple

from cluster.node.directory import journal_directory
from cluster.node.errors import ClockError, NewerDataError
from cluster.node.restore.restored_node import Restoration, begin_incarnation
from cluster.node.restore.source import RecoveredState, recover_from_file, recover_from_node
from cluster.node.storage.replay import Until
from cluster.raft import entries as envelopes
from cluster.state.invariants import find_violations
from cluster.state.members.records import Member
from cluster.state.restored_state import COUNTER_JUMP, Options
from cluster.state.users.commands import RestoreUser, UnlockUser
from datastore.journal_recovery import read_log
from tests.simulation.archive_checks import Archives
from tests.simulation.backups import Vault
from tests.simulation.checks import Applied
from tests.simulation.clients import Client
from tests.simulation.incarnations import Incarnation, Step
from tests.simulation.machine import Machine
from tests.simulation.rebuilding import Rebuilding
from tests.simulation.requests import SignInRequest
from tests.simulation.storage import DIRECTORY
from tests.simulation.workload import Workload
from tests.simulation.world import Violation
from tests.support.datastore.memory_files import MemoryFiles

SOURCES = {"archive": 4, "backup": 2, "copy": 2, "node": 4}
GONE_S = (0.3, 8.0)
WAKES_S = (0.0, 4.0)
AWAKE_S = 2.0
CLOCK_S = 1.0
REBUILT = 3  # members of the restored cluster
REPLAYED = 40  # used codes that are tried again, the latest first
WAKES = 0.4  # the share of old machines that keep their disk, and start again later


class RestorePoint(NamedTuple):
    """What the cluster is restored from.

    The restored cluster continues entry `from_index` of `incarnation`. `tail`: further entries from one machine's
    journal, which no machine had applied.
    """

    recovered: RecoveredState
    incarnation: Incarnation
    from_index: int
    tail: tuple[Step, ...] = ()


class ClusterLoss:
    """Loses and restores the cluster. `source`: what to restore from; if it is missing, another source is used."""

    def __init__(self, vault: Vault, rebuilding: Rebuilding, workload: Workload, source: str | None) -> None:
        self._vault, self._rebuilding, self._workload = vault, rebuilding, workload
        self._world, self._cluster, self._incarnations = vault.world, vault.cluster, vault.incarnations
        self._random = self._world.random("catastrophe")
        self._source = source
        self._highest = 1  # incarnation
        self._replayed: list[tuple[str, str]] = []

    def strike(self) -> bool:
        """Returns False if this program can read none of the sources; then the history ends."""
        self._world.note("catastrophe")
        self._workload.lost()
        archives = Archives(self._vault)
        archives.check()
        survivor = self._survivor()
        wanted = self._source or self._random.choices(list(SOURCES), list(SOURCES.values()))[0]
        self._world.counts["catastrophes"] += 1
        self._lose_all(survivor)
        found = next(filter(None, (self._find(kind, archives, survivor) for kind in (wanted, *SOURCES))), None)
        if found is None:
            return False
        self._world.run_until(self._world.now + self._random.uniform(*GONE_S))
        self._restore(found)
        return True

    # -- what is left ------------------------------------------------------------------------------------------------
    def _survivor(self) -> Machine | None:
        """A machine whose directory survives: any undamaged one with a state, running or not."""
        filled = [machine for machine in self._cluster.machines if machine.holds_something and not machine.damage]
        return self._random.choice(filled) if filled else None

    def _lose_all(self, survivor: Machine | None) -> None:
        """Stops all machines. Some keep their disk, though the operator believes that they are lost."""
        for machine in self._cluster.machines:
            machine.crash()
            machine.off, machine.files.before = True, None
            if machine is not survivor and self._random.random() >= WAKES:
                self._cluster.lost_disks[machine.name] = machine.files
                machine.files = MemoryFiles(self._random)

    def _find(self, kind: str, archives: Archives, survivor: Machine | None) -> RestorePoint | None:
        try:
            match kind:
                case "archive":
                    found = self._in_archive(archives.found)
                case "node":
                    found = None if survivor is None else self._on_machine(survivor)
                case _:
                    found = self._in_vault(kind)
        except NewerDataError:
            if not self._vault.may_be_newer:
                raise
            self._world.counts["restores refused, newer"] += 1
            return None
        self._world.counts[f"restored from {kind}"] += found is not None
        return found

    def _in_archive(self, recovered: RecoveredState | None) -> RestorePoint | None:
        if recovered is None:
            return None
        incarnation = self._incarnations.of(recovered.identity.incarnation_counter)
        return RestorePoint(recovered, incarnation, recovered.state.position.index)

    def _in_vault(self, kind: str) -> RestorePoint | None:
        """The newest backup or copy; sometimes an older one."""
        kept = [each for each in self._vault.kept if each.path.endswith(kind)]
        if not kept:
            return None
        chosen = kept[-1] if self._random.random() < 0.7 else self._random.choice(kept)
        recovered = recover_from_file(self._vault.files, chosen.path, self._vault.keys)
        return RestorePoint(recovered, chosen.incarnation, chosen.index)

    def _on_machine(self, machine: Machine) -> RestorePoint:
        """Restores everything in the machine's journal, committed or not. Other machines may have acknowledged more."""
        keys, incarnation, world = self._vault.keys, self._incarnations.now, self._world
        recovered = recover_from_node(machine.files, DIRECTORY, keys)
        reached = recovered.state.position
        log = read_log(machine.files, journal_directory(DIRECTORY), recovered.identity, keys)
        if reached.index < max(machine.synced_index, log.last[0]):
            raise Violation(f"{machine.name} had entries up to {machine.synced_index}, but {reached.index} is restored")
        truth = self._cluster.checks.log
        common = reached.index
        terms = {entry.index: entry.term for entry in log.entries}
        while common > log.base_index and (common not in truth or truth[common].term != terms[common]):
            common -= 1
        if common == reached.index:
            self._vault.check_state(f"the directory of {machine.name}", common, reached.running_digest)
            return RestorePoint(recovered, incarnation, common)
        world.counts["uncommitted entries restored"] += reached.index - common
        state = recover_from_node(machine.files, DIRECTORY, keys, Until(index=common)).state
        self._vault.check_state(f"the directory of {machine.name}", common, state.running_digest)
        tail = []
        for entry in log.entries[common - log.base_index :]:
            envelope = envelopes.unpack(entry.data)
            stamp_ms = state.position.stamp_ms if envelope.stamp_ms is None else envelope.stamp_ms
            payloads = tuple(group.payload for group in envelope.groups)
            configuration = envelope.configuration
            if configuration is not None:
                voters, learners = tuple(configuration.voters), tuple(configuration.learners)
                state.configure(entry.index, entry.term, stamp_ms, voters, learners)
                applied = Applied(entry.term, stamp_ms, (), state.running_digest, (voters, learners))
                tail.append((entry.index, applied, []))
            else:
                results = state.apply(entry.index, entry.term, stamp_ms, payloads)
                tail.append((entry.index, Applied(entry.term, stamp_ms, payloads, state.running_digest), results))
        if state.running_digest != reached.running_digest:
            raise Violation(f"a second replay of {machine.name}'s directory gave another state")
        return RestorePoint(recovered, incarnation, common, tuple(tail))

    # -- the restored cluster ----------------------------------------------------------------------------------------
    def _restore(self, found: RestorePoint) -> None:
        world, cluster, incarnations = self._world, self._cluster, self._incarnations
        name = cluster.founding.name()
        made = self._begin(found.recovered, name)
        problem = next(find_violations(made.state), None)
        if problem is not None:
            raise Violation(f"the restored state is inconsistent: {problem}")
        at, self._highest = made.state.position, made.identity.incarnation_counter
        world.note("restored", found.recovered.kind, at.index, made.identity.incarnation_counter)
        founding = cluster.founding.successor(made.identity, made.state, self._random)
        founding.admit(name, made.member_id)
        later = {key.decode(): used.progress.closed for key, used in found.recovered.later.tokens.items()}
        passed_over = found.incarnation is not incarnations.now
        jump = COUNTER_JUMP * (self._highest - found.incarnation.number)
        lost, its_checks = incarnations.now, cluster.checks
        incarnations.go_on(found.incarnation, found.from_index, found.tail, at.stamp_ms, jump, later)
        self._vault.begin_again()
        first = cluster.begin_again(founding, name)
        cluster.checks.on_first = incarnations.on_first
        its_checks.on_first = lost.record  # old machines may start again, commit entries and archive them
        self._take_an_address(name)
        self._forget_lost(found.from_index, passed_over=passed_over)
        self._workload.rewound(found.from_index)
        first.start()
        self._rebuilding.begin_again(REBUILT)
        self._wake_some()
        for person in self._workload.people:
            for authenticator in person.authenticators:
                if authenticator.hotp and self._random.random() < 0.5:
                    authenticator.position += jump  # the manual tells the user to skip that many codes
        self._replay()

    def _begin(self, recovered: RecoveredState, name: str) -> Restoration:
        """Begins the new incarnation on a machine with a correct clock. If the lost cluster's time was ahead, waits."""
        clock = self._cluster.machines[0].clock
        clock.set_off(self._random.randint(-100, 100))
        member = Member(name, f"{name}:2", f"{name}:1")
        random = self._random.randbytes
        while True:
            try:
                options = Options()
                return begin_incarnation(recovered, member, self._highest + 1, options, random, clock.wall_ms())
            except ClockError:
                self._world.counts["restores before their time"] += 1
                if self._world.counts["restores before their time"] > 10:
                    raise
                self._world.run_until(self._world.now + CLOCK_S)

    def _forget_lost(self, from_index: int, *, passed_over: bool) -> None:
        """Forgets the answers that the restore lost: those given after the recovery point.

        An answer also counts as lost if the restored log decided the same request differently. That can happen if a
        whole incarnation was skipped (`passed_over`), or after `from_index`, where entries were never committed.
        """
        ledger = self._incarnations.ledger
        for call in self._vault.calls():
            if call.answer is None:
                continue
            index = ledger.index_of(call)
            may_differ = passed_over or (index is not None and index > from_index)
            if index is None or (may_differ and ledger.answer_to(call) != call.answer):
                self._world.counts["answers lost with the cluster"] += 1
                call.answer = None

    def _take_an_address(self, name: str) -> None:
        """The new machine takes over an old machine's address, and receives the frames sent to it."""
        former = self._cluster.former
        gone = [machine.name for machine in former if not machine.holds_something]
        self._cluster.network.taken[self._random.choice(gone or [machine.name for machine in former])] = name

    def _wake_some(self) -> None:
        for machine in self._cluster.former:
            if machine.holds_something and not machine.damage:
                self._world.after(self._random.uniform(*WAKES_S), self._wake, machine)

    def _wake(self, machine: Machine) -> None:
        self._world.counts["woken up"] += 1
        machine.off = False
        machine.mend()
        self._world.after(AWAKE_S, self._put_away, machine)

    @staticmethod
    def _put_away(machine: Machine) -> None:
        """The operator stops the old machine, as the manual says."""
        machine.crash()
        machine.off = True

    # -- codes that were used once -----------------------------------------------------------------------------------
    def _replay(self) -> None:
        """Tries the latest accepted codes again, one after another for each user. Each user is unlocked before."""
        asking = [client for client in self._workload.clients if "client/client-" in client.identity]
        by_user: dict[str, list[str]] = {}
        for user_id, code in reversed(self._incarnations.used[-REPLAYED:]):
            by_user.setdefault(user_id, []).append(code)
        for number, (user_id, codes) in enumerate(by_user.items()):
            self._ask_again(asking[number % len(asking)], user_id, codes)

    def _ask_again(self, client: Client, user_id: str, codes: list[str]) -> None:
        if not codes:
            return
        person = next(each for each in self._workload.people if each.user_id == user_id)
        pin = person.pin(self._random) if self._workload.pin_required else ""
        self._world.counts["codes replayed"] += 1

        def unlocked(_call: object) -> None:
            client.ask(SignInRequest(user_id, pin + codes[0]), lambda _: self._ask_again(client, user_id, codes[1:]))

        if self._workload.restores_users:
            client.ask(RestoreUser(user_id), lambda _: client.ask(UnlockUser(user_id), unlocked))
        else:
            client.ask(UnlockUser(user_id), unlocked)
