"""`make up` installs the server's packages alone, unless there is an environment for development."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.packaging.environments import ROOT

FILES = ("Makefile", "requirements.txt", "requirements-dev.txt", "tools/install.sh")


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    for file in FILES:
        (tmp_path / file).parent.mkdir(exist_ok=True)
        shutil.copyfile(ROOT / file, tmp_path / file)
    (tmp_path / ".venv").mkdir()
    return tmp_path


def commands(checkout: Path, *arguments: str) -> str:
    """What make would run."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
    # The make that runs this test exports the variables of its command line.
    for name in ("CONTINUE", "COPIES", "TIMED_COPIES", "RESULTS"):
        environment.pop(name, None)
    done = subprocess.run(
        ["make", "--dry-run", *arguments], cwd=checkout, env=environment, capture_output=True, text=True, check=True
    )
    return done.stdout


def test_up_installs_what_the_server_needs(checkout: Path) -> None:
    assert "install.sh server" in commands(checkout, "up")
    (checkout / ".venv" / ".server").touch()
    assert "install.sh" not in commands(checkout, "up")
    assert "install.sh development" in commands(checkout, "install")


def test_up_uses_an_environment_for_development(checkout: Path) -> None:
    (checkout / ".venv" / ".installed").touch()
    assert "install.sh" not in commands(checkout, "up")
    assert "install.sh" not in commands(checkout, "install")


def test_the_demo_has_its_own_folder_and_ports(checkout: Path) -> None:
    assert "watchword up --web --phones --dir .watchword-demo --port 7500" in commands(checkout, "demo")


def test_the_demo_says_at_once_that_it_needs_linux(checkout: Path) -> None:
    (checkout / "uname").write_text("#!/bin/sh\necho Darwin\n")
    (checkout / "uname").chmod(0o755)
    environment = {"PATH": f"{checkout}:{os.environ['PATH']}"}
    done = subprocess.run(["make", "demo"], cwd=checkout, env=environment, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (2, "")
    assert "runs only on Linux, and this is Darwin" in done.stderr


@pytest.mark.parametrize("suite", ["test-long", "test-install", "test-site", "test-kubernetes"])
def test_each_long_suite_has_its_own_results_and_continues_only_on_request(checkout: Path, suite: str) -> None:
    words = commands(checkout, suite).split()
    assert f"--results=build/test-results/{suite}" in words
    assert ("--whole-files" in words) == (suite != "test-long")
    assert "--continue" not in words
    assert "--continue" in commands(checkout, suite, "CONTINUE=1").split()


def test_the_long_tests_spare_the_timed_ones(checkout: Path) -> None:
    assert "--copies 5 --timed-copies 4" in commands(checkout, "test-long")
