"""New environments with distributions built from this checkout, made without a package index.

The dependencies are links to those of the environment that runs the tests.
"""

import importlib.metadata
import shutil
import subprocess
import sys
import venv
from importlib.util import cache_from_source
from pathlib import Path

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parents[3]
NOT_COPIED = (".*", "__pycache__", "*.egg-info", "build", "dist", "tests", "bench")
PIP = (sys.executable, "-P", "-m", "pip", "--isolated", "--disable-pip-version-check", "--quiet")


def run(*command: str | Path, cwd: Path | None = None) -> str:
    """The standard output of a command that must succeed."""
    done = subprocess.run(command, cwd=cwd, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout


def repository(directory: Path) -> Path:
    """A git repository with the packages of this checkout as they are now, committed or not."""
    shutil.copytree(ROOT, directory, ignore=shutil.ignore_patterns(*NOT_COPIED))
    run("git", "init", "--quiet", directory)
    run("git", "-C", directory, "add", "--all")
    author = ("-c", "user.name=Test", "-c", "user.email=test@example.com")
    run("git", "-C", directory, *author, "commit", "--quiet", "--message=The checkout")
    return directory


def source_distribution(project: Path, directory: Path) -> Path:
    program = "import sys; from setuptools import build_meta; build_meta.build_sdist(sys.argv[1])"
    run(sys.executable, "-P", "-c", program, directory, cwd=project)
    [archive] = directory.glob("*.tar.gz")
    return archive


def wheel(source: str | Path, directory: Path) -> Path:
    """The wheel that pip builds of a directory, an archive or a git address."""
    run(*PIP, "wheel", "--no-index", "--no-deps", "--no-build-isolation", f"--wheel-dir={directory}", str(source))
    [built] = directory.glob("*.whl")
    return built


class Environment:
    """A virtual environment that holds the named distributions with all that they require, and nothing else."""

    def __init__(self, directory: Path, *requirements: str) -> None:
        venv.create(directory, symlinks=True)
        self.programs = directory / "bin"
        self.python = self.programs / "python"
        [self.packages] = directory.glob("lib/python*/site-packages")
        self._linked: set[str] = set()
        for requirement in requirements:
            self._link(Requirement(requirement))

    def install(self, distribution: Path) -> None:
        """With pip, which refuses a distribution that requires more than there is."""
        run(*PIP, f"--python={self.python}", "install", "--no-index", "--no-compile", distribution)

    def _link(self, requirement: Requirement) -> None:
        name = canonicalize_name(requirement.name)
        if name in self._linked or (requirement.marker and not requirement.marker.evaluate({"extra": ""})):
            return
        self._linked.add(name)
        distribution = importlib.metadata.distribution(requirement.name)
        for file in distribution.files or ():
            if ".." in file.parts or file.suffix == ".pyc":
                continue
            link, there = self.packages / file, Path(str(file.locate()))
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(there)
            if file.suffix == ".py" and Path(cache_from_source(str(there))).exists():  # compiled already
                compiled = Path(cache_from_source(str(link)))
                compiled.parent.mkdir(exist_ok=True)
                compiled.symlink_to(cache_from_source(str(there)))
        for further in distribution.requires or ():
            self._link(Requirement(further))
