"""`make test` and `make test-slow` together run each test once, and the README and the workflow name the commands."""

import os
import re
import subprocess
import sys
from pathlib import Path

import yaml

from tests.parts import LIST, listed
from tests.support.conda_packages import conda_program

ROOT = Path(__file__).parents[1]
WORKFLOW = ROOT / ".github/workflows/tests.yml"
FILES = {
    "pytest.ini": "[pytest]",
    LIST: "# comment\ntests/test_file.py\ntests/test_mixed.py::test_listed\n",
    "tests/test_file.py": "def test_file(): pass",
    "tests/test_new.py": "def test_new(): pass",
    "tests/test_mixed.py": """
import pytest
from tests.support.debian_packages import program

@pytest.mark.parametrize("case", ["a/b::c"])
def test_listed(case): program("sh", "dash")
def test_listed_nowhere(): pass
def test_package(): program("sh", "dash")
def test_root(): pytest.skip("machine: it needs root")
""",
}


def outcomes(folder, part):
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(ROOT)}
    command = [
        sys.executable,
        "-P",
        "-m",
        "pytest",
        "-qrA",
        "-p",
        "tests.parts",
        "-p",
        "tests.conftest",
        "--part",
        part,
    ]
    ended = subprocess.run(command, env=environment, cwd=folder, capture_output=True, text=True, check=False)
    return [sorted(re.findall(rf"{each} \S+?::test_(\w+)", ended.stdout)) for each in ("PASSED", "FAILED")]


def test_each_test_is_in_one_part_and_the_quick_part_needs_nothing(tmp_path):
    (tmp_path / "tests").mkdir()
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    assert outcomes(tmp_path, "quick") == [["listed_nowhere", "new"], ["package", "root"]]
    assert outcomes(tmp_path, "slow") == [["file", "listed"], []]


def test_everything_that_is_listed_as_slow_or_named_for_ci_exists():
    for entry in (*listed(ROOT), *re.findall(r"tests/\S+/test_[\w.:]+", (ROOT / ".ci/run").read_text())):
        path, _, function = entry.partition("::")
        assert (ROOT / path).exists(), entry
        assert not function or f"def {function}(" in (ROOT / path).read_text(), entry


def test_the_first_screen_of_the_readme_has_both_commands():
    screen = (ROOT / "README.md").read_text().splitlines()[:15]
    assert {"make demo", "make test"} <= {each.partition("#")[0].strip() for each in screen}


def test_the_workflow_is_valid_and_runs_the_long_tests_weekly():
    subprocess.run([conda_program("actionlint", "1"), *WORKFLOW.parent.iterdir()], check=True)
    jobs = yaml.safe_load(WORKFLOW.read_text())["jobs"]
    assert jobs["tests"]["steps"][-1]["run"] == "bash .ci/run"
    assert jobs["long"]["steps"][-1]["run"] == "make test-long"
    assert "schedule" in jobs["long"]["if"]


def test_the_release_is_built_by_make_alone():
    *_, build, upload = yaml.safe_load(WORKFLOW.with_name("release.yml").read_text())["jobs"]["release"]["steps"]
    make, *targets = build["run"].split()
    assert (make, upload["run"].split()[-1]) == ("make", "dist/*")
    assert {*targets} <= {*re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE)}
