"""Tells from the mount table and /etc/fstab on what a folder is stored."""

import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Final

NETWORK_TYPES: Final = frozenset({"nfs", "nfs4", "cifs", "smb3", "ceph", "fuse.glusterfs", "fuse.sshfs"})


@dataclass(frozen=True, slots=True)
class Mounts:
    """The types of file systems by mount point. Folders must be given with their links resolved."""

    mounted: dict[Path, str]
    expected: dict[Path, str]

    def find_missing_mount(self, folder: Path) -> Path | None:
        """A mount point of /etc/fstab that holds the folder, but is not mounted."""
        above = (path for path in (folder, *folder.parents)[:-1] if path in self.expected)
        return next((path for path in above if self.mounted.get(path, "autofs") == "autofs"), None)

    def is_on_network(self, folder: Path) -> bool:
        kinds = (self.mounted[path] for path in (folder, *folder.parents) if path in self.mounted)
        return next(kinds, "") in NETWORK_TYPES


def read_mounts(folder: Path, root: Path = Path("/")) -> Mounts:
    """Read the tables, after an automounter has had the chance to mount the folder. Blocks. Raises OSError."""
    os.path.isdir(f"{folder}/.")
    fstab = root / "etc/fstab"
    expected = parse_mount_table(os.fsdecode(fstab.read_bytes())) if os.access(fstab, os.R_OK) else {}
    return Mounts(parse_mount_table(os.fsdecode(Path("/proc/self/mounts").read_bytes())), expected)


def parse_mount_table(text: str) -> dict[Path, str]:
    """Parse the format of fstab(5). Of several mounts at one place, the last one hides the others."""
    rows = (line.split() for line in text.splitlines() if not line.lstrip().startswith("#"))
    return {
        Path(re.sub(r"\\([0-7]{3})", lambda escape: chr(int(escape[1], 8)), row[1])): row[2]
        for row in rows
        if len(row) > 2
    }
