"""ESTALE in any call on the backup folder: each reader returns the whole result, or says that the share has failed."""

import errno
import os
import tarfile
from itertools import count
from pathlib import Path

import pytest

from agent.offsite.copying import Copier, incarnation_of
from cluster.node.backup import problems
from cluster.node.backup.backup_directory import BackupDirectory
from cluster.node.backup.inventory import Inventory
from cluster.node.backup.pruning import plan_folder
from cluster.node.restore.folder_check import check_directory
from cluster.node.restore.source import recover_source
from datastore.backups import reading_again
from datastore.backups.files import BackupFiles, make_folder_error
from datastore.backups.names import backup_name
from datastore.backups.retention import KeepNumbers
from datastore.errors import StorageFailed
from datastore.keys import KeyRing
from tests.support.long import long_except
from tests.support.node.stopped import KEK, KEYS, NOW, stopped_node
from tools.backup.listing import find_leftover_files, list_backups, plan_directory
from tools.restore.files_with_timeout import FilesWithTimeout

KEEP_ONE = KeepNumbers(hourly=1, daily=0, weekly=0, monthly=0)
HOUR_MS = 3_600_000
CALLS = ("open", "fstat", "pread", "stat", "lstat", "listdir")


@pytest.fixture
def node(tmp_path):
    return stopped_node(tmp_path)


@pytest.fixture
def share(node, tmp_path):
    """Entries 8 to 10 are only in the newest backup, so a reader that skips it gets less."""
    folder = tmp_path / "share"
    folder.mkdir(0o750)
    for hours, index in enumerate((3, 5, 10)):
        node.backup(folder / backup_name(node.identity, index, NOW + 5 * hours * HOUR_MS), index)
    for first, last in ((4, 5), (6, 7), (11, 12), (13, 14)):
        node.archive(folder, first, last)
    return folder


def restore(node, share, files=None):
    recovered = recover_source(files or BackupFiles(), share, KEYS)
    return recovered.copy.path, recovered.state.position, recovered.passed_over, recovered.unrecognized


def restore_with_time_limits(node, share):
    return restore(node, share, FilesWithTimeout())


def verify(node, share):
    return check_directory(BackupFiles(), str(share), KEYS)


def take_inventory(node, share):
    """Twice, since the second one uses what the first has remembered."""
    inventory = Inventory(BackupFiles(), str(share), node.identity.cluster_id, lambda: KEYS)
    return inventory.check_files(None), inventory.check_files(None)


def plan_pruning(node, share):
    return plan_folder(Inventory(BackupFiles(), str(share), node.identity.cluster_id, lambda: KEYS), KEEP_ONE, None)


def prune_by_command(node, share):
    files = BackupFiles()
    listed = list_backups(files, share)
    return listed, plan_directory(files, share, listed, KEEP_ONE, KEYS), find_leftover_files(files, share, NOW)


def list_at_node(node, share):
    keys = KeyRing.generate(KEK, os.urandom)
    folder = BackupDirectory(
        BackupFiles(),
        str(share),
        node.identity,
        "node-1",
        keys=lambda: keys,
        random=os.urandom,
        wall_ms=lambda: NOW + 24 * HOUR_MS,
    )
    return folder.read_contents(1, 14), folder.last_common_stamp(node.entries(2, 14))


def copy_off_site(node, share):
    uploaded = set()

    def put(path, _name, _timeout_s):
        if path.suffix == ".tar":
            with tarfile.open(path) as bundle:
                uploaded.update(bundle.getnames())
        else:
            uploaded.add(path.name)

    copier = Copier(share, incarnation_of(node.identity), put)
    copier.copy_backup()
    copier.copy_archive()
    return uploaded


READERS = (
    restore,
    restore_with_time_limits,
    verify,
    take_inventory,
    plan_pruning,
    prune_by_command,
    list_at_node,
    copy_off_site,
)


