"""What a large, old site needs, and what its jobs cost. The exit code is 1 if a required target is missed.

    python -m bench.size machine [--users N]   memory and disk of one machine during all its jobs, with sign-ins
    python -m bench.size change [--users N]    a node's processor time for one changed entry, against a tenth of N
    python -m bench.size jobs [--users N]      the p99 of VPN sign-ins during each job, against none

`machine` adds up the private memory of each process, the resident pages of shared libraries once, and the agent's files
in memory. Only `jobs` needs an idle machine.
"""

import argparse
import asyncio
import json
import os
import tempfile
import time
from collections import Counter
from collections.abc import Iterable
from contextlib import AsyncExitStack, suppress
from itertools import count
from pathlib import Path
from typing import Any, Final

import msgspec
import psutil

from bench import large_site
from bench.backups import MIB, profile_file, watchword
from bench.cluster_under_test import KEK_FILE
from bench.expectations import Expectation
from bench.figures import medians
from bench.load import CAPACITY_CALLERS, CAPACITY_S, closed_loop
from bench.open_loop import SLICE_S, SignIns
from cluster.node.events.trail import DIRECTORY as EVENTS
from cluster.state.apply import State
from cluster.state.core.store import IDENTITY
from cluster.state.members.comparisons import REPEAT_MS
from connectors.directory.configuration import load_configuration
from connectors.directory.run import synchronise
from datastore.archive import SUFFIX as ARCHIVE
from frontends.site.texts import dump_toml

USERS: Final = 100_000
PEAK_MIB_MAX: Final = 1_536
CHANGE_RATIO_MAX: Final = 2.0
P99_RATIOS_MAX: Final = {"backup": 1.5, "comparison": 2.0, "synchronization": 2.0}
A_SECOND: Final = 10.0  # sign-ins beside the jobs of `machine`
EVERY_S: Final = 60  # a backup and a data file, so that they coincide with the other jobs
SAMPLE_S: Final = 0.1
CHANGES: Final = 5
LOAD_SHARE: Final = 0.4

Figures = dict[str, Any]


def _mib(files: Iterable[Path]) -> float:
    total = 0
    with suppress(FileNotFoundError):
        for file in files:
            with suppress(FileNotFoundError):
                total += file.stat().st_size
    return total / MIB


def _private_mib(pid: int) -> float:
    sizes = psutil.Process(pid).memory_info()
    return float(sizes.rss - sizes.shared) / MIB


class Machine:
    """Runs drills, and samples the memory of all programs. Their files are in `place`, on the disk."""

    def __init__(self, services: large_site.Services, place: Path) -> None:
        self._cluster, self._place = services.stores.cluster, place
        self._programs = {"node": self._cluster.pids()} | services.machine.programs()
        self._runtime = Path(psutil.Process(self._programs["haproxy"][0]).cwd()).parent
        self._drill: psutil.Process | None = None
        self._libraries = Counter[str]()
        self._samples = count()
        self.peaks = Counter[str]()
        self.drill_files_mib = 0.0
        self.drills_s: list[float] = []
        place.mkdir()

    def sample(self) -> Figures:
        """Raises psutil.NoSuchProcess if a program has ended."""
        sizes = {name: sum(map(_private_mib, pids)) for name, pids in self._programs.items()}
        processes = [psutil.Process(pid) for pids in self._programs.values() for pid in pids]
        with suppress(psutil.NoSuchProcess):
            processes += (drill := [self._drill, *self._drill.children()] if self._drill else [])
            sizes["drill"] = sum(_private_mib(each.pid) for each in drill)
        if next(self._samples) % 100 == 0:  # this takes long, and hardly changes
            for process in processes:
                with suppress(psutil.NoSuchProcess):
                    self._libraries |= Counter({each.path: each.rss - each.anonymous for each in process.memory_maps()})
        sizes["libraries_and_files"] = self._libraries.total() / MIB + _mib(self._runtime.rglob("*"))
        self.drill_files_mib = max(self.drill_files_mib, _mib(self._place.rglob("*")))
        return sizes | {"all": sum(sizes.values())}

    async def watch(self) -> None:
        while True:
            self.peaks |= Counter(self.sample())
            await asyncio.sleep(SAMPLE_S)

    async def drill(self) -> None:
        kek, began = self._cluster.directory / KEK_FILE, time.monotonic()
        command = watchword("drill", "--stored", "--json", "--profile", profile_file(self._cluster), "--kek", kek)
        environment, pipe = os.environ | {"TMPDIR": str(self._place)}, asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(*command, stdout=pipe, stderr=pipe, env=environment)
        self._drill = psutil.Process(process.pid)
        printed = await process.communicate()
        assert process.returncode == 0, f"the drill has failed: {printed}"
        self.drills_s.append(time.monotonic() - began)


