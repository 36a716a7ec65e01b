"""Reads what `retention.plan_pruning` needs from a backup folder, and deletes what it has planned."""

from collections.abc import Iterable, Mapping
from contextlib import suppress

from datastore.backups.listing import BACKUP_SUFFIX, IncarnationFiles, list_directory
from datastore.backups.retention import Reason
from datastore.backups.verification_record import VerificationRecord, read_record, remove_record
from datastore.errors import Damaged, DatastoreError, NotFound
from datastore.files import Files
from datastore.header import header_of


def list_cluster(files: Files, directory: str, cluster_id: str) -> tuple[list[IncarnationFiles], DatastoreError | None]:
    """One cluster's files, and the error of a backup that may be intact although it can't be read now."""
    listing = list_directory(files, directory, cluster_id)
    holdings = [each for each in listing.holdings if each.backups or _cluster_of_archive(files, each) == cluster_id]
    return holdings, next((error for _, error in listing.unreadable if not isinstance(error, Damaged)), None)


def _cluster_of_archive(files: Files, holding: IncarnationFiles) -> str | None:
    """Read the cluster's ID from a header, because the names of archive files don't contain it."""
    for archive in holding.archives:
        with suppress(DatastoreError):
            return header_of(files, archive.path).identity.cluster_id
    return None


def read_records(files: Files, holdings: Iterable[IncarnationFiles]) -> dict[str, VerificationRecord | None]:
    """The record of each backup, by the backup's path."""
    return {it.path: read_record(files, it.path) for each in holdings for it in each.backups}


def delete_planned(files: Files, directory: str, plan: Mapping[str, Reason]) -> None:
    for path in (path for path, reason in plan.items() if reason.deletes):
        if path.endswith(BACKUP_SUFFIX):
            remove_record(files, path)
        with suppress(NotFound):  # a node has removed it
            files.remove(path)
    files.sync_directory(directory)
