"""Finds Node.js, and installs the npm packages that tests need. The test is skipped if either fails."""

import fcntl
import shutil
import subprocess
from functools import cache
from hashlib import sha256
from pathlib import Path

import pytest

from tests.parts import needs
from tests.support.kept_files import kept_path

INSTALL_S = 600
OLDEST_NODE = 26
OPENID_CLIENT_PACKAGE = "openid-client@6.9.1"


def node_js() -> str:
    """Return the path of the `node` on PATH. Debian's package is too old, so the tests don't install it."""
    needs("Node.js")
    advice = f"install Node.js {OLDEST_NODE} or later, with npm, from https://nodejs.org"
    node = shutil.which("node")
    if node is None or shutil.which("npm") is None:
        pytest.skip(f"node or npm is not on PATH: {advice}")
    if (version := _major_version(node)) < OLDEST_NODE:
        pytest.skip(f"{node} is Node.js {version}: {advice}")
    return node


@cache
def _major_version(node: str) -> int:
    version = subprocess.check_output([node, "--version"], text=True)
    return int(version.removeprefix("v").partition(".")[0])


def node_modules(package: str) -> Path:
    """The folder `node_modules` with a package, such as `smpp@0.5.1`. It is installed once for all tests."""
    return _installed(package.replace("/", "-"), ["install", package])


def locked_modules(project: Path) -> Path:
    """The folder `node_modules` with what the project's package-lock.json pins. It is outside the project."""
    files = (project / "package.json", project / "package-lock.json")
    digest = sha256(b"".join(each.read_bytes() for each in files)).hexdigest()[:12]
    return _installed(f"npm-{digest}", ["ci"], *files)


def _installed(name: str, words: list[str], *files: Path) -> Path:
    node_js()
    directory = kept_path(name)
    installed = directory / "node_modules/.package-lock.json"  # npm writes it last
    with Path(f"{directory}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not installed.exists():
            directory.mkdir(exist_ok=True)
            for file in files:
                shutil.copy(file, directory)
            command = ["npm", *words, "--no-audit", "--no-fund", "--ignore-scripts"]
            subprocess.run(command, cwd=directory, capture_output=True, timeout=INSTALL_S, check=False)
    if not installed.exists():
        pytest.skip(f"`npm {' '.join(words)}` failed")
    return installed.parent
