"""A stage for tests of archive and backups: a directory in memory, nodes that share it, and their common log."""

import copy
import io
import random
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from cluster.node.backup.archiver import Archiver
from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.backup.log_positions import LogPoint, points_of
from cluster.node.backup.problems import WorkProblems
from cluster.node.backup.schedule import BackupSchedule
from cluster.node.histories.folder_search import FolderSearch
from cluster.node.logs import make_logger
from cluster.node.offload import SingleTaskWorker
from cluster.node.storage.replay import replay
from cluster.raft.entries import pack_groups, stamp_of
from cluster.raft.messages import Group
from cluster.state.apply import Snapshot, State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import Command
from cluster.state.members.membership import members_of
from cluster.state.users.commands import AddUser
from datastore.backups.listing import list_directory, read_entries
from datastore.backups.retention import KeepNumbers
from datastore.datafile import read_data_file
from datastore.header import Identity
from datastore.keys import KeyRing, new_kek
from datastore.segment import JournalEntry
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, START_MS, new_state

PATH = "/backups"
IDENTITY = Identity(CLUSTER_ID, 1, "1c" * 16)
INTERVAL_S = 2.0
EVERY_S = 3600.0
KEY_RANDOM = random.Random(9)
KEYS = KeyRing.generate(new_kek(KEY_RANDOM.randbytes), KEY_RANDOM.randbytes)


@dataclass
class Worker:
    """Runs work at once, as a `WorkerThread` would. While `hangs` is true, work waits."""

    hangs: bool = False
    waiting: list[Callable[[], None]] = field(default_factory=list)

    def __call__[T](
        self, work: Callable[[], T], then: Callable[[T], None], failed: Callable[[Exception], None]
    ) -> None:
        def run() -> None:
            try:
                result = work()
            except Exception as error:  # noqa: BLE001 - as in WorkerThread
                failed(error)
            else:
                then(result)

        self.waiting.append(run)
        self.go_on()

    def go_on(self) -> None:
        while self.waiting and not self.hangs:
            self.waiting.pop(0)()


@dataclass
class Clock:
    seconds: float = 1000.0

    def monotonic(self) -> float:
        return self.seconds

    def wall_ms(self) -> int:
        return START_MS + int(self.seconds * 1000)

    def is_trusted(self) -> bool:
        return True


class Problems:
    def __init__(self) -> None:
        self.found: dict[str, str] = {}

    def set(self, name: str, text: str) -> None:
        self.found[name] = text

    def clear(self, name: str) -> None:
        self.found.pop(name, None)


class Stage:
    """`entries` are the cluster's committed entries, from index 1 on. Its nodes begin with the state `first`."""

    def __init__(self, seed: int = 1) -> None:
        self.chance = random.Random(seed)
        self.files = MemoryFiles(self.chance)
        self.files.make_directory(PATH)
        self.clock = Clock()
        self.entries: list[JournalEntry] = []
        self.lease: str | None = None
        self.first, self.term = new_state(), 1

    @property
    def identity(self) -> Identity:
        own = self.first.identity
        return Identity(own.cluster_id, own.incarnation_counter, own.incarnation_id)

    def copy(self, index: int | None = None) -> Stage:
        """The cluster as it was at that entry, with the same directory and clock: a snapshot of all its machines."""
        other = copy.copy(self)
        other.entries, other.lease = self.entries[:index], None
        return other

    def state(self) -> State:
        state = State.load(self.first.position, self.first.records())
        replay(state, self.entries, "log")
        return state

    def commit(self, count: int = 1, term: int | None = None) -> None:
        self.term = term or self.term
        for index in range(len(self.entries) + 1, len(self.entries) + 1 + count):
            command = pack(AddUser(f"user-{index}"), request_id=f"r{index}", client=OPERATOR)
            data = pack_groups(self.clock.wall_ms(), [Group(b"g" * 16, pack_group([command]))])
            self.entries.append(JournalEntry(data, index, self.term))

    def commit_command(self, command: Command, client: str) -> None:
        index = len(self.entries) + 1
        group = Group(b"g" * 16, pack_group([pack(command, request_id=f"r{index}", client=client)]))
        self.entries.append(JournalEntry(pack_groups(self.clock.wall_ms(), [group]), index, self.term))

    # The contents of the directory

    def tip(self) -> int:
        """The last archived entry. Checks that there is a backup, that there is no gap, and that overlaps agree."""
        holding = list_directory(self.files, PATH).files_of(IDENTITY)
        oldest = holding.backups[0].index
        after = min(oldest, holding.archives[0].first_index - 1) if holding.archives else oldest
        archived = list(read_entries(self.files, holding.archives, KEYS, IDENTITY, after))
        assert archived == self.entries[after : after + len(archived)]
        return after + len(archived)

    def restored(self) -> State:
        """Restores the newest backup and the archived entries after it, and compares the digests."""
        holding = list_directory(self.files, PATH).files_of(IDENTITY)
        newest = holding.backups[-1]
        with read_data_file(self.files, newest.path, KEYS, IDENTITY) as reader:
            state = State.load(reader.position, reader.records())
        replay(state, read_entries(self.files, holding.archives, KEYS, IDENTITY, newest.index), "archive")
        again = new_state()
        replay(again, self.entries[: state.position.index], "log")
        assert state.running_digest == again.running_digest
        return state