async def machine(folder: Path, users: int) -> Figures:
    """One node does all jobs. Drills, backups and data files repeat until the full synchronization has ended."""
    async with (
        large_site.stores(folder, users, 1, snapshots={"age_s": EVERY_S}) as stores,
        large_site.services(stores, schedule_s=EVERY_S) as services,
    ):
        own, load, cluster = Machine(services, folder / "drills"), SignIns(), stores.cluster
        node, share = cluster.directory / "node-1", cluster.directory / "backups"
        before = own.sample()

        def grown() -> tuple[float, float]:
            return _mib((node / EVENTS).iterdir()), _mib(share.glob(f"*{ARCHIVE}"))

        first = grown()
        async with load.meanwhile(services.sign_in, A_SECOND):
            await asyncio.sleep(3 * SLICE_S)
        each = [(after - earlier) * MIB / len(load.calls) for earlier, after in zip(first, grown(), strict=True)]
        async with asyncio.TaskGroup() as group, load.meanwhile(services.sign_in, A_SECOND):
            watching, synchronizing = group.create_task(own.watch()), group.create_task(services.synchronize())
            backups = cluster.log_count("backup_written")
            while not synchronizing.done() or cluster.log_count("backup_written") == backups:
                await own.drill()
            watching.cancel()
        began, ended = synchronizing.result()
        return {
            "holds": own.peaks["all"] <= PEAK_MIB_MAX and not load.errors,
            "peak_mib": dict(own.peaks),
            "peaks_added_up_mib": own.peaks.total() - own.peaks["all"],
            "before_jobs_mib": before,
            "sign_ins": len(load.calls),
            "failed": load.errors,
            "start_s": stores.start_s,
            "synchronization_s": ended - began,
            "drills_s": own.drills_s,
            "backups": cluster.log_count("backup_written") - backups,
            "drill_files_mib": own.drill_files_mib,
            "data_file_mib": _mib([node / "mfa.data"]),
            "bytes_a_sign_in": dict(zip(("audit_trail", "archive"), each, strict=True)),
        }


class Changes:
    """Synchronizes one changed entry at a time. The first run is a full one."""

    def __init__(self, stores: large_site.Stores, folder: Path) -> None:
        self._stores, ldap = stores, stores.directory
        (folder / "password").touch(0o600)
        (folder / "password").write_bytes(ldap.secrets["directory"])
        access = ldap.connection | {"kind": "ldap", "ca_file": str(ldap.ca_file), "password": "file:password"}
        options = {"profile": "connector/client.toml", "directory": access, "items": ldap.table["items"]}
        (folder / "directory.toml").write_text(dump_toml(options))
        self._configuration = load_configuration(folder / "directory.toml")
        (pid,) = stores.cluster.pids()
        self._node_clock = (~pid << 3) | 2  # as clock_getcpuclockid(3) makes it; /proc counts only in ticks
        self.runs: list[dict[str, float]] = []

    def _totals(self) -> tuple[float, ...]:
        return time.clock_gettime(self._node_clock), time.process_time(), time.monotonic()

    async def run(self) -> None:
        await asyncio.to_thread(self._stores.directory.set_display_names, [0], f"Name {len(self.runs)}")
        before = self._totals()
        compared = await synchronise(self._stores.connector, self._configuration, lambda *_: None, full=False)
        assert (compared.full, len(compared.changes), compared.problems) == (not self.runs, 1, ()), "a wrong result"
        used = (after - each for each, after in zip(before, self._totals(), strict=True))
        self.runs.append(dict(zip(("node_s", "connector_s", "elapsed_s"), used, strict=True)))


