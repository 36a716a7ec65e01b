"""Finds the site's backup folder. All commands that work on it without being given a folder use this module."""

import asyncio
import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from cluster.node.backup.mounts import read_mounts
from datastore.backups.files import BackupFiles
from datastore.backups.listing import list_directory
from datastore.errors import DatastoreError
from datastore.folder_owner import is_folder
from frontends.site import reading
from tools.backup.listing import list_backups
from tools.session import Session
from watchword.errors import InvalidArgument, WatchwordError
from watchword.internal_client import InternalClient
from watchword.problems import current_statuses
from watchword.v1.cluster_pb2 import GetStatusResponse


def find_default_folder(session: Session) -> Path:
    """Return the current directory if it has backups or the site's folder can't be found, and else that folder."""
    with suppress(DatastoreError):
        if list_backups(BackupFiles(), Path()) or list_directory(BackupFiles(), ".").holdings:
            session.output.note("Using the current directory.")
            return Path()
    try:
        folder = asyncio.run(find_site_folder(session))
    except WatchwordError as error:
        session.output.note(f"Using the current directory, because the site's folder was not found: {error}")
        return Path()
    session.output.note(f"Using the site's backup folder, {folder}.")
    return folder


async def find_site_folder(session: Session, endpoint: str | None = None) -> Path:
    """Return the site's backup folder on this machine. Raises WatchwordError."""
    async with session.client(endpoint=endpoint) as client:
        return await choose_mounted(await list_site_folders(client, await statuses_of(client)))


async def statuses_of(client: InternalClient) -> list[GetStatusResponse]:
    """Return the statuses of the nodes that answer. Raises WatchwordError if none does."""
    return [*current_statuses(await client.get_statuses()).values()] or [await client.get_status()]


async def list_site_folders(client: InternalClient, statuses: Sequence[GetStatusResponse]) -> list[Path]:
    """List the folders that the nodes use, a shared one first, or else the one that the site file names.

    A node knows its folder even without a quorum, and also if its own file names it.
    """
    archives = sorted((status.node.archive for status in statuses), key=lambda archive: archive.folder != "shared")
    in_use = dict.fromkeys(archive.directory for archive in archives)
    if folders := [Path(each) for each in in_use if os.path.isabs(each)]:
        return folders
    named = (await read_backups_table(client)).get("directory")
    return [Path(named)] if named and isinstance(named, str) else []


async def read_backups_table(client: InternalClient) -> dict[str, object]:
    table = reading.parse_site_file((await client.get_site()).file).get("backups")
    return table if isinstance(table, dict) else {}


async def choose_mounted(folders: Sequence[Path]) -> Path:
    """Return the first of the site's folders that this machine has. Raises InvalidArgument."""
    if not folders:
        raise InvalidArgument("the site has no backup folder", advice="name one, or run `watchword setup backups`")
    for folder in folders:
        if resolved := await asyncio.to_thread(_resolve_mounted, folder):
            return resolved
    what = f"the site's backup folder {folders[0]} is not available on this machine"
    raise InvalidArgument(what, advice="mount it, or name another folder")


def _resolve_mounted(folder: Path) -> Path | None:
    resolved = Path(os.path.realpath(folder))
    return resolved if is_folder(resolved) and not read_mounts(resolved).find_missing_mount(resolved) else None
