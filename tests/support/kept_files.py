"""Where tests keep locks, downloads and prepared servers between runs."""

import os
import tempfile
from pathlib import Path


def kept_path(name: str) -> Path:
    """Each account has its own paths, because an ordinary user can't write to what a run as root has left."""
    return Path(tempfile.gettempdir()) / f"watchword-tests-{os.geteuid()}-{name}"
