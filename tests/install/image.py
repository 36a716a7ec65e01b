"""Builds the Containerfile in a test's own storage, on a base that needs no network."""

from collections.abc import Sequence
from pathlib import Path

from tests.install import bases, packages
from tests.install.bases import ROOT, call

NAME = "watchword:latest"


def build(base: str, buildah: Sequence[str]) -> None:
    """Builds the image NAME. `base` replaces the Containerfile's base image."""
    options = ("--build-arg", f"BASE={base}", "--file", ROOT / "packaging/containers/Containerfile", "--tag", NAME)
    call(*buildah, "build", "--isolation=chroot", *options, packages.built().parent)


def import_base(buildah: Sequence[str]) -> str:
    """Makes a base image of the test machines' Debian 13, so that no registry is needed. Returns its name."""
    container = call(*buildah, "from", "scratch").strip()
    root = Path(call(*buildah, "mount", container).strip())
    base = bases.layer("image", bases.server(13), "packages rclone")
    bases.run_in(base, "cp -ax /. /run/image", {"/run/image": root})
    call(*buildah, "commit", "--rm", container, "localhost/debian:13")
    return "localhost/debian:13"
