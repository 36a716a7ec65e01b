"""Packs the tree as the Debian packages `watchword` and `watchword-voice`."""

import hashlib
import os
import re
import sys
from email.utils import formatdate
from importlib.metadata import distributions
from pathlib import Path
from typing import Final

from notices import add_notices
from tree import ENVIRONMENT, GLIBC, PACKAGING, PYTHON_FUNCTIONS, PYTHONS, Tree, library_folders, list_units, run, write

# The SIP library contains an old OpenSSL, so only those who make calls should have it.
SIP_LIBRARY: Final = "baresip-python"
COMPLETIONS: Final = {
    "bash": "usr/share/bash-completion/completions/watchword",
    "zsh": "usr/share/zsh/vendor-completions/_watchword",
    "fish": "usr/share/fish/vendor_completions.d/watchword.fish",
}


def add_system_files(root: Path, source: Path) -> None:
    (root / "usr/bin").mkdir()
    (root / "usr/bin/watchword").symlink_to(f"/{ENVIRONMENT}/bin/watchword")
    for unit in list_units():
        write(root / "usr/lib/systemd/system" / unit.name, unit.read_text())
    for kind in ("sysusers", "tmpfiles"):
        write(root / f"usr/lib/{kind}.d/watchword.conf", (PACKAGING / f"watchword.{kind}").read_text())
    write(root / "etc/needrestart/conf.d/watchword.conf", (PACKAGING / "watchword.needrestart").read_text())
    # The package doesn't depend on python3: few distributions have a supported one, and with an upper bound, apt would
    # remove the package when it upgrades the system.
    write(root / "DEBIAN/triggers", "".join(f"interest-noawait /usr/bin/python{each}\n" for each in ("3", *PYTHONS)))
    page = run(sys.executable, "-m", "tools.generate_reference.manual_page", cwd=source)
    write(root / "usr/share/man/man1/watchword.1.gz", page)
    for shell, file in COMPLETIONS.items():
        script = run(sys.executable, "-m", "tools.main", cwd=source, _WATCHWORD_COMPLETE=f"source_{shell}")
        write(root / file, script.lstrip())


def move_sip_library(main: Path, voice: Path) -> None:
    for folder in library_folders(main).values():
        (library,) = distributions(name=SIP_LIBRARY, path=[str(folder)])
        for name in {file.parts[0] for file in library.files or ()}:
            os.renames(folder / name, voice / folder.relative_to(main) / name)


def checksums(root: Path) -> str:
    """The list with which `dpkg --verify` and debsums find changed files."""
    files = (each for each in sorted(root.rglob("*")) if each.is_file() and not each.is_symlink())
    return "".join(
        f"{hashlib.md5(each.read_bytes(), usedforsecurity=False).hexdigest()}  {each.relative_to(root)}\n"
        for each in files
        if each.parent != root / "DEBIAN"
    )


def add_debian_files(root: Path, values: dict[str, str]) -> None:
    """Add the files of packaging/deb that are named after the package, and the others that Debian requires."""
    write(
        root / "usr/share/doc" / root.name / "changelog.Debian.gz",
        f"{root.name} ({values['version']}) stable; urgency=medium\n\n"
        "  * See /usr/share/doc/watchword/changelog.gz.\n\n"
        f" -- {values['maintainer']}  {formatdate(localtime=True)}\n",
    )
    write(root / "usr/share/lintian/overrides" / root.name, (PACKAGING / "deb/lintian-overrides").read_text())
    write(root / "DEBIAN/md5sums", checksums(root))
    size_kib = run("du", "--summarize", "--apparent-size", "-k", root).split()[0]
    for source in PACKAGING.glob(f"deb/{root.name}.*"):
        file = root / "DEBIAN" / source.suffix[1:]
        text = source.read_text().replace("# @python.sh@\n", PYTHON_FUNCTIONS.read_text())  # not unpacked yet
        write(file, text.format(size_kib=size_kib, **values) if file.name == "control" else text)
        file.chmod(0o755 if text.startswith("#!") else 0o644)


def debian_version(version: str) -> str:
    """The version as dpkg writes it. With a tilde, a preliminary version sorts before its release."""
    return re.sub(r"\.?(dev|a|b|rc)", r"~\1", version) + "-1"


def build_packages(tree: Tree, out: Path, maintainer: str, *, is_fast: bool) -> list[Path]:
    """Returns the files of `watchword` and `watchword-voice`, in this order."""
    values = {
        "version": debian_version(tree.version),
        "architecture": tree.architecture,
        "maintainer": maintainer,
        "glibc": GLIBC,
    }
    voice = tree.root.with_name("watchword-voice")
    add_system_files(tree.root, tree.source)
    move_sip_library(tree.root, voice)
    files = {root: out / f"{root.name}_{tree.version}_{tree.architecture}.deb" for root in (tree.root, voice)}
    compression = ("-Zzstd", "-z1") if is_fast else ("-Zxz", "-z3")
    for root, file in files.items():
        add_notices(root, values["version"])
        add_debian_files(root, values)
        run("dpkg-deb", "--root-owner-group", *compression, "--build", root, file)
    return [*files.values()]
