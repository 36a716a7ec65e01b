"""Installs programs from conda-forge that tests need. The test is skipped if that fails."""

import fcntl
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.parts import needs
from tests.support.kept_files import kept_path

INSTALL_S = 300


def conda_program(name: str, version: str, program: str = "") -> str:
    """The path of a package's program, by default that of the same name. It is installed once for all tests."""
    needs(name)
    directory = kept_path(f"{name}-{version}")
    installed = directory / "bin" / (program or name)
    with Path(f"{directory}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists() and (micromamba := shutil.which("micromamba")):
            command = [micromamba, "create", "-y", "-p", str(directory), "-c", "conda-forge", "--override-channels"]
            subprocess.run([*command, f"{name}={version}"], capture_output=True, timeout=INSTALL_S, check=False)
    if not installed.exists():
        pytest.skip(f"{name} {version} can't be installed with micromamba")
    return str(installed)
