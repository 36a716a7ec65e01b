"""The drill of stored copies passes only if they are intact, complete, and in the folder that would survive."""

from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

import pytest

from cluster.node.backup.sharing import renew_mark_and_classify_folder
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.apply import Position
from tests.support.node.stopped import KEYS, stopped_node
from tools.drill.steps import RestoreDiffers
from tools.drill.stored_copies import (
    StoredCopies,
    check_not_stopped,
    choose_running_history,
    find_stored_copies,
    read_for_drill,
)
from tools.output import Output
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.request import RestoreRequest
from tools.restore.restore_keys import RestoreKeys
from watchword.errors import FailedPrecondition
from watchword.v1.cluster_pb2 import ArchiveStatus, GetStatusResponse, Incarnation, NodeStatus

HOUR_MS = 3_600_000


def recovered_from(stored: StoredCopies) -> RecoveredState:
    request = RestoreRequest(
        stored.folder, RestoreKeys(KEYS), RecoveryTarget(choice=choose_running_history(stored.incarnation))
    )
    return read_for_drill(request, Output(), 0, stored.index)


def test_damaged_incomplete_and_foreign_copies_fail(tmp_path: Path) -> None:
    node = stopped_node(tmp_path)
    node.append(9)
    (share := tmp_path / "share").mkdir()
    node.backup(share / "1.backup", 3)
    node.backup(newest := share / "2.backup", 6)
    node.archive(share, 2, 9)
    stored = StoredCopies(share, Incarnation(counter=1, id=node.identity.incarnation_id), 9)
    assert recovered_from(stored).state.position.index == 9
    for wrong in (replace(stored, index=10), replace(stored, incarnation=Incarnation(counter=1, id="other"))):
        with pytest.raises(RestoreDiffers):
            recovered_from(wrong)
    newest.write_bytes(newest.read_bytes()[:-40] + bytes(40))
    with pytest.raises(RestoreDiffers, match=newest.name):
        recovered_from(stored)


def test_a_local_folder_does_not_stand_in_for_the_share(tmp_path: Path) -> None:
    statuses = []
    for name, index in (("local", 9), ("shared", 7)):
        (tmp_path / name).mkdir()
        renew_mark_and_classify_folder(str(tmp_path / name), name, [], 0)
        node = NodeStatus(member_id=name, archive=ArchiveStatus(folder=name, archived_index=index))
        statuses.append(GetStatusResponse(node=node))
    assert find_stored_copies(tmp_path / "shared", statuses).index == 7
    assert not find_stored_copies(tmp_path / "local", statuses[:1]).is_shared
    with pytest.raises(FailedPrecondition):
        find_stored_copies(tmp_path / "local", statuses)


@pytest.mark.parametrize(
    ("applied", "age_h", "running_h", "idle", "fails"),
    [
        (10, 3, 3, False, True),
        (9, 3, 3, False, False),
        (10, 1, 3, False, False),
        (10, 3, 1, False, False),
        (10, 3, 3, True, False),
    ],
)
def test_backups_have_stopped_if_they_are_behind_and_old_although_a_node_has_run(
    applied, age_h, running_h, idle, fails
):
    archive = ArchiveStatus(archived_index=9, idle=idle, schedule_ms=HOUR_MS, running_ms=running_h * HOUR_MS)
    status = GetStatusResponse(node=NodeStatus(applied_index=applied, archive=archive), wall_ms=age_h * HOUR_MS)
    with pytest.raises(RestoreDiffers, match="have stopped") if fails else nullcontext():
        check_not_stopped(StoredCopies(Path(), Incarnation(), statuses=[status]), Position(9, 1, 0, b""))


@pytest.mark.parametrize(("backup_h", "fails"), [(1, True), (99, False)])
def test_a_restart_of_the_nodes_does_not_excuse_a_copy_that_lacks_an_old_backup(backup_h, fails):
    archive = ArchiveStatus(schedule_ms=HOUR_MS, running_ms=1000, restorable={"backups_ms": [0, backup_h * HOUR_MS]})
    status = GetStatusResponse(node=NodeStatus(applied_index=20, archive=archive), wall_ms=100 * HOUR_MS)
    stored = StoredCopies(Path(), Incarnation(), statuses=[status], is_copy=True)
    with pytest.raises(RestoreDiffers, match="this copy of the backups has stopped") if fails else nullcontext():
        check_not_stopped(stored, Position(9, 1, 0, b""))
