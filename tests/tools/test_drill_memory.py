"""A drill that would not fit into the memory is reported, and loads no backup."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from cluster.node.histories.choosing import HistorySelector
from cluster.state.apply import State
from tests.support.console.verdicts import console_verdict
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Cluster
from tests.support.node.stopped import Stopped
from tests.tools.drills import Run, node, place, reached, watchword
from tools.main import run
from tools.restore import memory
from tools.restore.memory import FIXED_BYTES, MIB, available_bytes, largest_backup_bytes, needed_bytes

__all__ = ["node", "place", "start", "watchword"]  # fixtures

MEMINFO = {"proc/meminfo": f"MemTotal: 9999999 kB\nMemFree:  1 kB\nMemAvailable:   {900 << 10} kB\n"}


def version_2(path: str, limit_mib: int | None, used_mib: int) -> dict[str, str]:
    return {
        f"sys/fs/cgroup/{path}/memory.max": f"{limit_mib * MIB if limit_mib else 'max'}\n",
        f"sys/fs/cgroup/{path}/memory.current": f"{used_mib * MIB}\n",
        f"sys/fs/cgroup/{path}/memory.stat": f"file 1\nshmem 7\ninactive_file {30 * MIB}\nactive_file {20 * MIB}\n",
    }


IN_A_UNIT = MEMINFO | {"proc/self/cgroup": "0::/system.slice/drill.service\n"}
IN_OLD_DOCKER = MEMINFO | {
    "proc/self/cgroup": "5:cpu:/\n4:memory:/docker/1f\n0::/\n",
    "sys/fs/cgroup/memory/memory.limit_in_bytes": f"{500 * MIB}\n",
    "sys/fs/cgroup/memory/memory.usage_in_bytes": f"{400 * MIB}\n",
    "sys/fs/cgroup/memory/memory.stat": f"inactive_file 1\ntotal_inactive_file {30 * MIB}\n",
}


@pytest.mark.parametrize(
    ("files", "mib"),
    [
        ({}, None),
        (MEMINFO, 900),
        (IN_A_UNIT | version_2("system.slice/drill.service", None, 100), 900),
        (IN_A_UNIT | version_2("system.slice/drill.service", 300, 100), 250),
        (IN_A_UNIT | version_2("system.slice/drill.service", 300, 100) | version_2("system.slice", 800, 790), 60),
        (IN_A_UNIT | version_2("system.slice", 8_000, 100) | version_2("user.slice", 100, 100), 900),
        ({"proc/self/cgroup": "0::/\n"} | version_2(".", 300, 100), 250),
        (IN_OLD_DOCKER, 130),
    ],
)
def test_the_lowest_limit_counts_and_cached_files_are_no_use(
    tmp_path: Path, files: dict[str, str], mib: int | None
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert available_bytes(tmp_path) == (mib and mib * MIB)


def test_this_machine_tells_its_memory() -> None:
    assert FIXED_BYTES < (available_bytes() or 0) < 1 << 50


def test_files_in_memory_count() -> None:
    in_memory, on_disk = (needed_bytes(100 * MIB, has_files_in_memory=each) for each in (True, False))
    assert in_memory - on_disk == 100 * MIB


def test_the_newest_backup_of_the_running_incarnation_decides(node: Stopped, tmp_path: Path) -> None:
    node.append(9)
    (share := tmp_path / "share").mkdir()
    node.backup(newest := share / "1.backup", 9)
    node.backup(older := share / "2.backup", 3)
    assert older.stat().st_size != newest.stat().st_size
    assert largest_backup_bytes(share, HistorySelector(node.identity.name)) == newest.stat().st_size
    assert largest_backup_bytes(share, HistorySelector("2-other")) == 0


@pytest.fixture
def little_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    """It would be enough for an empty backup."""
    monkeypatch.setattr(memory, "available_bytes", lambda: FIXED_BYTES)
    monkeypatch.setattr(State, "load", lambda *_: pytest.fail("the backup was loaded"))


@pytest.mark.usefixtures("little_memory")
def test_a_file_is_not_loaded(watchword: Run, tmp_path: Path) -> None:
    (tmp_path / "large.backup").write_bytes(bytes(4 * MIB))
    code, told = watchword("--from", tmp_path / "large.backup")
    assert (code, told["error"], reached(told)) == (1, "NOT_ENOUGH_MEMORY", {"verify": False, "tear_down": True})
    assert "but only 80 MiB are available: add memory" in told["message"]


@pytest.mark.usefixtures("little_memory", "place")
def test_the_site_learns_why_its_drill_did_not_run(
    start: Callable[..., Cluster], capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    cluster = start("--nodes", "1")
    options = ["--profile", str(cluster.directory / "client.toml"), "--kek", str(cluster.directory / "kek.key")]
    (tmp_path / "share").mkdir()
    assert run(["backup", "create", str(tmp_path / "share"), "--without-key", *options[:2]]) == 0
    for source in (["--live"], ["--stored", "--from", str(tmp_path / "share")]):
        capsys.readouterr()
        assert run(["drill", *source, "--json", *options]) == 1
        assert json.loads(capsys.readouterr().out)["error"] == "NOT_ENOUGH_MEMORY"
    assert console_verdict(options[1]) == 1
    assert run(["status", "--check", "--json", *options[:2]]) == 1
    problems = json.loads(capsys.readouterr().out)["problems"]
    assert [each["name"] for each in problems if "drill" in each["name"]] == ["drill_lacks_memory"]
