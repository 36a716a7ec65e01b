"""Lists the backups in a directory, and removes old ones so that a good one always remains.

Listing reads only the headers, and needs no key. Pruning reads every file: see `cluster/node/backup/pruning.py`.
"""

import stat
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from cluster.node.backup.file_check import check_backup
from cluster.node.backup.inventory import Inventory
from cluster.node.backup.pruning import plan_folder
from cluster.node.errors import NodeError
from datastore.backups.names import parse_backup_name
from datastore.backups.reading_again import reads_again_if_stale
from datastore.backups.retention import KeepNumbers, Reason
from datastore.backups.verification_record import SUFFIX, VerificationRecord, read_record, record_path
from datastore.errors import DatastoreError
from datastore.files import Files
from datastore.generations import data_file_place
from datastore.header import Identity
from datastore.recipients import OpeningKeys
from datastore.wrapping import KeyUnwrapper
from tools.backup.incoming_backup import TEMPORARY_PREFIX, TEMPORARY_SUFFIX

NODE_FILE_PREFIX = "mfa.data"  # a node's data files, which are never listed or removed
LEFT_OVER_MS = 24 * 3600 * 1000


@dataclass(frozen=True, slots=True)
class ListedBackup:
    """A backup, as its header and name describe it. `made_ms` comes from the name, or else from the file's time."""

    path: str
    identity: Identity
    index: int
    size_bytes: int
    made_ms: int
    has_automatic_name: bool  # named by `backup create`, which does so only after verification
    record: VerificationRecord | None
    changed: bool = False  # the size differs from that of the verified file
    damaged: bool = False  # a node has found that

    @property
    def sort_key(self) -> tuple[int, int, int]:
        """The sort key. The log index takes precedence over the time, since clocks can go backward."""
        return self.identity.incarnation_counter, self.index, self.made_ms

    @property
    def verification_method(self) -> str | None:
        """How it was verified: `opened`, `compared`, `made` (known only from its name), or None."""
        if self.record is not None:
            return "opened" if self.record.opened else "compared"
        return "made" if self.has_automatic_name and not (self.changed or self.damaged) else None

    @property
    def verified_ms(self) -> int | None:
        if self.record is not None:
            return self.record.verified_ms
        return self.made_ms if self.verification_method else None

    def document(self, now_ms: int) -> dict[str, Any]:
        return {
            "file": self.path,
            "cluster_id": self.identity.cluster_id,
            "incarnation": self.identity.incarnation_counter,
            "index": self.index,
            "created": self.made_ms,
            "age_seconds": max(0, now_ms - self.made_ms) // 1000,
            "size_bytes": self.size_bytes,
            "verified": self.verification_method,
            "verified_ms": self.verified_ms,
            "damaged": self.damaged,
        }


@reads_again_if_stale
def list_backups(files: Files, directory: Path) -> list[ListedBackup]:
    """List the backups by cluster, the newest first. Raises NotFound if there is no such directory."""
    names = [name for name in files.list(str(directory)) if not name.startswith((NODE_FILE_PREFIX, "."))]
    backups = filter(None, (_describe_backup(files, directory / name) for name in names))
    newest_first = sorted(backups, key=lambda backup: backup.sort_key, reverse=True)
    return sorted(newest_first, key=lambda backup: backup.identity.cluster_id)


def _describe_backup(files: Files, path: Path) -> ListedBackup | None:
    try:
        stamp = files.read_version(str(path))
        if stamp is None or not stat.S_ISREG(stamp.mode):
            return None
        identity, index = data_file_place(files, str(path))
    except DatastoreError:
        return None  # not a backup
    name = parse_backup_name(path.name)
    record = read_record(files, str(path))
    changed = record is not None and record.size_bytes != stamp.size_bytes
    made_ms = name.created_ms if name is not None else stamp.modified_ns // 1_000_000
    damaged = record is not None and record.damaged
    valid_record = None if changed or damaged else record
    return ListedBackup(
        str(path), identity, index, stamp.size_bytes, made_ms, name is not None, valid_record, changed, damaged
    )


@dataclass(frozen=True, slots=True)
class DirectoryPruningPlan:
    """What `plan_folder` has decided for all clusters in a directory."""

    reasons: dict[str, Reason]
    newest_verified: list[str]  # one for each cluster
    unverified: list[str]  # clusters with no backup known to be intact; all their backups are kept
    in_doubt: list[str]  # clusters of which several incarnations may be in use


@reads_again_if_stale
def plan_directory(
    files: Files, directory: Path, listed: Sequence[ListedBackup], keep: KeepNumbers, keys: KeyUnwrapper | None
) -> DirectoryPruningPlan:
    """Plan the pruning of each cluster's files."""
    plan = DirectoryPruningPlan({}, [], [], [])
    is_valid = partial(_has_valid_records, files, keys)
    for cluster_id in dict.fromkeys(each.identity.cluster_id for each in listed):
        inventory = Inventory(files, str(directory), cluster_id, lambda: keys or OpeningKeys(()))
        planned = plan_folder(inventory, keep, None, is_valid)
        of_cluster = [backup for backup in listed if backup.identity.cluster_id == cluster_id]
        good = str(Path(max(planned.verified).path)) if planned.verified else None
        if not any(backup.has_automatic_name for backup in of_cluster):
            good = next(
                (each.path for each in of_cluster if inventory.check(each.path)[1] and is_valid(each.path)), None
            )
        if good is None:
            plan.unverified.append(cluster_id)
        else:
            plan.newest_verified.append(good)
        if len(planned.verified) > 1:
            plan.in_doubt.append(cluster_id)
        plan.reasons.update((str(Path(path)), reason) for path, reason in planned.reasons.items())
    plan.reasons.update((each.path, Reason.NAMED) for each in listed if not each.has_automatic_name)
    return plan


def _has_valid_records(files: Files, keys: KeyUnwrapper | None, path: str) -> bool:
    """Whether a backup opens and has a valid state. Without keys, this can't be checked, and counts as true."""
    try:
        if keys is not None:
            check_backup(files, path, keys)
    except DatastoreError, NodeError:
        return False
    return True


@reads_again_if_stale
def find_leftover_files(files: Files, directory: Path, now_ms: int) -> list[str]:
    """List the incomplete files of interrupted `backup create` runs, and verification records without a backup."""
    left_over = []
    for name in files.list(str(directory)):
        path = str(directory / name)
        is_unfinished = name.startswith(TEMPORARY_PREFIX) and name.endswith(TEMPORARY_SUFFIX)
        stamp = files.read_version(path) if is_unfinished else None
        if stamp is not None and now_ms - stamp.modified_ns // 1_000_000 >= LEFT_OVER_MS:
            left_over.append(path)
        elif name.endswith(f".backup{SUFFIX}") and not files.exists(path.removesuffix(SUFFIX)):
            left_over.append(record_path(path.removesuffix(SUFFIX)))
    return left_over
