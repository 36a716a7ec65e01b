"""Builds the tree of files that the packages, the archive and the image contain.

It is a virtual environment with a folder of libraries for each version of Python, so it runs on whichever of them the
machine has. Only extension modules and metadata differ between these folders. All other files are stored once, as
hard links. Symbolic links would not do: dpkg never replaces a folder with one, and the processes that run during an
upgrade still read from their folder.
"""

import filecmp
import gzip
import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from importlib.metadata import Distribution, distributions
from pathlib import Path
from typing import Final

PACKAGING: Final = Path(__file__).resolve().parents[1]
CHECKOUT: Final = PACKAGING.parent
ENVIRONMENT: Final = "opt/watchword/.venv"
PYTHON_FUNCTIONS: Final = PACKAGING / "libexec/python.sh"
PYTHONS: Final[list[str]] = re.findall(r'^pythons="(.*?)"', PYTHON_FUNCTIONS.read_text(), re.MULTILINE)[0].split()
PROCESSORS: Final = {"amd64": "x86_64", "arm64": "aarch64"}  # Debian's names, and those of Linux
GLIBC: Final = "2.34"  # that of RHEL 9
# These are pure Python. Any other library without a wheel fails the build, since it might be compiled for this machine.
WITHOUT_WHEELS: Final = ("http-ece", "pysyncobj")


@dataclass(frozen=True)
class Tree:
    """`root` has the files at their installed paths. `source` is the copy of the checkout that they were built from."""

    root: Path
    source: Path
    version: str
    architecture: str


def run(*command: str | Path, cwd: Path | None = None, **variables: str) -> str:
    environment = {**os.environ, **variables}
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False, cwd=cwd, env=environment)  # noqa: S603
    if done.returncode:
        raise SystemExit(f"{done.stdout[-4000:]}This step of the build failed: {' '.join(map(str, command))}")
    return done.stdout


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(gzip.compress(text.encode(), mtime=0) if file.suffix == ".gz" else text.encode())


def list_units() -> list[Path]:
    return [*PACKAGING.glob("*.service"), *PACKAGING.glob("*.timer")]


def library_folders(root: Path) -> dict[str, Path]:
    return {python: root / ENVIRONMENT / f"lib/python{python}/site-packages" for python in PYTHONS}


def list_libraries(root: Path) -> list[Distribution]:
    """Each library that any version of Python uses."""
    folders = [str(each) for each in library_folders(root).values()]
    libraries = {(each.name.lower(), each.version): each for each in distributions(path=folders)}
    return [libraries[each] for each in sorted(libraries)]


def copy_source(to: Path, version: str | None) -> None:
    """Copy the checkout without tests, environments and the results of earlier builds."""
    left_out = (".*", "__pycache__", "*.egg-info", "node_modules", "build", "dist", "bench", "tests")
    shutil.copytree(CHECKOUT, to, ignore=shutil.ignore_patterns(*left_out))
    if version:
        file = to / "watchword/version.py"
        file.write_text(re.sub(r'__version__ = ".*"', f'__version__ = "{version}"', file.read_text()))


def unpack_libraries(folder: Path, python: str, architecture: str) -> None:
    """Unpack the pins of requirements.txt. Those without wheels are built with this environment's pinned setuptools."""
    indexes = re.findall(r"\.index.url='(.*)'", run(sys.executable, "-P", "-m", "pip", "config", "list"))
    # uv's usual cache may hold wheels that another setuptools has built.
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "watchword-build")
    run(
        *(sys.executable, "-P", "-m", "uv", "pip", "install", "--quiet", "--system-certs", f"--cache-dir={cache}"),
        *(f"--python={sys.executable}", f"--target={folder}", "--link-mode=copy", f"--python-version={python}"),
        f"--python-platform={PROCESSORS[architecture]}-manylinux_{GLIBC.replace('.', '_')}",
        *("--no-build-isolation", "--only-binary=:all:", *(f"--no-binary={each}" for each in WITHOUT_WHEELS)),
        *("--require-hashes", "--no-deps", f"--requirement={CHECKOUT / 'requirements.txt'}"),
        UV_DEFAULT_INDEX=os.environ.get("UV_DEFAULT_INDEX", "".join(indexes[-1:])),
    )
    shutil.rmtree(folder / "bin")  # the libraries' own commands, which name this machine's Python
    (folder / ".lock").unlink()


def merge(folders: dict[str, Path]) -> None:
    """Store the files of one name only once. Only metadata may differ, so that each Python runs the same code."""
    originals: dict[Path, tuple[str, Path]] = {}
    for python, folder in folders.items():
        for file in [each for each in folder.rglob("*") if each.is_file()]:
            name = file.relative_to(folder)
            first, original = originals.setdefault(name, (python, file))
            if first == python:
                continue
            if filecmp.cmp(original, file, shallow=False):
                file.unlink()
                file.hardlink_to(original)
            elif not name.parts[0].endswith(".dist-info"):
                raise SystemExit(f"{name} differs between Python {first} and {python}: pin another version of it")


def add_programs(environment: Path) -> None:
    # Without the key `home`, Python follows the links to find its standard library.
    write(environment / "pyvenv.cfg", "include-system-site-packages = false\n")
    for folder in ("bin", "libexec"):
        shutil.copytree(PACKAGING / folder, environment / folder)
        for file in (environment / folder).iterdir():
            file.chmod(0o755 if file.read_text().startswith("#!") else 0o644)
    (environment / "bin/python").symlink_to("/opt/watchword/python")
    (environment / "bin/python3").symlink_to("python")


def add_documents(folder: Path, source: Path) -> None:
    mkdocs = (sys.executable, "-m", "mkdocs", "build", "--quiet")
    run(*mkdocs, f"--site-dir={folder / 'manual'}", cwd=CHECKOUT, NO_MKDOCS_2_WARNING="1")
    shutil.copytree(source / "docs", folder / "docs")  # the files that error messages name
    shutil.copytree(source / "proto", folder / "proto")
    shutil.copytree(source / "clients", folder / "clients")  # the examples for Go and Node need them
    write(folder / "changelog.gz", (source / "CHANGELOG.md").read_text())


def build_tree(scratch: Path, architecture: str, version: str | None) -> Tree:
    root = scratch / "watchword"
    source = scratch / "source"
    copy_source(source, version)
    add_documents(root / "usr/share/doc/watchword", source)
    options = ("--quiet", "--no-build-isolation", "--no-index", "--no-deps", f"--wheel-dir={scratch}")
    run(sys.executable, "-P", "-m", "pip", "wheel", *options, source)
    (wheel,) = scratch.glob("*.whl")
    for python, folder in library_folders(root).items():
        unpack_libraries(folder, python, architecture)
        shutil.unpack_archive(wheel, folder, "zip")
        write(folder / "watchword_server.pth", "watchword_server\n")  # for units that run `python -m tools.NAME`
        shutil.copyfile(PACKAGING / "sitecustomize.py", folder / "sitecustomize.py")
    merge(library_folders(root))
    add_programs(root / ENVIRONMENT)
    run("chmod", "-R", "u=rwX,go=rX", root)  # whatever the umask of the checkout was
    return Tree(root, source, wheel.name.split("-")[1], architecture)
