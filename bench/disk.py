"""The duration of `fdatasync` on the disk with the data, after appends of 4 KiB, as the journal makes them."""

import os
import time
from pathlib import Path

from bench.figures import Spread

APPENDS = 400
BYTES = 4096


def measure(directory: Path) -> Spread:
    """The durations do not include the writes."""
    path = directory / "fdatasync"
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_APPEND, 0o600)
    durations = []
    try:
        for _ in range(APPENDS):
            os.write(descriptor, os.urandom(BYTES))
            before = time.perf_counter()
            os.fdatasync(descriptor)
            durations.append(time.perf_counter() - before)
    finally:
        os.close(descriptor)
        path.unlink()
    return Spread.of(durations)
