"""Finds the site's backup folder for `backup list` and `backup create`. Commands that delete never use it."""

import asyncio
import os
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
from watchword.client import Client
from watchword.errors import InvalidArgument, WatchwordError


def find_folder_for_listing(session: Session) -> Path:
    """Return the current directory if it has backups or the site's folder can't be found, and else that folder."""
    with suppress(DatastoreError):
        if list_backups(BackupFiles(), Path()) or list_directory(BackupFiles(), ".").holdings:
            session.output.note("Listing the current directory.")
            return Path()
    try:
        folder = asyncio.run(find_site_folder(session))
    except WatchwordError as error:
        session.output.note(f"Listing the current directory, because the site's folder was not found: {error}")
        return Path()
    session.output.note(f"Listing the site's backup folder, {folder}.")
    return folder


async def find_site_folder(session: Session, endpoint: str | None = None) -> Path:
    """Ask a node for its backup folder, which it knows even without a quorum or site file. Raises WatchwordError."""
    async with session.client(endpoint=endpoint) as client:
        in_use = (await client.get_status()).node.archive.restorable.directory
        folder = Path(in_use) if os.path.isabs(in_use) else await folder_in_site_file(client)
    if folder is None:
        raise InvalidArgument("the site has no backup folder", advice="name one, or run `watchword setup backups`")
    return await asyncio.to_thread(_resolve_mounted, folder)


async def folder_in_site_file(client: Client) -> Path | None:
    named = reading.parse_site_file((await client.get_site()).file).get("backups", {}).get("directory")
    return Path(named) if named else None


def _resolve_mounted(folder: Path) -> Path:
    resolved = Path(os.path.realpath(folder))
    if not is_folder(resolved) or read_mounts(resolved).find_missing_mount(resolved):
        what = f"the site's backup folder {folder} is not available on this machine"
        raise InvalidArgument(what, advice="mount it, or name another folder")
    return resolved
