"""The sources of a restore: files, directories of stopped nodes, and directories of backups and archive files."""

import os
import re
import shutil
from pathlib import Path

import msgspec
import pytest

from cluster.node.directory import DirectoryLock, received_path
from cluster.node.errors import DataRefusedError, DirectoryError, NewerDataError, NodeError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.archive_source import ARCHIVE
from cluster.node.restore.source import BACKUP, NODE, recover_source
from cluster.node.storage.replay import Until
from cluster.state.apply import Position
from cluster.state.core.records import ClusterIdentity
from cluster.state.genesis import build_joining_state
from cluster.state.members.records import Member
from cluster.state.restored_state import Options, Successor, reincarnate
from cluster.state.users import reads as user_reads
from datastore.archive import archive_name
from datastore.backups.files import BackupFiles
from datastore.errors import Damaged, DatastoreError, InUse, NotFound, WrongKey
from datastore.files import RealFile
from datastore.header import Identity
from datastore.keys import new_kek
from datastore.recipients import OpeningKeys, new_recovery_key
from tests.support.node.recovering import recover, same
from tests.support.node.stopped import FILES, KEYS, NOW, SECOND, Stopped, flip, stopped_node, write_copy
from tools.backup.error_messages import format_with_advice


@pytest.fixture
def node(tmp_path: Path) -> Stopped:
    return stopped_node(tmp_path)


def contents(directory: Path) -> dict[str, bytes]:
    return {str(path): path.read_bytes() for path in sorted(directory.rglob("*")) if path.is_file()}


# Files


def test_a_backup_and_a_plain_copy_of_a_data_file(node: Stopped, tmp_path: Path) -> None:
    recovered = recover(node.backup(tmp_path / "b", 5))
    assert (recovered.kind, recovered.entries_left_out, recovered.highest_incarnation) == (BACKUP, None, 1)
    assert same(recovered.state, node.state_at(5))
    copy = tmp_path / "copy"
    shutil.copy(node.directory / "mfa.data", copy)
    copy.chmod(0o644)
    assert recover(copy).state.position.index == 1


def test_a_recovery_key_opens_a_backup_for_its_recipient(node: Stopped, tmp_path: Path) -> None:
    key = new_recovery_key(os.urandom)
    path = node.backup(tmp_path / "b", 5, (key.recipient,))
    assert recover_source(BackupFiles(), path, OpeningKeys((key,))).state.position.index == 5


def test_other_files_are_refused(node: Stopped, tmp_path: Path) -> None:
    path = node.backup(tmp_path / "b", 5)
    with pytest.raises(WrongKey):
        recover_source(BackupFiles(), path, OpeningKeys((new_kek(os.urandom),)))
    flip(path)
    with pytest.raises(Damaged):
        recover(path)
    (tmp_path / "empty").touch()
    with pytest.raises(Damaged):
        recover(tmp_path / "empty")
    with pytest.raises(NotFound):
        recover(tmp_path / "nowhere")
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(Damaged, match="not a regular file"):
        recover(tmp_path / "pipe")


def test_a_moment_before_the_backup_and_an_index_after_it_are_refused(node: Stopped, tmp_path: Path) -> None:
    path = node.backup(tmp_path / "b", 5)
    assert recover(path, Until(index=5)).state.position.index == 5
    for until in (Until(index=4), Until(stamp_ms=NOW + 5 * SECOND - 1)):
        with pytest.raises(DataRefusedError, match="was made after the recovery target"):
            recover(path, until)
    with pytest.raises(DataRefusedError, match="ends at entry 5, before entry 6"):
        recover(path, Until(index=6))


def test_a_node_that_never_got_the_clusters_state_is_refused(node: Stopped, tmp_path: Path) -> None:
    own = node.identity
    identity = ClusterIdentity(own.cluster_id, own.incarnation_counter, own.incarnation_id, NOW)
    write_copy(tmp_path / "b", own, build_joining_state(cluster=identity, members={}, root_certificate=b""))
    with pytest.raises(DataRefusedError, match="was not filled yet"):
        recover(tmp_path / "b")


