"""Records when a backup was verified, in a small file beside it: `NAME.verified`.

The record is a hint for operators and for pruning, and no proof. Before you rely on a backup, read it to its end.
Before other backups are deleted for it, compare its bytes with `sha256`.
"""

import contextlib
import hashlib
import os
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from datastore.datafile import Pause, no_pause
from datastore.errors import DatastoreError, NotFound
from datastore.files import Files, read_file, write_file

__all__ = [
    "SUFFIX",
    "VerificationRecord",
    "mark_record",
    "read_record",
    "record_path",
    "remove_record",
    "sha256_of",
    "write_record",
]

SUFFIX: Final = ".verified"
RECORD_BYTES_MAX: Final = 4096
TAKEOVERS_MAX: Final = 90  # these fit into a record
_READ_BYTES: Final = 1024 * 1024


class IncarnationChange(NamedTuple):
    """A restore or failover, which began the incarnation `counter` with the data of `from_counter`."""

    from_counter: int
    counter: int
    at_ms: int


class VerificationRecord(msgspec.Struct, frozen=True):
    """The result of verifying a backup.

    `opened` means that every record was decrypted and read. Otherwise, the file's bytes were only compared with those
    that the node had verified.
    """

    digest: str  # of the state, hex
    sha256: str  # of the file's bytes, hex
    size_bytes: int
    verified_ms: int
    opened: bool
    scheduled: bool = False  # a node made it by its schedule, which no other backup postpones
    requested: bool = False  # an operator has asked the nodes for it
    takeovers: tuple[
        IncarnationChange, ...
    ] = ()  # those that have led to it, so that pruning needs no key to know them
    keep: tuple[int, int, int, int] | None = None  # the retention of the node that made it: see `KeepNumbers`
    damaged: bool = False  # a node has found it damaged since


def record_path(path: str) -> str:
    return path + SUFFIX


def read_record(files: Files, path: str) -> VerificationRecord | None:
    """The record of the backup at `path`; None if there is none, or if it is unreadable."""
    try:
        data = read_file(files, record_path(path), RECORD_BYTES_MAX + 1)
        return None if len(data) > RECORD_BYTES_MAX else msgspec.json.decode(data, type=VerificationRecord)
    except DatastoreError, msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return None


def write_record(files: Files, path: str, record: VerificationRecord, unique: str) -> None:
    """Replaces the record of the backup at `path`, durably. `unique` keeps attempts from using the same file."""
    target = record_path(path)
    temporary = f"{target}.{unique}.tmp"
    try:
        write_file(files, Path(temporary), msgspec.json.encode(record) + b"\n")
        files.replace(temporary, target)
    except DatastoreError:
        with contextlib.suppress(DatastoreError):
            files.remove(temporary)
        raise
    files.sync_directory(os.path.dirname(path) or ".")


def mark_record(files: Files, path: str, unique: str, *, damaged: bool) -> None:
    """Note in a backup's record whether it is damaged now. Without a writable record, nothing changes."""
    record = read_record(files, path)
    if record is not None and record.damaged != damaged:
        with contextlib.suppress(DatastoreError):
            write_record(files, path, msgspec.structs.replace(record, damaged=damaged), unique)


def remove_record(files: Files, path: str) -> None:
    with contextlib.suppress(NotFound):
        files.remove(record_path(path))


def sha256_of(files: Files, path: str, pause: Pause = no_pause) -> str:
    """Compute the SHA-256 of a file on the disk, in hex."""
    files.forget_cached(path)
    sha256 = hashlib.sha256()
    offset = 0
    with contextlib.closing(files.open(path, writable=False)) as file:
        while data := file.read_at(offset, _READ_BYTES):
            pause()
            sha256.update(data)
            offset += len(data)
    return sha256.hexdigest()