class Node:
    """A process of a member, with its state, its archiver and its backup schedule."""

    def __init__(self, stage: Stage, number: int, *, leads: bool = False, base_index: int = 0) -> None:
        self.stage, self.name = stage, f"{number:x}" * 32
        self.leads, self.base_index, self.trusts_clock = leads, base_index, True
        self.state = State.load(stage.first.position, stage.first.records())
        self.proposed: list[tuple[Command, Callable[[], None]]] = []
        self.catch_up()
        self.output = io.StringIO()
        self.log = make_logger(self.output, "debug")
        self.problems = Problems()
        self.archive_worker, self.backup_worker = Worker(), Worker()
        clock = stage.clock
        directory = BackupDirectory(
            stage.files,
            PATH,
            stage.identity,
            self.name,
            keys=lambda: KEYS,
            random=stage.chance.randbytes,
            wall_ms=clock.wall_ms,
        )
        self.archiver = Archiver(
            directory,
            self,
            SingleTaskWorker(self.archive_worker, clock.monotonic),
            WorkProblems(self.problems, self.log, clock.monotonic),
            search=FolderSearch(stage.files, PATH, stage.identity, lambda: KEYS),
            interval_s=INTERVAL_S,
            monotonic=clock.monotonic,
            log=self.log,
        )
        self.schedule = BackupSchedule(
            directory,
            self,
            SingleTaskWorker(self.backup_worker, clock.monotonic),
            WorkProblems(self.problems, self.log, clock.monotonic),
            every_s=EVERY_S,
            keep=KeepNumbers(3, 2, 1, 1),
            monotonic=clock.monotonic,
            wall_ms=clock.wall_ms,
            is_own_since=self.archiver.is_own_since,
            done=self.archiver.on_backup_ended,
            log=self.log,
        )

    # For the archiver (`AppliedLog`) and the schedule (`StateSource`)

    @property
    def applied_index(self) -> int:
        return self.state.position.index

    @property
    def running_digest(self) -> bytes:
        return self.state.running_digest

    def list_entries_after(self, index: int) -> Sequence[JournalEntry]:
        assert index >= self.base_index, "only held entries are read"
        return self.stage.entries[index : self.applied_index]

    def stamp_after(self, index: int) -> int | None:
        return next((stamp_of(entry.data) for entry in self.list_entries_after(max(index, self.base_index))), None)

    def first_known_point_from(self, index: int) -> LogPoint:
        at, index = self.state.position, max(index, self.base_index + 1, self.stage.first.position.index + 1)
        if index >= at.index:
            return LogPoint(at.index, at.term, at.stamp_ms, at.running_digest)
        return points_of(self.stage.entries[index - 1 : index])[0]

    def propose(self, command: Command, applied: Callable[[], None]) -> None:
        self.proposed.append((command, applied))

    def freeze(self) -> Snapshot:
        return self.state.snapshot()

    def hold_lease(self, name: str, ttl_ms: int, answered: Callable[[int | None], None]) -> None:
        if self.stage.lease in (None, self.name):
            self.stage.lease = self.name
        answered(self.stage.clock.wall_ms() if self.stage.lease == self.name else None)

    # For tests

    def catch_up(self) -> None:
        """Commit what this node has proposed, and apply all entries."""
        proposed, self.proposed = self.proposed, []
        for command, _ in proposed:
            self.stage.commit_command(command, f"watchword://{CLUSTER_ID}/node/{next(iter(members_of(self.state)))}")
        replay(self.state, self.stage.entries[self.applied_index :], "log")
        for _, applied in proposed:
            applied()

    def run(self, seconds: float) -> None:
        run_nodes(self.stage, [self], seconds)

    def logged(self, event: str) -> int:
        return self.output.getvalue().count(event)


def run_nodes(stage: Stage, nodes: Sequence[Node], seconds: float, step: Callable[[], None] = lambda: None) -> None:
    """Lets time pass in steps of a quarter of a second. `step` is called before each."""
    for _ in range(round(seconds * 4)):
        step()
        stage.clock.seconds += 0.25
        for node in nodes:
            node.catch_up()
            node.archiver.tick()
            node.schedule.tick(node.archiver.seen, wanted=node.archiver.wants_backup)
