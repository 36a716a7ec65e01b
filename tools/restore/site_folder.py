"""The backup folders that a state names: in its site file, and in the reports of its nodes."""

from pathlib import Path
from typing import Any

from cluster.services.site.file_facts import tables_in
from cluster.state.apply import State
from cluster.state.members.records import BACKUP_FOLDERS
from cluster.state.site.contents import content_of
from cluster.state.site.records import REVISIONS
from tools.restore.addresses import site_file_of


def backups_table(file: bytes) -> dict[str, Any]:
    """The table `[backups]` of a site file; empty if it has none."""
    table = tables_in(file).get("backups")
    return table if isinstance(table, dict) else {}


def folder_of(state: State) -> Path | None:
    return _folder_in(site_file_of(state))


def former_folders(state: State) -> list[Path]:
    """Those of all kept revisions, newest first. A site that was restored to an earlier time has written there."""
    revisions = filter(None, (state.read(REVISIONS, key) for key in reversed(state.keys(REVISIONS))))
    return [*filter(None, (_folder_in(content_of(state, revision.parts)) for revision in revisions))]


def reported_folders(state: State) -> list[Path]:
    """Those that the nodes have reported. A node that was set up by hand names its folder only in its own file."""
    reports = filter(None, (state.read(BACKUP_FOLDERS, key) for key in state.keys(BACKUP_FOLDERS)))
    return [Path(report.path) for report in reports if report.path and report.path.isprintable()]


def _folder_in(file: bytes) -> Path | None:
    named = backups_table(file).get("directory")
    return Path(named) if named and isinstance(named, str) and named.isprintable() else None
