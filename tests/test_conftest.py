"""Tests when a skipped test counts as a failure; conftest.py has the rules."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.parts import PART

CONFTEST = Path(__file__).with_name("conftest.py")

SKIPS = {
    "excused": "import pytest\n@pytest.mark.skip(reason='machine: no netem')\ndef test_it(): pass\n",
    "marked": "import pytest\n@pytest.mark.skip(reason='later')\ndef test_it(): pass\n",
    "called": "import pytest\ndef test_it(): pytest.skip('later')\n",
    "program": "from tests.support import debian_packages as d\nd._install = lambda *_: None\n"
    "def test_it(): d.packages('watchword-missing')\n",
    "module": "import pytest\npytest.skip('later', allow_module_level=True)\n",
}


@pytest.mark.parametrize(
    ("environment", "failed"),
    [
        ({}, set()),
        ({"CI": "true"}, {"marked", "called", "module", "program"}),
        ({"WATCHWORD_SKIPS": "fail"}, set(SKIPS)),
        ({"WATCHWORD_SKIPS": "fail", "CI": "true"}, set(SKIPS)),
    ],
    ids=["developer", "integration", "whole machine", "whole machine in integration"],
)
def test_which_skips_fail(tmp_path: Path, environment: dict[str, str], failed: set[str]) -> None:
    (tmp_path / "conftest.py").write_text(CONFTEST.read_text())
    (tmp_path / "pytest.ini").write_text("[pytest]\n")
    for name, source in SKIPS.items():
        (tmp_path / f"test_{name}.py").write_text(source)
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("CI", "PYTEST_", PART))}
    ended = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "--continue-on-collection-errors", "-rfE"],
        env={**inherited, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "WATCHWORD_SKIPS": "", **environment},
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert set(re.findall(r"^(?:FAILED|ERROR) test_(\w+)\.py", ended.stdout, re.MULTILINE)) == failed, ended.stdout
    assert (ended.returncode != 0) == bool(failed)
