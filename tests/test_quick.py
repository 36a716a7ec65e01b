"""`make quick` leaves out only the tests that are known to be slow."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from tests.quick import KEY, QUICK_S

SOURCE = f"""
import time

def test_fast(): pass
def test_slow(): time.sleep({QUICK_S})
def test_slow_and_failing(): time.sleep({QUICK_S}); raise ValueError
"""


def names_run(folder, *options):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(Path(__file__).parents[1])}
    command = [sys.executable, "-m", "pytest", "-qrA", "-p", "tests.side_by_side", "-p", "tests.quick", "--copies", "2"]
    ended = subprocess.run([*command, *options], env=environment, cwd=folder, capture_output=True, check=False)
    return set(re.findall(r"(?:PASSED|FAILED) test_it.py::test_(\w+)", ended.stdout.decode()))


def test_quick_new_and_failed_tests_are_selected(tmp_path):
    (tmp_path / "pytest.ini").write_text("[pytest]\n")
    (tmp_path / "test_it.py").write_text(SOURCE)
    assert names_run(tmp_path, "--record-durations") == {"fast", "slow", "slow_and_failing"}

    record = tmp_path / ".pytest_cache" / "v" / KEY
    durations = json.loads(record.read_text())
    assert durations.keys() == {"test_it.py::test_fast", "test_it.py::test_slow"}
    record.write_text(json.dumps(durations | {"test_it.py::test_fast": QUICK_S / 2}))  # a busy machine may be slower

    (tmp_path / "test_it.py").write_text(SOURCE + "def test_new(): pass\n")
    assert names_run(tmp_path, "--quick") == {"fast", "slow_and_failing", "new"}
