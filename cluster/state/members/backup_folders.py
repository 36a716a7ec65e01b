"""Remembers what each member's backup folder could restore, so that a loss is noticed even after a restart.

A record counts only while its member does. A restore drops all of them, since its folder may be a new one.
"""

from typing import Final

from msgspec.structs import astuple, replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.members.commands import ReportBackupFolder
from cluster.state.members.membership import members_of, own_member
from cluster.state.members.records import BACKUP_FOLDERS, BackupFolder
from cluster.state.site.acknowledgments import ACKNOWLEDGMENTS

LOST: Final = "backups_lost"  # the problem's name and ID
SPANS_MAX: Final = 100
PATH_CHARACTERS_MAX: Final = 512
TIME_MS_MAX: Final = 1 << 47
_PERIODS: Final = ("hourly", "daily", "weekly", "monthly")


def folders_of(reads: Reads) -> dict[str, BackupFolder]:
    """By member ID."""
    return {each: found for each in members_of(reads) if (found := reads.read(BACKUP_FOLDERS, each.encode()))}


def open_losses(reads: Reads) -> dict[str, BackupFolder]:
    """The folders with a loss that no operator has acknowledged, by member ID."""
    return {key: each for key, each in folders_of(reads).items() if each.lost and each.lost_ms > accepted_ms(reads)}


def accepted_ms(reads: Reads) -> int:
    """When an operator last acknowledged a loss, or 0. That doesn't expire, since the files won't come back."""
    found = reads.read(ACKNOWLEDGMENTS, LOST.encode())
    return found.at_ms if found is not None and found.until_ms else 0


@handles(ReportBackupFolder)
def report_backup_folder(transaction: Transaction, command: ReportBackupFolder, context: Context) -> Result:
    """The first member that reports a shorter retention causes its event."""
    member_id = own_member(transaction, context)
    folder = command.folder
    known = folders_of(transaction)
    if len(folder.path) > PATH_CHARACTERS_MAX or max(len(folder.spans), len(folder.lost)) > SPANS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "folder")
    if not all(0 <= number < TIME_MS_MAX for each in folder.lost for number in astuple(each)):
        raise Refused(Code.INVALID_ARGUMENT, "folder")
    for key in list(transaction.keys(BACKUP_FOLDERS)):
        if key.decode() not in known:
            transaction.delete(BACKUP_FOLDERS, key)
    stored = replace(folder, lost_ms=context.now_ms) if command.has_new_loss else folder
    transaction.write(BACKUP_FOLDERS, member_id.encode(), stored)
    if member_id not in known or any(each.keep == folder.keep for each in known.values()):
        return RESULT_OK
    numbers = zip(_PERIODS, known[member_id].keep, folder.keep, strict=True)
    lowered = ", ".join(f"keep_{name} from {old} to {new}" for name, old, new in numbers if new < old)
    return context.change_result("retention_shortened", lowered) if lowered else RESULT_OK
