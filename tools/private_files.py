"""Writes files that only their owner can read."""

import os
from pathlib import Path


def replace_file(path: Path, contents: bytes) -> None:
    """Replace a private file in one step, durably."""
    beside = path.with_name(f"{path.name}.new")
    with open(os.open(beside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600), "wb") as file:
        file.write(contents)
        file.flush()
        os.fsync(file.fileno())
    beside.replace(path)