# Directories of stopped nodes


def test_a_node_gives_its_data_file_and_journal_and_is_not_changed(node: Stopped) -> None:
    node.append(9)
    with max((node.directory / "journal").glob("*.journal")).open("ab") as segment:
        segment.write(b"\x00\x00")  # a torn tail
    before = contents(node.directory)
    recovered = recover(node.directory)
    assert (recovered.kind, recovered.newest_index, recovered.entries_left_out) == (NODE, 9, 0)
    assert same(recovered.state, node.state_at(9))
    assert contents(node.directory) == before


@pytest.mark.parametrize(
    ("until", "index", "left_out"),
    [
        (Until(index=4), 4, 5),
        (Until(stamp_ms=NOW + 7 * SECOND), 7, 2),
        (Until(stamp_ms=NOW + 99 * SECOND), 9, 0),
    ],
)
def test_a_moment_in_the_journal(node: Stopped, until: Until, index: int, left_out: int) -> None:
    node.append(9)
    recovered = recover(node.directory, until)
    assert same(recovered.state, node.state_at(index))
    assert (recovered.entries_left_out, recovered.newest_stamp_ms) == (left_out, NOW + 9 * SECOND)


def test_an_older_generation_is_used_if_the_newest_is_damaged_or_too_new(node: Stopped) -> None:
    node.append(9)
    node.publish(6)
    assert recover(node.directory, Until(index=4)).file.endswith("mfa.data.1")
    flip(node.directory / "mfa.data")
    recovered = recover(node.directory)
    assert same(recovered.state, node.state_at(9))
    assert recovered.file.endswith("mfa.data.1")
    assert [str(node.directory / "mfa.data") in problem for problem in recovered.passed_over] == [True]
    (node.directory / "mfa.data").unlink()  # as after a crash during the publication
    assert same(recover(node.directory).state, node.state_at(9))
    flip(node.directory / "mfa.data.1")
    with pytest.raises(DataRefusedError, match=r"no data file of this node can be used.*damaged"):
        recover(node.directory)


def test_a_node_of_a_newer_version_is_not_damaged(node: Stopped) -> None:
    state = node.state_at(0)
    identity = msgspec.structs.replace(state.identity, command_version=10_000)
    records = [(t, k, msgspec.msgpack.encode(identity) if t == "identity" else v) for t, k, v in state.records()]
    (node.directory / "mfa.data").unlink()
    write_copy(node.directory / "mfa.data", node.identity, state, records=records)
    with pytest.raises(NewerDataError, match="install that version"):
        recover(node.directory)


def test_a_snapshot_that_was_being_installed(node: Stopped) -> None:
    opened = node.open()
    write_copy(Path(received_path(node.directory)), node.identity, node.state_at(20))
    opened.journal.install(20, 1)
    opened.journal.append(node.entry(21))
    opened.journal.sync()
    opened.journal.close()
    recovered = recover(node.directory)
    assert same(recovered.state, node.state_at(21))


def test_a_running_node_is_refused(node: Stopped) -> None:
    lock = DirectoryLock.take(node.directory)
    with pytest.raises(DirectoryError, match=f"in use by process {os.getpid()}; stop that node first"):
        recover(node.directory)
    lock.release()
    opened = node.open()
    with pytest.raises(InUse):
        recover(node.directory)
    opened.journal.close()


def test_a_lost_damaged_or_foreign_journal_is_refused(node: Stopped, tmp_path: Path) -> None:
    node.append(9)
    (tmp_path / "other").mkdir()
    other = stopped_node(tmp_path / "other")
    shutil.copy(node.directory / "mfa.data", other.directory / "mfa.data")
    with pytest.raises(DatastoreError, match="another cluster"):
        recover(other.directory)
    flip(next(iter(sorted((node.directory / "journal").glob("*.journal")))))
    with pytest.raises(Damaged) as raised:
        recover(node.directory)
    assert f"restore from {node.directory / 'mfa.data'} alone (entry 1), or from a backup" in format_with_advice(
        raised.value
    )
    shutil.rmtree(node.directory / "journal")
    with pytest.raises(NotFound, match=r"restore from .*mfa.data alone"):
        recover(node.directory)


