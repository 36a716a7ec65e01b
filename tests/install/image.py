"""Builds the container image of this checkout with buildah. `make image` runs this, as root."""

import argparse
import os
import shutil
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tests.install import bases, packages
from tests.install.bases import ROOT, call
from tests.support.debian_packages import program
from watchword.version import __version__

NAME = "watchword:latest"


def build(base: str | None, buildah: Sequence[str]) -> None:
    """Builds the image NAME. `base` replaces the Containerfile's base image."""
    with tempfile.TemporaryDirectory() as context:
        shutil.copy(packages.built(), context)
        arguments = ("--build-arg", f"BASE={base}") if base else ()
        file = ROOT / "packaging/containers/Containerfile"
        call(*buildah, "build", "--isolation=chroot", *arguments, "--file", file, "--tag", NAME, context)


def import_base(buildah: Sequence[str]) -> str:
    """Makes a base image of the test machines' Debian 12, so that no registry is needed. Returns its name."""
    container = call(*buildah, "from", "scratch").strip()
    root = Path(call(*buildah, "mount", container).strip())
    bases.run_in(bases.layer("image", bases.server(), "packages rclone"), "cp -ax /. /run/image", {"/run/image": root})
    call(*buildah, "commit", "--rm", container, "localhost/debian:12")
    return "localhost/debian:12"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--base", help="an image of Debian 12; `local` makes one from a Debian mirror")
    parser.add_argument("--out", type=Path, default=ROOT / "dist")
    arguments = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("the package in the image is built in a chroot, which needs root: run this with sudo")
    buildah = [program("buildah", "buildah")]
    build(import_base(buildah) if arguments.base == "local" else arguments.base, buildah)
    arguments.out.mkdir(parents=True, exist_ok=True)
    file = arguments.out / f"watchword_{__version__}_image.tar"
    file.unlink(missing_ok=True)
    call(*buildah, "push", NAME, f"docker-archive:{file}:{NAME}")
    sys.stdout.write(f"{file}\n")


if __name__ == "__main__":
    main()
