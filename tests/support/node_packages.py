"""Installs packages of npm that tests need. The test is skipped if that fails."""

import fcntl
import shutil
import subprocess
from hashlib import sha256
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.kept_files import kept_path

INSTALL_S = 600


def node_modules(package: str) -> Path:
    """The folder `node_modules` with a package, such as `openid-client@6`. It is installed once for all tests."""
    return _installed(package.replace("/", "-"), ["install", package])


def locked_modules(project: Path) -> Path:
    """The folder `node_modules` with what the project's package-lock.json pins. It is outside the project."""
    files = (project / "package.json", project / "package-lock.json")
    digest = sha256(b"".join(each.read_bytes() for each in files)).hexdigest()[:12]
    return _installed(f"npm-{digest}", ["ci"], *files)


def _installed(name: str, words: list[str], *files: Path) -> Path:
    program("node", "nodejs")
    npm = program("npm", "npm")
    directory = kept_path(name)
    installed = directory / "node_modules/.package-lock.json"  # npm writes it last
    with Path(f"{directory}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists():
            directory.mkdir(exist_ok=True)
            for file in files:
                shutil.copy(file, directory)
            command = [npm, *words, "--no-audit", "--no-fund", "--ignore-scripts"]
            subprocess.run(command, cwd=directory, capture_output=True, timeout=INSTALL_S, check=False)
    if not installed.exists():
        pytest.skip(f"`npm {' '.join(words)}` failed")
    return installed.parent
