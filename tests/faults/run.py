"""Random faults on real nodes: `python -m tests.faults.run --seconds 600 [--seed N] [--json FILE]`.

Clusters have three and five nodes in turn. A seed always gives the same faults in the same order, but the timing of the
processes differs. After a failure, the directory with the logs and the record is kept, and its path printed.
"""

# ruff: noqa: T201

import argparse
import asyncio
import json
import secrets
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random
from types import FrameType

import pytest

from tests.faults.history import Summary, history
from tests.faults.nemeses import NEMESES, Nemesis
from tests.support.faults.network import programs

SEEDS = 2**32
# Then a new cluster begins, with the other number of nodes.
HISTORY_S = 150.0


def drawn(random: Random, until: float) -> Iterator[Nemesis]:
    """All faults in a random order, again and again, until the time is over."""
    while True:
        for nemesis in random.sample(NEMESES, len(NEMESES)):
            if time.monotonic() >= until:
                return
            yield nemesis


def one(nodes: int, seed: str, until: float) -> Summary:
    """Runs one cluster. Any error counts as a violation."""
    directory, summary = Path(tempfile.mkdtemp(prefix="watchword-faults-")), Summary()
    random = Random(seed)
    try:
        asyncio.run(history(directory, nodes, drawn(random, until), random, summary))
    except Exception as error:  # noqa: BLE001 - recorded as a violation; the next cluster still runs
        summary.violations.append(" ".join([repr(error), *getattr(error, "__notes__", ())]))
    finally:
        if summary.violations:
            print(f"kept: {directory}")
        else:
            shutil.rmtree(directory)
    return summary


def run(seconds: float, seed: int) -> Summary:
    total, end = Summary(), time.monotonic() + seconds
    while time.monotonic() < end:
        nodes = 5 if total.histories % 2 else 3
        found = one(nodes, f"{seed} {total.histories}", min(end, time.monotonic() + HISTORY_S))
        total.add(found)
        faults = sum(found.faults.values())
        print(
            f"{nodes} nodes: {found.operations} operations, {faults} faults, {found.violations or 'no violation'}",
            flush=True,
        )
    return total


def document(total: Summary, seed: int, seconds: float) -> str:
    return json.dumps({"seed": seed, "seconds": seconds, **vars(total)}) + "\n"


def stop(number: int, _frame: FrameType | None) -> None:
    """Handles SIGTERM like an interrupt, so all processes and mounts are cleaned up."""
    raise KeyboardInterrupt(number)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, required=True)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(SEEDS), help="random by default")
    parser.add_argument("--json", type=Path, default=None, metavar="FILE", help="write the summary as JSON")
    options = parser.parse_args()
    try:
        programs()
    except pytest.skip.Exception as reason:  # raised by the tests' helpers if the machine lacks something
        print(reason)
        return 2
    signal.signal(signal.SIGTERM, stop)
    print(f"seed {options.seed}, {options.seconds:.0f} s", flush=True)
    total = run(options.seconds, options.seed)
    for name, count in sorted(total.faults.items()):
        print(f"  {count:5} {name}")
    print(f"{total.operations} operations ({total.unanswered} without an answer): {dict(total.answers.most_common())}")
    print(f"longest recovery {total.recovery_s_max:.1f} s; {len(total.violations)} violations")
    for violation in total.violations:
        print(f"VIOLATION (seed {options.seed}): {violation}")
    if options.json is not None:
        options.json.write_text(document(total, options.seed, options.seconds))
    return 1 if total.violations or not total.operations else 0


if __name__ == "__main__":
    sys.exit(main())
