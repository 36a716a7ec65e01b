"""Installs packages of npm that tests need. The test is skipped if that fails."""

import fcntl
import subprocess
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.kept_files import kept_path

INSTALL_S = 120


def node_modules(package: str) -> Path:
    """The folder `node_modules` with a package, such as `openid-client@6`. It is installed once for all tests."""
    program("node", "nodejs")
    npm = program("npm", "npm")
    directory = kept_path(package.replace("/", "-"))
    installed = directory / "node_modules"
    with Path(f"{directory}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists():
            directory.mkdir(exist_ok=True)
            command = [npm, "install", "--no-audit", "--no-fund", "--ignore-scripts", package]
            subprocess.run(command, cwd=directory, capture_output=True, timeout=INSTALL_S, check=False)
    if not installed.exists():
        pytest.skip(f"machine: {package} can't be installed with npm")
    return installed
