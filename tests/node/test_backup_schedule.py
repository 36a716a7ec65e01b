"""Scheduled backups: one node writes, verifies and prunes them, and a crash at any step leaves no incomplete file."""

import random

import pytest

from cluster.node.backup import backup_directory as folder_module
from cluster.node.backup.backup_directory import BackupDirectory, MergeResult
from cluster.node.backup.problems import describe_backup_error
from cluster.node.backup.pruning import NodeFacts
from cluster.node.backup.schedule import AFTER_THE_LEADER_S, DAMAGED, FAILING, HANGING, NOT_PRUNED, OVERDUE
from datastore.archive import archive_name, verify_archive
from datastore.backups.listing import list_archives, list_directory
from datastore.backups.names import parse_backup_name
from datastore.backups.retention import KeepNumbers
from datastore.backups.verification_record import read_record
from datastore.datafile import verify_data_file
from datastore.errors import Damaged, StorageFailed
from datastore.header import Identity
from datastore.keys import KeyRing, new_kek
from tests.support.long import long_except
from tests.support.node.archive_stage import EVERY_S, IDENTITY, KEYS, PATH, Node, Stage, run_nodes


@pytest.fixture
def stage() -> Stage:
    return Stage()


def backups(stage: Stage) -> list[int]:
    return [backup.index for backup in list_directory(stage.files, PATH).files_of(IDENTITY).backups]


async def test_the_first_backup_at_once_and_later_ones_by_the_schedule(stage: Stage) -> None:
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    node.run(2)
    assert backups(stage) == [5]
    noted = read_record(stage.files, list_directory(stage.files, PATH).files_of(IDENTITY).backups[0].path)
    assert noted is not None
    assert noted.opened
    stage.commit(5)
    node.run(60)
    assert backups(stage) == [5]
    stage.clock.seconds += EVERY_S
    node.run(60)
    assert backups(stage) == [5, 10]
    assert node.problems.found == {}


async def test_one_node_writes_the_backups_for_all(stage: Stage) -> None:
    stage.commit(5)
    nodes = [Node(stage, number, leads=number == 2) for number in (1, 2, 3)]
    for _ in range(3):
        run_nodes(stage, nodes, AFTER_THE_LEADER_S + 30)
        stage.commit(3)
        stage.clock.seconds += EVERY_S
    assert len(backups(stage)) == 3
    assert [node.schedule.written_count for node in nodes] == [0, 3, 0]


async def test_without_the_lease_no_backup_is_written(stage: Stage) -> None:
    stage.lease = "another"
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    run_nodes(stage, [node], 1)
    assert backups(stage) == []


async def test_backups_are_pruned_with_their_archive_files(stage: Stage) -> None:
    node = Node(stage, 1, leads=True)
    for _ in range(40):
        stage.commit(3)
        node.run(6)
        stage.clock.seconds += EVERY_S
    kept = backups(stage)
    assert 4 <= len(kept) <= 7
    holding = list_directory(stage.files, PATH).files_of(IDENTITY)
    assert holding.archives[0].first_index <= kept[0] + 1, "archive files continue the oldest backup"
    assert holding.archives[0].last_index > kept[0], "earlier archive files are removed"
    assert stage.tip() == len(stage.entries)
    noted = {name for name in stage.files.list(PATH) if name.endswith(".verified")}
    assert noted == {f"{name}.verified" for name in stage.files.list(PATH) if name.endswith(".backup")}
    stage.restored()


