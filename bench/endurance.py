"""An hour of the usual sign-ins, with access rules, data files, backups, scrubs and directory synchronization.

It shows whether any sign-in is refused or unanswered, what the background work does to the p99, and whether memory and
open files level off. Users type in no time, so a sign-in's duration is that of all its requests together. Their tokens
are HOTP, which never run out of codes. A RADIUS request is repeated every 3 s, and is unanswered after 12 s.

The jobs run from the beginning. The capacity for this mix is measured first, the hour runs at half of it, and some
minutes at 80% follow, which are only reported. Virtual machines are slower at times, so the speed of the machine is
measured too, and so is the time for which the nodes wait for a core.
"""

import asyncio
import gc
import json
import random
import re
import resource
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from datetime import datetime
from itertools import count, islice, pairwise
from pathlib import Path
from typing import Any

import httpx
import psutil

from bench import callers, front_ends, open_loop, organization, rules
from bench.cluster_under_test import ClusterUnderTest, running
from bench.figures import StolenTime, core_wait_s, median, pace_ms, percentile, processor_time_s
from bench.load import CAPACITY_CALLERS
from bench.open_loop import Call
from bench.overload import MIB
from bench.population import LEASE
from watchword.errors import WatchwordError

SECONDS = 3_600.0
A_SECOND = 100.0  # the site has users for this rate
CAPACITY_SHARE, HIGH_SHARE = 0.5, 0.8
HIGH_S = 300.0
CAPACITY_ROUNDS, CAPACITY_ROUND_S = 2, 60.0  # a round is as long as the period of the jobs
REST_S = 5.0  # after the capacity, so that its queues are empty
TAIL_BYTES = 4 << 20
FULL_SHARE = 0.99  # of the tail, since a node cuts it to just below its limit
MIX = {"password-and-code": 80, "code": 10, "saml": 5, "oidc": 5}
# At that rate, each user signs in this often. That is longer than any sign-in waits, so one user is always idle, and
# short enough that each user's recent attempts are complete in the first half of the run.
EVERY_S = 60
CHANGED_SHARE = 0.03  # of the users, before each synchronization, which compares all of them
SAMPLE_S = 2.0
PROGRESS_S = 60.0
# The periods differ, so that the jobs sometimes coincide.
SNAPSHOTS: dict[str, str | int] = {"age_s": 30, "tail_bytes": TAIL_BYTES}
BACKUPS: dict[str, str | int] = {"directory": "../backups", "schedule_s": 60}
SCRUB: dict[str, str | int] = {"interval_s": 60}
SYNCHRONIZATION_PAUSE_S = 45.0
SEED = 300
# With the last rule, an acceptance proves that a sign-in has matched one of the two rules before it.
LAST_RULES = b"""[[rules]]
name = "Other applications"
applications = ["codes", "wiki", "gate"]
[[rules]]
name = "The rest"
action = "deny"
"""

Period = tuple[float, float]  # in seconds from the start of the load


@dataclass(frozen=True, slots=True)
class Sample:
    """The memory, the open files and the processor time of a process, and how long it has waited for a core."""

    resident_mib: float
    open_files: int
    used_s: float
    waited_s: float


def sample(pid: int) -> Sample:
    process = psutil.Process(pid)
    return Sample(process.memory_info().rss / MIB, process.num_fds(), processor_time_s(pid), core_wait_s(pid))


