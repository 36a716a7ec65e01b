"""Tests how the tests are shared out, and what becomes of a process that ends in the middle."""

import os
import subprocess
import sys
from collections.abc import Sequence
from itertools import accumulate
from pathlib import Path

from tests.side_by_side import Shares

SOURCE = """
import os
import pytest

@pytest.fixture(scope="module")
def shared():
    yield
    print("the end of the fixture")
    raise OSError

def test_before(): pass
def test_skipped(): pytest.skip("it needs root")  # a sample, whose report must reach the summary
def test_that_ends_its_process(): os._exit(3)
def test_after(): print("what it wrote"); raise ValueError
def test_last(shared): pass
"""
# Each test notes when it begins and ends. It waits until as many have begun as should run at once.
MEETING = """
import pathlib, time
import pytest

def meet(kind, count):
    log = pathlib.Path("log")
    with log.open("a") as file:
        print("begins", kind, file=file)
    deadline = time.monotonic() + 60
    while log.read_text().count(f"begins {kind}") < count:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    time.sleep(0.1)
    with log.open("a") as file:
        print("ends", kind, file=file)

pytestmark = pytest.mark.KIND
def test_first(): meet("KIND", COUNT)
def test_second(): meet("KIND", COUNT)
"""
WITH_TERMINAL = "import pty, sys; pty.spawn(sys.argv[1:], stdin_read=lambda _: b'')"
NO_TERMINAL = """
import pytest

open("/dev/tty").close()  # the original has one

@pytest.mark.parametrize("number", [1, 2])
def test_it(number):
    with pytest.raises(OSError):
        open("/dev/tty").close()
"""


def run_pytest(folder: Path, *arguments: str, launcher: Sequence[str] = ()) -> subprocess.CompletedProcess[str]:
    (folder / "pytest.ini").write_text("[pytest]\nmarkers =\n  plain\n  timed\n  serial\n")
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(Path(__file__).parents[1])}
    command = [sys.executable, "-m", "pytest", "-qra", "-p", "no:cacheprovider", "-p", "tests.side_by_side"]
    return subprocess.run(
        [*launcher, *command, *arguments], env=environment, cwd=folder, capture_output=True, text=True, check=False
    )


def write_meeting_tests(folder: Path, kind: str, at_once: int) -> None:
    """Four files with two tests each."""
    for number in range(4):
        (folder / f"test_{number}_{kind}.py").write_text(MEETING.replace("KIND", kind).replace("COUNT", str(at_once)))


def most_at_once(log: list[str]) -> int:
    return max(accumulate(1 if line.startswith("begins") else -1 for line in log))


def test_each_test_runs_once_and_files_stay_together_while_there_are_some() -> None:
    shares = Shares([[0, 1, 2, 3, 4, 5], [6, 7]])
    assert [shares.next(copy) for copy in (0, 1, 0, 1)] == [0, 6, 1, 7]
    assert [shares.next(copy) for copy in (1, 0, 1, 0)] == [4, 2, 5, 3]
    assert [shares.next(copy) for copy in (0, 1, 2)] == [None, None, None]
    shares.give_back(0, [3])
    assert shares.next(0) == 3


def test_the_others_run_after_a_process_has_ended(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(SOURCE)
    (tmp_path / "test_other.py").write_text("def test_other(): pass\n")
    ended = run_pytest(tmp_path, "--copies", "2")
    assert "2 failed, 3 passed, 1 skipped, 1 error" in ended.stdout, ended.stdout + ended.stderr
    assert "test_that_ends_its_process - the process ended with 3" in ended.stdout
    assert "it needs root" in ended.stdout
    assert "what it wrote" in ended.stdout
    assert "the end of the fixture" in ended.stdout
    assert ended.returncode == 1


def test_serial_tests_begin_first_and_no_other_copy_takes_any() -> None:
    shares = Shares([[0, 1]], serial=[2, 3, 4, 5])
    assert shares.next(0) == 2
    assert [shares.next(1) for _ in range(3)] == [0, 1, None]
    assert [shares.next(0) for _ in range(4)] == [3, 4, 5, None]


def test_serial_tests_of_several_files_run_one_after_the_other(tmp_path: Path) -> None:
    write_meeting_tests(tmp_path, "serial", at_once=1)
    ended = run_pytest(tmp_path, "--copies=4")
    assert "8 passed" in ended.stdout, ended.stdout
    assert most_at_once((tmp_path / "log").read_text().splitlines()) == 1


def test_timed_tests_run_after_all_others_in_fewer_copies(tmp_path: Path) -> None:
    write_meeting_tests(tmp_path, "plain", at_once=4)
    write_meeting_tests(tmp_path, "timed", at_once=2)
    ended = run_pytest(tmp_path, "--copies=4", "--timed-copies=2")
    assert "16 passed" in ended.stdout, ended.stdout
    log = (tmp_path / "log").read_text().splitlines()
    assert [line.split()[1] for line in log] == ["plain"] * 16 + ["timed"] * 16
    assert most_at_once(log[:16]) == 4
    assert most_at_once(log[16:]) == 2


def test_a_copy_has_no_terminal_that_could_stop_it(tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(NO_TERMINAL)
    ended = run_pytest(tmp_path, "--copies=2", "--color=no", launcher=[sys.executable, "-c", WITH_TERMINAL])
    assert "2 passed" in ended.stdout, ended.stdout
