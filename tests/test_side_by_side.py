"""Tests how the tests are shared out, and what becomes of a process that ends in the middle."""

import os
import subprocess
import sys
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


def test_each_test_runs_once_and_files_stay_together_while_there_are_some() -> None:
    shares = Shares([[0, 1, 2, 3, 4, 5], [6, 7]])
    assert [shares.next(copy) for copy in (0, 1, 0, 1)] == [0, 6, 1, 7]
    assert [shares.next(copy) for copy in (1, 0, 1, 0)] == [4, 2, 5, 3]
    assert [shares.next(copy) for copy in (0, 1, 2)] == [None, None, None]
    shares.give_back(0, [3])
    assert shares.next(0) == 3


def test_the_others_run_after_a_process_has_ended(tmp_path: Path) -> None:
    (tmp_path / "pytest.ini").write_text("[pytest]\n")
    (tmp_path / "test_it.py").write_text(SOURCE)
    (tmp_path / "test_other.py").write_text("def test_other(): pass\n")
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(Path(__file__).parents[1])}
    command = [sys.executable, "-m", "pytest", "-qra", "-p", "no:cacheprovider", "-p", "tests.side_by_side"]
    ended = subprocess.run(
        [*command, "--copies", "2"], env=environment, cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert "2 failed, 3 passed, 1 skipped, 1 error" in ended.stdout, ended.stdout + ended.stderr
    assert "test_that_ends_its_process - the process ended with 3" in ended.stdout
    assert "it needs root" in ended.stdout
    assert "what it wrote" in ended.stdout
    assert "the end of the fixture" in ended.stdout
    assert ended.returncode == 1
