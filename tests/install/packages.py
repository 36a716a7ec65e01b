"""Builds the Debian packages of this checkout, each in a base of its own release. `make deb` runs this, as root."""

import argparse
import functools
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.install import bases
from tests.install.bases import ROOT

MAINTAINER = "Watchword maintainers <watchword@example.org>"
# For the tests' builds. It is deleted when the process ends.
_scratch = functools.cache(tempfile.TemporaryDirectory)


def environment_files() -> dict[str, bytes]:
    """The script that installs the pinned libraries, and the files that it reads."""
    setuptools = re.search(rb"^setuptools==.*?[^\\]$", (ROOT / "requirements-dev.txt").read_bytes(), re.M | re.S)
    assert setuptools is not None
    return {
        "build-tools.txt": setuptools[0],
        "requirements.txt": (ROOT / "requirements.txt").read_bytes(),
        "environment.sh": (ROOT / "packaging/deb/environment.sh").read_bytes(),
    }


def builder(release: int) -> bases.Base:
    """A base that has the pinned libraries in /opt/watchword."""
    files = environment_files()
    return bases.layer(f"builder{release}", with_pip(release), "sh /run/files/environment.sh /run/files", files)


def with_pip(release: int) -> bases.Base:
    return bases.layer(f"pip{release}", bases.server(release), "packages python3-venv")


def copy_source(to: Path, version: str | None = None) -> None:
    """Copies what a package is built from: no tests, environments or results of earlier builds."""
    left_out = shutil.ignore_patterns(".*", "__pycache__", "*.egg-info", "build", "dist", "bench", "tests")
    shutil.copytree(ROOT, to, ignore=left_out)
    if version:
        file = to / "watchword/version.py"
        file.write_text(re.sub(r'__version__ = ".*"', f'__version__ = "{version}"', file.read_text()))


def build_manual(to: Path) -> None:
    """Builds the documentation site here, since the builder has only the server's libraries."""
    command = [sys.executable, "-m", "mkdocs", "build", "--quiet", "--site-dir", to]
    subprocess.run(command, cwd=ROOT, check=True, env={**os.environ, "NO_MKDOCS_2_WARNING": "1"})


def run_here(script: str, scratch: Path) -> None:
    """Runs the build with this system's Python. It gets an empty /opt, so an installed Watchword is not touched."""
    for name, content in environment_files().items():
        (scratch / name).write_bytes(content)
    prepare = 'cd "$1"; mkdir opt; mount --bind opt /opt; sh environment.sh .'
    bases.call("unshare", "--mount", "sh", "-euc", f"{prepare}; {script}", "sh", scratch)


def build(
    release: int | None, out: Path, *, fast: bool, version: str | None = None, maintainer: str = MAINTAINER
) -> list[Path]:
    """Writes the packages `watchword` and `watchword-voice` to `out`, and returns them in this order.

    Without a release, they are built for this system.
    """
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        copy_source(Path(scratch, "source"), version)
        build_manual(Path(scratch, "source/manual"))
        script = '/opt/watchword/.venv/bin/python -B -P source/packaging/deb/build.py "$PWD/source" . '
        script += shlex.join(["zstd" if fast else "xz", maintainer])
        if release is None:
            run_here(script, Path(scratch))
        else:
            bases.run_in(builder(release), f"cd /run/build; {script}", {"/run/build": Path(scratch)})
        files = sorted(Path(scratch).glob("*.deb"), reverse=True)
        return [Path(shutil.move(file, out / file.name)) for file in files]


@functools.cache
def built(release: int = 12, version: str | None = None) -> Path:
    """The package `watchword`, built once in each run of the tests. `version` replaces that of the checkout."""
    return build(release, Path(_scratch().name), fast=True, version=version)[0]


def voice(package: Path) -> Path:
    """The package `watchword-voice` of the same build."""
    return package.with_name(package.name.replace("watchword_", "watchword-voice_"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    systems = parser.add_mutually_exclusive_group()
    systems.add_argument(
        "--release", type=int, choices=bases.SUITES, action="append", help="24 is Ubuntu; default: all"
    )
    systems.add_argument("--here", action="store_true", help="build for this system, with its Python")
    parser.add_argument("--maintainer", default=MAINTAINER, metavar="'NAME <ADDRESS>'")
    parser.add_argument("--out", type=Path, default=ROOT / "dist")
    parser.add_argument("--fast", action="store_true", help="compress less, for a trial")
    parser.add_argument("--version", help="build under another version number, to try an upgrade")
    arguments = parser.parse_args()
    if not re.fullmatch(r"[^<>\n]+ <[^\s<>]+@[^\s<>]+>", arguments.maintainer):
        parser.error("write the maintainer as 'NAME <ADDRESS>'")
    if os.geteuid() != 0:
        sys.exit("the packages are built in isolation from this system, which needs root: run this with sudo")
    for release in [None] if arguments.here else arguments.release or bases.SUITES:
        if release == bases.UBUNTU and not bases.UBUNTU_MIRROR:
            sys.stderr.write("WATCHWORD_UBUNTU_MIRROR is not set, so Debian with Python 3.12 stands in for Ubuntu.\n")
        for file in build(
            release, arguments.out, fast=arguments.fast, version=arguments.version, maintainer=arguments.maintainer
        ):
            sys.stdout.write(f"{file}\n")


if __name__ == "__main__":
    main()
