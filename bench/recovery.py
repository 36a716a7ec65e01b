"""How long a recovery takes, and how much memory it needs.

    python -m bench.recovery --users 10000 100000 1000000 --last-release 100000

restore          from `restore` to the first accepted sign-in, with an hour
                 of archive at ten sign-ins a second
stopped-restore  from `restore --stopped-at` of the backup alone, until the
                 node serves, and until it accepts an app's code
drill            `drill --from` the same folder as the first step
etcd             etcd's snapshot of as many bytes, and its restore
backup           `backup create --without-key` at an idle node
busy-backup      the same with ten sign-ins a second, as in all later steps
join             from the start of a second node until it accepts a sign-in
writing-join     the same for a third one, while the leader writes its data file
killed-leader    the leader of the three nodes is killed

The exit code is 1 if a step fails, or if a required target is missed.
"""

import argparse
import asyncio
import json
import os
import shutil
import tempfile
import time
import traceback
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator, Sequence
from contextlib import ExitStack, asynccontextmanager, closing
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

from bench import released
from bench.cluster_under_test import SOURCE
from bench.expectations import Expectation
from bench.figures import median, pace_ms
from bench.recovery_steps import STEPS, Site

USUAL, MILLION = 100_000, 1_000_000  # the users for which the targets are set
CHECKOUT, RELEASE = "checkout", "release"
RELEASE_RATIOS_MAX: Final = dict.fromkeys(("restore", "drill", "backup"), 1.1)
JOIN_RATIO_MAX, P99_RATIO_MAX, MILLION_RATIO_MAX, NODE_MIB_MAX = 2.0, 1.5, 12.0, 4_096
RELEASE_STEPS: Final = (*RELEASE_RATIOS_MAX, "busy-backup")
LIVE_STEPS: Final = ("backup", "busy-backup")  # their node would override the stated stop of a later restore
GROWING_STEPS: Final = ("join", "writing-join", "killed-leader")  # they change the cluster, so they run only once
REQUIRED: Final = "must: "

Figures = dict[str, dict[str, Any]]  # by site, such as "checkout-100000", and then by name


class Ratio(NamedTuple):
    """A target for any number of users. `base` is a figure of the checkout, or of the last release."""

    what: str
    figure: str
    base: str
    limit: float
    base_of: str = CHECKOUT


RATIOS: Final = (
    Ratio("a busy backup, against an idle one", "busy_backup_s", "backup_s", 1.3),
    Ratio("p99 during it, against the last release", "busy_backup_p99_ms", "busy_backup_p99_ms", 1.1, RELEASE),
    Ratio("until an app works, against the node", "file_restore_s", "file_restore_serves_s", 1.1),
    Ratio("an idle backup, against etcd", "backup_s", "etcd_snapshot_s", 1.0),
    Ratio("a backup's restore, against etcd", "file_restore_s", "etcd_restore_s", 1.0),
)


def judge_ratios(figures: Figures, ratios: Sequence[Ratio]) -> Iterator[Expectation]:
    """The ratios that were measured. No sign-in may fail."""
    for site, own in figures.items():
        source, _, users = site.partition("-")
        for ratio in ratios if source == CHECKOUT else ():
            base = figures.get(f"{ratio.base_of}-{users}", {}).get(ratio.base)
            if ratio.figure in own and base is not None:
                yield Expectation(f"{users}: {ratio.what}", own[ratio.figure] / base, ratio.limit)
        yield from (Expectation(f"{REQUIRED}{site} {name}", own[name], 0) for name in own if name.endswith("_failed"))


def judge(figures: Figures) -> Iterator[Expectation]:
    """The targets whose figures were measured. No sign-in may fail with any number of users."""
    usual, million, old = (
        figures.get(f"{name}-{users}", {}) for name, users in ((CHECKOUT, USUAL), (CHECKOUT, MILLION), (RELEASE, USUAL))
    )

    def compare(what: str, value: float | None, base: float | None, limit: float) -> Iterator[Expectation]:
        if value is not None and base is not None:
            yield Expectation(what, value / base, limit)

    what = f"{REQUIRED}writing-join, against a quiet join"
    yield from compare(what, usual.get("writing_join_s"), usual.get("join_s"), JOIN_RATIO_MAX)
    for step, limit in RELEASE_RATIOS_MAX.items():
        yield from compare(f"{step}, against the last release", usual.get(f"{step}_s"), old.get(f"{step}_s"), limit)
    what = "p99 during a backup, against none"
    yield from compare(what, usual.get("busy_backup_p99_ms"), usual.get("no_backup_p99_ms"), P99_RATIO_MAX)
    for step in (*RELEASE_RATIOS_MAX, "join", "writing-join"):
        what, name = f"{step} with a million users, against 100,000", f"{step.replace('-', '_')}_s"
        yield from compare(what, million.get(name), usual.get(name), MILLION_RATIO_MAX)
    if "node_peak_mib" in million:
        yield Expectation(f"{REQUIRED}a node's peak with a million users, MiB", million["node_peak_mib"], NODE_MIB_MAX)
    yield from judge_ratios(figures, RATIOS)


