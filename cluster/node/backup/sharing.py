"""Finds out whether the backup folder would survive this machine.

Each node of a cluster keeps the time in a small file in its folder, and renews this mark every minute. A recent mark of
another member proves that both write to the same folder. The only node of a cluster relies on the type of the mount.
While a new cluster waits for its other machines, a folder without such proof is not called local yet.
"""

import asyncio
import math
import os
from collections.abc import Callable, Collection
from contextlib import suppress
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

from cluster.node.backup.mounts import Mounts, read_mounts
from cluster.node.offload import Offload, run_in
from cluster.state.members import reads as member_reads
from cluster.state.members.records import JOIN_CODES
from datastore.folder_owner import call_as_folder_owner

if TYPE_CHECKING:
    from cluster.node.consensus.consensus import Consensus
    from cluster.state.apply import State

RENEW_MS: Final = 60_000
RECENT_MS: Final = 180_000  # an NFS client may show a file as it was a minute ago
CHECK_S: Final = 3.0
ANSWER_S: Final = 30.0
NEW_CLUSTER_MS: Final = 86_400_000


class FolderKind(StrEnum):
    """The values of `ArchiveStatus.folder` in cluster.proto."""

    UNKNOWN = ""
    SHARED = "shared"
    LOCAL = "local"
    UNPROVEN = "unproven"
    UNMOUNTED = "unmounted"
    UNWRITABLE = "unwritable"


def has_mark(folder: Path, member_id: str, now_ms: int, within_ms: float = RECENT_MS) -> bool:
    """Whether the member has recently written to the folder. Blocks on the disk."""
    with suppress(OSError, ValueError):
        descriptor = call_as_folder_owner(
            _mark_path(folder, member_id), lambda path: os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        )
        try:
            return abs(now_ms - int(os.read(descriptor, 20))) < within_ms
        finally:
            os.close(descriptor)
    return False


def _mark_path(folder: Path, member_id: str) -> Path:
    return folder / f".watchword-node-{member_id}"


def _renew_mark(mark: Path, now_ms: int) -> None:
    temporary = mark.with_suffix(".new")
    temporary.unlink(missing_ok=True)
    with temporary.open("xb", buffering=0) as file:
        file.write(b"%d\n" % now_ms)
        os.fsync(file.fileno())
    temporary.replace(mark)


def renew_mark_and_classify_folder(
    path: str,
    own: str,
    others: Collection[str],
    now_ms: int,
    within_ms: float = RECENT_MS,
    mounts_of: Callable[[Path], Mounts] = read_mounts,
) -> FolderKind:
    """Renew this member's mark if that is due, and look for those of the other members. Blocks on the disk."""
    try:
        folder = Path(os.path.realpath(path))
        mounts = mounts_of(folder)
        if mounts.find_missing_mount(folder):
            return FolderKind.UNMOUNTED
        if not has_mark(folder, own, now_ms, RENEW_MS):
            _renew_mark(_mark_path(folder, own), now_ms)
    except OSError:
        return FolderKind.UNWRITABLE
    if others:
        return (
            FolderKind.SHARED if any(has_mark(folder, each, now_ms, within_ms) for each in others) else FolderKind.LOCAL
        )
    return FolderKind.SHARED if mounts.is_on_network(folder) else FolderKind.LOCAL


def is_being_set_up(state: State, now_ms: int) -> bool:
    """Whether the cluster is new, and a join code still waits for nodes whose marks may prove the folder shared."""
    if now_ms >= state.identity.created_ms + NEW_CLUSTER_MS:
        return False
    codes = (state.read(JOIN_CODES, key) for key in state.keys(JOIN_CODES))
    return any(
        code.with_node and now_ms < code.expires_ms and len(code.admitted) < code.machines for code in codes if code
    )


class SharingWatch:
    """Checks the backup folder every few seconds, and keeps the result in `folder`."""

    def __init__(self, consensus: Consensus, path: str, worker: Offload) -> None:
        self._consensus = consensus
        self._path = path
        self._worker = worker
        self.folder = FolderKind.UNKNOWN
        self.was_shared = False  # when it could last be written

    async def watch(self) -> None:
        consensus = self._consensus
        own_id = self._consensus.opened.member_id
        while not consensus.failed:
            others = member_reads.members(consensus.state).keys() - {own_id}
            # Without a quorum the others may all be off, and can't renew their marks.
            within_ms = RECENT_MS if consensus.engine.status().quorum else math.inf
            check = partial(
                renew_mark_and_classify_folder, self._path, own_id, others, consensus.clock.wall_ms(), within_ms
            )
            checking = run_in(self._worker, check)
            answered, _ = await asyncio.wait({checking}, timeout=ANSWER_S)
            if not answered:
                self.folder = FolderKind.UNWRITABLE
            folder = await checking
            is_undecided = folder is FolderKind.LOCAL and is_being_set_up(consensus.state, consensus.clock.wall_ms())
            self.folder = FolderKind.UNPROVEN if is_undecided else folder
            self.was_shared = folder is FolderKind.SHARED or (self.was_shared and folder is FolderKind.UNWRITABLE)
            await asyncio.sleep(CHECK_S)
