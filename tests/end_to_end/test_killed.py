"""Commands killed at each of their disk operations leave the old or the new files, and never half of them."""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from cluster.node.backup.file_check import check_backup
from cluster.node.configuration.options import load_configuration
from cluster.node.storage.opened_node import open_node
from datastore.backups.files import BackupFiles
from datastore.files import RealFiles
from datastore.keys import load_kek_file
from datastore.recipients import OpeningKeys
from tests.support.end_to_end.json_output import watchword
from tests.support.end_to_end.running import Cluster

Start = Callable[..., Cluster]
ROOT = Path(__file__).resolve().parents[2]
pytestmark = pytest.mark.timeout(300)


def each_kill(cluster: Cluster, *arguments: str | Path) -> Iterator[None]:
    """Yield after each kill; ends with the run that completes, whose exit code must be 0."""
    process = subprocess.Popen(
        [sys.executable, "-P", "-m", "tests.end_to_end.killed", *map(str, arguments)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        # The tests are not installed.
        env={**os.environ, "WATCHWORD_PROFILE": str(cluster.directory / "client.toml"), "PYTHONPATH": str(ROOT)},
    )
    assert process.stdin is not None
    assert process.stdout is not None
    try:
        while (said := process.stdout.readline()) == "killed\n":
            yield
            process.stdin.write("\n")
            process.stdin.flush()
        assert said == "done 0\n", said
        assert process.wait(60) == 0
    finally:
        process.kill()
        process.wait()
        process.stdin.close()
        process.stdout.close()


def index_of(cluster: Cluster, path: Path) -> int:
    """The log index of a backup, which must be good."""
    kek = load_kek_file(RealFiles(), str(cluster.directory / "kek.key"))
    return check_backup(BackupFiles(), str(path), OpeningKeys((kek,))).summary.position.index


@pytest.fixture
def backups(tmp_path: Path) -> Path:
    (tmp_path / "backups").mkdir(mode=0o700)
    return tmp_path / "backups"


@pytest.mark.long
def test_create_and_prune(start: Start, backups: Path, tmp_path: Path) -> None:
    cluster = start("--nodes", "1")
    target = backups / "the.backup"
    kills = 0
    # A new file: there is none, or a good backup.
    for _ in each_kill(cluster, "backup", "create", target):
        kills += 1
        if target.exists():
            index_of(cluster, target)
            target.unlink()
    assert kills >= 4
    first = index_of(cluster, target)
    # With --replace: there is always a good backup.
    found = {first}
    for _ in each_kill(cluster, "backup", "create", target, "--replace"):
        found.add(index_of(cluster, target))
    assert index_of(cluster, target) > first
    assert len(found) > 1, "no run was killed after the new backup had its name"

    # Several backups with automatic names, of which one must remain; restored after each kill.
    (kept := tmp_path / "kept").mkdir(mode=0o700)
    for _ in range(4):
        watchword(cluster, "backup", "create", str(kept))
    newest = max(index_of(cluster, each) for each in kept.glob("*.backup"))
    made_anew(kept, backups)
    lefts = set()
    for _ in each_kill(
        cluster, "backup", "prune", backups, "--keep-daily", "0", "--kek", cluster.directory / "kek.key"
    ):
        left = sorted(backups.glob("*.backup"))
        lefts.add(len(left))
        assert max(index_of(cluster, each) for each in left) == newest
        made_anew(kept, backups)
    assert [index_of(cluster, each) for each in backups.glob("*.backup")] == [newest]
    assert lefts >= {2, 3, 4}


def made_anew(kept: Path, backups: Path) -> None:
    shutil.rmtree(backups)
    shutil.copytree(kept, backups)


@pytest.mark.long
def test_restore(start: Start) -> None:
    cluster = start("--nodes", "1")
    assert cluster.stop() == 0
    old = cluster.node(1).rename(cluster.directory / "old")
    kek = load_kek_file(RealFiles(), str(cluster.directory / "kek.key"))
    kills = nodes = 0
    for _ in each_kill(cluster, "restore", old, "--dir", cluster.node(1)):
        kills += 1
        if cluster.node(1).exists():
            nodes += 1
            load_configuration(cluster.node(1) / "watchword.toml")
            opened = open_node(RealFiles(), cluster.node(1), kek, os.urandom, 3)
            assert opened.identity.incarnation_counter == 2
            opened.journal.close()
            shutil.rmtree(cluster.node(1))
    assert kills >= 15
    assert nodes >= 1, "no run was killed between the last rename and the end"
    assert not list(cluster.directory.glob(".node-1.*")), "a killed run has left files"
    assert start().stop() == 0
