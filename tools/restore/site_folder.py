"""What the site's backup folder adds to the restore of a single file, a stopped node or another folder.

It gives no reason to refuse that restore, since the operator may have chosen the file because the folder is damaged.
"""

import os
import threading
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from cluster.node.errors import NodeError
from cluster.node.restore.archive_source import highest_incarnation
from cluster.node.restore.histories import Choice
from cluster.node.restore.source import recover_source
from cluster.node.restore.state_copy import Recovered
from cluster.state.apply import State
from cluster.state.codes_used_later import progress_of
from datastore.backups.files import BackupFiles
from datastore.backups.listing import IncarnationFiles, list_directory
from datastore.backups.names import backup_name_within, parse_backup_name
from datastore.errors import DatastoreError
from datastore.header import Identity, header_of
from datastore.wrapping import Opens
from frontends.site import reading
from tools.restore.addresses import site_file_of
from tools.times import moment

ANSWER_S: Final = 15.0


def backups_table(state: State) -> dict[str, Any]:
    """The site file's table `[backups]`; empty if it has none."""
    with suppress(reading.SiteError):
        if isinstance(table := reading.parsed(site_file_of(state)).get("backups"), dict):
            return table
    return {}


def folder_of(state: State) -> Path | None:
    named = backups_table(state).get("directory")
    return Path(named) if named and isinstance(named, str) else None


def compared_with(folder: Path, recovered: Recovered, keys: Opens) -> tuple[Recovered, list[str]]:
    """Add the folder's highest incarnation and its latest state. Also returns the warnings."""
    if not (ends := _ends_in_time(folder, recovered.identity)):
        return recovered, [
            (
                f"the site's backup folder {folder} can't be read or has no backups, so later data or incarnations may"
                " exist; mount it if you can, and if the site was restored since this copy was made, use --incarnation"
            )
        ]
    highest = highest_incarnation(
        (IncarnationFiles(counter, "") for counter, _ in ends), recovered.highest_incarnation, []
    )
    recovered = replace(recovered, highest_incarnation=highest)
    if max(ends) <= progress_of(recovered.state):
        return recovered, []
    has_later = f"the site's backup folder {folder} has later data"
    try:
        latest = recover_source(BackupFiles(), folder, keys, choice=Choice(cluster_id=recovered.identity.cluster_id))
    except (NodeError, DatastoreError) as error:
        return recovered, [f"{has_later}, which can't be restored as it is: {error.problem}"]
    known = recovered.later.state or recovered.state
    if latest.identity.cluster_id != recovered.identity.cluster_id or progress_of(latest.state) <= progress_of(known):
        return recovered, [f"{has_later}; a dry run with that folder as the source shows how much of it is usable"]
    warning = f"{has_later}, up to {moment(latest.state.position.stamp_ms)}; to keep it, restore from that folder"
    return replace(recovered, later=replace(recovered.later, state=latest.state)), [warning]


def is_ahead_of(folder: Path, source: Path, identity: Identity) -> bool:
    """Whether the site's folder has later data than the source.

    The site's folder is listed first, because both paths may lead to the same share, which keeps growing.
    """
    if os.path.abspath(folder) == os.path.abspath(source) or not (ends := _ends_in_time(folder, identity)):
        return False
    return max(ends) > max(_ends_in_time(source, identity), default=max(ends))


def _ends_in_time(folder: Path, identity: Identity) -> list[tuple[int, int]]:
    """The thread may be left behind, since a mount can hang."""
    found: list[tuple[int, int]] = []

    def look() -> None:
        with suppress(DatastoreError):
            found.extend(_ends(folder, identity))

    thread = threading.Thread(target=look, daemon=True)
    thread.start()
    thread.join(ANSWER_S)
    return [*found]


def _ends(folder: Path, identity: Identity) -> list[tuple[int, int]]:
    """The incarnation and the last entry of the cluster's files, including damaged and renamed backups."""
    files = BackupFiles()
    listing = list_directory(files, str(folder), identity.cluster_id)
    unusable = (*listing.others, *(os.path.basename(path) for path, _ in listing.unreadable))
    names = filter(None, (parse_backup_name(backup_name_within(each) or "") for each in unusable))
    ends = [(each.incarnation_counter, each.index) for each in names if each.cluster_prefix == identity.cluster_id[:8]]
    for each in listing.holdings:
        ends += ((each.incarnation_counter, backup.index) for backup in each.backups)
        with suppress(DatastoreError):
            if each.backups or header_of(files, each.archives[-1].path).identity.cluster_id == identity.cluster_id:
                ends += ((each.incarnation_counter, archive.last_index) for archive in each.archives)
    return ends