async def measure_new(directory: Path, seconds: float, a_second: float | None, plain_ldap: bool) -> dict[str, Any]:
    """Measure a new cluster. `a_second` replaces half of the capacity. A short run shortens its other phases too."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 65_536), most))  # each waiting browser has a socket
    users = round(max(a_second or 0, A_SECOND) * EVERY_S)
    cluster = await asyncio.to_thread(
        ClusterUnderTest.make, directory, users, snapshots=SNAPSHOTS, backups=BACKUPS, scrub=SCRUB
    )
    (directory / "backups").mkdir(mode=0o700)
    async with running(cluster), organization.running(cluster, users, plain_ldap) as site:
        await site.operator.replace_rules(rules.rule_file() + LAST_RULES, (await site.operator.get_rules()).revision)
        await front_ends.until_leader_is_known(site.sign_ins.values())
        async with asyncio.TaskGroup() as group:
            history = Synchronizations()
            synchronizing = group.create_task(history.repeat(site))
            capacity = await _measure_capacities(site, min(CAPACITY_ROUND_S, seconds / 10))
            await asyncio.sleep(REST_S)
            hour = await Run(cluster, site, history, seconds, a_second or CAPACITY_SHARE * capacity["mix"]).measure()
            high = await Run(cluster, site, history, min(HIGH_S, seconds / 4), HIGH_SHARE * capacity["mix"]).measure()
            synchronizing.cancel()
        return hour | {"plain_ldap": plain_ldap, "capacity": capacity, "high": high}


async def _measure_capacities(site: organization.Organization, round_s: float) -> dict[str, float]:
    """The accepted sign-ins a second of the mix, and of the VPN alone. They take turns."""
    source, rates = random.Random(SEED), defaultdict[str, list[float]](list)

    async def mixed(caller: int) -> None:
        await site.sign_ins[source.choices(list(MIX), list(MIX.values()))[0]](caller)

    for _ in range(CAPACITY_ROUNDS):
        for name, sign_in in {"vpn": site.sign_ins["password-and-code"], "mix": mixed}.items():
            rate, reasons = await measure_capacity(sign_in, round_s)
            rates[name].append(rate)
            _show(f"capacity, {name}: {rate:.0f} a second", *_list_reasons(reasons))
    return {name: sum(each) / len(each) for name, each in rates.items()}


async def measure_capacity(sign_in: callers.SignIn, seconds: float) -> tuple[float, Counter[str]]:
    """The accepted sign-ins a second in a closed loop, and why the others have failed."""
    accepted, reasons, end = 0, Counter[str](), time.monotonic() + seconds

    async def repeat(caller: int) -> None:
        nonlocal accepted
        while time.monotonic() < end:
            try:
                await sign_in(caller)
            except Exception as error:  # noqa: BLE001 - a site at its limit may turn sign-ins away
                reasons[repr(error)] += 1
            else:
                if time.monotonic() < end:
                    accepted += 1

    await asyncio.gather(*map(repeat, range(CAPACITY_CALLERS)))
    return accepted / seconds, reasons


def _show(first: str, *further: str) -> None:
    print(f"  {first}", *further, sep="\n          ", flush=True)


def _list_reasons(reasons: Counter[str]) -> list[str]:
    return [f"{number} x {reason}" for reason, number in reasons.most_common(10)]


@dataclass(slots=True)
class Synchronizations:
    """The periods and the problems of all synchronizations so far, in Unix time."""

    periods: list[tuple[float, float]] = field(default_factory=list)
    problems: list[tuple[str, float]] = field(default_factory=list)

    async def repeat(self, site: organization.Organization) -> None:
        source = random.Random(SEED)
        for number in count():
            changed = source.sample(range(site.users), round(site.users * CHANGED_SHARE))
            await asyncio.to_thread(site.directory.set_display_names, changed, f"Name {number}")
            asked_ms = time.time() * 1e3
            try:
                await site.operator.request_sync(LEASE)
                run = await organization.synchronized(site.operator, asked_ms)
            except (WatchwordError, TimeoutError) as error:
                self.problems.append((f"a synchronization has failed: {error!r}", time.time()))
            else:
                self.periods.append((run.full_ms / 1e3, run.ended_ms / 1e3))
                if run.done != len(changed):
                    self.problems.append((f"a synchronization has changed {run.done} users", time.time()))
            await asyncio.sleep(SYNCHRONIZATION_PAUSE_S)


class Run:
    """The load, and what is observed meanwhile. A failed observation is reported, and does not end the run."""

    def __init__(
        self,
        cluster: ClusterUnderTest,
        site: organization.Organization,
        history: Synchronizations,
        seconds: float,
        a_second: float,
    ) -> None:
        self._cluster, self._site, self._seconds = cluster, site, seconds
        self._due = open_loop.arrivals(a_second, seconds, SEED)
        self._kinds = random.Random(SEED + 1).choices(list(MIX), list(MIX.values()), k=len(self._due))
        self._ended: dict[int, Call] = {}
        self._samples = defaultdict[str, list[Sample]](list)
        self._paces_ms: list[float] = []
        self._history, self._a_second = history, a_second
        self._full_from: dict[str, int] = {}  # by node, the first sample with a full journal tail
        self._scrubs = 0
        self._problems: list[tuple[str, float]] = []
        self._scraper = httpx.AsyncClient(trust_env=False)
        self._began = time.time()

    def _now_s(self) -> float:
        return time.time() - self._began

    async def measure(self) -> dict[str, Any]:
        _show(f"{self._a_second:.0f} sign-ins a second for {self._seconds:.0f} s")
        async with self._scraper, asyncio.TaskGroup() as group:
            jobs = (self._sample(), self._read_metrics(), self._show_progress())
            tasks = [group.create_task(each) for each in jobs]
            calls = await open_loop.run(self._due, lambda n: self._site.sign_ins[self._kinds[n]](n), self._ended)
            for each in tasks:
                each.cancel()
        _show(f"in all: {described(_of_calls(calls))}")
        return await asyncio.to_thread(self._figures, calls)

    async def _sample(self) -> None:
        pids = {name: self._cluster.pid(name) for name in self._cluster.endpoints}
        pids |= {name: each[-1] for name, each in self._site.machine.programs().items()}
        while True:
            gc.freeze()  # otherwise this process would pause for longer and longer, as its results grow
            self._paces_ms.append(pace_ms())
            for name, pid in list(pids.items()):
                try:
                    self._samples[name].append(sample(pid))
                except psutil.Error, OSError:
                    self._problems.append((f"{name} has ended", self._now_s()))
                    del pids[name], self._samples[name]
            await asyncio.sleep(SAMPLE_S)

    async def _read_metrics(self) -> None:
        """Read the nodes' metrics as often as Prometheus would. The age of the last scrub falls with each new one."""
        ages_s = defaultdict[str, float](float)
        while True:
            for name, address in self._cluster.metrics.items():
                try:
                    text = (await self._scraper.get(f"http://{address}/metrics")).raise_for_status().text
                except httpx.HTTPError as error:
                    self._problems.append((f"no metrics from {name}: {error!r}", self._now_s()))
                    continue
                if found := re.search(r"^watchword_read_back_age_seconds (\S+)", text, re.MULTILINE):
                    self._scrubs += float(found[1]) < ages_s[name]
                    ages_s[name] = float(found[1])
                tail = re.search(r"^watchword_journal_tail_bytes (\S+)", text, re.MULTILINE)
                if tail and float(tail[1]) >= FULL_SHARE * TAIL_BYTES:
                    self._full_from.setdefault(name, len(self._paces_ms))
            await asyncio.sleep(15)

    async def _show_progress(self) -> None:
        shown = failed = 0
        psutil.cpu_percent()
        while True:
            stolen, earlier = StolenTime(), len(self._paces_ms)
            await asyncio.sleep(PROGRESS_S)
            pace = median([*self._paces_ms[earlier:], pace_ms()])
            new = dict(islice(self._ended.items(), shown, None))
            reasons = Counter(f"{self._kinds[number]}: {each.error}" for number, each in new.items() if each.error)
            shown, failed = shown + len(new), failed + reasons.total()
            nodes = [own for name in self._cluster.endpoints if (own := self._samples.get(name))]
            waits = ", ".join(f"{own[-1].waited_s - own[max(earlier - 1, 0)].waited_s:.1f}" for own in nodes)
            _show(
                f"{self._now_s() / 60:2.0f} min: {described(_of_calls(list(new.values())))}",
                f"processor {psutil.cpu_percent():.0f}% busy; {failed} failed since the start",
                f"a fixed piece of work takes {pace:.2f} ms; the host took {stolen.share():.0%} of the time",
                f"the nodes waited {waits} s for a core; {len(self._full_from)} have a full tail",
                *_list_reasons(reasons),
            )

    def _logged(self, name: str) -> Iterator[tuple[dict[str, Any], float]]:
        """The events in a node's or the agent's log since the start of the load, with their times."""
        with (self._cluster.directory / name / "log").open("rb") as log:
            for line in log:
                with suppress(ValueError, KeyError):  # HAProxy's lines are plain text
                    event = json.loads(line[line.index(b"{") :])
                    if (at_s := datetime.fromisoformat(event["time"]).timestamp() - self._began) >= 0:
                        yield event, at_s

    def _figures(self, calls: Sequence[Call]) -> dict[str, Any]:
        backups, warnings, events, begun_s = list[Period](), [], Counter[str](), defaultdict[str, float](float)
        for name in (*self._cluster.endpoints, "agent"):
            for event, at_s in self._logged(name):
                events[event["event"]] += 1
                if event["event"] == "backup_begun":
                    begun_s[name] = at_s
                elif event["event"] == "backup_written":  # after the archive files are merged
                    backups.append((begun_s[name], at_s))
                elif event["level"] != "info" or "reject" in event.get("answer", "").lower():
                    words = (
                        str(event[key]) for key in ("event", "because", "why", "reason", "problem") if key in event
                    )
                    warnings.append((f"{name}: {', '.join(words)}", at_s))
        with_kinds = list(zip(self._kinds, calls, strict=True))
        began = self._began
        synchronizations = [(first - began, last - began) for first, last in self._history.periods if last >= began]
        problems = [(what, at - began) for what, at in self._history.problems if at >= began]
        full_from = [self._full_from.get(name) for name in self._cluster.endpoints]
        processes: dict[str, dict[str, Any]] = {
            name: quarters(each)
            | {
                "cores": (each[-1].used_s - each[0].used_s) / self._seconds,
                "waited_s": each[-1].waited_s - each[0].waited_s,
            }
            for name, each in self._samples.items()
        }
        return {
            "seconds": self._seconds,
            "a_second": self._a_second,
            "all": _of_calls(calls),
            "kinds": {kind: _of_calls([each for its, each in with_kinds if its == kind]) for kind in MIX},
            "during": {"backups": _during(backups, calls), "synchronizations": _during(synchronizations, calls)},
            "slower_than_resend": sum(each.took_s > callers.RESEND_S for each in calls if not each.error),
            "failures": _times((f"{kind}: {each.error}", each.due_s) for kind, each in with_kinds if each.error),
            "warnings": _times(warnings),
            "problems": _times(self._problems + problems),
            "scrubs": self._scrubs,
            "data_files": events["data_file_written"],
            "processes": processes,
            "pace_ms": {"p50": percentile(self._paces_ms, 50), "p90": percentile(self._paces_ms, 90)},
            "memory_ratio": compare_memory([*self._samples.values()], full_from),
            "more_open_files": max(each["open_files"][3] - each["open_files"][2] for each in processes.values()),
        }


