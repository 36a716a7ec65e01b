"""Draws histories at real sites, and checks who gets in: `python -m tests.admission.run --seeds 1-16`.

It prints a line for each seed, and the totals. The exit code is 1 after a violation, or if a history has broken off.
That history's folder then stays, with a log.
"""

# ruff: noqa: T201

import argparse
import itertools
import multiprocessing
import os
import random
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing.connection import wait
from pathlib import Path

from tests.admission import results
from tests.admission.hands import DECKS, RECOVERIES, count_nodes, deal
from tests.admission.results import Plan, Result
from tests.admission.rounds import run_history
from tests.released.releases import HERE, extract
from tests.side_by_side import COPIES, COPY
from tests.support.end_to_end.fake_time import warm
from tests.warm_start import ADDRESS

HISTORIES_MAX = 16  # at once on one machine, in all runs together


@contextmanager
def own_ports() -> Iterator[None]:
    """Choose ports from a share that no other history has. A stopped node's ports must stay free for its return."""
    with socket.socket(socket.AF_UNIX) as claim:
        for share in range(HISTORIES_MAX):
            with suppress(OSError):
                claim.bind(f"\0watchword-admission-{share}")  # it ends with this process
                break
        else:
            raise RuntimeError(f"{HISTORIES_MAX} histories are running already; wait for them, or lower --jobs")
        os.environ.update({COPY: str(share), COPIES: str(HISTORIES_MAX)})
        yield


def run_and_store(plan: Plan, root: Path, environment: dict[str, str], folder: Path) -> None:
    began = time.monotonic()
    commit = subprocess.getoutput("git describe --always --dirty --exclude='*' 2>/dev/null") or "no commit"
    with own_ports():
        history = run_history(root, plan, environment)
    if not history.violations:
        shutil.rmtree(root)
    result = Result(
        plan,
        history.violations,
        str(root),
        recoveries=len(history.recoveries),
        situations=dict(history.situations),
        changes=len(history.model.changes),
        attempts=history.attempts.total(),
        seconds=round(time.monotonic() - began),
        commit=commit,
    )
    results.store(folder, result)


def run_side_by_side(plans: Iterable[Plan], jobs: int, environment: dict[str, str], folder: Path) -> Iterator[Result]:
    """Run each history in a process of its own, unless `folder` says that it has passed."""
    running = {}

    def wait_for_one() -> Result:
        process, plan = running.pop(wait(running)[0])
        process.join()
        return results.load(folder, plan)

    for plan in plans:
        if (stored := results.load(folder, plan)) and not stored.violations:
            yield stored
            continue
        root = Path(tempfile.mkdtemp(prefix=f"admission-{plan.seed}-"))
        print(f"seed {plan.seed}: running in {root}", file=sys.stderr, flush=True)
        results.store(folder, Result(plan, [f"seed {plan.seed}: its process has ended without a result"], str(root)))
        process = multiprocessing.get_context("fork").Process(
            target=run_and_store, args=(plan, root, environment, folder)
        )
        process.start()
        running[process.sentinel] = process, plan
        if len(running) == jobs:
            yield wait_for_one()
    while running:
        yield wait_for_one()


def wait_for_histories() -> None:
    """After Ctrl-C, they stop their sites, for which they need the warm process."""
    for process in multiprocessing.active_children():
        process.join()


def parse_seeds(text: str) -> range:
    first, _, last = text.partition("-")
    if not (seeds := range(int(first), int(last or first) + 1)):
        raise ValueError(text)
    return seeds


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.admission.run", description=__doc__)
    add = parser.add_argument
    add("--seeds", "--seed", type=parse_seeds, metavar="N[-M]", help="by default a random one")
    add("--seconds", type=float, default=0, help="without --seeds, begin further histories for this long")
    add("--jobs", type=int, default=1, choices=range(1, HISTORIES_MAX + 1), metavar="N", help="histories at once")
    add("--results", type=Path, metavar="FOLDER", help="keep the results here, and skip the seeds that have passed")
    add("--nodes", type=int, choices=list(DECKS), help="by default three for an odd seed, and one for an even seed")
    add("--rounds", type=int, default=10, help="how many crashes and cards a history has")
    add("--changes", type=int, default=40, help="how many changes each round has, besides those of its cards")
    add("--deck", default="all", help=f"`all`, or some of {', '.join(RECOVERIES)}")
    add("--release", default="", help="test the program of the last release, such as 0.11.0")
    options = parser.parse_args()
    options.deck = list(RECOVERIES) if options.deck == "all" else options.deck.split(",")
    if unknown := set(options.deck) - set(RECOVERIES):
        parser.error(f"--deck has no {min(unknown)}")
    if not set(options.deck) & set(DECKS[1]):
        if options.nodes == 1:
            parser.error("these recoveries need three nodes")
        options.nodes = 3
    return options


def make_plan(seed: int, options: argparse.Namespace) -> Plan:
    nodes = options.nodes or count_nodes(seed)
    deck = [name for name in DECKS[nodes] if name in options.deck]
    return Plan(seed, nodes, deal(seed, deck, options.rounds), options.changes, options.release)


def draw_seeds(seconds: float) -> Iterator[int]:
    deadline = time.monotonic() + seconds
    for seed in itertools.count(random.randrange(10**9)):
        yield seed
        if time.monotonic() > deadline:
            return


def main() -> int:
    options = parse_options()
    plans = (make_plan(seed, options) for seed in options.seeds or draw_seeds(options.seconds))
    os.umask(0o077)
    finished = []
    with ExitStack() as stack:
        folder = options.results or Path(stack.enter_context(tempfile.TemporaryDirectory()))
        folder.mkdir(parents=True, exist_ok=True)
        # An agent hands these on to its services, which start as copies only if the original has them too.
        environment = {ADDRESS: "", "GRPC_VERBOSITY": "NONE", "GRPC_ENABLE_FORK_SUPPORT": "0"}
        if options.release:
            environment["PYTHONPATH"] = program = stack.enter_context(tempfile.TemporaryDirectory())
            environment["PYTHONSAFEPATH"] = "1"
            extract(HERE / options.release / "program.tar.xz", Path(program))
        environment = stack.enter_context(warm(environment))
        stack.callback(wait_for_histories)
        for result in run_side_by_side(plans, options.jobs, environment, folder):
            print(*result.violations, result.describe(), sep="\n\n", flush=True)
            finished.append(result)
    print("", *results.describe_totals(finished), sep="\n")
    return int(any(result.violations for result in finished))


if __name__ == "__main__":
    sys.exit(main())
