"""Notifies an enrolled user of each new sign-in method, so that the user notices one added for an impostor.

Apply calls `follow` after every command, and the command's writes decide. So no handler can forget it.
"""

from collections.abc import Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from cluster.state.core.commands import NOT_ADMINISTRATIVE, Command
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.mail.records import MAILS
from cluster.state.sessions import own_rights
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.commands import PinCommand, Verify
from cluster.state.sign_in.records import BYPASSES, RECOVERY_CODES
from cluster.state.tokens.commands import PutToken, is_from_import
from cluster.state.tokens.records import TOKENS, TokenStatus
from cluster.state.users.commands import ImportUser, PutReviewedUser, PutUser, RestoreUser
from cluster.state.users.own_access import access_of
from cluster.state.users.records import NOBODY, USER_DETAILS

_SIGN_INS: Final = (Verify, PinCommand)  # they only use codes up, and are too frequent to be examined


class _NewMethod(NamedTuple):
    """`changed` and `device` are as in Mail."""

    user_id: str
    changed: str
    device: tuple[str, ...] = ()


def follow(before: Reads, transaction: Transaction, command: Command, result: Result, context: Context) -> Result:
    """Queue the notices that the command hasn't queued itself. `before` is the state before it."""
    if isinstance(command, _SIGN_INS) or not context.rules.own.notices or _brings_existing_methods(command):
        return result
    for new in sorted(_find_new_methods(before, transaction, context.now_ms)):
        key = new.user_id.encode()
        if not working_factors.has_enrolled(before, key) or not outbox.is_set_up(transaction):
            continue
        if not _is_notice_handled(transaction, command, result, new):
            earlier, details = (each.read(USER_DETAILS, key) or NOBODY for each in (before, transaction))
            failed = outbox.notify_of(
                transaction, new.user_id, details, new.changed, context, new.device, also_at=earlier.mail
            )
            result = replace(result, events=(*result.events, *failed))
    return result


def _brings_existing_methods(command: Command) -> bool:
    """Whether the command belongs to an import, a synchronization or a restore."""
    if isinstance(command, PutUser):
        return bool(command.lease) or isinstance(command, ImportUser | PutReviewedUser)
    return is_from_import(command) if isinstance(command, PutToken) else isinstance(command, RestoreUser)


def _find_new_methods(before: Reads, after: Transaction, now_ms: int) -> Iterator[_NewMethod]:
    for table, key in after.writes:
        if table == TOKENS.name and (owner := _active_owner(after, key)) and owner != _active_owner(before, key):
            yield _NewMethod(owner, "device", ("added", *own_rights.describe_device(after, key.decode())))
        elif table == USER_DETAILS.name and _has_new_phone(before, after, key, now_ms):
            yield _NewMethod(key.decode(), "phone")
        elif table == BYPASSES.name and after.read_packed(BYPASSES, key) not in (
            None,
            before.read_packed(BYPASSES, key),
        ):
            yield _NewMethod(key.decode(), "bypass")
        elif table == RECOVERY_CODES.name and _recovery_codes(after, key) - _recovery_codes(before, key):
            yield _NewMethod(key.decode(), "recovery_codes")


def _active_owner(reads: Reads, token_key: bytes) -> str:
    token = reads.read(TOKENS, token_key)
    return token.user_id if token is not None and token.status is TokenStatus.ACTIVE else ""


def _has_new_phone(before: Reads, after: Reads, key: bytes, now_ms: int) -> bool:
    """A number is also new if it is no longer barred, or has only now become one of the user's methods."""
    old = before.read(USER_DETAILS, key) or NOBODY
    new = after.read(USER_DETAILS, key) or NOBODY
    became_method = working_factors.has_phone(after, new) and not working_factors.has_phone(before, old)
    return became_method or not set(new.phones_at(now_ms)) <= set(old.phones_at(now_ms))


def _recovery_codes(reads: Reads, key: bytes) -> set[bytes]:
    return set(codes.fingerprints) if (codes := reads.read(RECOVERY_CODES, key)) else set()


def _is_notice_handled(transaction: Transaction, command: Command, result: Result, new: _NewMethod) -> bool:
    """Whether the command has dealt with the notice. An enrollment sends only one, for its first method."""
    mails = (transaction.read(MAILS, key) for table, key in transaction.writes if table == MAILS.name)
    if any(each and each.user_id == new.user_id and new.changed in each.changed for each in mails):
        return True
    if any((each.kind, each.user_id) == ("mail_failed", new.user_id) for each in result.events):
        return True
    own = access_of(transaction, new.user_id).sessions if command.effect in (None, *NOT_ADMINISTRATIVE) else ()
    return any(own_rights.is_announced(transaction, each) for each in own)
