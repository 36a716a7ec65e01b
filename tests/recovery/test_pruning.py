"""The nodes prune only by files that they have checked, and need no free space for it."""

import errno
import os

import pytest

from cluster.node.backup.inventory import Inventory
from cluster.node.backup.period_watch import PeriodWatch
from cluster.node.backup.pruning import NodeFacts
from cluster.node.backup.sharing import FolderKind
from datastore.backups.files import BackupFiles
from datastore.backups.retention import KeepNumbers
from datastore.errors import StorageFailed
from tests.recovery.aging_site import DAY, HOUR, AgingSite
from tests.support.node.stopped import flip


@pytest.fixture
def site(tmp_path, monkeypatch):
    site = AgingSite(tmp_path, monkeypatch)
    site.configure(keep_hourly=6)
    for _ in range(6):
        site.wait(HOUR)
    site.look()
    site.compact()
    return site


@pytest.fixture
def full(site, monkeypatch):
    """The share stays full, as if another program took all space that is freed."""

    def refuse(_files, path):
        raise StorageFailed(path, "create", OSError(errno.ENOSPC, "full"))

    monkeypatch.setattr(BackupFiles, "create", refuse)
    site.mounted_as = FolderKind.UNWRITABLE
    return site


def keep_hours(site, hours):
    site.configure(keep_hourly=hours, keep_daily=0, keep_weekly=0, keep_monthly=0)
    site.work()


@pytest.mark.parametrize("has_key", [True, False])
def test_a_restarted_node_keeps_the_backup_that_bridges_damage(site, monkeypatch, has_key):
    flip(site.files(".archive")[4])
    site.look()
    (gap,) = site.period.gaps
    site.acknowledge()
    for _ in range(8):
        site.wait(DAY)
    site.look()
    ring = site.ring
    with monkeypatch.context() as patch:
        patch.setattr(PeriodWatch, "tick", lambda *_: None)  # its first look takes longer than a backup
        site.restart() if has_key else site.rotate_key()
        site.wait(2 * HOUR)
    site.ring = ring
    site.restart()
    site.look()
    assert gap in site.period.gaps, "the gap has grown"


def test_a_full_share_loses_only_what_each_lower_retention_gives_up(full):
    before = full.files()
    full.wait(2 * HOUR)
    full.look()
    assert full.files() == before
    for hours in (4, 2):
        keep_hours(full, hours)
        full.look()
        assert len(full.files(".backup")) == hours + 1


def test_a_full_share_does_not_wait_for_the_schedule(full):
    keep_hours(full, 2)
    full.look()
    assert len(full.files(".backup")) == 3


@pytest.mark.parametrize("doubt", ["clock", "loss", "lease"])
def test_a_full_share_has_the_same_guards(full, monkeypatch, doubt):
    take = Inventory.check_files

    def slowly(*arguments):
        full.clock.seconds += 61
        return take(*arguments)

    if doubt == "clock":
        full.clock.is_trusted = lambda: False
    elif doubt == "loss":
        sorted(full.files(".archive"), key=os.path.getmtime)[-8].unlink()
    else:
        monkeypatch.setattr(Inventory, "check_files", slowly)
    before = full.files()
    keep_hours(full, 4)
    full.look()
    assert full.files() == before


def test_the_newest_backup_is_read_again_before_a_full_share_is_pruned(full):
    directory, before = full.nodes[0]._archiver._directory, full.files()
    newest = full.share / os.path.basename(max(directory.list_backups()).path)
    status = newest.stat()
    flip(newest)
    os.utime(newest, ns=(status.st_atime_ns, status.st_mtime_ns))  # as after a fault of the disk
    facts = NodeFacts(max(directory.list_backups()), {full.identity.name})
    directory.prune(KeepNumbers(0, 0, 0, 0), facts, lambda: True)
    assert full.files() == before
