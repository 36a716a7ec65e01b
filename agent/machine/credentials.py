"""Presents files as systemd credentials to a process that no unit has given them to."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from watchword.text_files import CREDENTIALS_VARIABLE


@contextlib.contextmanager
def as_credentials(files: dict[str, Path]) -> Iterator[None]:
    """Let this process read files as the credentials with these names."""
    with tempfile.TemporaryDirectory(prefix="watchword-") as directory:
        for name, file in files.items():
            Path(directory, name).symlink_to(file)
        os.environ[CREDENTIALS_VARIABLE] = directory
        try:
            yield
        finally:
            del os.environ[CREDENTIALS_VARIABLE]
