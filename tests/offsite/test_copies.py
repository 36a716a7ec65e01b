"""What is uploaded, how old it counts as, and which files a restore trusts."""

import os
import re
import stat
import tarfile
from dataclasses import replace

import pytest

from agent.offsite import copying
from agent.offsite.access import StoreFailed
from agent.offsite.names import parse_stored_name
from agent.offsite.progress import Freshness, Progress, progress_in
from cluster.node.errors import DataRefusedError
from cluster.node.storage.replay import Until
from datastore.backups.files import BackupFiles
from tests.support.offsite.folders import IDENTITY, PUBLIC, START_MS, STRANGE, Folder, LocalStore, fetch


@pytest.fixture
def store(tmp_path):
    return LocalStore(tmp_path / "store")


@pytest.fixture
def node(tmp_path, store):
    return Folder(tmp_path, store).backup(10).archive(11, 12).archive(13, 15).copy()


def uploaded(store):
    return sorted(
        (it.first, it.last, it.is_backup) for it in (parse_stored_name(each.name) for each in store.versions())
    )


def test_a_round_uploads_only_what_is_new_as_one_file(tmp_path, store):
    node = Folder(tmp_path, store).archive(1, 4).backup(4).archive(5, 9).backup(7).archive(10, 10)
    (node.path / "unfinished.archive.tmp").write_bytes(b"x")
    node.copy().copy()
    assert uploaded(store) == [(5, 10, False), (7, 7, True)]

    node.archive(5, 10).archive(11, 11).archive(12, 13).copy()  # the first one is a merged file

    assert uploaded(store) == [(5, 10, False), (7, 7, True), (11, 13, False)]
    assert node.copier.progress() == Progress("1-a1a1a1a1", 13)


def test_entries_count_only_when_a_backup_and_all_before_them_are_uploaded(tmp_path, store, monkeypatch):
    node = Folder(tmp_path, store).backup(10).archive(11, 12)
    node.copier.copy_archive()
    assert node.copier.progress() == Progress()
    assert node.archive(20, 21).copy().copier.progress().index == 12

    node.backup(19).copier.copy_archive()
    assert node.copier.progress().index == 12, "entries after a gap count as copied"
    monkeypatch.setattr(copying, "BUNDLE_BYTES", 1)
    assert node.archive(22, 22).archive(23, 23).copy().copier.progress().index == 23


def test_a_failed_upload_is_repeated(tmp_path, store, node):
    node.archive(16, 16).backup(16)
    store.path.rename(tmp_path / "away")
    for work in (node.copier.copy_archive, node.copier.copy_backup):
        with pytest.raises(FileNotFoundError):
            work()
    assert node.copier.progress().index == 15
    (tmp_path / "away").rename(store.path)
    node.copy()
    assert uploaded(store)[-2:] == [(16, 16, False), (16, 16, True)]


def test_neither_another_incarnation_nor_a_backup_from_the_future_is_copied(store, node):
    node.backup(50, later_s=10**10)
    for counter in (1, 2):
        node.identity = replace(IDENTITY, incarnation_counter=counter, incarnation_id="b2" * 16)
        node.backup(20 + counter).archive(16, 30).copy()
    node.identity = IDENTITY
    assert node.archive(16, 16).copy().copier.progress() == Progress("1-a1a1a1a1", 16)
    assert uploaded(store) == [(10, 10, True), (11, 15, False), (16, 16, False)]


def test_the_nodes_group_may_read_its_files_and_no_others(tmp_path):
    BackupFiles().create(str(tmp_path / "it")).close()
    assert stat.S_IMODE((tmp_path / "it").stat().st_mode) == 0o640


def test_a_copy_is_as_old_as_the_first_change_that_it_lacks():
    freshness = Freshness()
    for now_s, index in enumerate((5, 5, 6, 9)):
        freshness.note("1-a", index, now_s)
    freshness.take(Progress("2-b", 100))
    assert freshness.as_of_s is None, "another incarnation's copies count"
    freshness.take(Progress("1-a", 5))
    assert freshness.as_of_s == 1, "a copy that lacks entries counts as fresh"
    freshness.note("1-a", 9, 500)
    freshness.take(Progress("1-a", 9))
    assert freshness.as_of_s == 500


