"""How the benchmarks judge their figures, and one run of the recovery benchmark with a few users."""

import asyncio
import json
import subprocess
import sys
from pathlib import Path

import pytest

from bench import bulk, endurance, recovery, targets
from bench.cluster_under_test import SOURCE
from tests.support.debian_packages import program

TIMES = dict.fromkeys(("restore_s", "drill_s", "backup_s", "join_s", "writing_join_s"), 10)
GOOD: recovery.Figures = {
    "release-100000": dict.fromkeys(TIMES, 20),
    "checkout-100000": TIMES | {"busy_backup_p99_ms": 15, "no_backup_p99_ms": 10},
    "checkout-1000000": dict.fromkeys(TIMES, 120) | {"node_peak_mib": 4_096, "killed_leader_failed": 0},
}


@pytest.mark.parametrize(
    ("site", "name", "value", "missed"),
    [
        ("checkout-100000", "writing_join_s", 21, "must: writing-join, against a quiet join"),
        ("checkout-100000", "restore_s", 22.1, "restore, against the last release"),
        ("checkout-100000", "drill_s", 22.1, "drill, against the last release"),
        ("checkout-100000", "backup_s", 22.1, "backup, against the last release"),
        ("checkout-100000", "busy_backup_p99_ms", 16, "p99 during a backup, against none"),
        ("checkout-1000000", "join_s", 121, "join with a million users, against 100,000"),
        ("checkout-1000000", "node_peak_mib", 4_097, "must: a node's peak with a million users, MiB"),
        ("checkout-1000000", "killed_leader_failed", 1, "must: checkout-1000000 killed_leader_failed"),
    ],
)
def test_a_bad_figure_misses_its_own_target(site: str, name: str, value: float, missed: str) -> None:
    figures = GOOD | {site: GOOD[site] | {name: value}}
    assert [each.what for each in recovery.judge(figures) if not each.holds] == [missed]


@pytest.mark.parametrize(
    ("name", "value", "missed"),
    [
        ("busy_backup_s", 14, "a busy backup, against an idle one"),
        ("busy_backup_p99_ms", 23, "p99 during it, against the last release"),
        ("file_restore_serves_s", 9, "until an app works, against the node"),
        ("etcd_snapshot_s", 9, "an idle backup, against etcd"),
    ],
)
def test_ratios_are_judged_at_any_size(name: str, value: float, missed: str) -> None:
    good = dict.fromkeys((figure for each in recovery.RATIOS for figure in (each.figure, each.base)), 10.0)
    figures = {"release-50000": {"busy_backup_p99_ms": 20.0}, "checkout-50000": good | {name: value}}
    assert [each.what for each in recovery.judge(figures) if not each.holds] == [f"50000: {missed}"]


def test_rounds_give_the_median_time_and_hide_no_failure(tmp_path: Path) -> None:
    results = recovery.Results(tmp_path / "figures.json")
    for seconds, failed in ((9.0, 0), (2.0, 1), (1.0, 0)):
        results.save("checkout-10", "backup_s", seconds)
        results.save("checkout-10", "busy_backup_failed", failed)
    assert results.figures == {"checkout-10": {"backup_s": 2.0, "busy_backup_failed": 1}}


def test_what_was_not_measured_is_not_judged() -> None:
    assert [*recovery.judge({"checkout-100000": {"join_s": 1, "drill_s": 1}})] == []
    assert "target" not in targets.add_target({"figure": "hour-memory", "ratio": None})


def test_a_later_run_replaces_only_its_own_sites(tmp_path: Path) -> None:
    (file := tmp_path / "figures.json").write_text(json.dumps(GOOD))
    results = recovery.Results(file)
    for mib in (200, 300, 100):
        results.save("checkout-1000000", "node_peak_mib", mib)
    assert json.loads(file.read_text()) == GOOD | {"checkout-1000000": {"node_peak_mib": 300}}


@pytest.mark.parametrize(("full_from", "ratio"), [([0, 2], 1.1), ([0, 3], None), ([0, None], None)])
def test_memory_is_judged_only_with_full_tails(full_from: list[int | None], ratio: float | None) -> None:
    processes = [[endurance.Sample(mib, 0, 0, 0) for mib in (10, 50, 100, last)] for last in (100, 110)]
    assert endurance.compare_memory(processes, full_from) == ratio


def test_refused_sign_ins_are_no_capacity() -> None:
    async def refuse(_caller: int) -> None:
        await asyncio.sleep(0.01)
        raise TimeoutError

    rate, reasons = asyncio.run(endurance.measure_capacity(refuse, 0.3))
    assert (rate, [*reasons]) == (0, ["TimeoutError()"])


@pytest.mark.long
@pytest.mark.timeout(600)
def test_recovery_measures_every_figure_that_it_judges(tmp_path: Path) -> None:
    program("etcd", "etcd-server")
    program("etcdctl", "etcd-client")
    options = "--users 1000 --last-release 1000 --archive-seconds 20 --load-seconds 2"
    file = tmp_path / "figures.json"
    command = [sys.executable, "-m", "bench.recovery", *options.split(), "--keep", str(tmp_path), "--json", str(file)]
    subprocess.run(command, cwd=SOURCE, check=True)
    figures = json.loads(file.read_text())
    as_large = {site: figures[f"{site.partition('-')[0]}-1000"] for site in GOOD}
    assert {each.what for each in recovery.judge(as_large)} >= {each.what for each in recovery.judge(GOOD)}
    assert len([each for each in recovery.judge(figures) if each.what.startswith("1000: ")]) == len(recovery.RATIOS)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_bulk_measures_every_figure_that_it_judges(tmp_path: Path) -> None:
    options = "--users 1000 --last-release 1000 --archive-seconds 20"
    file = tmp_path / "figures.json"
    command = [sys.executable, "-m", "bench.bulk", *options.split(), "--keep", str(tmp_path), "--json", str(file)]
    subprocess.run(command, cwd=SOURCE, check=True)
    judged = recovery.judge_ratios(json.loads(file.read_text()), bulk.RATIOS)
    assert len([each for each in judged if each.what.startswith("1000: ")]) == len(bulk.RATIOS)