def test_an_older_journal_does_not_take_back_what_the_data_file_has(node: Stopped, tmp_path: Path) -> None:
    node.append(5)
    shutil.copytree(node.directory / "journal", tmp_path / "older")
    node.append(9)
    node.publish(8)
    shutil.rmtree(node.directory / "journal")
    shutil.copytree(tmp_path / "older", node.directory / "journal")
    recovered = recover(node.directory)
    assert same(recovered.state, node.state_at(8))
    assert recovered.passed_over == (f"{node.directory / 'journal'} ends at entry 5, before {recovered.file}",)


# Directories of backups and archive files


@pytest.fixture
def shelf(tmp_path: Path) -> Path:
    (tmp_path / "shelf").mkdir()
    return tmp_path / "shelf"


def test_archived_entries_after_the_newest_backup_are_applied(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    node.backup(shelf / "2.backup", 6)
    node.archive(shelf, 2, 4)
    node.archive(shelf, 5, 8)
    node.archive(shelf, 7, 9)
    recovered = recover(shelf)
    assert (recovered.kind, recovered.file, recovered.entries_left_out) == (ARCHIVE, str(shelf / "2.backup"), 0)
    assert same(recovered.state, node.state_at(9))
    for until, index in ((Until(index=4), 4), (Until(stamp_ms=NOW + 8 * SECOND + 5), 8), (Until(index=6), 6)):
        earlier = recover(shelf, until)
        assert same(earlier.state, node.state_at(index))
        assert earlier.entries_left_out == 9 - index
    with pytest.raises(DataRefusedError, match=r"2.backup was made after .* 1.backup was made .* a later target"):
        recover(shelf, Until(index=2))
    with pytest.raises(DataRefusedError, match="before entry 10"):
        recover(shelf, Until(index=10))


@pytest.mark.parametrize("name", ["mfa.data", "mfa.data.old", "journal"])
def test_a_data_file_copied_beside_backups_does_not_make_a_node(node: Stopped, shelf: Path, name: str) -> None:
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 4, 9)
    node.backup(shelf / name, 2)
    recovered = recover(shelf)
    assert (recovered.kind, recovered.state.position.index) == (ARCHIVE, 9)


def test_a_damaged_backup_is_skipped_and_reported(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    flip(node.backup(shelf / "2.backup", 6))
    node.archive(shelf, 2, 9)
    recovered = recover(shelf)
    assert same(recovered.state, node.state_at(9))
    assert "2.backup" in recovered.passed_over[0]
    flip(shelf / "1.backup")
    with pytest.raises(
        DataRefusedError, match=r"holds no good backup \(.*1.backup is damaged.*\); copy a good backup into"
    ):
        recover(shelf)


def test_a_gap_is_reported_and_the_entries_before_it_can_be_restored(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 4, 5)
    node.archive(shelf, 8, 9)
    with pytest.raises(DataRefusedError, match=r"from 6 to 7; .*--index 5"):
        recover(shelf)
    assert same(recover(shelf, Until(index=5)).state, node.state_at(5))


def test_a_gap_is_reported_with_the_unusable_backup_that_would_bridge_it(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    node.backup(later := shelf / "2.backup", 8)
    later.write_bytes(later.read_bytes()[:-1])
    node.archive(shelf, 8, 9)
    with pytest.raises(DataRefusedError, match=r"a later backup can't be used .*2\.backup.* from 4 to 7; .*--index 3"):
        recover(shelf)


def test_a_backup_before_a_gap_can_be_restored(node: Stopped, shelf: Path) -> None:
    node.append(9)
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 6, 9)
    with pytest.raises(DataRefusedError, match="with --index 3"):
        recover(shelf)
    assert same(recover(shelf, Until(index=3)).state, node.state_at(3))


def test_archive_files_may_be_merged_while_they_are_read(node: Stopped, shelf: Path) -> None:
    """A running cluster merges them, also while the entries after the moment are read."""
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 4, 6)
    second = node.archive(shelf, 7, 9)
    kept = second.read_bytes()

    class Merging(BackupFiles):
        def open(self, path: str, *, writable: bool = True) -> RealFile:
            if path == str(second) and second.exists():
                node.archive(shelf, 4, 9)
                second.unlink()
            return super().open(path, writable=writable)

    for until, index in ((Until(), 9), (Until(index=5), 5)):
        (shelf / archive_name(node.identity, 4, 9)).unlink(missing_ok=True)
        second.write_bytes(kept)
        recovered = recover_source(Merging(), shelf, KEYS, until)
        assert same(recovered.state, node.state_at(index))
        assert recovered.passed_over == ()