def _of_calls(calls: Sequence[Call]) -> dict[str, Any]:
    """There are no durations unless a call was accepted."""
    failed = sum(each.answered_s is None for each in calls)
    return {"calls": len(calls), "failed": failed} | (asdict(open_loop.spread(calls)) if failed < len(calls) else {})


def described(calls: dict[str, Any]) -> str:
    durations = "; p50 {p50_ms:.0f}, p99 {p99_ms:.0f}, slowest {max_ms:.0f} ms" if "p50_ms" in calls else ""
    return ("{calls} sign-ins, {failed} failed" + durations).format(**calls)


def _during(periods: Sequence[Period], calls: Sequence[Call]) -> dict[str, Any]:
    """The figures of the calls that overlap one of the periods."""
    found = [c for c in calls if any(c.due_s <= end and begin <= (c.answered_s or c.due_s) for begin, end in periods)]
    return _of_calls(found) | {"periods_s": sorted(periods)}


def _times(happened: Iterable[tuple[str, float]]) -> dict[str, list[float]]:
    found = defaultdict[str, list[float]](list)
    for what, at_s in happened:
        found[what].append(round(at_s, 1))
    return found


def compare_memory(processes: Sequence[Sequence[Sample]], full_from: Sequence[int | None]) -> float | None:
    """The highest ratio of a process's memory in the last quarter to that in the third.

    A node grows until its journal's tail is full. So there is no ratio unless all tails were full in both quarters.
    """
    if any(each is None or each > len(processes[0]) // 2 for each in full_from):
        return None
    return float(max(last / third for *_, third, last in (quarters(each)["resident_mib"] for each in processes)))


def quarters(samples: Sequence[Sample]) -> dict[str, Any]:
    """The medians of each quarter of the samples, since a backup needs memory for a moment."""
    bounds = [len(samples) * number // 4 for number in range(5)]
    parts = [samples[first : max(last, first + 1)] for first, last in pairwise(bounds)]
    return {
        "resident_mib": [median(one.resident_mib for one in part) for part in parts],
        "open_files": [median(one.open_files for one in part) for part in parts],
    }
