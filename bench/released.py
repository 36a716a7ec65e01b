"""The last release, from `tests/released`, on this Python and with these libraries.

A process imports the release's packages if it starts in their folder. The release has no `bench`, so that package is
always today's. As a program, this module makes a cluster's files in the format of the packages that it imports.
"""

import compileall
import json
import subprocess
import sys
from pathlib import Path

from bench.cluster_under_test import NO_DATA_FILES, ClusterUnderTest
from cluster.node import bootstrap


def unpack(directory: Path) -> Path:
    """Return a new folder with the last release's packages, which are compiled as in an installation."""
    from tests.released.releases import HERE, PREVIOUS, extract  # noqa: PLC0415 - the release has no tests

    extract(HERE / PREVIOUS / "program.tar.xz", directory / PREVIOUS)
    compileall.compile_dir(directory / PREVIOUS, quiet=1)
    return directory / PREVIOUS


def make(source: Path, directory: Path, users: int) -> ClusterUnderTest:
    """Make a cluster that runs the packages in `source`, and writes no data files."""
    directory.parent.mkdir(parents=True, exist_ok=True)
    command = [sys.executable, "-m", "bench.released", json.dumps([str(directory), users])]
    endpoints, metrics = json.loads(subprocess.run(command, cwd=source, stdout=subprocess.PIPE, check=True).stdout)
    return ClusterUnderTest(directory, endpoints, metrics, source)


def main() -> None:
    assert Path(bootstrap.__file__).is_relative_to(Path.cwd()), f"the wrong version was imported: {bootstrap.__file__}"
    directory, users = json.loads(sys.argv[1])
    made = ClusterUnderTest.make(Path(directory), users, is_plain=True, snapshots=NO_DATA_FILES)
    print(json.dumps([made.endpoints, made.metrics]))


if __name__ == "__main__":
    main()
