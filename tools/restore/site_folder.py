"""The backup folders that a state names: in its site file, and in the reports of its nodes."""

from pathlib import Path
from typing import Any

from cluster.services.site.file_facts import tables_in
from cluster.services.site.stored_file import is_readable, site_file
from cluster.state.apply import State
from cluster.state.core.parts import content_of
from cluster.state.members.records import BACKUP_FOLDERS
from cluster.state.site.records import REVISIONS


def backups_table(file: bytes) -> dict[str, Any]:
    """Return the table `[backups]` of a site file; empty if it has none."""
    table = tables_in(file).get("backups")
    return table if isinstance(table, dict) else {}


def backup_folder_of(state: State) -> Path | None:
    return _folder_in(site_file(state))


def former_folders(state: State) -> list[Path]:
    """List the folders of all kept revisions, newest first. A site that was taken back in time has used them."""
    revisions = filter(None, (state.read(REVISIONS, key) for key in reversed(state.keys(REVISIONS))))
    files = (content_of(state, revision.parts) for revision in revisions)
    return [*filter(None, map(_folder_in, filter(is_readable, files)))]  # no machine has taken the others


def reported_folders(state: State) -> list[Path]:
    """List the folders that the nodes have reported. One that was set up by hand has its own folder option."""
    reports = filter(None, (state.read(BACKUP_FOLDERS, key) for key in state.keys(BACKUP_FOLDERS)))
    return [Path(report.path) for report in reports if report.path and report.path.isprintable()]


def _folder_in(file: bytes) -> Path | None:
    named = backups_table(file).get("directory")
    return Path(named) if named and isinstance(named, str) and named.isprintable() else None
