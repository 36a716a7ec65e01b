"""Raft's guarantees, checked after every step of a machine on its log and its applied entries.

The first machine that applies an index sets the reference. Every other machine must apply the same entry with the same
result, also after a restart. Each check looks only at the machine that moved, so it is cheap. `logs_match` compares all
logs; it is expensive, and runs twice a second.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from cluster.state.core.results import Result
from datastore.journal import JournalEntry
from tests.simulation.clocks import true_ms
from tests.simulation.world import Violation, World

if TYPE_CHECKING:
    from tests.simulation.machine import Machine
    from tests.simulation.process import Process

STAMP_AHEAD_MS_MAX = 5_000  # how far a committed time stamp may be ahead of true time
MATCHED_ENTRIES_MAX = 2_000


Results = Sequence[Sequence[Result]]  # by group, in the order of its commands


class Applied(NamedTuple):
    """The reference for one index: the entry as the first machine applied it."""

    term: int
    stamp_ms: int
    groups: tuple[bytes, ...]
    digest: bytes
    configuration: tuple[tuple[str, ...], tuple[str, ...]] | None = None  # voters and learners, if it changes them


class Checks:
    """The checks of one incarnation. `log` is the reference log.

    `on_first(index, applied, results)` is called once for each index, in order.
    """

    def __init__(self, world: World, machines: Sequence[Machine], voters: Sequence[str]) -> None:
        self._world = world
        self._machines = machines
        self._voters = frozenset(voters)  # of the newest applied configuration
        self._configured_at = 0
        self._leaders: dict[int, str] = {}
        self._seen: dict[tuple[int, int], tuple[JournalEntry, int | None]] = {}  # by index and term; the term before
        self.log: dict[int, Applied] = {}
        self.on_first: Callable[[int, Applied, Results], None] = lambda index, applied, results: None

    def part(self, machines: Sequence[Machine]) -> None:
        """From now on checks only these machines of a lost cluster, and no longer reports their log."""
        self._machines = tuple(machines)
        self.on_first = lambda index, applied, results: None

    def applied(self, machine: Machine, index: int, applied: Applied, results: Results) -> None:
        """Checks an entry that a machine has applied."""
        truth = self.log.get(index)
        if truth is not None:
            if truth != applied._replace(digest=truth.digest):
                raise Violation(f"{machine.name} applied another entry at index {index} than the first that did")
            if truth.digest != applied.digest:
                raise Violation(f"{machine.name} has another digest at index {index}")
            return
        if index - 1 not in self.log:
            raise Violation(f"{machine.name} applied index {index} before any machine applied {index - 1}")
        self.log[index] = applied
        if applied.configuration is not None:
            self._check_configuration(index, *applied.configuration)
        self._check_durable(index, applied.term)
        before = self.log[index - 1]
        if applied.stamp_ms < before.stamp_ms or applied.term < before.term:
            raise Violation(f"time or term went back at index {index}")
        if applied.stamp_ms > true_ms(self._world) + STAMP_AHEAD_MS_MAX:
            raise Violation(f"a stamp from the future was committed at index {index}")
        self.on_first(index, applied, results)

    def installed(self, machine: Machine, index: int, digest: bytes) -> None:
        """Checks the state that a machine loaded from a snapshot, or from its data file at the start."""
        truth = self.log.get(index)
        if truth is not None and truth.digest != digest:
            raise Violation(f"{machine.name} loaded another state at index {index}")
        if truth is None:
            raise Violation(f"{machine.name} loaded index {index}, which no machine applied")

    def started(self, machine: Machine, on_disk: Mapping[int, int]) -> None:
        """Checks that a restart lost no committed entry. `on_disk`: the terms of the synced entries, by index."""
        process = machine.process
        assert process is not None, "a machine that started is up"
        committed = (index for index, term in on_disk.items() if index in self.log and self.log[index].term == term)
        process.kept = max(committed, default=0)
        self._check_committed(machine, process, process.engine._core.commit_index)

    def moved(self, machine: Machine) -> None:
        """Runs all checks of one machine after each of its steps."""
        process = machine.process
        assert process is not None, "a machine that moved is up"
        indices = (process.engine._core.commit_index, process.engine._core.applied_index)
        if indices[0] < process.highest[0] or indices[1] < process.highest[1]:
            raise Violation(f"{machine.name} went back from commit and applied index {process.highest} to {indices}")
        process.highest = indices
        self._check_committed(machine, process, indices[0])
        self._check_matching(machine, process)
        term = machine.leading_term()
        if term is not None and self._leaders.setdefault(term, machine.name) != machine.name:
            raise Violation(f"{machine.name} and {self._leaders[term]} both lead in term {term}")

    def _check_committed(self, machine: Machine, process: Process, commit_index: int) -> None:
        """A machine never removes a committed entry, unless a snapshot contains it (Raft paper, sections 5.4 and 7).

        That holds even if the machine doesn't know yet that the entry is committed. Up to index `kept`, the machine's
        log equals the committed log. Comparing terms is enough: the same index and term mean the same entry.
        """
        journal = process.journal
        if journal.last_index < commit_index:
            raise Violation(f"{machine.name} has entries up to {journal.last_index}, but {commit_index} is committed")
        kept = max(process.kept, journal.base_index)
        if kept > journal.last_index or (kept in self.log and journal.term_at(kept) != self.log[kept].term):
            raise Violation(f"{machine.name} removed index {kept}, which is committed")
        while (truth := self.log.get(kept + 1)) is not None and journal.term_at(kept + 1) == truth.term:
            kept += 1
        process.kept = kept

    def _check_matching(self, machine: Machine, process: Process) -> None:
        """Log matching: the same index and term mean the same entry, and the same entries before it (paper, figure 3).

        Compares synced entries only: a lone node may lose an unsynced entry with its term, and use that term again.
        `matched` has the entries that were compared before, by index. A log changes only at its end, so the loop stops
        at the first of them.
        """
        journal, matched = process.journal, process.matched
        index = journal.synced_index
        while (entry := journal.entry(index)) is not None and matched.get(index) is not entry:
            here = (entry, journal.term_at(index - 1))
            if self._seen.setdefault((index, entry.term), here) != here:
                raise Violation(f"the logs of {machine.name} and of another machine differ at index {index}")
            matched[index] = entry
            index -= 1

    def logs_match(self) -> None:
        """Log matching between every two machines, on their present logs."""
        journals = [(machine.name, machine.process.journal) for machine in self._machines if machine.process]
        for number, (name, journal) in enumerate(journals):
            for other_name, other in journals[number + 1 :]:
                lowest = max(journal.first_index, other.first_index)
                highest = min(journal.last_index, other.last_index)
                same = False
                for index in range(highest, max(lowest, highest - MATCHED_ENTRIES_MAX) - 1, -1):
                    mine, theirs = journal.entry(index), other.entry(index)
                    same = same or journal.term_at(index) == other.term_at(index)
                    if same and mine != theirs:
                        raise Violation(f"the logs of {name} and {other_name} differ at index {index}")

    def _check_configuration(self, index: int, voters: Sequence[str], learners: Sequence[str]) -> None:
        """Only one voter may change at a time: then every old majority overlaps every new one."""
        if len(self._voters ^ frozenset(voters)) > 1:
            raise Violation(f"more than one voter changed at index {index}")
        if not voters or set(voters) & set(learners):
            raise Violation(f"a configuration of {len(voters)} voters at index {index}")
        self._voters, self._configured_at = frozenset(voters), index

    def _check_durable(self, index: int, term: int) -> None:
        """An applied entry is on the disks of a majority of the voters, so it survives a crash of all machines.

        The voters are those of the newest applied configuration, or of a later one in some machine's log: a
        configuration takes effect as soon as it is written.
        """
        holders = {machine.member_id for machine in self._machines if machine.holds_on_disk(index, term)}
        newer = {
            frozenset(machine.process.engine.configuration.voters)
            for machine in self._machines
            if machine.process and machine.process.engine.configuration_index > self._configured_at
        }
        if not any(2 * len(holders & voters) > len(voters) for voters in (self._voters, *newer)):
            held = len(holders & self._voters)
            raise Violation(f"index {index} is applied, but only on {held} of {len(self._voters)} disks")
