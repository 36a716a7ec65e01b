"""Builds the Containerfile in a test's own storage, on a base that needs no network."""

from collections.abc import Sequence
from pathlib import Path

from tests.install import bases
from tests.install.bases import ROOT, call

CONTAINERFILE = ROOT / "packaging/containers/Containerfile"
NAME = "watchword:latest"


def build(base: str, buildah: Sequence[str], package: Path, file: Path) -> None:
    """Builds the image NAME. `base` replaces the Containerfile's base image."""
    options = ("--build-arg", f"BASE={base}", "--file", file, "--tag", NAME)
    call(*buildah, "build", "--isolation=chroot", *options, package.parent)


def import_base(buildah: Sequence[str], debian: int = 13) -> str:
    """Makes a base image of the test machines' Debian, so that no registry is needed. Returns its name."""
    container = call(*buildah, "from", "scratch").strip()
    root = Path(call(*buildah, "mount", container).strip())
    base = bases.layer("image", bases.server(debian), "packages rclone")
    bases.run_in(base, "cp -ax /. /run/image", {"/run/image": root})
    call(*buildah, "commit", "--rm", container, f"localhost/debian:{debian}")
    return f"localhost/debian:{debian}"
