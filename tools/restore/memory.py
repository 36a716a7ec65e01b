"""Refuses a drill or a dry run that would not fit into the memory, where the kernel could end a node to make room."""

import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from agent.directory import IN_MEMORY, file_system_of
from agent.machine.host import this_host
from cluster.node.directory import DATA_FILE
from cluster.node.histories.choosing import HistorySelector
from cluster.node.storage.replay import EVERYTHING, Until
from datastore.backups.files import BackupFiles
from datastore.backups.listing import list_directory
from datastore.errors import DatastoreError
from datastore.folder_owner import is_folder
from tools.output import Output
from watchword.errors import FailedPrecondition

MIB: Final = 1 << 20
# After its own start, a drill grew by 57, 122 and 353 MiB for backups of 0, 23 and 117 MiB. These add a margin.
FIXED_BYTES: Final = 80 * MIB
PER_BACKUP_BYTE: Final = 2.75
DISK_RESERVE_BYTES: Final = 256 * MIB  # besides the backup, the restored copy, and the node's next data file
NO_DISK: Final = "NOT_ENOUGH_DISK"


class TooLittleMemory(FailedPrecondition):
    """The work was not started, so it says nothing about the backup."""

    reason = "NOT_ENOUGH_MEMORY"


class _Controller(NamedTuple):
    """The memory controller in one version of cgroups: its line in /proc/self/cgroup, its mount and its names."""

    line: str
    mount: str
    limit: str
    used: str
    cached: str


_CONTROLLERS: Final = (
    _Controller("0:", "sys/fs/cgroup", "memory.max", "memory.current", "(?:in)?active_file"),
    _Controller(
        r"\d+:memory",
        "sys/fs/cgroup/memory",
        "memory.limit_in_bytes",
        "memory.usage_in_bytes",
        "total_(?:in)?active_file",
    ),
)


def needed_bytes(backup_bytes: int, *, has_files_in_memory: bool) -> int:
    factor = PER_BACKUP_BYTE + 1 if has_files_in_memory else PER_BACKUP_BYTE
    return FIXED_BYTES + round(backup_bytes * factor)


def available_bytes(root: Path = Path("/")) -> int | None:
    """The memory that this process can still get without swapping, or None if the system doesn't tell."""
    limits = [each for controller in _CONTROLLERS for each in _list_bytes_left_in_cgroups(root, controller)]
    with suppress(OSError):
        kib = re.findall(r"(?m)^MemAvailable: +(\d+) kB$", (root / "proc/meminfo").read_text())
        limits += (int(each) << 10 for each in kib)
    return min(limits, default=None)


def _list_bytes_left_in_cgroups(root: Path, controller: _Controller) -> Iterator[int]:
    """List what is left below each limit, from this process's cgroup upward. Cached files count as free."""
    own_cgroups: list[str] = []
    with suppress(OSError):
        own_cgroups = re.findall(
            rf"(?m)^{controller.line}:/(.*)$", (root / "proc/self/cgroup").read_text(errors="replace")
        )
    cgroups_upward = [level for path in map(Path, own_cgroups) for level in (path, *path.parents)]
    for cgroup in cgroups_upward:
        folder = root / controller.mount / cgroup
        with suppress(OSError, ValueError):  # a container doesn't see this level, or its limit is "max"
            limit = int((folder / controller.limit).read_text())
            used = int((folder / controller.used).read_text())
            cached = re.findall(rf"(?m)^{controller.cached} (\d+)$", (folder / "memory.stat").read_text())
            yield max(0, limit - used + sum(map(int, cached)))


def check_fits(needed: int, available: int) -> None:
    """Raise TooLittleMemory if more bytes are needed than are available."""
    if needed > available:
        raise TooLittleMemory(
            f"it needs about {needed // MIB:,} MiB of memory, but only {available // MIB:,} MiB are available",
            advice="add memory or raise the limit of its service or container, or run it on another machine",
        )


def check_memory_and_disk(size_bytes: int, output: Output, *, writes_node: bool = True) -> None:
    """Check that a backup of this size fits, before it is loaded for the first time. Raises FailedPrecondition."""
    if writes_node and (layout := this_host().container):
        folder = Path(tempfile.gettempdir())
        is_nodes_volume = layout.home.exists() and layout.home.stat().st_dev == folder.stat().st_dev
        reserve = DISK_RESERVE_BYTES if is_nodes_volume else 0
        needed = reserve + 3 * size_bytes
        free = shutil.disk_usage(folder).free
        if needed > free:
            problem = f"it needs about {needed // MIB:,} MiB of disk space, but only {free // MIB:,} MiB are free"
            raise FailedPrecondition(problem, reason=NO_DISK, advice=f"enlarge the volume of {folder}")
    if (available := available_bytes()) is None:
        output.note("warning: the available memory is unknown, so the data may not fit into it")
    else:
        in_memory = writes_node and file_system_of(Path(tempfile.gettempdir())) in IN_MEMORY
        check_fits(needed_bytes(size_bytes, has_files_in_memory=in_memory), available)


def largest_backup_bytes(source: Path, choice: HistorySelector, until: Until = EVERYTHING) -> int:
    """The size of the largest file that a restore may begin with; 0 if there is none, which the restore reports."""
    files = BackupFiles(source)
    paths = [str(source)]
    with suppress(DatastoreError):
        if is_folder(source):
            paths = [str(source / DATA_FILE)]
            for incarnation_files in list_directory(files, str(source), choice.cluster_id or None).holdings:
                if until != EVERYTHING:
                    paths += (backup.path for backup in incarnation_files.backups)
                elif choice.incarnation.startswith(incarnation_files.name) or not choice.incarnation:
                    paths += (backup.path for backup in incarnation_files.backups[-1:])
        return max((stamp.size_bytes for stamp in map(files.read_version, paths) if stamp), default=0)
    return 0
