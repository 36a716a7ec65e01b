"""The result of `watchword backup verify` for a file, and its exit code."""

import os
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path
from typing import Any

from cluster.node.backup.file_check import CheckedBackup, check_backup
from cluster.node.errors import DataRefusedError, NewerDataError
from datastore.backups.files import BackupFiles
from datastore.backups.verification_record import VerificationRecord, read_record, record_path, sha256_of, write_record
from datastore.errors import DatastoreError, NewerFormat, NotFound, StorageFailed, WrongKey
from datastore.folder_owner import call_as_folder_owner
from datastore.wrapping import KeyUnwrapper
from tools.backup.error_messages import file_reason_of, format_with_advice
from tools.progress import Progress
from tools.times import now_ms

BACKUP_SUFFIX = ".backup"
FIELDS = ("cluster_id", "incarnation", "index", "term", "created", "users", "tokens", "schema", "digest")


class VerifyCode(IntEnum):
    """The exit codes of `backup verify`. A usage error is 2, as for every command."""

    GOOD = 0
    NOT_GOOD = 1
    WRONG_KEY = 3
    NEWER = 4


@dataclass(frozen=True, slots=True)
class VerificationResult:
    """The result of a verification. `reason` is a stable code and `what` a message; both are empty on success."""

    code: VerifyCode
    reason: str = ""
    what: str = ""
    checked: CheckedBackup | None = None

    def document(self) -> dict[str, Any]:
        checked = self.checked
        if checked is None:
            return {"ok": False, **dict.fromkeys(FIELDS), "error": self.reason, "message": self.what}
        return {"ok": True, **build_verification_document(checked)}


def build_verification_document(checked: CheckedBackup) -> dict[str, Any]:
    """Describe a verified backup for --json. Times are milliseconds since 1970."""
    summary = checked.summary
    return {
        "cluster_id": summary.identity.cluster_id,
        "incarnation": summary.identity.incarnation_counter,
        "index": summary.position.index,
        "term": summary.position.term,
        "created": summary.created_ms,
        "users": checked.users,
        "tokens": checked.tokens,
        "schema": summary.schema,
        "digest": summary.digest.hex(),
    }


def verify_backup(path: Path, keys: KeyUnwrapper) -> VerificationResult:
    """Verify a backup by reading the whole file.

    Raises:
        NotFound: there is no such file.
        StorageFailed: it cannot be read.
    """
    with Progress(f"verifying {path.name}") as progress:
        try:
            checked = check_backup(BackupFiles(path), str(path), keys, progress.part)
        except NotFound, StorageFailed:
            raise
        except WrongKey as error:
            return VerificationResult(VerifyCode.WRONG_KEY, "WRONG_KEY", format_with_advice(error))
        except (NewerFormat, NewerDataError) as error:
            return VerificationResult(VerifyCode.NEWER, "NEWER_FORMAT", str(error))
        except DataRefusedError as error:
            return VerificationResult(VerifyCode.NOT_GOOD, "DATA_REFUSED", str(error))
        except DatastoreError as error:
            return VerificationResult(VerifyCode.NOT_GOOD, file_reason_of(error), format_with_advice(error))
    return VerificationResult(VerifyCode.GOOD, checked=checked)


def note_verification(path: Path, digest: str, *, opened: bool, sha256: str | None = None) -> bool:
    """Write FILE.verified beside a backup, but not beside a node's own file. Returns False if it cannot be written."""
    files = BackupFiles(path)
    if path.suffix != BACKUP_SUFFIX and not files.exists(record_path(str(path))) and sha256 is None:
        return True
    try:
        sha256 = sha256 or sha256_of(files, str(path))
        before = read_record(files, str(path))
        # The record keeps what says why the backup was made.
        origin = (before.scheduled, before.requested, before.takeovers, before.keep) if before else ()
        record = VerificationRecord(
            digest, sha256, call_as_folder_owner(path, os.stat).st_size, now_ms(), opened, *origin
        )
        write_record(files, str(path), record, os.urandom(8).hex())
    except DatastoreError, OSError:
        return False
    return True
