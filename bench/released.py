"""The releases that the targets compare with, from `tests/released`, on this Python and with these libraries.

A process imports the release's packages if it starts in their folder. The release has no `bench`, so that package is
always today's. As a program, this module makes a cluster's files in the format of the packages that it imports.
"""

from __future__ import annotations

import asyncio
import compileall
import json
import subprocess
import sys
from pathlib import Path

from bench import pin
from bench.cluster_under_test import NO_DATA_FILES, SOURCE, ClusterUnderTest
from cluster.node import bootstrap

LATEST = "0.5.0"
NARROW, NARROW_COMMIT = "0.6.0", "d8e5538c"  # the last release that took single calls one at a time


def unpack(directory: Path) -> Path:
    """Return a new folder with the last release's packages, which are compiled as in an installation."""
    from tests.released.releases import HERE, PREVIOUS, extract  # noqa: PLC0415 - the release has no tests

    extract(HERE / PREVIOUS / "program.tar.xz", directory / PREVIOUS)
    compileall.compile_dir(directory / PREVIOUS, quiet=1)
    return directory / PREVIOUS


async def both(directory: Path, users: int, with_pins: bool = False, old: str = LATEST) -> list[ClusterUnderTest]:
    """Make a cluster of an earlier release, and one of this checkout."""
    from tests.released.releases import HERE, extract  # noqa: PLC0415 - earlier releases can't import it

    await asyncio.to_thread(extract, HERE / old / "program.tar.xz", directory / old)
    sources = {"old": directory / old, "new": SOURCE}
    return [
        await asyncio.to_thread(make, source, directory / name, users, with_pins) for name, source in sources.items()
    ]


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
