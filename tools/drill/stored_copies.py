"""Finds the stored copies for a drill, and what the running cluster expects of them."""

import asyncio
import os
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cluster.node.backup.inventory import NAME_PRECISION_MS
from cluster.node.backup.mounts import read_mounts
from cluster.node.backup.sharing import FolderKind, has_mark
from cluster.node.errors import DataRefusedError, DirectoryError
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.archive_source import NO_GOOD_BACKUP
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.problems.comparisons import AHEAD
from cluster.state.apply import Position
from datastore.header import incarnation_name
from tools.drill.steps import RestoreDiffers
from tools.output import Output
from tools.restore.preparation import SCHEDULES_MAX, Purpose, prepare
from tools.restore.request import RestoreRequest
from tools.times import duration
from watchword.errors import FailedPrecondition
from watchword.internal_client import InternalClient
from watchword.v1.cluster_pb2 import GetStatusResponse, Incarnation

UPLOAD_MS_MAX: Final = 120_000  # off-site copies lag behind the folder, however short the backup interval is
_CHECK_THE_COPYING: Final = "check the program that copies the backup folder, and see `watchword status`"
_MAKE_A_BACKUP: Final = (
    "check the storage, move the damaged files out of the folder, run `watchword backup create`, and repeat the drill"
)


@dataclass(frozen=True, slots=True)
class StoredCopies:
    """The copies in a folder, or off site if that is None. A restore must give this incarnation and reach `index`.

    `statuses` are those of the running nodes. `is_copy`: the folder is not the site's, so another program fills it.
    """

    folder: Path | None
    incarnation: Incarnation
    index: int = 0
    is_shared: bool = True
    statuses: Collection[GetStatusResponse] = ()
    is_copy: bool = False


def choose_running_history(incarnation: Incarnation) -> HistorySelector:
    """Choose the history of the running cluster, which a drill tests whatever else has written beside it."""
    return HistorySelector(incarnation_name(incarnation.counter, incarnation.id), is_running=True)


async def is_other_folder(source: Path | None, site_folders: Collection[Path]) -> bool:
    """Whether a folder was named that is not the site's, such as a copy of it."""
    if source is None or not site_folders:
        return False
    return await asyncio.to_thread(lambda: os.path.realpath(source) not in map(os.path.realpath, site_folders))


async def check_own_history(client: InternalClient) -> None:
    """Raise RestoreDiffers if the cluster was reverted: its copies can be restored, but aren't the running one's."""
    if any(each.name == AHEAD for each in await client.list_problems()):
        raise RestoreDiffers(
            "the copies hold another history than the running cluster", advice="see `watchword status`"
        )


def find_stored_copies(given: Path, statuses: Collection[GetStatusResponse]) -> StoredCopies:
    """Describe the copies in a folder, and how far the nodes have filled it.

    Raises FailedPrecondition if the copies that would survive are elsewhere, and OSError.
    """
    folder = Path(os.path.realpath(given))
    if point := read_mounts(folder).find_missing_mount(folder):
        raise FailedPrecondition(f"{point} is in /etc/fstab, but is not mounted", advice="mount it")
    writers = [status.node.archive for status in statuses if has_mark(folder, status.node.member_id, status.wall_ms)]
    is_shared = any(each.folder == FolderKind.SHARED for each in writers)
    if not is_shared and any(each.node.archive.folder == FolderKind.SHARED for each in statuses):
        raise FailedPrecondition(f"{given} is not the folder that the nodes share", advice="mount their share there")
    archives = writers or [each.node.archive for each in statuses]
    index = max(max(each.archived_index, each.backup_index) for each in archives)
    return StoredCopies(folder, next(iter(statuses)).incarnation, index, is_shared)


def check_not_stopped(stored: StoredCopies, position: Position) -> None:
    """Raises RestoreDiffers if the copies lack what a node has had for two backup intervals.

    A node that has just started is excused, since the site may have been off, unless its folder has such a backup.
    """
    for status in stored.statuses:
        archive = status.node.archive
        age_ms = status.wall_ms - position.stamp_ms
        limit_ms = max(SCHEDULES_MAX * archive.schedule_ms, 0 if stored.folder else UPLOAD_MS_MAX)
        is_current = position.index >= (archive.archived_index if archive.idle else status.node.applied_index)
        lacks_backup = any(
            position.stamp_ms + NAME_PRECISION_MS < at_ms < status.wall_ms - limit_ms
            for at_ms in archive.restorable.backups_ms
        )
        if not is_current and age_ms > limit_ms and (archive.running_ms > limit_ms or lacks_backup):
            what = "this copy of the backups has" if stored.is_copy else "the backups have"
            raise RestoreDiffers(
                f"{what} stopped: the recovery point is {duration(age_ms)} old, and {status.node.id} has later changes",
                advice=_CHECK_THE_COPYING if stored.is_copy else "`watchword status` shows the cause",
            )


def read_for_drill(request: RestoreRequest, output: Output, now_ms: int, stored_index: int = 0) -> RecoveredState:
    """Read the data. Raises what a restore would raise, and RestoreDiffers for what it would only warn of."""
    try:
        prepared = prepare(request, Purpose.DRILL, output, now_ms)
    except DirectoryError as error:
        raise RestoreDiffers(error.problem, advice=_advise_on_folder(request)) from error
    except DataRefusedError as error:
        if NO_GOOD_BACKUP in error.problem:  # the advice of a restore names options that a drill lacks
            error.args = (f"{error.problem}; {_MAKE_A_BACKUP}",)
        raise
    for warning in prepared.warnings:
        output.note(f"warning: {warning}")
    if prepared.failures:
        raise RestoreDiffers(prepared.failures[0], advice="")
    if (reached := prepared.recovered.state.position.index) < stored_index:
        raise RestoreDiffers(
            f"the copies end at entry {reached}, but the nodes have stored entry {stored_index}",
            advice="check the mount, and whether another program deletes files",
        )
    return prepared.recovered


def _advise_on_folder(request: RestoreRequest) -> str:
    """A drill has no option that chooses a history, but with --stored it takes that of the running cluster."""
    if request.wanted.choice.is_running:
        return "check that the folder is mounted, and see `watchword status`"
    return "name one backup file with --from, or add --stored to test the copies of the running cluster"