async def test_a_backup_that_is_damaged_when_it_is_read_back_gets_no_name(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    real = stage.files.open

    def flipping(path: str, *, writable: bool = True):  # type: ignore[no-untyped-def]
        if ".backup." in path and not writable:
            data = stage.files.contents(path)
            stage.files.overwrite(path, data[:-40] + bytes([data[-40] ^ 1]) + data[-39:])
        return real(path, writable=writable)

    with monkeypatch.context() as patched:
        patched.setattr(stage.files, "open", flipping)
        node.run(3)
        assert "is damaged" in node.problems.found[FAILING]
        assert [name for name in stage.files.list(PATH) if "backup" in name] == []
    node.run(30)
    assert backups(stage) == [5]
    assert node.problems.found == {}


async def test_a_full_disk_is_reported_and_older_backups_are_kept(stage: Stage) -> None:
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    node.run(5)
    stage.clock.seconds += EVERY_S
    stage.files.space_bytes = 200
    stage.commit(5)
    node.run(60)
    assert "free space on that disk" in node.problems.found[FAILING]
    assert backups(stage) == [5]
    stage.clock.seconds += 2 * EVERY_S
    node.run(5)
    assert "hours old" in node.problems.found[OVERDUE]
    stage.files.space_bytes = None
    node.run(60)
    assert node.problems.found == {}
    assert backups(stage) == [5, 10]


async def test_a_failed_backup_is_repeated_although_an_older_one_is_recent(stage: Stage) -> None:
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    node.run(5)
    stage.commit(5)
    stage.files.space_bytes = 10
    node.archiver.wants_backup = True
    node.run(5)
    assert FAILING in node.problems.found
    stage.files.space_bytes = None
    node.run(30)
    assert node.problems.found == {}
    assert backups(stage)[-1] == 10


async def test_the_problem_ends_when_another_node_has_written_a_backup(stage: Stage) -> None:
    stage.commit(5)
    first, second = Node(stage, 1, leads=True), Node(stage, 2)
    first.run(5)
    stage.clock.seconds += EVERY_S
    stage.files.space_bytes = 10
    stage.commit(1)
    first.run(5)
    assert FAILING in first.problems.found
    stage.files.space_bytes = None
    second.catch_up()
    second.archiver._directory.write_backup(second.freeze())
    first.archiver.list_again()
    run_nodes(stage, [first], 3)  # its archive has failed too, and waits before it lists again
    assert FAILING not in first.problems.found
    assert first.schedule.written_count == 1


async def test_a_backup_counts_although_old_files_cannot_be_removed(stage: Stage) -> None:
    node = Node(stage, 1, leads=True)
    for _ in range(5):
        stage.commit(3)
        node.run(6)
        stage.clock.seconds += EVERY_S

    def before(operation: str, path: str) -> None:
        if operation == "remove":
            raise StorageFailed(path, "remove", OSError(13, "no"))

    stage.files.before = before
    node.run(20)
    assert "grant the service account access to it" in node.problems.found[NOT_PRUNED]
    assert node.schedule.written_count == 6
    stage.files.before = None
    stage.clock.seconds += EVERY_S
    node.run(20)
    assert node.problems.found == {}


async def test_a_hanging_mount_is_reported_and_no_work_queues_up(stage: Stage) -> None:
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    node.backup_worker.hangs = True
    node.run(60)
    assert PATH in node.problems.found[HANGING]
    assert len(node.backup_worker.waiting) == 1, "no further work queues up"
    node.backup_worker.hangs = False
    node.backup_worker.go_on()
    node.run(1)
    assert node.problems.found == {}
    assert backups(stage) == [5]


async def test_a_backup_of_another_incarnation_with_the_same_number_does_not_count(stage: Stage) -> None:
    other = Stage(2)
    other.commit(40)
    foreign = Identity(IDENTITY.cluster_id, 1, "ee" * 16)
    writer = BackupDirectory(
        other.files,
        PATH,
        foreign,
        "2" * 32,
        keys=lambda: KEYS,
        random=other.chance.randbytes,
        wall_ms=stage.clock.wall_ms,
    )
    written = writer.write_backup(Node(other, 1).freeze())
    stage.files.overwrite(written.path, other.files.contents(written.path))
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    node.run(5)
    assert backups(stage) == [5]
    assert node.archiver.seen is not None
    assert (node.archiver.seen.oldest, node.archiver.seen.covered) == (5, 5)


async def test_archive_files_of_another_cluster_are_kept(stage: Stage) -> None:
    old = Identity("dd" * 16, 1, "ee" * 16)
    own_old = Identity(IDENTITY.cluster_id, 1, "ab" * 16)
    identity = Identity(IDENTITY.cluster_id, 2, "cd" * 16)
    stage.commit(5)

    def directory(of: Identity) -> BackupDirectory:
        return BackupDirectory(
            stage.files,
            PATH,
            of,
            "2" * 32,
            keys=lambda: KEYS,
            random=stage.chance.randbytes,
            wall_ms=stage.clock.wall_ms,
        )

    for each in (old, own_old):
        directory(each).write_entries(stage.entries, bytes(32))
    own = directory(identity)
    newest = own.write_backup(Node(stage, 1).freeze())
    pruned = own.prune(KeepNumbers(0, 0, 0, 0), NodeFacts(newest, {identity.name}), lambda: True)
    assert (pruned.backups, pruned.archives) == (0, 1)
    assert stage.files.exists(f"{PATH}/{archive_name(old, 1, 5)}")
    assert not stage.files.exists(f"{PATH}/{archive_name(own_old, 1, 5)}")


async def test_small_archive_files_are_merged(stage: Stage) -> None:
    node = Node(stage, 1, leads=True)
    run_nodes(stage, [node], 200, stage.commit)
    many = len(list_archives(stage.files, PATH, IDENTITY))
    assert many > 60
    stage.clock.seconds += EVERY_S
    run_nodes(stage, [node], 4, stage.commit)
    assert len(list_archives(stage.files, PATH, IDENTITY)) < 10
    assert stage.tip() >= len(stage.entries) - 12
    stage.restored()


async def test_merging_pauses_while_it_reads_writes_and_verifies(stage: Stage) -> None:
    run_nodes(stage, [Node(stage, 1, leads=True)], 200, stage.commit)
    pauses = []
    directory = BackupDirectory(
        stage.files,
        PATH,
        IDENTITY,
        "2" * 32,
        keys=lambda: KEYS,
        random=stage.chance.randbytes,
        wall_ms=stage.clock.wall_ms,
        pause=lambda: pauses.append(None),
    )
    files = directory.merge().files
    merged = max(each.last_index + 1 - each.first_index for each in list_archives(stage.files, PATH, IDENTITY))
    assert merged > 100
    # Each small file is checked first, with one pause in it and one after it.
    assert len(pauses) >= 2 * files + 3 * merged / 100, "too few pauses"


async def test_files_are_merged_up_to_a_size_and_never_over_a_gap(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = Node(stage, 1, leads=True)
    run_nodes(stage, [node], 120, stage.commit)
    archives = list_archives(stage.files, PATH, IDENTITY)
    size = len(stage.files.contents(archives[5].path))
    monkeypatch.setattr(folder_module, "MERGED_BYTES_MAX", 20 * size)
    stage.files.remove(archives[30].path)
    merged = node.archiver._directory.merge()
    assert merged.files > 30
    after = list_archives(stage.files, PATH, IDENTITY)
    gap = archives[30]
    assert not [one for one in after if one.first_index <= gap.first_index <= one.last_index]
    assert all(len(stage.files.contents(one.path)) <= 21 * size for one in after)
    for one in after:
        verify_archive(stage.files, one.path, KEYS, IDENTITY)


async def test_a_damaged_archive_file_is_reported_and_kept(stage: Stage) -> None:
    node = Node(stage, 1, leads=True)
    run_nodes(stage, [node], 120, stage.commit)
    path = list_archives(stage.files, PATH, IDENTITY)[7].path
    data = stage.files.contents(path)
    stage.files.overwrite(path, data[:-50] + bytes([data[-50] ^ 1]) + data[-49:])
    stage.clock.seconds += EVERY_S
    run_nodes(stage, [node], 4, stage.commit)
    assert path in node.problems.found[DAMAGED]
    assert stage.files.exists(path)
    assert stage.restored().position.index >= len(stage.entries) - 12, "the new backup replaces its entries"


async def test_archive_files_under_a_lost_key_are_not_merged(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    node = Node(stage, 1, leads=True)
    run_nodes(stage, [node], 120, stage.commit)
    other = KeyRing.generate(new_kek(stage.chance.randbytes), stage.chance.randbytes)
    monkeypatch.setattr(node.archiver._directory, "_keys", lambda: other)
    before = list_archives(stage.files, PATH, IDENTITY)
    assert node.archiver._directory.merge() == MergeResult(0)
    assert list_archives(stage.files, PATH, IDENTITY) == before


def full_directory(stage: Stage) -> Node:
    """A directory in which the next backup leads to pruning and merging."""
    node = Node(stage, 1, leads=True)
    for _ in range(6):
        stage.commit(2)
        node.run(4)
        stage.clock.seconds += EVERY_S
    run_nodes(stage, [node], 50, stage.commit)
    stage.clock.seconds += EVERY_S
    return node


def named_files_are_whole(stage: Stage) -> None:
    for name in stage.files.list(PATH):
        path = f"{PATH}/{name}"
        if name.endswith(".archive"):
            verify_archive(stage.files, path, KEYS, IDENTITY)
        elif name.endswith(".backup"):
            assert parse_backup_name(name) is not None
            verify_data_file(stage.files, path, KEYS, IDENTITY)
        else:
            assert name.endswith((".tmp", ".verified"))


@pytest.mark.parametrize("power_cut", long_except([False, True], True))
async def test_a_kill_at_any_step_leaves_no_incomplete_file_under_its_own_name(power_cut: bool) -> None:
    """At every disk operation of archiving, writing a backup, pruning and merging."""
    stage = Stage()
    full_directory(stage)
    stage.commit(3)
    disk, at, archived = stage.files.snapshot(), stage.clock.seconds, stage.tip()
    reached: set[str] = set()
    cut = 0
    while True:
        stage.files.chance.seed(cut)
        stage.files.restore(disk)
        stage.clock.seconds, stage.lease = at, None
        node = Node(stage, 1, leads=True)
        killed = kill_at(stage, node, cut, reached)
        stage.files.crash() if power_cut else stage.files.kill()
        named_files_are_whole(stage)
        assert stage.tip() >= archived
        stage.restored()
        Node(stage, 1, leads=True).run(3)
        assert stage.tip() == len(stage.entries)
        assert [name for name in stage.files.list(PATH) if name.endswith(".tmp")] == []
        if not killed:
            break
        cut += 1
    assert cut > 40, "there were many steps"
    assert {"append", "sync", "replace", "sync_directory", "create", "remove"} == reached


def kill_at(stage: Stage, node: Node, operations: int, reached: set[str]) -> bool:
    """Runs the node, and ends it at the n-th change of the disk. False: there were fewer changes."""
    killed, left = False, operations

    def before(operation: str, path: str) -> None:
        nonlocal killed, left
        if operation in ("read", "open"):
            return
        reached.add(operation)
        left -= 1
        if left < 0:
            killed = True
            raise InterruptedError

    stage.files.before = before
    for _ in range(12):
        if killed:
            break
        node.run(0.25)
    stage.files.before = None
    return killed


async def test_problems_do_not_ask_for_a_restart() -> None:
    assert describe_backup_error(StorageFailed("/b/x", "write", OSError(28, "full"))) == (
        "cannot write /b/x: No space left on device; free space on that disk"
    )
    assert describe_backup_error(ZeroDivisionError("secret")) == "internal error: ZeroDivisionError; report it"
    assert "is damaged" in describe_backup_error(Damaged("/b/x", 3, "what"))


async def test_a_failed_sync_is_no_backup() -> None:
    stage = Stage()
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    for chance in range(5):
        stage.files.chance = random.Random(chance)
        stage.files.failing_syncs = 3
        node.run(60)
        named_files_are_whole(stage)
    node.run(60)
    assert backups(stage) == [5]
    assert node.problems.found == {}


@pytest.mark.parametrize("doubt", ["clock", "lease", None])
async def test_a_node_prunes_only_with_the_lease_and_a_trusted_clock(stage: Stage, doubt) -> None:
    node = full_directory(stage)
    before, archives = {*backups(stage)}, list_archives(stage.files, PATH, IDENTITY)
    node.trusts_clock, stage.lease = doubt != "clock", "another" if doubt == "lease" else None
    node.archiver.wants_backup = True
    run_nodes(stage, [node], 2, stage.commit)
    assert {*backups(stage)} - before
    assert (before < {*backups(stage)}) == bool(doubt)
    assert len(list_archives(stage.files, PATH, IDENTITY)) < len(archives), "merging goes on"


async def test_a_directory_that_fails_to_sync_gets_no_flood_of_backups(stage: Stage, monkeypatch) -> None:
    def refuse(path: str) -> None:
        raise StorageFailed(path, "sync", OSError(5, "no"))

    monkeypatch.setattr(stage.files, "sync_directory", refuse)
    run_nodes(stage, [node := Node(stage, 1, leads=True)], 90, stage.commit)
    assert len(backups(stage)) == 1
    assert node.logged(FAILING)


async def test_a_backup_from_the_future_delays_no_backup_when_its_date_arrives(stage: Stage) -> None:
    stage.commit(5)
    node = Node(stage, 1, leads=True)
    node.archiver._directory.write_backup(node.freeze(), stage.clock.wall_ms() + int(1500 * EVERY_S))
    for count in (1, 2, 3):
        run_nodes(stage, [node], 2, stage.commit)
        assert node.schedule.written_count == count
        stage.clock.seconds += EVERY_S
