"""Builds the packages (`make deb`), the archive (`make archive`) or the image (`make image`) of this checkout."""

import argparse
import os
import platform
import re
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Final

from archive import build_archive
from deb import build_packages
from image import build_image
from tree import CHECKOUT, PROCESSORS, PYTHONS, build_tree

MAINTAINER: Final = "Watchword maintainers <watchword@example.org>"
# The programs that each build needs, with their Debian packages.
PROGRAMS: Final = {
    "deb": {"dpkg-deb": "dpkg"},
    "archive": {"tar": "tar", "gzip": "gzip"},
    "image": {"dpkg-deb": "dpkg", "buildah": "buildah"},
}


def read_arguments() -> argparse.Namespace:
    own = next((name for name, each in PROCESSORS.items() if each == platform.machine()), None)
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=PROGRAMS)
    parser.add_argument("--arch", choices=PROCESSORS, default=own, required=not own, help="default: this machine's")
    parser.add_argument("--maintainer", default=MAINTAINER, metavar="'NAME <ADDRESS>'")
    parser.add_argument("--base", help="for the image: Debian 13 with Python; `local` makes it without a registry")
    parser.add_argument("--out", type=Path, default=CHECKOUT / "dist", metavar="FOLDER")
    parser.add_argument("--fast", action="store_true", help="compress less, for a trial")
    parser.add_argument("--version", help="build under another version number, to try an upgrade")
    given = parser.parse_args()
    if not re.fullmatch(r"[^<>\n]+ <[^\s<>]+@[^\s<>]+>", given.maintainer):
        parser.error("write the maintainer as 'NAME <ADDRESS>'")
    if given.kind == "image" and given.arch != own:
        parser.error(f"build the image for {given.arch} on a machine with that processor")
    if given.base == "local" and os.geteuid() != 0:
        parser.error("only root can make a base image: run this with sudo")
    if given.base == "local" and not shutil.which("micromamba"):
        parser.error("a local base image gets its Python from conda-forge: install micromamba")
    return given


def main() -> None:
    given = read_arguments()
    needed = PROGRAMS[given.kind] | ({"debootstrap": "debootstrap"} if given.base == "local" else {})
    if missing := " ".join(package for program, package in needed.items() if not shutil.which(program)):
        sys.exit(f"This build needs programs that are missing. As root on Debian, run: apt install {missing}")
    os.umask(0o022)
    out = given.out.resolve()
    out.mkdir(parents=True, exist_ok=True)
    sys.stderr.write(f"Building for {given.arch} and Python {' and '.join(PYTHONS)}. This takes a few minutes.\n")
    with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryDirectory() as context:
        tree = build_tree(Path(scratch), given.arch, given.version)
        if given.kind == "deb":
            files = build_packages(tree, out, given.maintainer, is_fast=given.fast)
        elif given.kind == "archive":
            files = [build_archive(tree, out, is_fast=given.fast)]
        else:
            package, _ = build_packages(tree, Path(context), given.maintainer, is_fast=True)
            files = [build_image(package, given.base, out / f"watchword_{tree.version}_image.tar")]
    sys.stdout.writelines(f"{file}\n" for file in files)


if __name__ == "__main__":
    main()
