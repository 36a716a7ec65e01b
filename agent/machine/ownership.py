"""Gives files that root creates to the owner of their parent directory, such as the service account.

The service could not read files owned by root.
"""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

ROOT: Final = 0


def other_owner(path: Path) -> tuple[int, int] | None:
    """Return the owner and group of `path` if this process runs as root and the owner is not root."""
    if os.geteuid() != ROOT:
        return None
    found = path.stat()
    return (found.st_uid, found.st_gid) if found.st_uid != ROOT else None


def hand_over(path: Path, like: Path) -> None:
    """Recursively give the root-owned files under `path` to the owner of `like`."""
    owner = other_owner(like)
    if owner is None:
        return
    for entry in (path, *path.rglob("*")):
        # not permitted on a network share, or already deleted
        with contextlib.suppress(PermissionError, FileNotFoundError):
            if entry.lstat().st_uid == ROOT:
                os.chown(entry, *owner, follow_symlinks=False)


def foreign_files(directory: Path) -> list[Path]:
    """The files in a node's directory that belong to another user than the directory."""
    return [each for each in directory.rglob("*") if each.lstat().st_uid != directory.stat().st_uid]


@contextlib.contextmanager
def hand_over_on_exit(directory: Path) -> Iterator[None]:
    """On exit, give the files that root has created in the directory to the directory's owner."""
    try:
        yield
    finally:
        hand_over(directory.resolve(), directory)  # systemd makes links to the directories of some services