async def change(folder: Path, users: int) -> Figures:
    """The two sites take turns, since the machine's speed varies."""
    async with AsyncExitStack() as stack:
        sites = {}
        for each in (users // 10, users):
            own = folder / str(each)
            sites[each] = Changes(await stack.enter_async_context(large_site.stores(own, each, 1)), own)
        for site in [*sites.values()] * (1 + CHANGES):
            await site.run()
    figures: Figures = {str(each): medians(own.runs[1:]) | {"full": own.runs[0]} for each, own in sites.items()}
    small, large = (each["node_s"] for each in figures.values())
    return {"holds": large / small <= CHANGE_RATIO_MAX, "ratio": large / small} | figures


async def jobs(folder: Path, users: int, comparison_after_s: float) -> Figures:
    """Three nodes. A comparison can't be requested, so the cluster is made so old that its first one is soon due."""
    due = 0.0

    def older(state: State) -> State:
        nonlocal due
        due = time.time() + comparison_after_s
        identity = IDENTITY.encode(msgspec.structs.replace(state.identity, created_ms=round(due * 1e3) - REPEAT_MS))
        records = ((name, key, identity if name == IDENTITY.name else each) for name, key, each in state.records())
        return State.load(state.position, records)

    async with large_site.stores(folder, users, 3, older) as stores, large_site.services(stores) as services:
        cluster, load, periods = stores.cluster, SignIns(), {}
        capacity = (await closed_loop(CAPACITY_CALLERS, CAPACITY_S, services.sign_in, ())).a_second
        began = time.time() + SLICE_S
        late_s = began - due
        async with load.meanwhile(services.sign_in, LOAD_SHARE * capacity):
            await large_site.until_logged(cluster, "records_hashed", len(cluster.endpoints))
            compared = time.time()
            if late_s < 0:
                periods["comparison"] = due, compared
            await asyncio.sleep(6 * SLICE_S)
            without = (began, max(began, due)), (compared + SLICE_S, began := time.time())
            # Without the key, the command does not check the file, which an operator's machine would do.
            command = watchword("backup", "create", folder / "new", "--profile", profile_file(cluster), "--without-key")
            process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.DEVNULL)
            assert await process.wait() == 0, "the backup has failed"
            periods["backup"] = began, time.time()
            periods["synchronization"] = await services.synchronize()
    figures: Figures = {"holds": not load.errors, "failed": load.errors, "capacity": capacity}
    figures["none"] = load.during(*without)
    figures["comparison"] = f"not measured: raise --comparison-after by more than {late_s:.0f}"
    for name, period in periods.items():
        own = load.during(period)
        target = Expectation("p99, against no job", own["p99_ms"] / figures["none"]["p99_ms"], P99_RATIOS_MAX[name])
        figures[name] = own | {"target": target.as_figures()}
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("part", choices=("machine", "change", "jobs"))
    parser.add_argument("--users", type=int, default=USERS)
    parser.add_argument("--comparison-after", type=float, default=180, metavar="SECONDS", help="for a slow start")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="watchword-bench-") as scratch:
        if options.part == "jobs":
            figures = asyncio.run(jobs(Path(scratch), options.users, options.comparison_after))
        else:
            figures = asyncio.run({"machine": machine, "change": change}[options.part](Path(scratch), options.users))
    print(json.dumps(json.loads(json.dumps(figures), parse_float=lambda each: round(float(each), 3)), indent=1))
    raise SystemExit(not figures["holds"])


if __name__ == "__main__":
    main()
