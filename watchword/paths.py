"""Looks for files and folders without taking an error for their absence.

`Path.exists`, `is_file`, `is_dir` and `glob` answer "no" or "nothing" if they may not look, or if the disk or the share
fails. A machine would then count as free, or a restore would overlook later data. These functions raise PathUnreadable
instead. `tests/test_tidy.py` keeps the others out of the product.
"""

import os
import stat
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path


class PathUnreadable(OSError):
    """The path in `filename` can't be examined, so its existence or its contents are unknown."""


def exists(path: str | Path, *, follow: bool = True) -> bool:
    """Without `follow`, a link counts even if its target is missing."""
    return _read_mode(path, follow=follow) is not None


def is_file(path: str | Path) -> bool:
    return stat.S_ISREG(_read_mode(path) or 0)


def is_dir(path: str | Path) -> bool:
    return stat.S_ISDIR(_read_mode(path) or 0)


def list_matching(folder: Path, pattern: str = "*") -> list[Path]:
    """The entries of a folder whose names match the pattern, sorted. A missing folder has none."""
    try:
        names = os.listdir(folder)
    except FileNotFoundError, NotADirectoryError:
        return []
    except OSError as error:
        raise PathUnreadable(error.errno, error.strerror, str(folder)) from error
    return [folder / name for name in sorted(names) if fnmatchcase(name, pattern)]


def list_tree(folder: Path, pattern: str = "*") -> Iterator[Path]:
    """Yield all that is below a folder by names that match the pattern. Links to other folders are not followed."""
    for path in list_matching(folder, pattern):
        yield path
        if stat.S_ISDIR(_read_mode(path, follow=False) or 0):
            yield from list_tree(path, pattern)


def _read_mode(path: str | Path, *, follow: bool = True) -> int | None:
    try:
        return os.stat(path, follow_symlinks=follow).st_mode
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise PathUnreadable(error.errno, error.strerror, str(path)) from error
