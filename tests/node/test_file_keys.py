"""A node follows a key rotation, with its real files on a simulated disk, and with a power cut at every step."""

import random
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import cast
from unittest.mock import patch

import pytest
from structlog.typing import FilteringBoundLogger

from cluster.node.bootstrap import write_state
from cluster.node.consensus.file_keys import FILE_LEFT_BEHIND, KEK_MISSING, FileKeys
from cluster.node.consensus.node_commands import NodeCommands
from cluster.node.consensus.proposer import Unavailable
from cluster.node.directory import journal_directory
from cluster.node.key_ring import ring_of
from cluster.node.problems import Problems
from cluster.node.storage.data_files import DataFiles
from cluster.node.storage.opened_node import open_node
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION, Barrier, Command
from cluster.state.core.results import Code, Result
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import RotateKeys
from cluster.state.members.key_rotation import rotation
from cluster.state.members.records import KeyRotation
from cluster.state.members.versions import ReportMember
from datastore.errors import DatastoreError, WrongKey
from datastore.header import Identity, header_of
from datastore.journal import Journal, JournalEntry
from datastore.keys import KeyEncryptionKey, KeyRing, new_data_key, new_kek
from datastore.segment import COUNTER_SCHEMA, SCHEMA
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.state.fixtures import CLUSTER_ID, OPERATOR, START_MS, new_state

MEMBER = "0a" * 16
NODE = f"watchword://{CLUSTER_ID}/node/{MEMBER}"
IDENTITY = Identity(CLUSTER_ID, 1, "1c" * 16)
DIRECTORY = Path("/node")
SEEDED = random.Random(5)
OLD, NEW, THIRD = (new_kek(SEEDED.randbytes) for _ in range(3))
KEEP = 3


class PowerCut(Exception):
    """Not a DatastoreError, so that no code handles it."""


class Quiet:
    """A log that drops everything."""

    def info(self, _event: str, **_fields: object) -> None: ...

    warning = error = info


class Direct:
    """A worker that runs its work at once, in the caller's thread."""

    def __call__[T](
        self, work: Callable[[], T], then: Callable[[T], None], failed: Callable[[Exception], None]
    ) -> None:
        try:
            result = work()
        except DatastoreError as error:
            failed(error)
        else:
            then(result)


class Machine:
    """A single node without Raft: each command is appended, synced and applied at once."""

    def __init__(self, files: MemoryFiles, *keks: KeyEncryptionKey) -> None:
        self.files = files
        self.random = random.Random(len(files.snapshot())).randbytes
        self.node = open_node(files, DIRECTORY, keks[0], self.random, KEEP, other_keks=keks[1:])
        self.journal: Journal = self.node.journal
        self.state = self.node.state
        for index in range(self.state.position.index + 1, self.journal.last_index + 1):
            entry = self.journal.entry(index)
            assert entry is not None
            self.state.apply(entry.index, entry.term, START_MS, [entry.data])
        self.problems = Problems(lambda: START_MS)
        self.failures: list[Exception] = []
        self.now = 0.0
        log = cast("FilteringBoundLogger", Quiet())
        self.data_files = DataFiles(
            files=files,
            opened=self.node,
            worker=Direct(),
            transfers=Direct(),
            written=lambda: self.journal.written,
            random=self.random,
            wall_ms=lambda: START_MS,
            take_state=lambda _state: None,
            on_published=self.journal.remove_segments,
            on_failure=self.failures.append,
            log=log,
        )
        self.keys = FileKeys(
            self.node,
            self.data_files,
            cast("NodeCommands", self),
            state=lambda: self.state,
            leads=lambda: True,
            write_data_file=self.write_data_file,
            worker=Direct(),
            random=self.random,
            monotonic=lambda: self.now,
            on_failure=self.failures.append,
            problems=self.problems,
            log=log,
        )

    # As NodeCommands
    def submit(self, command: Command, name: str, answered: Callable[[Result | Unavailable], None]) -> bool:
        answered(self.run(command, NODE, request_id=f"{name}-{self.state.position.index}"))
        return True

    def run(self, command: Command, client: str = OPERATOR, *, request_id: str = "", generated: bytes = b"") -> Result:
        index = self.state.position.index + 1
        packed = pack(command, request_id=request_id or f"r-{index}", client=client, generated=generated)
        payload = pack_group([packed])
        self.journal.append(JournalEntry(payload, index, 1))
        self.journal.sync()
        return self.state.apply(index, 1, START_MS, [payload])[0][0]

    def work(self, entries: int = 3) -> None:
        for _ in range(entries):
            self.run(Barrier())

    def write_data_file(self) -> bool:
        return self.data_files.write(self.state.snapshot())

    def turn(self) -> None:
        """A tick, a sync, and a report if it has changed."""
        self.now += 60.0
        self.keys.tick()
        self.journal.sync()
        own = self.keys.report()
        known = member_reads.member_reports(self.state).get(MEMBER)
        if known is None or (known.kek_ids, known.data_key_number) != (own.kek_ids, own.data_key_number):
            command = ReportMember(own.command_version, own.release, own.kek_ids, own.data_key_number)
            assert self.run(command, NODE).code is Code.OK

    def settle(self, turns: int = 25) -> None:
        for _ in range(turns):
            self.turn()
        assert not self.failures

    def rotate(self, kek: KeyEncryptionKey | None = None) -> Result:
        return self.run(RotateKeys(kek.id if kek else ""), generated=self.keys.ring.kek.id.encode())

    @property
    def reported(self) -> int:
        return member_reads.member_reports(self.state)[MEMBER].data_key_number

    def stop(self) -> None:
        self.data_files.close()
        self.journal.close()
        self.files.kill()