def test_a_damaged_archive_file_is_named_and_earlier_entries_can_be_restored(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 4, 6)
    flip(node.archive(shelf, 7, 9))
    with pytest.raises(DataRefusedError, match=r"0000000007-.* is damaged .*--index 6"):
        recover(shelf)
    assert same(recover(shelf, Until(index=6)).state, node.state_at(6))


def test_archived_entries_of_another_history_are_refused(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 4, 6, digest=bytes(32))
    with pytest.raises(DataRefusedError, match="different histories; restore that one with --index 3,"):
        recover(shelf)


def restored_backup(node: Stopped, path: Path, counter: int, first_ms: int) -> Path:
    """A backup of a restored cluster, which began after entry 5 at the time `first_ms`."""
    member = Member("node-1", "127.0.0.1:1", "127.0.0.1:2")
    successor = Successor(counter, f"{counter:02x}" * 16, "ab" * 16, member, first_ms)
    state = reincarnate(node.state_at(5), successor, Options())[0]
    write_copy(path, Identity(node.identity.cluster_id, counter, successor.incarnation_id), state)
    return path


def test_an_earlier_incarnation_is_used_only_for_an_earlier_time(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 4, 9)
    restored_backup(node, shelf / "2.backup", 2, NOW + 60 * SECOND)
    assert recover(shelf).identity.incarnation_counter == 2
    before = recover(shelf, Until(stamp_ms=NOW + 9 * SECOND))
    assert same(before.state, node.state_at(9))
    assert before.highest_incarnation == 2, "the next incarnation must be higher"
    with pytest.raises(DataRefusedError):
        recover(shelf, Until(index=4))  # an index is one of the newest incarnation, which begins at 5
    flip(shelf / "2.backup")
    with pytest.raises(DataRefusedError, match=r"2.backup is damaged.*earlier time with --at"):
        recover(shelf)


@pytest.mark.parametrize(
    "name", ["9999999999-deadbeef-{0:016d}-{1:016d}.archive", "5000-deadbeef-{0:016d}-{1:016d}.archive"]
)
def test_a_wrong_incarnation_in_a_name_is_ignored(node: Stopped, shelf: Path, name: str) -> None:
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 4, 9)
    lie = shelf / name.format(1, 2)
    lie.touch()
    with pytest.raises(DataRefusedError, match=f"{lie.name} is of incarnation .* which has no backup"):
        recover(shelf)
    before = recover(shelf, Until(stamp_ms=NOW + 9 * SECOND))
    assert before.highest_incarnation == 1, "the wrong number is not used"
    assert any(lie.name in problem for problem in before.passed_over)


