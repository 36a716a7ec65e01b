"""Signs in, enrolls and erases the users of a program. `isolation` has checked that they are the caller's.

A stolen password alone adds no device. Once a user has enrolled, a new app or new recovery codes need the *receipt*:
the request ID with which that user has last proved the second factor.
"""

from hmac import compare_digest

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.owned_names import is_owned
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.owned.commands import (
    AddOwnedApp,
    ConfirmOwnedApp,
    EraseOwnedUser,
    IssueOwnedRecoveryCodes,
    VerifyOwned,
)
from cluster.state.owned.records import CONFIRMATION_MS, RECEIPT_MS, RECEIPTS, Receipt
from cluster.state.rules.requirements import is_unenrolled
from cluster.state.sign_in import authentication, one_time_codes
from cluster.state.tokens import lifecycle
from cluster.state.tokens.records import AddedBy, Token, TokenStatus, TokenType
from cluster.state.users import accounts, blocks, former_users
from cluster.state.users.records import USERS, existing_user


@handles(VerifyOwned)
def verify(transaction: Transaction, command: VerifyOwned, context: Context) -> Result:
    if not context.access.password:
        raise Refused(Code.INVALID_ARGUMENT, "without_password")
    result = authentication.verify_code(transaction, command, context)
    if result.decision is Decision.ACCEPT:
        transaction.write(RECEIPTS, command.user_id.encode(), Receipt(context.request_id, context.now_ms))
    return result


@handles(AddOwnedApp)
def add_app(transaction: Transaction, command: AddOwnedApp, context: Context) -> Result:
    """FAILED_PRECONDITION: `user_barred`, `receipt_needed`, `tokens_per_user`."""
    if command.type is not TokenType.TOTP or not command.pending or command.secret:
        raise Refused(Code.INVALID_ARGUMENT, "pending")
    _check_may_sign_in(transaction, command.user_id, context)
    is_first = is_unenrolled(transaction, command.user_id.encode(), context.now_ms)
    if not is_first:
        _check_receipt(transaction, command.user_id, command.receipt, context)
    replaced = _delete_pending_tokens(transaction, command.user_id, context)
    token_id, token = lifecycle.new_token(transaction, command, context)
    added_by = AddedBy.SELF_ENROLLED if is_first else AddedBy.TWO_PROOFS
    lifecycle.give_to_user(transaction, command.user_id, token_id, token, context, added_by)
    added = context.user_result("token_added", command.user_id, token_id)
    return replace(added, events=(*replaced, *added.events))


@handles(ConfirmOwnedApp)
def confirm_app(transaction: Transaction, command: ConfirmOwnedApp, context: Context) -> Result:
    """FAILED_PRECONDITION: `user_barred`, `enrollment_expired`, and those of ConfirmToken."""
    token = lifecycle.existing_token(transaction, command.token_id)
    _check_may_sign_in(transaction, token.user_id, context)
    if token.status is TokenStatus.PENDING and _has_expired(transaction, token, context.now_ms):
        raise Refused(Code.FAILED_PRECONDITION, "enrollment_expired")
    result = lifecycle.confirm_token(transaction, command, context)
    if result.code is Code.OK:
        transaction.write(RECEIPTS, token.user_id.encode(), Receipt(context.request_id, context.now_ms))
    return result


@handles(IssueOwnedRecoveryCodes)
def issue_recovery_codes(transaction: Transaction, command: IssueOwnedRecoveryCodes, context: Context) -> Result:
    """FAILED_PRECONDITION: `user_barred`, `receipt_needed`."""
    _check_may_sign_in(transaction, command.user_id, context)
    _check_receipt(transaction, command.user_id, command.receipt, context)
    return one_time_codes.issue_recovery_codes(transaction, command, context)


@handles(EraseOwnedUser)
def erase_user(transaction: Transaction, command: EraseOwnedUser, context: Context) -> Result:
    """Also erases what staff have deleted under this name, even if the user is gone already."""
    if not is_owned(command.user_id):
        raise Refused(Code.INVALID_ARGUMENT, "final")
    user = transaction.read(USERS, command.user_id.encode())
    if user is not None:
        accounts.erase_records(transaction, command.user_id, user, context)
    if not former_users.erase_kept(transaction, command.user_id) and user is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    return context.user_result("owned_user_erased", command.user_id)


def end_enrollment(transaction: Transaction, user_id: str, context: Context) -> list[Event]:
    """Follow a revocation by staff. A pending app may have come from a stolen phone, and its code would give a receipt.

    The program's own deletions keep it, since the program may delete the old app before the new one is confirmed.
    """
    if not is_owned(user_id) or Role.OWNER in context.roles:
        return []
    return _delete_pending_tokens(transaction, user_id, context)


def _has_expired(reads: Reads, pending: Token, now_ms: int) -> bool:
    """An app that was added without a receipt also expires when its user gets another method."""
    if pending.added_by is AddedBy.SELF_ENROLLED and not is_unenrolled(reads, pending.user_id.encode(), now_ms):
        return True
    return not 0 <= now_ms - pending.created_ms < CONFIRMATION_MS


def _check_may_sign_in(transaction: Transaction, user_id: str, context: Context) -> None:
    is_enabled = existing_user(transaction, user_id).enabled
    if not is_enabled or blocks.is_blocked(transaction, user_id.encode(), context.now_ms):
        raise Refused(Code.FAILED_PRECONDITION, "user_barred")


def _check_receipt(reads: Reads, user_id: str, given: str, context: Context) -> None:
    receipt = reads.read(RECEIPTS, user_id.encode())
    is_valid = (
        receipt is not None
        and context.now_ms < receipt.at_ms + RECEIPT_MS
        and compare_digest(receipt.request_id.encode(), given.encode())
    )
    if not is_valid:
        raise Refused(Code.FAILED_PRECONDITION, "receipt_needed")


def _delete_pending_tokens(transaction: Transaction, user_id: str, context: Context) -> list[Event]:
    events = []
    for token_id in existing_user(transaction, user_id).token_ids:
        token = lifecycle.existing_token(transaction, token_id)
        if token.status is TokenStatus.PENDING:
            lifecycle.remove_token(transaction, token_id, token)
            events.append(context.event("token_deleted", user_id, token_id))
    return events
