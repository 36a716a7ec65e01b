"""Backups where they really live: on a share that refuses root, in a pipe, and in restic."""

import json
import os
import pty
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.fixtures import start
from tests.support.squashing_share import squashing_share
from tools.main import run

__all__ = ["start"]
OWNER, ROOT = 740, Path(__file__).parents[2]


@pytest.fixture
def watchword(start, monkeypatch, capsys):
    cluster = start("--nodes", "1")
    monkeypatch.setenv("WATCHWORD_PROFILE", str(cluster.directory / "client.toml"))
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{os.environ['PATH']}")

    def watchword(*words):
        code, printed = run([*map(str, words), "--json"]), capsys.readouterr()
        assert code == 0, printed
        return json.loads(printed.out)

    watchword("user", "add", "anna")
    return watchword


def test_root_works_on_a_share_that_refuses_it(watchword, tmp_path):
    with tempfile.TemporaryDirectory() as top, squashing_share(tmp_path / "export", share := Path(top, "share"), OWNER):
        os.chmod(top, 0o711)
        made = [watchword("backup", "create", each)["file"] for each in (share / "own.backup", share, share)]
        assert len(watchword("backup", "list", share)["backups"]) == 3
        for number, source in enumerate((share, made[0])):
            assert watchword("backup", "verify", source)["ok"]
            assert watchword("restore", source, "--dir", tmp_path / f"{number}", "--name", "node-1")["users"] == 1
        assert watchword("drill", "--stored", "--from", share)["ok"]
        assert watchword("backup", "prune", share, "--keep-hourly", "0")["removed"] == [made[1]]
        with pytest.raises(PermissionError):
            os.listdir(share)
    assert {(it.stat().st_uid, it.stat().st_mode & 0o777) for it in (tmp_path / "export").iterdir()} == {(OWNER, 0o640)}
    assert {each.stat().st_uid for each in (tmp_path / "0").rglob("*")} == {0}


def test_all_commands_find_the_sites_folder(watchword, tmp_path, monkeypatch, capsys):
    for each in (share := tmp_path / "share", home := tmp_path / "home"):
        each.mkdir(mode=0o750)
    monkeypatch.chdir(home)
    assert watchword("backup", "list")["directory"] == "."
    assert run(["backup", "create"]) == 2
    assert "no backup folder" in capsys.readouterr().err
    (tmp_path / "site.toml").write_text(f'[backups]\ndirectory = "{share}"\n')
    watchword("site", "apply", tmp_path / "site.toml")
    assert Path(watchword("backup", "create")["file"]).parent == share
    assert watchword("backup", "list")["directory"] == str(share)
    assert watchword("backup", "prune")["directory"] == str(share)
    assert len(watchword("archive", "list")["incarnations"]) == 1
    assert watchword("archive", "verify")["ok"]
    for _ in range(2):
        watchword("backup", "create", ".")
    assert watchword("backup", "list")["directory"] == "."
    assert len(watchword("backup", "prune", "--keep-hourly", "0", "--yes")["removed"]) == 1


def test_a_backup_that_is_not_stored_fails_and_does_not_count(watchword):
    def created(stdout):
        return subprocess.run(["watchword", "backup", "create", "-"], stdout=stdout, check=False).returncode

    descriptors = (*pty.openpty(), os.open("/dev/full", os.O_WRONLY))
    assert [created(each) for each in descriptors[1:]] == [2, 4]
    for each in descriptors:
        os.close(each)
    assert watchword("status")["last_backup"] is None
    assert created(subprocess.PIPE) == 0
    assert watchword("status")["last_backup"]


WITH_A_HANGING_DISK = """
import os
from tools import long_work, main
long_work.STALLED_S = 3.0
os.fsync = os.fdatasync = lambda _: os.read(os.pipe()[0], 1)
main.main()
"""


@pytest.mark.long
@pytest.mark.parametrize("target", [".", "-"])
@pytest.mark.timed
def test_a_backup_gives_up_when_the_local_disk_hangs(watchword, tmp_path, monkeypatch, target):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    command = [sys.executable, "-c", WITH_A_HANGING_DISK, "backup", "create", target]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, timeout=40, check=False)
    assert (done.returncode, done.stdout) == (4, b"")
    assert b"nothing was read or written" in done.stderr
    assert watchword("status")["last_backup"] is None


@pytest.mark.long
def test_the_manuals_recipe_for_restic(watchword, tmp_path, monkeypatch):
    program("restic", "restic")
    for name, value in {"REPOSITORY": tmp_path / "restic", "CACHE_DIR": tmp_path / "cache", "PASSWORD": "x"}.items():
        monkeypatch.setenv(f"RESTIC_{name}", str(value))
    recipe = (ROOT / "docs/backups.md").read_text().partition("```sh run=restic\n")[2].partition("```")[0]
    subprocess.run(["bash", "-ec", f"restic init\n{recipe}"], cwd=tmp_path, check=True)
    assert watchword("restore", tmp_path / "watchword.backup", "--dir", tmp_path / "node-1")["users"] == 1