class Results:
    """Prints and stores each figure at once. Those of other sites stay in the file, so sizes can run one by one."""

    def __init__(self, file: Path) -> None:
        file.parent.mkdir(parents=True, exist_ok=True)
        self._file, self._measured = file, Figures()
        self._rounds = defaultdict[tuple[str, str], list[float]](list)
        self._earlier: Figures = json.loads(file.read_bytes()) if file.exists() else {}

    @property
    def figures(self) -> Figures:
        return self._earlier | self._measured

    def save(self, site: str, name: str, value: Any) -> None:
        """A figure of memory or of failures keeps its highest value, and a time is the median of its rounds."""
        own = self._measured.setdefault(site, {})
        value = round(value, 2) if isinstance(value, float) else value
        if name.endswith(("_mib", "_failed")) and name in own and value <= own[name]:
            return
        own[name] = value
        if name.endswith(("_s", "_ms")):
            self._rounds[site, name].append(value)
            own[name] = round(median(self._rounds[site, name]), 2)
        print(f"{time.strftime('%H:%M:%S')} {site:17} {name:28} {value}", flush=True)
        self._file.write_text(json.dumps(self.figures, indent=1) + "\n", encoding="utf-8")


async def attempt(site: Site, name: str, step: Awaitable[None]) -> bool:
    """Run a step, and return whether it succeeded."""
    name = name.replace("-", "_")
    site.save(f"{name}_speed_test_ms", median(pace_ms() for _ in range(21)))
    site.save(f"{name}_load_average", os.getloadavg()[0])
    try:
        async with asyncio.timeout(site.step_s_max):
            await step
        site.save_memory()
    except Exception as error:  # noqa: BLE001 - the other steps still run
        traceback.print_exc()
        site.save(f"{name}_error", repr(error))
        return False
    return True


@asynccontextmanager
async def open_sites(
    options: argparse.Namespace, users: int, scratch: Path, results: Results
) -> AsyncIterator[dict[str, Site]]:
    """Yield the checkout's site and, if it is wanted, that of the last release. Raises if one can't be generated."""
    sources = {RELEASE: released.unpack(scratch)} if users in options.last_release else {}
    sites = {}
    with ExitStack() as stack:
        for name, source in (sources | {CHECKOUT: SOURCE}).items():
            label = f"{name}-{users}"
            stored = (options.keep or scratch).resolve() / f"{label}-{options.archive_seconds}s"
            site = Site(source, stored, scratch / label, users, options.load_seconds, partial(results.save, label))
            await site.generate(options.archive_seconds)
            sites[name] = stack.enter_context(closing(site))
        yield sites


async def measure(options: argparse.Namespace, users: int, scratch: Path, results: Results) -> bool:
    """Return whether all steps succeeded. The releases and the steps take turns, since the machine's speed varies."""
    succeeded = []
    chosen = [step for step in STEPS if step in options.only]
    without_node = [step for step in chosen if step not in (*LIVE_STEPS, *GROWING_STEPS)]
    live = [step for step in chosen if step in LIVE_STEPS]
    async with open_sites(options, users, scratch, results) as sites:
        for step in without_node * options.rounds + live * options.rounds:
            for name, site in sites.items():
                if name == CHECKOUT or step in RELEASE_STEPS:
                    succeeded.append(await attempt(site, step, STEPS[step](site)))
        if RELEASE in sites:
            sites[RELEASE].close()
        for step in filter(GROWING_STEPS.__contains__, chosen):
            succeeded.append(await attempt(sites[CHECKOUT], step, STEPS[step](sites[CHECKOUT])))
    return all(succeeded)


def parse_options(name: str, description: str, steps: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    add, file = parser.add_argument, SOURCE / "bench" / "results" / f"{name}-{time.strftime('%Y-%m-%dT%H%M%S')}.json"
    add("--users", type=int, nargs="+", default=[USUAL], metavar="N", help="default: 100000")
    add("--last-release", type=int, nargs="+", default=[], metavar="N", help="compare with it at these sizes")
    add("--only", nargs="*", choices=steps, default=steps, metavar="STEP", help="with none, only generate the files")
    add("--rounds", type=int, default=1, metavar="N", help="repeat the steps in turns, and take the medians")
    add("--keep", type=Path, metavar="DIR", help="keep the generated backups, archives and keys here, and reuse them")
    add("--json", type=Path, default=file, metavar="FILE", help="its figures of other sizes are kept and judged too")
    add("--archive-seconds", type=int, default=3_600, metavar="N", help="default: 3600")
    add("--load-seconds", type=float, default=60, metavar="N", help="of sign-ins for each p99, at least; default: 60")
    options = parser.parse_args()
    if not set(options.last_release) <= set(options.users):
        parser.error("--last-release takes numbers that --users has too")
    return options


def run(
    options: argparse.Namespace,
    measure_size: Callable[[argparse.Namespace, int, Path, Results], Coroutine[None, None, bool]],
    judge_all: Callable[[Figures], Iterable[Expectation]],
) -> int:
    """Measure each size, print the table of the targets, and return the exit code."""
    results, has_failed = Results(options.json), False
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # an installed program isn't compiled at each start
    if options.keep:
        options.keep.mkdir(parents=True, exist_ok=True)
    for users in options.users:
        scratch = Path(tempfile.mkdtemp(prefix="watchword-bench-", dir=options.keep)).resolve()
        if asyncio.run(measure_size(options, users, scratch, results)) and not any(
            name.endswith("_reasons") for name in results.figures[f"{CHECKOUT}-{users}"]
        ):
            shutil.rmtree(scratch)
        else:
            has_failed = True
            print(f"A step or a sign-in has FAILED. The nodes' files and logs stay in {scratch}", flush=True)
    print(f"\n{'':56}{'at most':>8}{'measured':>10}")
    for each in judge_all(results.figures):
        print(f"{each.what:56}{each.expected:8g}{round(each.measured, 2):10g} {'holds' if each.holds else 'MISSED'}")
        has_failed |= each.what.startswith(REQUIRED) and not each.holds
    print(f"\nwritten to {options.json}")
    return int(has_failed)


if __name__ == "__main__":
    raise SystemExit(run(parse_options("recovery", __doc__, [*STEPS]), measure, judge))