class StaleShare:
    """Answers ESTALE to each call on the share for which `is_stale(path)` is true."""

    def __init__(self, share, monkeypatch):
        self.is_stale = lambda _path: False
        self.failures = 0
        self._share = str(share)
        for name in CALLS:
            monkeypatch.setattr(os, name, self._wrap(getattr(os, name)))

    def _wrap(self, call):
        def answer(target, *arguments, **keywords):
            path = os.readlink(f"/proc/self/fd/{target}") if isinstance(target, int) else str(target)
            if path.startswith(self._share) and self.is_stale(Path(path)):
                self.failures += 1
                raise OSError(errno.ESTALE, os.strerror(errno.ESTALE))
            return call(target, *arguments, **keywords)

        return answer


@pytest.mark.parametrize("read", long_except(READERS, restore, plan_pruning, list_at_node, copy_off_site))
def test_one_stale_answer_in_any_call_changes_no_result(node, share, monkeypatch, read):
    expected = read(node, share)
    nfs = StaleShare(share, monkeypatch)
    for stale_call in count():
        calls = count()
        nfs.is_stale = lambda path, calls=calls, stale_call=stale_call: path != share and next(calls) == stale_call
        nfs.failures = 0
        assert read(node, share) == expected, f"after ESTALE in call {stale_call}"
        if not nfs.failures:
            break
    assert stale_call > 10


@pytest.mark.parametrize("read", READERS)
def test_a_file_that_stays_stale_is_a_failure_of_the_share(node, share, monkeypatch, read):
    expected = read(node, share)
    paths = [share, *share.iterdir()]
    nfs = StaleShare(share, monkeypatch)
    refused = 0
    for stale_path in paths:
        nfs.is_stale = stale_path.__eq__
        nfs.failures = 0
        try:
            outcome = read(node, share)
        except StorageFailed as error:
            outcome = error.errno, error.path
        assert outcome == ((errno.ESTALE, str(stale_path)) if nfs.failures else expected), "it went on with less"
        refused += bool(nfs.failures)
    assert refused >= 3


def test_a_restore_outlasts_a_merge_that_deletes_one_file_after_the_other(node, share, monkeypatch):
    """Each file can still be opened, and is stale from then on."""

    def delete_first(path):
        is_next = path in small_files[:1]
        if is_next:
            small_files.pop(0).unlink()
        return is_next

    small_files = [node.archive(share, index, index) for index in range(15, 21)]
    node.archive(share, 15, 20)
    StaleShare(share, monkeypatch).is_stale = delete_first
    _, position, passed_over, _ = restore(node, share)
    assert (position.index, passed_over, small_files) == (20, (), [])


def test_nested_readings_give_up_together():
    passes = []

    @reading_again.reads_again_if_stale
    def inner():
        passes.append("inner")
        make_folder_error("file", "read", OSError(errno.ESTALE, ""))

    @reading_again.reads_again_if_stale
    def outer_that_goes_on():
        with pytest.raises(StorageFailed):
            inner()

    with pytest.raises(StorageFailed):
        outer_that_goes_on()
    assert len(passes) == reading_again.PASSES_FOR_ONE_FILE_MAX


@pytest.mark.parametrize(
    ("number", "on_machine", "in_container"),
    [
        (errno.EHOSTDOWN, "bring back its file server", "bring back its file server"),
        (errno.EAGAIN, "bring back its file server", "bring back its file server"),
        (errno.ESTALE, "unmount the share on this machine, and mount it again", "delete this pod"),
        (errno.EIO, "check its file server and its mount", "check its file server and its mount"),
        (errno.EROFS, "ReadWritePaths=", "mount the volume writable"),
    ],
)
def test_each_failure_of_a_share_has_its_remedy(monkeypatch, number, on_machine, in_container):
    error = make_folder_error("/mnt/backups", "list", OSError(number, ""))
    assert on_machine in problems.describe_backup_error(error)
    assert problems.describe_backup_error(error) == str(error), "no node must be restarted for it"
    monkeypatch.setenv("WATCHWORD_PEERS", "node-1")
    assert in_container in problems.describe_backup_error(error)


def test_a_nodes_own_disk_keeps_its_remedy():
    error = StorageFailed("/var/lib/watchword/node/journal", "sync", OSError(errno.EIO, ""))
    assert error.advice == "repair or replace the disk, then start this node again"