def test_of_two_incarnations_of_one_number_the_later_one_counts(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    member = Member("node-1", "127.0.0.1:1", "127.0.0.1:2")
    state = reincarnate(node.state_at(5), Successor(2, "01" * 16, "cd" * 16, member, NOW + 70 * SECOND), Options())[0]
    write_copy(shelf / "3.backup", Identity(node.identity.cluster_id, 2, "01" * 16), state)
    restored_backup(node, shelf / "2.backup", 2, NOW + 60 * SECOND)
    assert recover(shelf).identity.incarnation_id == "01" * 16


def test_an_archive_file_of_another_cluster_is_refused(node: Stopped, shelf: Path, tmp_path: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    (tmp_path / "other").mkdir()
    foreign = stopped_node(tmp_path / "other").archive(shelf, 4, 9)
    foreign.rename(shelf / archive_name(node.identity, 4, 9))
    with pytest.raises(DataRefusedError, match=r"another cluster.*--index 3"):
        recover(shelf)


def test_a_directory_without_backups_is_refused(shelf: Path) -> None:
    with pytest.raises(NodeError, match="nor one with backups"):
        recover(shelf)


def test_the_key_or_the_kit_selects_one_of_several_clusters(
    node: Stopped, shelf: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.backup(shelf / "1.backup", 3)
    node.archive(shelf, 4, 9)
    (tmp_path / "other").mkdir()
    other = stopped_node(tmp_path / "other")
    with monkeypatch.context() as other_key:
        other_key.setattr("tests.support.node.stopped.KEK", new_kek(os.urandom))
        restored_backup(other, shelf / "2.backup", 7, NOW + 60 * SECOND)
        other.archive(shelf, 4, 20)
    recovered = recover(shelf)
    assert same(recovered.state, node.state_at(9))
    assert (recovered.highest_incarnation, recovered.passed_over) == (1, ())

    other.backup(shelf / "3.backup", 3)  # under the same key
    with pytest.raises(DirectoryError, match=rf"backups of 2 clusters.*{node.identity.name} .*--from-incarnation"):
        recover(shelf)
    for choice in (HistorySelector(cluster_id=node.identity.cluster_id), HistorySelector(node.identity.name)):
        assert same(recover_source(BackupFiles(), shelf, KEYS, choice=choice).state, node.state_at(9))


def test_a_key_that_opens_only_an_earlier_incarnation_needs_a_choice(
    node: Stopped, shelf: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node.backup(shelf / "1.backup", 3)
    with monkeypatch.context() as other_key:
        other_key.setattr("tests.support.node.stopped.KEK", new_key := new_kek(os.urandom))
        restored_backup(node, shelf / "2.backup", 2, NOW + 60 * SECOND)
    with pytest.raises(WrongKey) as raised:
        recover(shelf)
    assert re.search(
        rf"{node.identity.name} .* 2-02020202 \(needs another key.*--from-incarnation", format_with_advice(raised.value)
    )
    chosen = recover_source(BackupFiles(), shelf, KEYS, choice=HistorySelector(node.identity.name))
    assert (chosen.state.position.index, chosen.highest_incarnation) == (3, 2)
    newest = recover_source(BackupFiles(), shelf, OpeningKeys((new_key,)))
    assert (newest.identity.incarnation_counter, newest.passed_over) == (2, ()), "as after a break-in"
    with pytest.raises(DirectoryError, match=f"no copies of 9-ffffffff.*{node.identity.name}"):
        recover_source(BackupFiles(), shelf, KEYS, choice=HistorySelector("9-ffffffff"))
    with pytest.raises(DirectoryError, match="leave out --from-incarnation"):
        recover_source(BackupFiles(), shelf / "1.backup", KEYS, choice=HistorySelector("2-02020202"))


def test_files_that_were_renamed_are_named(node: Stopped, shelf: Path) -> None:
    node.backup(shelf / "1.backup", 3)
    locked = node.archive(shelf, 4, 9)
    locked.rename(f"{locked}.locked")
    for name in ("1.backup.verified", "2.backup.ab-cd.tmp", ".watchword-node-ab"):
        (shelf / name).touch()
    (shelf / "lost+found").mkdir()
    assert recover(shelf).unrecognized == (f"{locked.name}.locked",)


def test_the_users_are_those_of_the_moment(node: Stopped, tmp_path: Path) -> None:
    state = recover(node.backup(tmp_path / "b", 5)).state
    assert isinstance(state.position, Position)
    assert [user.user_id for user in user_reads.list_users(state, "", 10, NOW).users] == [
        f"user-{n}" for n in range(2, 6)
    ]
    assert FILES.exists(str(tmp_path / "b"))
