"""Storing a backup: under its name there is always a complete one, or the file from before."""

import hashlib
import random
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from cluster.node.backup.file_check import check_backup
from datastore.errors import StorageFailed
from tests.support.datastore.memory_files import MemoryFiles
from tests.support.node.backups import CREATED_MS, PATH, new_files, new_ring, write_backup
from tests.support.state.fixtures import Driver
from tests.support.state.populated import busy
from tools.backup.incoming_backup import BackupTarget, IncomingBackup, resolve_backup_target
from watchword.errors import AlreadyExists, InvalidArgument, Unexpected, WatchwordError
from watchword.v1.backup_pb2 import BackupDescription, BackupEnd, BackupProgress, CreateBackupResponse

KEYS = new_ring()
TARGET = BackupTarget(Path("/node"), "it.backup")


def parts() -> list[CreateBackupResponse]:
    """The messages that a node sends for a backup."""
    state, files = busy().state, new_files()
    summary = write_backup(files, state, KEYS)
    data = files.contents(PATH)
    said = BackupDescription(
        size_bytes=len(data),
        sha256=hashlib.sha256(data).digest(),
        cluster_id=summary.identity.cluster_id,
        incarnation_counter=1,
        incarnation_id=summary.identity.incarnation_id,
        index=summary.position.index,
        term=summary.position.term,
        created_ms=CREATED_MS,
        digest=summary.digest,
        counts=summary.counts,
    )
    return [
        CreateBackupResponse(progress=BackupProgress(done=1, of=2)),
        CreateBackupResponse(description=said),
        *(CreateBackupResponse(data=data[at : at + 700]) for at in range(0, len(data), 700)),
        CreateBackupResponse(end=BackupEnd(sha256=said.sha256)),
    ]


PARTS = parts()


def new_disk(seed: int = 1) -> MemoryFiles:
    files = MemoryFiles(random.Random(seed))
    files.make_directory("/node")
    return files


def receive(
    files: MemoryFiles,
    target: BackupTarget = TARGET,
    sent: list[CreateBackupResponse] | None = None,
    keys: object = KEYS,
) -> Path:
    receiving = IncomingBackup(files, target, "unique")
    try:
        for part in PARTS if sent is None else sent:
            receiving.take_message(part)
        receiving.verify(keys)  # type: ignore[arg-type]
        return receiving.rename_into_place()
    finally:
        receiving.close()


@pytest.mark.parametrize("keys", [KEYS, None])
def test_a_complete_backup_gets_its_name(keys: object) -> None:
    files = new_disk()
    assert receive(files, keys=keys) == Path("/node/it.backup")
    assert files.list("/node") == ["it.backup"]
    assert check_backup(files, "/node/it.backup", KEYS).users == 2


def test_in_a_directory_the_name_has_cluster_and_log_index() -> None:
    files = new_disk()
    index = PARTS[1].description.index
    assert (
        receive(files, BackupTarget(Path("/node"), None)).name
        == f"watchword-c0c0c0c0-1-{index}-20231114T221500Z.backup"
    )


def changed(number: int, data: bytes) -> list[CreateBackupResponse]:
    return [CreateBackupResponse(data=data) if at == number else part for at, part in enumerate(PARTS)]


def bad_streams() -> Iterator[tuple[str, list[CreateBackupResponse]]]:
    first = PARTS[2].data
    yield "nothing", []
    yield "no end", PARTS[:-1]
    yield "a part is missing", PARTS[:2] + PARTS[3:]
    yield "two parts are swapped", [*PARTS[:2], PARTS[3], PARTS[2], *PARTS[4:]]
    yield "a part twice", [*PARTS[:3], PARTS[2], *PARTS[3:]]
    yield "a bit", changed(2, bytes([first[0] ^ 1]) + first[1:])
    yield "no description", PARTS[2:]
    yield "two descriptions", [*PARTS[:2], PARTS[1], *PARTS[2:]]
    yield "something after the end", [*PARTS, PARTS[2]]
    yield "an end twice", [*PARTS, PARTS[-1]]
    yield "another end", [*PARTS[:-1], CreateBackupResponse(end=BackupEnd(sha256=bytes(32)))]
    yield "a part too large", changed(2, bytes(70_000))
    yield "an empty message", [*PARTS[:2], CreateBackupResponse(), *PARTS[2:]]
    yield "progress in between", [*PARTS[:2], PARTS[0], *PARTS[2:]]


@pytest.mark.parametrize(("what", "sent"), list(bad_streams()))
@pytest.mark.parametrize("keys", [KEYS, None])
def test_an_incomplete_or_changed_backup_is_refused(what: str, sent: list[CreateBackupResponse], keys: object) -> None:
    files = new_disk()
    with pytest.raises(Unexpected, match="no backup was made"):
        receive(files, sent=sent, keys=keys)
    assert files.list("/node") == [], what


def test_a_key_reveals_that_a_node_sent_another_backup_than_described() -> None:
    said = BackupDescription()
    said.CopyFrom(PARTS[1].description)
    said.index += 1
    with pytest.raises(Unexpected, match="not the backup"):
        receive(new_disk(), sent=[CreateBackupResponse(description=said), *PARTS[2:]])


