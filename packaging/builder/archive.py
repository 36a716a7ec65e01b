"""Packs the tree with install.sh, for systems without apt."""

import shutil
from pathlib import Path

from notices import add_notices
from tree import CHECKOUT, ENVIRONMENT, PACKAGING, Tree, list_units, run


def build_archive(tree: Tree, out: Path, *, is_fast: bool) -> Path:
    add_notices(tree.root, tree.version)
    folder = tree.root.with_name(f"watchword-{tree.version}")
    folder.mkdir()
    (tree.root / ENVIRONMENT).rename(folder / "environment")
    (tree.root / "usr/share/doc/watchword").rename(folder / "doc")
    for path in (*list_units(), PACKAGING / "watchword.needrestart", PACKAGING / "install.sh", CHECKOUT / "LICENSE"):
        shutil.copyfile(path, folder / path.name)
    (folder / "install.sh").chmod(0o755)
    file = out / f"watchword_{tree.version}_linux_{tree.architecture}.tar.gz"
    options = ("--owner=0", "--group=0", "--sort=name", f"--use-compress-program=gzip -{1 if is_fast else 6}")
    run("tar", "--create", *options, "--file", file, "--directory", folder.parent, folder.name)
    return file
