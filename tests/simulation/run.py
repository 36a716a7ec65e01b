"""Runs the history of one seed or of several: `python -m tests.simulation.run --seed N [--count N] [--nodes N]`.

A failed history prints the command that replays it, with all options that it needs.
"""

# ruff: noqa: T201

import argparse
import sys
import time

from tests.simulation.cluster_loss import SOURCES
from tests.simulation.failover import run_failover
from tests.simulation.faults import FAULTS
from tests.simulation.history import Outcome, run_seed


def report(outcome: Outcome) -> str:
    """The failure, the end of its trace, and the command that replays it."""
    return (
        f"{outcome.trace}\n\nseed {outcome.seed}, step {outcome.steps}: {outcome.failure}\n"
        f"conditions: {outcome.odds}\nreplay: {outcome.replay_command}"
    )


def _emphasis(text: str) -> dict[str, float]:
    pairs = [each.partition("=") for each in text.split(",")]
    unknown = [name for name, _, _ in pairs if name not in FAULTS]
    if unknown:
        raise argparse.ArgumentTypeError(
            f"unknown fault {', '.join(unknown)}; tests/simulation/faults.py has the table"
        )
    return {name: float(odds) for name, _, odds in pairs}


def options_of(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, required=True)
    parser.add_argument("--count", type=int, default=1, help="how many seeds to run, from --seed on")
    parser.add_argument("--nodes", type=int, choices=(1, 3, 5))
    parser.add_argument("--severity", type=float)
    parser.add_argument("--source", choices=tuple(SOURCES), help="lose the cluster, and restore it from this")
    parser.add_argument("--emphasis", type=_emphasis, metavar="FAULT=ODDS,...", help="set the odds of these faults")
    parser.add_argument("--site", action="store_true", help="also change the site file, secrets and machines")
    parser.add_argument("--failover", action="store_true", help="cut the link between two locations, and fail over")
    parser.add_argument("-q", "--quiet", action="store_true", help="print one line for each seed, without traces")
    return parser.parse_args(arguments)


def run(seed: int, options: argparse.Namespace) -> Outcome:
    if options.failover:
        return run_failover(seed)
    return run_seed(
        seed,
        nodes=options.nodes,
        severity=options.severity,
        emphasis=options.emphasis,
        source=options.source,
        site=options.site,
    )


def main() -> int:
    options = options_of(sys.argv[1:])
    failed = False
    for seed in range(options.seed, options.seed + options.count):
        began = time.perf_counter()
        outcome = run(seed, options)
        pace = outcome.steps / (time.perf_counter() - began)
        failed = failed or outcome.failure is not None
        if outcome.failure is not None and not options.quiet:
            print(report(outcome))
        print(
            f"{outcome.trace_hash} seed {seed}: {outcome.odds.nodes} nodes, {outcome.steps} steps, {pace:.0f}/s, "
            f"{outcome.faults} faults, {outcome.counts.get('answers', 0)} answers: {outcome.failure or 'held'}",
            flush=True,
        )
        if options.count == 1:
            print(outcome.counts)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
