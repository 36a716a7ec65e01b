"""A backup counts only if it would survive its machine, and an idle site leaves the share alone."""

import os
from pathlib import Path

import pytest

from cluster.node.backup.mounts import Mounts, parse_mount_table
from cluster.node.backup.sharing import RECENT_MS, FolderKind, renew_mark_and_classify_folder
from cluster.node.cluster_views import surviving_point_ms
from cluster.state.clients.commands import AcquireLease, RenewLease
from cluster.state.clients.records import LEASES
from tests.support.node.archive_stage import INTERVAL_S, OPERATOR, Node, Stage, run_nodes
from watchword.v1.site_pb2 import OffsiteCopy


def test_only_a_recent_mark_of_another_member_proves_a_shared_folder(tmp_path: Path) -> None:
    share, own_disk = str(tmp_path), tmp_path / "own"
    own_disk.mkdir()
    assert renew_mark_and_classify_folder(share, "removed", ["a"], 0) is FolderKind.LOCAL
    assert renew_mark_and_classify_folder(share, "a", ["b", "c"], 0) is FolderKind.LOCAL
    assert renew_mark_and_classify_folder(share, "b", ["a", "c"], 0) is FolderKind.SHARED
    assert renew_mark_and_classify_folder(str(own_disk), "c", ["a", "b"], 0) is FolderKind.LOCAL
    assert renew_mark_and_classify_folder(share, "a", ["b", "c"], RECENT_MS) is FolderKind.LOCAL, "an old mark counts"
    assert renew_mark_and_classify_folder(share, "b", ["a", "c"], RECENT_MS) is FolderKind.SHARED
    assert renew_mark_and_classify_folder(f"{share}/missing", "a", ["b"], 0) is FolderKind.UNWRITABLE


def test_strange_marks_prove_nothing_and_no_link_is_followed(tmp_path: Path) -> None:
    (other := tmp_path / "other").write_text("1")
    for name in ("a", "a.new", "b"):
        (tmp_path / f".watchword-node-{name}").symlink_to(other)
    os.mkfifo(tmp_path / ".watchword-node-c")
    (tmp_path / ".watchword-node-d").mkdir()
    assert (renew_mark_and_classify_folder(str(tmp_path), "a", ["b", "c", "d"], 0), other.read_text()) == (
        FolderKind.LOCAL,
        "1",
    )


@pytest.mark.parametrize(
    ("mounted", "fstab", "expected"),
    [
        ("nas:/b {} nfs4 rw", "nas:/b {}/ nfs", FolderKind.SHARED),
        ("systemd-1 {0} autofs rw\n//nas/b {0} cifs rw", "//nas/b {} cifs", FolderKind.SHARED),
        ("/dev/sdb {} ext4 rw", "/dev/sdb {} ext4", FolderKind.LOCAL),
        ("nas:/b {0} nfs rw\ntmpfs {0}/backups tmpfs rw", "", FolderKind.LOCAL),
        ("", " #nas:/b {} nfs\n/dev/sda2 none swap\n/dev/sda1 / ext4", FolderKind.LOCAL),
        ("nas:/b {}-2 nfs rw", "nas:/b {} nfs", FolderKind.UNMOUNTED),
        ("systemd-1 {} autofs rw", "nas:/b {} nfs", FolderKind.UNMOUNTED),
    ],
)
def test_the_only_node_needs_a_mounted_network_share(tmp_path: Path, mounted: str, fstab: str, expected: str) -> None:
    (folder := tmp_path / "a share/backups").mkdir(parents=True)
    mounts = Mounts(*(parse_mount_table(each.format(f"{tmp_path}/a\\040share")) for each in (mounted, fstab)))
    assert renew_mark_and_classify_folder(str(folder), "a", [], 0, mounts_of=lambda _: mounts) == expected


def test_the_recovery_point_counts_only_copies_that_survive() -> None:
    current = OffsiteCopy(age_ms=9, confirmed=True)
    assert surviving_point_ms(FolderKind.SHARED, 0, current) == 0
    assert surviving_point_ms(FolderKind.LOCAL, 0, current) == 9, "a copy on the machine counts"
    for copy in (None, OffsiteCopy(age_ms=9), OffsiteCopy(confirmed=True, overdue=True)):
        points = {surviving_point_ms(each, 0, copy) for each in FolderKind if each is not FolderKind.SHARED}
        assert points == {None}, "a copy on the machine counts"


def test_an_idle_site_writes_few_files_and_a_change_is_archived_at_once() -> None:
    stage = Stage()
    stage.commit()
    stage.commit_command(AcquireLease("directory", 60_000), OPERATOR)
    nodes = [Node(stage, 1, leads=True), Node(stage, 2)]

    def idle(seconds: int) -> int:
        for _ in range(seconds // 20):
            stage.clock.seconds += 19
            stage.commit_command(RenewLease("directory", 1, 60_000), OPERATOR)
            run_nodes(stage, nodes, 1)
        return sum(each.logged('"archived"') for each in nodes)

    before = idle(100)
    assert 1 <= idle(4_000) - before <= 3, "an idle site keeps writing"
    lease = nodes[0].state.read(LEASES, b"directory")
    assert lease is not None
    assert lease.is_held(stage.clock.wall_ms())
    assert [each.archiver.lag_s(stage.clock.wall_ms()) for each in nodes] == [0, 0]
    stage.commit()
    nodes[0].catch_up()
    assert nodes[0].archiver.lag_s(stage.clock.wall_ms() + 1_000) == 1, "a change waits with the idle entries"
    run_nodes(stage, nodes, INTERVAL_S + 1)
    assert stage.restored().position.index == len(stage.entries)