def sealed_files(files: MemoryFiles) -> list[str]:
    names = [f"/node/{name}" for name in files.list("/node") if name.startswith("mfa.data")]
    directory = journal_directory(DIRECTORY)
    return names + [f"{directory}/{name}" for name in files.list(directory) if name.endswith(".journal")]


def new_disk(seed: int = 1, *, command_version: int = VERSION) -> MemoryFiles:
    files = MemoryFiles(random.Random(seed))
    randbytes = random.Random(seed + 1).randbytes
    files.make_directory("/node")
    keys = KeyRing.generate(OLD, randbytes)
    write_state(
        files, DIRECTORY, IDENTITY, new_state(command_version=command_version), MEMBER, keys, randbytes, START_MS
    )
    return files


def used_node(seed: int = 1, *keks: KeyEncryptionKey) -> Machine:
    """A node with several data files and journal segments, which has reported its keys."""
    machine = Machine(new_disk(seed), *(keks or (OLD, NEW)))
    for _ in range(KEEP):
        machine.work()
        machine.write_data_file()
        machine.journal.truncate(machine.journal.last_index)  # a new segment, as after a change of leader
        machine.journal.append(JournalEntry(pack_group([pack(Barrier())]), machine.journal.last_index + 1, 1))
        machine.journal.sync()
    machine.work()
    machine.settle(3)
    return machine


def start(files: MemoryFiles, *keks: KeyEncryptionKey) -> Machine:
    return Machine(files, *keks)


def journal_schemas(files: MemoryFiles) -> list[int]:
    return [header_of(files, path).schema for path in sorted(sealed_files(files)) if path.endswith(".journal")]


def test_a_journal_with_counted_nonces_goes_on_with_random_ones() -> None:
    with patch.object(Journal, "create", partial(Journal.create, schema=COUNTER_SCHEMA)):
        disk = new_disk()
    machine = Machine(disk, OLD)
    machine.work()
    machine.settle(3)
    schemas = journal_schemas(machine.files)
    assert (schemas[0], schemas[-1]) == (COUNTER_SCHEMA, SCHEMA), "the nonces are still counted"
    machine.stop()
    again = start(machine.files, OLD)
    assert again.state.running_digest == machine.state.running_digest


def test_a_new_cluster_has_random_nonces_from_its_start() -> None:
    assert journal_schemas(new_disk()) == [2]


def test_a_new_data_key_is_used_by_journal_and_data_file_and_reported() -> None:
    machine = used_node()
    before = machine.node.keys.active
    assert machine.rotate().code is Code.OK
    machine.settle()
    assert machine.reported == 1
    assert machine.keys.ring.active.id != before.id
    assert (machine.journal.key_number, machine.data_files.current.key_number) == (1, 1)
    newest = sealed_files(machine.files)
    assert header_of(machine.files, "/node/mfa.data").key_number == 1
    assert {header_of(machine.files, path).kek_ids for path in newest} == {(OLD.id,)}
    machine.stop()
    again = start(machine.files, OLD)
    assert again.state.running_digest == machine.state.running_digest
    again.settle(3)
    assert again.reported == 1


def test_after_a_key_exchange_all_files_open_with_the_new_key_alone() -> None:
    machine = used_node()
    assert machine.rotate(NEW).code is Code.OK
    machine.turn()
    assert rotation(machine.state).previous_kek_id == OLD.id
    assert header_of(machine.files, "/node/mfa.data").kek_ids == (NEW.id, OLD.id)
    machine.settle()
    assert (rotation(machine.state).number, machine.reported) == (2, 2)
    files = sealed_files(machine.files)
    assert len(files) > KEEP + 1
    for path in files:
        assert header_of(machine.files, path).kek_ids == (NEW.id,), path
    machine.work()
    machine.stop()
    with pytest.raises(WrongKey, match=NEW.id):
        start(machine.files, OLD)
    again = start(machine.files, NEW)
    assert again.state.running_digest == machine.state.running_digest
    again.settle(3)
    assert again.reported == 2


