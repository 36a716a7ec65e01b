"""Cuts the power of real nodes under load many times. Stops at the first lost write, with exit code 1.

    python -m tests.faults.power_cuts --cuts 200 [--seed N] [--json FILE]

The seed decides which disks and nodes lose their power, and after how many writes. The nodes' exact timing differs
between runs.
"""

# ruff: noqa: T201

import argparse
import asyncio
import json
import shutil
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from random import Random, SystemRandom
from typing import Any

import pytest

from tests.faults.disks import Ext4Disk, UnsyncedDisk
from tests.faults.powered import LostWrites, PoweredCluster

CUTS_PER_CLUSTER = 20
CLUSTERS = [(1, UnsyncedDisk), (3, UnsyncedDisk), (1, Ext4Disk), (3, Ext4Disk)]


class Figures:
    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.cuts: Counter[str] = Counter()
        self.acknowledged = self.unknown = 0
        self.violations: list[str] = []
        self._began_s = time.monotonic()

    def add(self, cluster: PoweredCluster) -> None:
        self.acknowledged += cluster.ledger.acknowledged
        self.unknown += cluster.ledger.unknown

    def as_json(self) -> dict[str, Any]:
        return {
            "seed": self.seed,
            "seconds": round(time.monotonic() - self._began_s),
            "cuts": self.cuts.total(),
            "cuts_by_kind": dict(sorted(self.cuts.items())),
            "acknowledged_writes": self.acknowledged,
            "writes_of_unknown_outcome": self.unknown,
            "violations": self.violations,
        }


async def cut_one_cluster(directory: Path, chosen: int, cuts: int, random: Random, figures: Figures) -> None:
    nodes, disk = CLUSTERS[chosen]
    cluster = PoweredCluster.make(directory, nodes, disk)
    try:
        await cluster.begin()
        for _ in range(cuts):
            numbers = random.choice([cluster.numbers, [random.choice(cluster.numbers)]])
            kind = f"{disk.__name__}, {len(numbers)} of {nodes}"
            what = await cluster.cut_and_check(numbers, random)
            figures.cuts[kind] += 1
            print(f"cut {figures.cuts.total()}: {kind}; {what}; {cluster.ledger.acknowledged} acknowledged", flush=True)
    finally:
        figures.add(cluster)
        cluster.close()


def main() -> int:
    parser = argparse.ArgumentParser(prog="make power-cuts")
    parser.add_argument("--cuts", type=int, default=200)
    parser.add_argument("--seed", type=int, default=SystemRandom().randrange(1 << 32))
    parser.add_argument("--json", type=Path)
    options = parser.parse_args()
    print(f"seed {options.seed}")
    random, figures = Random(options.seed), Figures(options.seed)
    place = Path(tempfile.mkdtemp(prefix="watchword-power-cuts-"))
    try:
        for number, done in enumerate(range(0, options.cuts, CUTS_PER_CLUSTER)):
            cuts = min(options.cuts - done, CUTS_PER_CLUSTER)
            directory = place / f"cluster-{number}"
            asyncio.run(cut_one_cluster(directory, number % len(CLUSTERS), cuts, random, figures))
        shutil.rmtree(place)
    except LostWrites as violation:
        figures.violations.append(str(violation))
        print(f"VIOLATION (seed {options.seed}, files in {place}): {violation}", file=sys.stderr)
    except pytest.skip.Exception as reason:  # raised by the tests' helpers if the machine lacks something
        print(f"power cuts can't run on this machine: {reason}", file=sys.stderr)
        return 2
    told = figures.as_json()
    if options.json:
        options.json.write_text(json.dumps(told, indent=1) + "\n")
    print("\n".join(f"{name}: {value}" for name, value in told.items()))
    return 1 if figures.violations else 0


if __name__ == "__main__":
    sys.exit(main())
