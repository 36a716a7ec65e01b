"""The parts of packaging/builder that need no downloads. tests/install tries what it builds."""

import runpy
import subprocess
import sys
from itertools import pairwise
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.packaging.environments import ROOT

merge = runpy.run_path(str(ROOT / "packaging/builder/tree.py"))["merge"]


def make_trees(root: Path, files: dict[str, str]) -> dict[str, Path]:
    """`{}` in a name or a text stands for the version of Python."""
    folders = {python: root / python for python in ("3.14", "3.15")}
    for python, folder in folders.items():
        for name, text in files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name.format(python)).write_text(text.format(python))
    return folders


def test_equal_files_are_stored_once(tmp_path: Path) -> None:
    merge(make_trees(tmp_path, {"a/code.py": "pass", "a/fast.{}.so": "{}", "a-1.dist-info/WHEEL": "{}"}))
    assert (tmp_path / "3.15/a/code.py").samefile(tmp_path / "3.14/a/code.py")
    assert {(tmp_path / "3.14" / each).read_text() for each in ("a/fast.3.14.so", "a-1.dist-info/WHEEL")} == {"3.14"}


def test_a_conflict_fails_the_build(tmp_path: Path) -> None:
    with pytest.raises(SystemExit, match=r"a/code\.py differs between Python 3\.14 and 3\.15"):
        merge(make_trees(tmp_path, {"a/code.py": "{}"}))


def test_a_missing_program_is_named() -> None:
    command = [sys.executable, ROOT / "packaging/builder", "deb"]
    done = subprocess.run(command, env={"PATH": "/nowhere"}, capture_output=True, text=True, check=False)
    assert done.stderr.endswith("apt install dpkg\n")


def test_dpkg_sorts_the_packages_in_the_order_of_their_releases() -> None:
    releases = ["0.9.0", "0.9.1", "0.10.0.dev0", "0.10.0rc1", "0.10.0", "0.10.1", "1.0.0.dev0", "1.0.0"]
    script = "import sys, deb; print(*map(deb.debian_version, sys.argv[1:]))"
    printed = subprocess.check_output([sys.executable, "-c", script, *releases], cwd=ROOT / "packaging/builder")
    versions = printed.decode().split()
    assert len(versions) == len(releases)
    for earlier, later in pairwise(versions):
        compared = subprocess.run([program("dpkg", "dpkg"), "--compare-versions", earlier, "lt", later], check=False)
        assert compared.returncode == 0, f"apt would not upgrade from {earlier} to {later}"
