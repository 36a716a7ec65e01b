"""The warning that a disk will be full within 30 days: who gets it, who doesn't, and what ends it."""

import json
import shutil
import tomllib
from collections.abc import Callable, Sequence
from itertools import accumulate
from pathlib import Path
from types import SimpleNamespace

import httpx
import pytest

from cluster.node.directory import FREE_SPACE
from cluster.node.storage.disk_forecast import DAY, FILLING, SAMPLES, DiskForecast, daily_growth, filling_problem
from tests.support.console.verdicts import console_verdict
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Cluster, Process, wait_for

__all__ = ["start"]  # fixtures

MIB = 1 << 20
WORKING_WEEK = (70, 70, 70, 70, 70, 0, 0)


def samples_of(days_mib: Sequence[int], free_mib: int) -> list[int]:
    """The samples of a disk that loses so much at the beginning of each day after the first, and ends at `free_mib`."""
    return [(free_mib + sum(days_mib) - lost) * MIB for lost in accumulate((0, *days_mib)) for _ in range(DAY)]


@pytest.mark.parametrize(
    ("days_mib", "growth_mib"),
    [
        (WORKING_WEEK, 50),
        ((0, 0, 9_000, 0, 0, 0, 0), 0),  # an import
        ((0, 0, 0, 0, 0, 6_000, 3_000), 0),  # and one that goes on after midnight
        ((70, 70, 9_000, 70, 70, 0, 0), 50),
        ((70, 70, 70, -420, 70, 70, 70), 0),  # logs that are deleted each week
        ((70, 9_070, 70, -8_930, 70, 70, 70), 60),  # a file that was there for two days
    ],
)
def test_only_lasting_growth_counts(days_mib: Sequence[int], growth_mib: int) -> None:
    assert daily_growth(samples_of(days_mib, 1_000)) == growth_mib * MIB


def test_an_import_at_any_hour_causes_no_warning() -> None:
    for hour in range(SAMPLES):
        samples = [(9_000 - 400 * min(20, max(0, each - hour))) * MIB for each in range(SAMPLES)]
        assert filling_problem(samples, samples[-1]) is None, "an import causes a warning"


def test_a_young_node_gives_no_warning() -> None:
    samples = samples_of(WORKING_WEEK, 100)
    assert filling_problem(samples, samples[-1])
    assert filling_problem(samples[1:], samples[-1]) is None


def test_the_files_of_a_nightly_job_cause_no_warning() -> None:
    samples = samples_of(WORKING_WEEK, 2_000)
    samples[-1] = 10 * MIB
    assert filling_problem(samples, 10 * MIB) is None


def test_the_warning_begins_at_30_days_and_ends_at_35() -> None:
    def warns(free_mib: int, *, is_reported: bool) -> bool:
        return bool(filling_problem(samples_of(WORKING_WEEK, free_mib), free_mib * MIB, is_reported=is_reported))

    assert [warns(each, is_reported=False) for each in (1_499, 1_500)] == [True, False]
    assert [warns(each, is_reported=True) for each in (1_749, 1_750)] == [True, False]


def test_samples_outlast_restarts_and_free_space_ends_the_warning_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk, now_s = SimpleNamespace(free=900 * MIB), 0
    monkeypatch.setattr(shutil, "disk_usage", lambda _: disk)
    (tmp_path / FREE_SPACE).write_text("[1, damaged")
    problems = []
    for _day in range(9):
        now_s = 0  # the machine has booted
        forecast = DiskForecast(tmp_path, lambda: now_s)  # noqa: B023  # it reads the present time
        for _half_hour in range(2 * DAY):
            now_s, disk.free = now_s + 1_800, disk.free - MIB
            problems.append(forecast.check())
    assert problems.count(None) == 2 * SAMPLES - 1
    assert "in about 11 days, which stops this node: 468 MiB are free, and it has lost 48 MiB a day" in problems[-1]
    assert len(json.loads((tmp_path / FREE_SPACE).read_text())) == SAMPLES
    disk.free += 2_000 * MIB
    assert forecast.check() is None


def test_status_and_metrics_show_the_warning_of_a_real_node(start: Callable[..., Cluster], tmp_path: Path) -> None:
    start("--nodes", "1").stop()
    free_mib = shutil.disk_usage(tmp_path).free // MIB
    (tmp_path / "cluster/node-1" / FREE_SPACE).write_text(json.dumps(samples_of([free_mib // 10] * 7, free_mib)))
    cluster = start()
    profile = str(cluster.directory / "client.toml")

    def is_reported() -> bool:
        status = Process("status", "--check", "--json", "--profile", profile)
        code = status.wait()
        status.close()
        return code == 1 and FILLING in [each["name"] for each in json.loads(status.output)["problems"]]

    wait_for(is_reported, "the warning")
    assert console_verdict(profile) == 1
    address = tomllib.loads((cluster.node(1) / "watchword.toml").read_text())["metrics_address"]
    page = httpx.get(f"http://{address}/metrics", trust_env=False).text
    assert f'watchword_site_problems{{machine="node-1",name="{FILLING}",severity="warning"}} 1' in page
