"""Builds the Containerfile in a test's own storage, on a base that needs no network."""

from collections.abc import Sequence
from pathlib import Path

from tests.install import bases
from tests.install.bases import ROOT, call

CONTAINERFILE = ROOT / "packaging/containers/Containerfile"
NAME = "watchword:latest"
BASE_NAME = "localhost/base"


def build(base: str, buildah: Sequence[str], package: Path, file: Path) -> None:
    """Builds the image NAME. `base` replaces the Containerfile's base image."""
    options = ("--build-arg", f"BASE={base}", "--file", file, "--tag", NAME)
    call(*buildah, "build", "--isolation=chroot", *options, package.parent)


def python_base() -> bases.Base:
    """Like Python's own image: `python3` is in /usr/local/bin, and its standard library has no byte code."""
    script = "ln -s python3.15 /usr/local/bin/python3; find /opt/python3.15 -name '*.pyc' -delete"
    return bases.layer("python-image", bases.server(13), script)


def import_base(buildah: Sequence[str], base: bases.Base) -> str:
    """Makes a base image of a test machine's files, so that no registry is needed. Returns its name."""
    container = call(*buildah, "from", "scratch").strip()
    root = Path(call(*buildah, "mount", container).strip())
    bases.run_in(bases.layer("image", base, "packages rclone"), "cp -ax /. /run/image", {"/run/image": root})
    call(*buildah, "commit", "--rm", container, BASE_NAME)
    return BASE_NAME
