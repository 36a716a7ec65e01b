"""Lets a node be created on a volume of its own.

A node's directory is renamed when it is created and during a failover, so it can't be a mount point itself.
"""

import os
from pathlib import Path
from typing import Final

LOST_AND_FOUND: Final = "lost+found"
NODE: Final = "node"


def is_new_volume(directory: Path) -> bool:
    """Whether this is the top of a file system that has no files, except those of an interrupted attempt."""
    try:
        names = {each.name for each in directory.iterdir() if not each.name.startswith(f".{NODE}.")}
    except OSError:
        return False
    return names == {LOST_AND_FOUND} or (not names and os.path.ismount(directory))


def node_directory(given: Path | None) -> Path | None:
    """Return the directory for a new node: the given one, or a folder in it if it is a new volume."""
    return given / NODE if given is not None and is_new_volume(given) else given
