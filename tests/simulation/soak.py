"""Runs new seeds, one process for each core: `python -m tests.simulation.soak --seconds N [--processes N] [--seed N]`.

The first seed is random, and printed. The output counts histories, steps, operations and faults, and has the replay
command of each failure. The exit code is 1 if a history failed. `--json FILE` adds the figures to those in the file.
`--add FILE...` instead of `--seconds` only adds up the figures of several files.
"""

# ruff: noqa: T201

import argparse
import os
import secrets
import sys
import time
from multiprocessing import get_context
from multiprocessing.queues import Queue
from pathlib import Path
from queue import Empty

from tests.simulation.history import Outcome, replay_command, run_seed
from tests.simulation.run import report
from tests.simulation.tally import Tally, read, write

SEEDS = 2**40
STUCK_S = 600.0

# A message from a process, with its number: a finished history, the seed that it begins, or None when it ends.
Message = tuple[int, Outcome | int | None]


def _work(number: int, first: int, stride: int, seconds: float, news: Queue[Message]) -> None:
    """Runs in a process of its own: every `stride`-th seed until the time is over."""
    until = time.monotonic() + seconds
    seed = first + number
    while time.monotonic() < until:
        news.put((number, seed))
        news.put((number, run_seed(seed)))
        seed += stride
    news.put((number, None))


def soak(seconds: float, processes: int, first: int) -> Tally:
    """Runs histories until the time is over. Prints each failure at once."""
    context = get_context("spawn")  # each process starts without the state of this one
    queue: Queue[Message] = context.Queue()
    workers = [
        context.Process(target=_work, args=(number, first, processes, seconds, queue), daemon=True)
        for number in range(processes)
    ]
    for worker in workers:
        worker.start()
    tally = Tally()
    tally.runs.append({"first seed": first, "processes": processes, "seconds": seconds})
    at: dict[int, tuple[int, float]] = {number: (first + number, time.monotonic()) for number in range(processes)}
    while at:
        _look_after({number: (*at[number], workers[number].exitcode) for number in at})
        try:
            number, told = queue.get(timeout=1.0)
        except Empty:
            continue
        if told is None:
            del at[number]
        elif isinstance(told, int):
            at[number] = (told, time.monotonic())
        else:
            tally.add(told)
            if told.failure is not None:
                print(report(told), flush=True)
    for worker in workers:
        worker.join()
    return tally


def _look_after(working: dict[int, tuple[int, float, int | None]]) -> None:
    """Raises an error that names the seed if a history ended its process, or has run for too long."""
    for seed, since, exit_code in working.values():
        again = replay_command(seed)
        if exit_code:
            raise RuntimeError(f"a process died with {exit_code} in the history of seed {seed}; replay: {again}")
        if time.monotonic() - since > STUCK_S:
            raise RuntimeError(f"the history of seed {seed} still runs after {STUCK_S:.0f} s; replay: {again}")


def print_figures(tally: Tally) -> int:
    """Prints the figures and the failures. Returns the exit code."""
    print(tally.text())
    for failure in tally.failures:
        print(f"FAILED {failure['failure']}: {failure['replay']}")
    print(f"{len(tally.failures)} of {tally.histories} histories failed")
    return 1 if tally.failures or not tally.histories else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    what = parser.add_mutually_exclusive_group(required=True)
    what.add_argument("--seconds", type=float)
    what.add_argument("--add", type=Path, nargs="+", metavar="FILE", help="add up these files, and run nothing")
    parser.add_argument("--processes", type=int, default=os.cpu_count() or 1)
    parser.add_argument("--seed", type=int, default=None, help="the first seed; random by default")
    parser.add_argument("--json", type=Path, default=None, metavar="FILE", help="add the figures to this file")
    options = parser.parse_args()
    before = (
        Tally() if options.json is None else read(options.json)
    )  # fails now, not after the run, if it can't be read
    if options.add:
        found = Tally()
        for path in options.add:
            found.add_all(Tally.from_json(path.read_text()))
    else:
        first = secrets.randbelow(SEEDS) if options.seed is None else options.seed
        print(f"seeds from {first} on, {options.processes} processes, {options.seconds:.0f} s", flush=True)
        found = soak(options.seconds, options.processes, first)
    code = print_figures(found)
    if options.json is not None:
        before.add_all(found)
        write(options.json, before)
        print(f"{options.json} has {before.histories} histories now")
    return code


if __name__ == "__main__":
    sys.exit(main())
