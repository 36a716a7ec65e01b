"""The release that the targets compare with, from `tests/released`, on this Python and with these libraries.

A process imports the release's packages if it starts in their folder. The release has no `bench`, so that package is
always today's. As a program, this module makes a cluster's files in the format of the packages that it imports.
"""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

from bench import pin
from bench.cluster_under_test import NO_DATA_FILES, ClusterUnderTest
from cluster.node import bootstrap

VERSION = "0.4.0"


def make(source: Path, directory: Path, users: int, with_pins: bool) -> ClusterUnderTest:
    """Make a cluster that runs the packages in `source`, and writes no data files."""
    command = [sys.executable, "-m", "bench.released", json.dumps([str(directory), users, with_pins])]
    endpoints, metrics = json.loads(subprocess.run(command, cwd=source, stdout=subprocess.PIPE, check=True).stdout)
    return ClusterUnderTest(directory, endpoints, metrics, source)


def main() -> None:
    assert Path(bootstrap.__file__).is_relative_to(Path.cwd()), f"the wrong version was imported: {bootstrap.__file__}"
    directory, users, with_pins = json.loads(sys.argv[1])
    made = ClusterUnderTest.make(
        Path(directory), users, 3, pin.hashed() if with_pins else None, is_plain=True, snapshots=NO_DATA_FILES
    )
    print(json.dumps([made.endpoints, made.metrics]))


if __name__ == "__main__":
    main()
