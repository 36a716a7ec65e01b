"""`make flakes` repeats the right tests, and reports each failure."""

import os
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests.support.debian_packages import program

ROOT = Path(__file__).resolve().parent.parent
CONFTEST = """
def pytest_runtest_setup(item):
    with open("ran", "a") as ran:
        ran.write(item.name + " ")
"""
OLD = """
def test_moved():
    from os import sep
def test_changed(): assert 1
"""
NEW = """
def test_changed(): assert 2
def test_moved():
    from os.path import sep  # a comment
def test_new():
    import psutil
    assert sum("-c" in each.cmdline() for each in psutil.Process().parent().children()) == 1, "no busy process"
"""
UNSTEADY = """
from pathlib import Path
def test_unsteady():
    runs = Path("ran").read_text().count("test_unsteady")
    print("output of run", runs)
    assert runs != 2
"""
CONCURRENT = """
import os, pytest, subprocess, threading
from tests.warm_start import started_copy, usual

@pytest.fixture(scope="module")
def server(): subprocess.run("true")

def test_first_user(server): pass
def test_plain(): pass
def test_second_user(server): pass
def test_thread(): threading.Thread().start()
def test_watchword():
    (started_copy(["--version"], dict(os.environ), [0, 1, 2]) or subprocess.Popen(usual(["--version"]))).wait()
"""


@pytest.fixture
def flakes(tmp_path):
    """Replaces the committed tests, and returns the finished run and how often each test ran."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    environment |= {"GIT_CONFIG_GLOBAL": os.devnull, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    options = {"cwd": tmp_path, "env": environment, "capture_output": True, "text": True}
    (tmp_path / "tests").mkdir()
    (tmp_path / "ran").touch()
    (tmp_path / "pytest.ini").write_text(f'[pytest]\npythonpath = "{ROOT}"')
    (tmp_path / "tests/conftest.py").write_text(CONFTEST)
    (tmp_path / "tests/test_old.py").write_text(OLD)
    for line in ("init", "add .", "-c user.name=Anna -c user.email=anna@example.org commit -m Begin"):
        subprocess.run([program("git", "git"), *line.split()], check=True, **options)

    def run(source, *arguments):
        (tmp_path / "tests/test_old.py").rename(tmp_path / "tests/test_new.py").write_text(source)
        command = [sys.executable, "-m", "pytest", "-p", "tests.side_by_side", "-p", "tests.flakes", "--rounds", "3"]
        done = subprocess.run([*command, *arguments], check=False, **options)
        return done, Counter((tmp_path / "ran").read_text().replace("test_", "").split())

    return run


def test_only_new_and_changed_functions_are_repeated(flakes):
    done, ran = flakes(NEW, "--busy", "1")
    assert (done.returncode, ran) == (0, {"changed": 3, "new": 3}), done


def test_a_failure_is_shown_with_its_round_and_output_and_the_rounds_go_on(flakes):
    done, ran = flakes(UNSTEADY + "def test_steady(): pass", "--copies", "2")
    assert (done.returncode, ran) == (1, {"unsteady": 3, "steady": 3})
    assert set(re.findall("FAILED.*", done.stdout)) == {"FAILED in round 2: tests/test_new.py::test_unsteady"}
    assert "assert 2 != 2" in done.stdout
    assert "output of run 2" in done.stdout


def test_the_first_round_finds_the_tests_with_processes_or_threads(flakes):
    done, ran = flakes(CONCURRENT, "--only-concurrent")
    assert (done.returncode, ran) == (0, {"plain": 1, "first_user": 3, "second_user": 3, "thread": 3, "watchword": 3})


def test_an_unknown_base_is_refused(flakes):
    done, _ = flakes(NEW, "--base", "nowhere")
    assert done.returncode == pytest.ExitCode.USAGE_ERROR
    assert "the tests of nowhere can't be read" in done.stderr
