"""Builds the container image with buildah, from the files of the package."""

import os
from pathlib import Path
from typing import Final

from tree import PACKAGING, PYTHONS, run

NAME: Final = "watchword:latest"
LOCAL_BASE: Final = "localhost/python:trixie"


def add_python(root: Path) -> None:
    prefix = Path("/opt/python")
    place = ("--prefix", root / prefix.relative_to("/"), "--relocate-prefix", prefix, "--always-copy")
    run("micromamba", "create", "--yes", *place, "--channel", "conda-forge", f"python={PYTHONS[-1]}")
    (root / "usr/local/bin/python3").symlink_to(prefix / "bin/python3")


def make_base() -> str:
    """Make a base image from a Debian mirror and conda-forge, so that no registry is needed. Returns its name."""
    container = run("buildah", "from", "scratch").strip()
    try:
        root = Path(run("buildah", "mount", container).strip())
        mirror = os.environ.get("WATCHWORD_MIRROR", "").split()
        run("debootstrap", "--force-check-gpg", "--variant=minbase", "trixie", root, *mirror)
        for package in root.glob("var/cache/apt/archives/*.deb"):
            package.unlink()
        add_python(root)
        run("buildah", "commit", "--quiet", container, LOCAL_BASE)
    finally:
        run("buildah", "rm", container)
    return LOCAL_BASE


def build_image(package: Path, base: str | None, file: Path) -> Path:
    """The package's folder is the build context. `base` replaces the Containerfile's base image."""
    options = [f"--file={PACKAGING / 'containers/Containerfile'}", f"--build-arg=PACKAGE={package.name}"]
    if base:
        options.append(f"--build-arg=BASE={make_base() if base == 'local' else base}")
    run("buildah", "build", "--quiet", "--isolation=chroot", *options, f"--tag={NAME}", package.parent)
    file.unlink(missing_ok=True)
    run("buildah", "push", "--quiet", NAME, f"docker-archive:{file}:{NAME}")
    return file
