"""Finds and reads the stored copies for a drill, in the way that a restore after a disaster would."""

from __future__ import annotations

import os
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from cluster.node.backup.mounts import mounts_for
from cluster.node.backup.sharing import Folder, has_mark
from cluster.node.errors import DirectoryError
from cluster.node.restore.histories import Choice
from cluster.node.restore.source import recover_source
from cluster.node.restore.state_copy import Recovered
from cluster.services.problems.comparisons import AHEAD
from datastore.archive_directory import list_directory
from datastore.backup_files import BackupFiles
from datastore.errors import DatastoreError
from datastore.header import incarnation_name
from datastore.recipients import OpeningKeys
from frontends.site import reading
from tools.restore.drill_steps import RestoreDiffers
from watchword.client import Client
from watchword.errors import FailedPrecondition
from watchword.problems import current_statuses
from watchword.v1.cluster_pb2 import GetStatusResponse, Incarnation


@dataclass(frozen=True, slots=True)
class Stored:
    """A folder of backups. A restore from it must give this incarnation, and reach this entry."""

    folder: Path
    incarnation: Incarnation
    index: int = 0
    is_shared: bool = True


def running(incarnation: Incarnation) -> Choice:
    """A drill tests the copies of the running cluster, whatever else has written beside them."""
    return Choice(incarnation_name(incarnation.counter, incarnation.id), is_running=True)


async def site_folder(client: Client) -> Path | None:
    """The site file's folder for backups; None if it names none."""
    named = reading.parsed((await client.get_site()).file).get("backups", {}).get("directory")
    return Path(named) if named else None


async def check_own_history(client: Client) -> None:
    """The copies of a cluster that was reverted can be restored, but they are not those of the running one."""
    if any(each.name == AHEAD for each in await client.list_problems()):
        raise RestoreDiffers(
            "the copies hold another history than the running cluster", advice="see `watchword status`"
        )


async def statuses_of(client: Client) -> list[GetStatusResponse]:
    """The statuses of the nodes that answer. Raises WatchwordError if none does."""
    return [*current_statuses(await client.get_statuses()).values()] or [await client.get_status()]


def stored_in(given: Path, statuses: Collection[GetStatusResponse]) -> Stored:
    """Raises FailedPrecondition if the copies that would survive are elsewhere, and OSError."""
    folder = Path(os.path.realpath(given))
    if point := mounts_for(folder).missing_for(folder):
        raise FailedPrecondition(f"{point} is in /etc/fstab, but is not mounted", advice="mount it")
    writers = [each.node.archive for each in statuses if has_mark(folder, each.node.member_id, each.wall_ms)]
    is_shared = any(each.folder == Folder.SHARED for each in writers)
    if not is_shared and any(each.node.archive.folder == Folder.SHARED for each in statuses):
        raise FailedPrecondition(f"{given} is not the folder that the nodes share", advice="mount their share there")
    archives = writers or [each.node.archive for each in statuses]
    index = max(max(each.archived_index, each.backup_index) for each in archives)
    return Stored(folder, next(iter(statuses)).incarnation, index, is_shared)


def backup_bytes(stored: Stored) -> int:
    """The size of the backup that a restore would begin with; 0 if there is none, which the restore reports."""
    name, sizes = running(stored.incarnation).incarnation, list[int]()
    with suppress(OSError, DatastoreError):
        holdings = (each for each in list_directory(BackupFiles(), str(stored.folder)).holdings if each.name == name)
        sizes = [os.stat(each.backups[-1].path).st_size for each in holdings if each.backups]
    return max(sizes, default=0)


def recovered_from(stored: Stored, keys: OpeningKeys) -> Recovered:
    """A restore would skip a damaged backup and use an older one. A drill reports it, while it can be replaced."""
    try:
        found = recover_source(BackupFiles(), stored.folder, keys, choice=running(stored.incarnation))
    except DirectoryError as error:
        raise RestoreDiffers(error.problem, advice="check `watchword status`") from error
    if found.passed_over:
        raise RestoreDiffers(found.passed_over[0], advice="move that file elsewhere, and check the storage")
    if (reached := found.state.position.index) < stored.index:
        raise RestoreDiffers(
            f"the copies end at entry {reached}, but the nodes have stored entry {stored.index}",
            advice="check the mount, and whether another program deletes files",
        )
    return found