def test_the_services_status_is_read_back():
    problem = copying.problem_in(StoreFailed("dial tcp: connection refused"), None)
    for each in (Progress(), Progress("1-a1a1a1a1", 7, "the account can delete files", problem)):
        assert progress_in(each.line()) == each
    assert progress_in("Copied up to entry x") == Progress()


def test_the_copies_of_several_machines_complete_each_other(tmp_path, store, node):
    other = Folder(tmp_path, store).backup(9).archive(10, 15).archive(16, 18).copy()
    files, result = fetch(store, tmp_path)
    assert (files, result.skipped) == (
        node.contents() | {n: it for n, it in other.contents().items() if "arch" in n},
        [],
    )


def test_what_the_cluster_has_not_sealed_is_skipped(tmp_path, store, node):
    Folder(tmp_path, store, STRANGE).backup(12, later_s=99).archive(13, 15).archive(16, 99).copy()
    Folder(tmp_path, store, STRANGE, replace(IDENTITY, incarnation_counter=7)).backup(500).copy()
    for number, junk in enumerate((b"", os.urandom(2000))):
        for suffix in ("tar", "backup"):
            name = f"watchword-c1c1c1c1-1-a1a1a1a1-16-16-20240101T000000Z-{number:016}.{suffix}"
            (store.path / name).write_bytes(junk)

    with pytest.raises(DataRefusedError, match=r"not open the newest incarnation: 7-a1a1a1a1 .*--from-incarnation"):
        fetch(store, tmp_path)
    files, result = fetch(store, tmp_path, incarnation=IDENTITY.name)

    assert files == node.contents(), "an added file was used"
    assert (len(result.skipped), result.highest) == (7, 1)


def test_an_old_or_foreign_file_under_a_new_name_is_skipped(tmp_path, store, node):
    old = Folder(tmp_path, store).backup(3).path
    foreign = Folder(tmp_path, store, identity=replace(IDENTITY, cluster_id="c1c1c1c1" + "0" * 24)).backup(99)
    foreign.archive(100, 101).copy()
    store.put(next(old.iterdir()), f"watchword-c1c1c1c1-1-a1a1a1a1-98-98-20240101T000000Z-{0:016}.backup")
    assert fetch(store, tmp_path)[0] == node.contents(), "a renamed or foreign file was used"


@pytest.mark.parametrize("kind", [tarfile.REGTYPE, tarfile.SYMTYPE])
def test_a_bundle_can_write_nothing_but_archive_files(tmp_path, store, node, kind):
    member = tarfile.TarInfo("../escaped" if kind == tarfile.REGTYPE else f"1-a1a1a1a1-{16:016}-{16:016}.archive")
    member.type, member.linkname = kind, "../escaped"
    with tarfile.open(store.path / f"watchword-c1c1c1c1-1-a1a1a1a1-16-16-20240101T000000Z-{0:016}.tar", "w") as bundle:
        bundle.addfile(member)
    files, result = fetch(store, tmp_path)
    assert (files, len(result.skipped), (tmp_path / "escaped").exists()) == (node.contents(), 1, False)


@pytest.mark.parametrize("is_backup", [True, False])
def test_files_that_only_the_recovery_key_opens_need_a_decision(tmp_path, store, node, is_backup):
    other = Folder(tmp_path, store, PUBLIC).backup(15).archive(16, 17)
    (other.copier.copy_backup if is_backup else other.copier.copy_archive)()

    with pytest.raises(DataRefusedError, match="opens only with the recovery key"):
        fetch(store, tmp_path)
    assert fetch(store, tmp_path, recovery_key_files="skip")[0] == node.contents()
    assert fetch(store, tmp_path, recovery_key_files="use")[0].keys() & other.contents().keys()


