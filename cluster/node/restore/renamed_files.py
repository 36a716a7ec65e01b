"""Finds this cluster's files among those that a restore does not recognize, as after ransomware has renamed them.

Such a file is never restored. What is left of its name or its header only shows that the folder had later changes.
"""

import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec

from cluster.node.backup.backup_directory import TEMPORARY_SUFFIX
from cluster.node.histories.choosing import HistorySelector
from cluster.node.restore.state_copy import RecoveredState
from cluster.node.storage.replay import EVERYTHING, Until
from datastore.archive import KIND_ARCHIVE, find_embedded_archive_name, parse_archive_name
from datastore.backups.listing import BACKUP_SUFFIX, IncarnationFiles, Listing
from datastore.backups.names import find_embedded_backup_name, parse_backup_name
from datastore.backups.verification_record import SUFFIX as RECORD_SUFFIX
from datastore.errors import DatastoreError
from datastore.files import Files
from datastore.generations import parse_data_file_place
from datastore.header import Identity, header_of, incarnation_name

_EXPECTED: Final = (BACKUP_SUFFIX + RECORD_SUFFIX, TEMPORARY_SUFFIX)


class _FileEnd(NamedTuple):
    """Where a file ended: its incarnation's number, and its last entry. Only a backup's name has a time."""

    counter: int
    last_index: int
    is_archive: bool
    created_ms: int | None = None


def list_unrecognized_files(files: Files, directory: str, listing: Listing) -> Iterator[str]:
    """Yield the names of the folder's files that are not named as a node names them."""
    for name in listing.others:
        if name.startswith(".") or name.endswith(_EXPECTED):
            continue
        with suppress(DatastoreError):
            status = files.read_version(os.path.join(directory, name))
            if status and not stat.S_ISDIR(status.mode):
                yield name


def find_files_with_missing_changes(
    files: Files,
    directory: str,
    incarnation_files: IncarnationFiles,
    recovered: RecoveredState,
    until: Until,
    choice: HistorySelector,
) -> Iterator[str]:
    """The unrecognized files with changes between the recovery point and the target, for the restored incarnation."""
    counter = recovered.identity.incarnation_counter
    index = recovered.state.position.index
    if index == until.index or incarnation_files.last_reachable_index(index) > index:
        return  # the target was reached
    for name in recovered.unrecognized:
        end = _find_file_end(files, directory, name, recovered.identity)
        if end is None or (end.counter, end.last_index) <= (counter, index):
            continue
        is_before_target = until == EVERYTHING or (end.created_ms is not None and until.admits(0, end.created_ms))
        if end.counter == counter:
            if is_before_target or end.is_archive:
                yield name
        elif is_before_target and not choice.incarnation:
            yield name


def _find_file_end(files: Files, directory: str, name: str, own: Identity) -> _FileEnd | None:
    """Find out where a file ended, from the rest of its name or from its header. None unless it is of this cluster."""
    former = find_embedded_archive_name(name) or find_embedded_backup_name(name) or ""
    if former and files.exists(os.path.join(directory, former)):
        return None  # a copy, or another program's checksum
    backup = parse_backup_name(former)
    if backup and backup.cluster_prefix == own.cluster_id[:8]:
        return _FileEnd(backup.incarnation_counter, backup.index, is_archive=False, created_ms=backup.created_ms)
    archive = parse_archive_name(former)
    if archive and incarnation_name(archive.incarnation_counter, archive.incarnation_prefix) == own.name:
        return _FileEnd(archive.incarnation_counter, archive.last_index, is_archive=True)
    with suppress(DatastoreError, msgspec.DecodeError):
        header = header_of(files, os.path.join(directory, name))
        if header.identity.cluster_id == own.cluster_id:
            if header.kind != KIND_ARCHIVE:
                return _FileEnd(
                    header.identity.incarnation_counter, parse_data_file_place(header, name)[1], is_archive=False
                )
            _, last_index = msgspec.msgpack.decode(header.attributes, type=tuple[int, int])
            return _FileEnd(header.identity.incarnation_counter, last_index, is_archive=True)
    return None
