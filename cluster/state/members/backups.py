"""Records that a backup was made, or that tokens were exported. The files themselves are not in the state."""

from typing import Final

import msgspec

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.records import Role
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.members.commands import (
    AnnounceBackup,
    BackupMade,
    ConfirmBackup,
    RecordBackup,
    RecordTokenExport,
    RequestBackup,
)
from cluster.state.members.membership import own_member
from cluster.state.members.records import (
    BACKUP_RECIPIENTS_MAX,
    BACKUP_REQUEST,
    INDEX_BYTES,
    LAST_BACKUP,
    RECIPIENT_ID_BYTES_MAX,
    STATE_DIGEST_BYTES,
    BackupRequest,
    LastBackup,
)
from cluster.state.site.records import BACKUP_REQUEST_PAUSE_MS

_decode: Final = msgspec.msgpack.Decoder(BackupMade).decode


@handles(RecordBackup)
def record_backup(transaction: Transaction, command: RecordBackup, context: Context) -> Result:
    """Record the latest backup. The event names the recovery keys that can decrypt it."""
    if Role.OPERATOR not in context.roles:
        own_member(transaction, context)
    made = _decode_backup(context)
    _check_recipients(command.recipients)
    _note_last(transaction, made, context)
    return _backup_created_result(made, command.recipients, context)


@handles(AnnounceBackup)
def announce_backup(_transaction: Transaction, command: AnnounceBackup, context: Context) -> Result:
    _check_recipients(command.recipients, 2 * BACKUP_RECIPIENTS_MAX)  # the caller's and the site's
    return _backup_created_result(_decode_backup(context), command.recipients, context)


@handles(ConfirmBackup)
def confirm_backup(transaction: Transaction, command: ConfirmBackup, context: Context) -> Result:
    _note_last(transaction, _check_backup(BackupMade(command.index, command.digest), "digest"), context)
    return RESULT_OK


@handles(RequestBackup)
def request_backup(transaction: Transaction, _command: RequestBackup, context: Context) -> Result:
    if len(context.generated) != INDEX_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    last = transaction.read(BACKUP_REQUEST, SINGLE)
    if last is not None and context.now_ms < last.at_ms + BACKUP_REQUEST_PAUSE_MS:
        raise Refused(Code.FAILED_PRECONDITION, "backup_too_soon")
    transaction.write(BACKUP_REQUEST, SINGLE, BackupRequest(context.now_ms, int.from_bytes(context.generated)))
    return context.change_result("backup_requested", "")


def _decode_backup(context: Context) -> BackupMade:
    try:
        return _check_backup(_decode(context.generated), "generated")
    except msgspec.DecodeError, UnicodeDecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None


def _check_backup(made: BackupMade, field: str) -> BackupMade:
    if not 0 < made.index < 2**63 or len(made.digest) != STATE_DIGEST_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, field)
    return made


def _note_last(transaction: Transaction, made: BackupMade, context: Context) -> None:
    before = transaction.read(LAST_BACKUP, SINGLE)
    if before is None or before.index <= made.index:
        record = LastBackup(context.now_ms, context.client_short, made.index, made.digest)
        transaction.write(LAST_BACKUP, SINGLE, record)


def _backup_created_result(made: BackupMade, recipients: tuple[str, ...], context: Context) -> Result:
    return context.change_result("backup_created", " ".join((f"entry {made.index}", *recipients)))


@handles(RecordTokenExport)
def record_token_export(_transaction: Transaction, command: RecordTokenExport, context: Context) -> Result:
    """Record an export of tokens as an event, which names the keys that can decrypt the secrets."""
    if not command.recipients:
        raise Refused(Code.INVALID_ARGUMENT, "recipients")
    _check_recipients(command.recipients)
    return context.change_result("tokens_exported", " ".join(command.recipients))


def _check_recipients(recipients: tuple[str, ...], most: int = BACKUP_RECIPIENTS_MAX) -> None:
    if len(recipients) > most or any(
        not 0 < len(each) <= RECIPIENT_ID_BYTES_MAX or not each.isascii() for each in recipients
    ):
        raise Refused(Code.INVALID_ARGUMENT, "recipients")
