"""Replaces small files that only their owner can read, such as keys, certificates and markers."""

import os
from pathlib import Path


def replace_file(path: Path, contents: bytes) -> None:
    """Replace a file atomically and durably: a reader finds the old contents or the new ones, also after a crash.

    Raises OSError.
    """
    temporary = path.with_name(f"{path.name}.new")
    temporary.unlink(missing_ok=True)  # what an interrupted attempt has left may have another mode, or be a link
    with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        file.write(contents)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(path)
    directory = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)
