"""Lets root use a share that treats it as a stranger, as an NFS export with `root_squash` does.

Only this thread's identity for the file system changes, and only for one call. The process stays root's, so the owner
of the folder can neither signal it nor read its memory, and no key file is opened meanwhile.
"""

import ctypes
import errno
import os
import stat
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from datastore.errors import StorageFailed


def call_in_folder[T](folder: str | Path, action: Callable[[], T]) -> T:
    """Call `action`. If root is refused, call it again as the owner of the folder."""
    try:
        return action()
    except (OSError, StorageFailed) as error:
        is_refused = error.errno in {errno.EACCES, errno.EPERM}
        if not is_refused or os.geteuid() != 0:
            raise
        folder_status = _stat_nearest_visible(folder)
        if folder_status is None:
            raise
    return call_as_owner(folder_status, action)


def call_as_owner[T](status: os.stat_result, action: Callable[[], T]) -> T:
    """Call `action` with the rights of a file's owner, who also owns what it creates. Only root's rights change."""
    libc = ctypes.CDLL(None)
    previous_group = libc.setfsgid(status.st_gid)
    previous_user = libc.setfsuid(status.st_uid)
    try:
        return action()
    finally:
        libc.setfsuid(previous_user)
        libc.setfsgid(previous_group)


def call_as_folder_owner[T](path: str | Path, action: Callable[[str], T]) -> T:
    """Apply a function such as `os.stat` to a file, as `call_in_folder` does for the folder that holds it."""
    return call_in_folder(os.path.dirname(os.path.abspath(path)), lambda: action(str(path)))


def mode_of(path: str | Path, *, follow: bool = True) -> int:
    """The type and mode of a file; 0 if it is missing or out of reach, which the next use of it reports."""
    try:
        return call_as_folder_owner(path, os.stat if follow else os.lstat).st_mode
    except OSError:
        return 0


def is_folder(path: str | Path) -> bool:
    return stat.S_ISDIR(mode_of(path))


def _stat_nearest_visible(folder: str | Path) -> os.stat_result | None:
    """Return the status of the folder, or of its nearest ancestor that is visible.

    Root can't even see the owner of a folder within a share, so that of the share stands for it.
    """
    path = Path(os.path.realpath(folder))
    for ancestor in (path, *path.parents):
        with suppress(OSError):
            return ancestor.stat()
    return None