def test_a_node_stopped_during_an_exchange_still_needs_the_old_key() -> None:
    for kek in (OLD, NEW):
        machine = used_node()
        machine.rotate(NEW)
        machine.turn()
        machine.work()
        digest = machine.state.running_digest
        machine.stop()
        # Older segments and data files still need the old key, so the new key alone is not enough.
        if kek is NEW:
            with pytest.raises(WrongKey, match=OLD.id):
                start(machine.files, NEW)
            continue
        assert start(machine.files, kek).state.running_digest == digest


def power_cuts(rotate: Callable[[Machine], Result], keks: Sequence[KeyEncryptionKey]) -> int:
    """Cut the power before each disk operation of a rotation. Returns the number of operations."""
    operations = 0
    while True:
        machine = used_node(operations + 1)
        rotate(machine)
        countdown = operations

        def before(_operation: str, _path: str) -> None:
            nonlocal countdown
            if countdown == 0:
                raise PowerCut
            countdown -= 1

        machine.files.before = before
        try:
            machine.settle(12)
        except PowerCut:
            pass
        else:
            machine.files.before = None
            assert machine.reported == rotation(machine.state).number
            return operations
        synced = machine.journal.synced_index
        machine.files.crash()
        again = start(machine.files, *keks)
        assert again.state.position.index >= synced, "a synced entry is lost"
        again.settle()
        number = rotation(again.state).number
        assert again.reported == number, f"after a power cut before operation {operations}"
        if rotation(again.state).retired_kek_id:
            assert {header_of(again.files, path).kek_ids for path in sealed_files(again.files)} == {(NEW.id,)}
            again.stop()
            start(again.files, NEW).stop()
        operations += 1


def test_a_power_cut_at_any_step_of_a_new_data_key_is_survived() -> None:
    assert power_cuts(Machine.rotate, (OLD,)) > 15


@pytest.mark.long
@pytest.mark.parametrize("keys", [(OLD, NEW), (NEW, OLD)])
def test_a_power_cut_at_any_step_of_a_key_exchange_is_survived(keys) -> None:
    assert power_cuts(lambda machine: machine.rotate(NEW), keys) > 60


def test_the_order_of_keys_in_the_configuration_does_not_matter() -> None:
    machine = used_node(1, NEW, OLD)
    assert machine.keys.ring.kek == OLD
    machine.keys.hold_keks((NEW, OLD))
    machine.settle(2)
    assert machine.keys.ring.kek == OLD
    assert member_reads.member_reports(machine.state)[MEMBER].kek_ids == tuple(sorted((OLD.id, NEW.id)))


def test_a_missing_key_is_reported_and_not_replaced_by_another() -> None:
    machine = used_node()
    machine.rotate(NEW)
    machine.keys.hold_keks((OLD, THIRD))
    machine.settle(3)
    assert machine.reported == 0
    assert machine.keys.ring.kek == OLD
    assert [problem.name for problem in machine.problems.list_all()] == [KEK_MISSING]
    machine.keys.hold_keks((OLD, NEW))
    machine.settle()
    assert machine.problems.list_all() == ()
    assert machine.reported == 2


def test_an_older_file_that_needs_the_old_key_is_reported() -> None:
    machine = used_node()
    machine.rotate(NEW)
    machine.turn()
    machine.keys.hold_keks((NEW,))
    machine.settle()
    assert rotation(machine.state).number == 2
    assert machine.reported == 1
    (problem,) = machine.problems.list_all()
    assert problem.name == FILE_LEFT_BEHIND
    assert OLD.id in problem.text
    machine.keys.hold_keks((NEW, OLD))
    machine.settle()
    assert (machine.reported, machine.problems.list_all()) == (2, ())


def test_a_damaged_older_file_does_not_prevent_the_exchange() -> None:
    machine = used_node()
    current = machine.data_files.current.position.index
    data = bytearray(machine.files.contents("/node/mfa.data"))
    data[-30] ^= 1
    machine.files.overwrite("/node/mfa.data", bytes(data))
    machine.rotate(NEW)
    machine.settle()
    assert machine.reported == 2
    assert machine.files.contents(f"/node/mfa.data.{current}") == bytes(data), "the damaged file stays as it was"


def test_the_ring_depends_on_the_wanted_and_the_held_keys() -> None:
    active = new_data_key(SEEDED.randbytes)
    unset = KeyRotation(0)
    assert ring_of(unset, active, (OLD, NEW), (NEW.id,)).kek == NEW
    assert ring_of(unset, active, (OLD, NEW), ()).kek == OLD
    exchange = KeyRotation(1, NEW.id, OLD.id)
    assert ring_of(exchange, active, (OLD, NEW, THIRD), (OLD.id,)) == KeyRing(NEW, active, (OLD,), (THIRD,))
    assert ring_of(exchange, active, (NEW,), (OLD.id,)) == KeyRing(NEW, active)
    assert ring_of(exchange, active, (OLD,), (OLD.id,)) == KeyRing(OLD, active)
    over = KeyRotation(2, NEW.id, "", OLD.id)
    assert ring_of(over, active, (OLD, NEW), (OLD.id,)) == KeyRing(NEW, active, (), (OLD,))
