"""Copies the audit trails that this machine still has into a restored node. Backups don't include them."""

import glob
import os
import shutil
import stat
from collections.abc import Iterator
from pathlib import Path

from cluster.node.events.earlier_trails import KEPT_PREFIX, kept_name, list_earlier_trails
from cluster.node.events.imported_trails import list_imported_trails
from cluster.node.events.lines import LINE_BYTES_MAX, peek
from cluster.node.events.trail import DIRECTORY, number_of
from cluster.state.apply import State
from cluster.state.members.origins import origins_of
from datastore.folder_owner import mode_of
from watchword.paths import PathUnreadable, is_dir, is_file, list_matching


def renamed_directories(directory: Path) -> list[Path]:
    """List what was renamed to `directory`.SUFFIX, as `watchword leave` does it, newest first.

    Raises PathUnreadable.
    """
    return list_matching(directory.parent, f"{glob.escape(directory.name)}.*")[::-1]


def copy_audit_trails(directory: Path, source: Path | None, restored: State) -> list[str]:
    """Copy this cluster's trails from the source, and from renamed node directories.

    Returns lines for the report. A trail that can't be copied never fails the restore.
    """
    lines = []
    try:
        former_nodes = renamed_directories(directory)
    except PathUnreadable as error:
        former_nodes = []
        lines.append(f"warning: {error.filename} was not searched for audit trails: {error.strerror}")
    if source and stat.S_ISDIR(mode_of(source / DIRECTORY, follow=False)):
        former_nodes.insert(0, source)
    for former in former_nodes:
        try:
            for name, files in _find_trails(former, restored):
                if not _has_trail(directory, name):
                    _copy_trail(files, directory / name)
                    lines.append(f"Audit trail: copied from {former}.")
        except OSError as error:
            lines.append(f"warning: the audit trail in {former} was not copied: {error.strerror}")
    return [*dict.fromkeys(lines)] or ["Audit trail: none was found here, so searches begin at this restore."]


def _has_trail(directory: Path, name: str) -> bool:
    """Whether the node has this trail. An earlier restore may have kept it under another number."""
    any_number = f"{KEPT_PREFIX}*-{glob.escape(name.rpartition('-')[2])}"
    return any(list_matching(directory, any_number if name.startswith(KEPT_PREFIX) else glob.escape(name)))


def _find_trails(former: Path, restored: State) -> Iterator[tuple[str, list[Path]]]:
    """Yield the name of the folder for each trail, and its files."""
    identity = restored.identity
    counters = {origin.from_incarnation: origin.from_counter for origin in origins_of(restored).values()}
    trails = (former / DIRECTORY, *list_earlier_trails(former).values(), *list_imported_trails(former))
    for trail in filter(is_dir, trails):
        files = sorted(path for path in trail.iterdir() if number_of(path.name) is not None and is_file(path))
        if not files:
            continue
        with open(files[0], "rb", opener=_open_privately) as file:
            first_line = peek(file.readline(LINE_BYTES_MAX).rstrip(b"\n"))
        if first_line is None or first_line.cluster != identity.cluster_id or not first_line.incarnation.isalnum():
            continue
        # An unknown incarnation began after the recovery point.
        counter = counters.get(first_line.incarnation, identity.incarnation_counter - 1)
        is_nodes_own = trail.parent == former
        name = kept_name(counter, first_line.incarnation) if is_nodes_own else trail.parent.name
        yield name, files


def _copy_trail(files: list[Path], kept: Path) -> None:
    if 2 * sum(file.stat().st_size for file in files) > shutil.disk_usage(kept.parent).free:
        raise OSError(0, "it would take more than half of the free disk space")
    try:
        for folder in (kept, kept / DIRECTORY):
            folder.mkdir(mode=0o700)
        for file in files:
            with (
                open(file, "rb", opener=_open_privately) as old,
                open(kept / DIRECTORY / file.name, "xb", opener=_open_privately) as new,
            ):
                shutil.copyfileobj(old, new)
    except OSError:
        shutil.rmtree(kept, ignore_errors=True)
        raise


def _open_privately(path: str, flags: int) -> int:
    """Open a file without following a link, since root may be reading a folder of the service's user."""
    return os.open(path, flags | os.O_NOFOLLOW, 0o600)