def test_a_wrong_key_is_refused_and_the_right_one_named() -> None:
    files = new_disk()
    with pytest.raises(InvalidArgument) as caught:
        receive(files, keys=new_ring(5))
    assert caught.value.reason == "WRONG_KEY"
    assert KEYS.kek.id in str(caught.value)
    assert files.list("/node") == []


def test_a_disk_that_changes_bytes_is_noticed() -> None:
    files = new_disk()
    receiving = IncomingBackup(files, TARGET, "unique")
    for part in PARTS:
        receiving.take_message(part)
    path = "/node/.watchword-unique.part"
    data = files.contents(path)
    files.overwrite(path, data[:-1] + bytes([data[-1] ^ 1]))
    with pytest.raises(Unexpected, match="check this disk"):
        receiving.verify(None)
    receiving.close()
    assert files.list("/node") == []


def test_a_full_disk_leaves_no_file() -> None:
    files = new_disk()
    files.space_bytes = 900
    with pytest.raises(StorageFailed):
        receive(files)
    assert files.list("/node") == []


def test_after_a_failed_sync_the_backup_gets_no_name() -> None:
    files = new_disk()
    files.failing_syncs = 1
    with pytest.raises(StorageFailed):
        receive(files)
    assert files.list("/node") == []


def other_backup(files: MemoryFiles) -> bytes:
    driver = Driver()
    driver.add_user("old")
    write_backup(files, driver.state, KEYS, "/node/it.backup")
    return files.contents("/node/it.backup")


@pytest.mark.parametrize("replaces", [False, True])
@pytest.mark.parametrize("end", ["crash", "kill"])
def test_after_a_kill_there_is_the_old_or_the_new_backup(replaces: bool, end: str) -> None:
    """It is killed at every write, sync and rename."""
    outcomes = set()
    for cut in range(60):
        files = new_disk(cut)
        old = other_backup(files) if replaces else None
        files.sync_directory("/node")
        stop_at(files, cut)
        done = True
        try:
            receive(files, BackupTarget(Path("/node"), "it.backup", replace=replaces))
        except InterruptedError:
            done = False
        files.before = None
        getattr(files, end)()
        names = [name for name in files.list("/node") if not name.endswith(".part")]
        assert names in ([], ["it.backup"])
        if not names:
            assert not done
            assert not replaces
            outcomes.add("none")
        elif files.contents("/node/it.backup") == old:
            assert not done
            outcomes.add("old")
        else:
            assert check_backup(files, "/node/it.backup", KEYS).users == 2
            outcomes.add("new")
    assert outcomes == {"old" if replaces else "none", "new"}


def stop_at(files: MemoryFiles, operations: int) -> None:
    end = files.operations + operations

    def before(_operation: str, _path: str) -> None:
        if files.operations > end:
            raise InterruptedError

    files.before = before


# Targets


def test_a_symbolic_link_as_target_is_refused(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "file").touch()
    for name, leads_to in (("a", "real"), ("b", "file"), ("c", "nowhere")):
        (tmp_path / name).symlink_to(tmp_path / leads_to)
        with pytest.raises(InvalidArgument, match="symbolic link"):
            resolve_backup_target(str(tmp_path / name), replace=True)


def test_a_world_writable_directory_is_refused_unless_it_is_sticky(tmp_path: Path) -> None:
    place = tmp_path / "open"
    place.mkdir()
    place.chmod(0o777)
    for target in (place, place / "it.backup"):
        with pytest.raises(InvalidArgument, match="every user"):
            resolve_backup_target(str(target))
    place.chmod(0o1777)
    assert resolve_backup_target(str(place)) == BackupTarget(place, None)


def test_an_existing_file_is_replaced_only_with_replace(tmp_path: Path) -> None:
    path = tmp_path / "it.backup"
    path.touch()
    with pytest.raises(AlreadyExists):
        resolve_backup_target(str(path))
    assert resolve_backup_target(str(path), replace=True) == BackupTarget(tmp_path, "it.backup", replace=True)


@pytest.mark.parametrize("make", [lambda path: path / "none" / "it", lambda path: path / "file" / "it"])
def test_a_target_that_cannot_be_written_is_refused(tmp_path: Path, make: Callable[[Path], Path]) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(WatchwordError):
        resolve_backup_target(str(make(tmp_path)))


def test_a_name_that_ends_with_a_slash_must_be_an_existing_directory(tmp_path: Path) -> None:
    with pytest.raises(InvalidArgument, match="not an existing directory"):
        resolve_backup_target(f"{tmp_path}/backups/")
    assert resolve_backup_target(f"{tmp_path}/backups") == BackupTarget(tmp_path, "backups")
    assert resolve_backup_target(f"{tmp_path}/") == BackupTarget(tmp_path, None)


def test_in_a_directory_no_existing_file_is_replaced() -> None:
    files = new_disk()
    target = BackupTarget(Path("/node"), None)
    path = receive(files, target)
    before = files.contents(str(path))
    with pytest.raises(AlreadyExists):
        receive(files, target)
    assert files.contents(str(path)) == before
    assert files.list("/node") == [path.name]