def test_what_was_stored_after_a_theft_of_the_key_can_be_left_out(tmp_path, store, node):
    store.now_s = 2000
    Folder(tmp_path, store).backup(15).archive(16, 17).copy()
    assert fetch(store, tmp_path, stored_before_ms=2_000_500)[0] == node.contents(), "a later file was used"
    with pytest.raises(DataRefusedError, match="no authentic backup"):
        fetch(store, tmp_path, stored_before_ms=1_000_000)


def test_a_file_that_is_replaced_during_the_restore_stops_it(tmp_path, store, node):
    listed = store.versions()
    store.versions, store.now_s = lambda: listed, 2000
    store.put(next(node.path.glob("*.backup")), next(each.name for each in listed if each.name.endswith("backup")))
    with pytest.raises(DataRefusedError, match="has changed since"):
        fetch(store, tmp_path)


def test_a_trial_restore_does_not_replace_the_cluster_that_went_on(tmp_path, store, node):
    second = replace(IDENTITY, incarnation_counter=2, incarnation_id="b2" * 16)
    trial = Folder(tmp_path, store, identity=second).backup(16).copy()
    assert fetch(store, tmp_path)[0] == trial.contents()

    node.backup(40).copy()

    with pytest.raises(DataRefusedError, match=r"1-a1a1a1a1 .*2-b2b2b2b2 .*--from-incarnation"):
        fetch(store, tmp_path)
    files, result = fetch(store, tmp_path, incarnation="1-a1a1a1a1")
    assert ([each.split("-")[2:4] for each in files], result.highest) == ([["2", "16"], ["1", "40"]], 2)
    assert result.incarnation == "1-a1a1a1a1", "the other one only shows used codes"


@pytest.mark.parametrize("has_backup", [False, True])
def test_the_copies_of_reverted_machines_need_a_choice(tmp_path, store, node, has_backup):
    """Each machine has a folder of its own, which was reverted with it, so the cluster can't notice."""
    node.backup(15).archive(16, 17).copy()
    reverted = Folder(tmp_path, store).backup(10).archive(11, 12)
    reverted.start_ms += 3_600_000
    reverted.archive(13, 14).copy()
    if has_backup:
        reverted.backup(14).archive(15, 15).copy()

    with pytest.raises(DataRefusedError, match="incarnation 1 has 2 different histories") as raised:
        fetch(store, tmp_path)

    later, earlier = re.findall(r"(1-a1a1a1a1-\w+) \(", str(raised.value))
    for name, folder, last_file in ((earlier, node, f"{16:016}-{17:016}"), (later, reverted, f"{14 + has_backup:016}")):
        files = fetch(store, tmp_path, incarnation=name)[0]
        assert files.keys() <= folder.contents().keys()
        assert any(each.endswith(f"{last_file}.archive") for each in files)


def test_an_earlier_incarnation_with_a_former_key_is_not_looked_at(tmp_path, store):
    Folder(tmp_path, store, PUBLIC).backup(5).copy()
    node = Folder(tmp_path, store, identity=replace(IDENTITY, incarnation_counter=2)).backup(6).copy()
    assert fetch(store, tmp_path)[0] == node.contents()


@pytest.mark.parametrize("until", [Until(index=12), Until(stamp_ms=START_MS + 12_000)])
def test_an_earlier_target_gets_its_backup_and_all_that_follows(tmp_path, store, node, until):
    node.backup(14).copy().backup(15).archive(16, 17).copy()
    assert fetch(store, tmp_path, until=until)[0] == {n: it for n, it in node.contents().items() if "-1-14-" not in n}


def test_unreadable_files_keep_no_other_from_being_copied(tmp_path):
    store = LocalStore(tmp_path / "far")
    folder = Folder(tmp_path, store).backup(2).archive(3, 4).copy().archive(5, 6).backup(6).archive(7, 9).backup(8)
    for pattern in ("*05-*06.archive", "*-8-*.backup"):
        next(folder.path.glob(pattern)).write_bytes(b"")
    folder.copy()
    assert sorted(parse_stored_name(each.name).last for each in store.path.iterdir()) == [2, 4, 6, 9]
