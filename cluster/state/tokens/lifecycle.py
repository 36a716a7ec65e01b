"""Adds, confirms, resynchronizes, disables and deletes tokens."""

from base64 import b32encode

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.names import serial_key
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import IDENTITY, SINGLE, Transaction
from cluster.state.sign_in import attempts, long_locks
from cluster.state.sign_in.failures import count_failure
from cluster.state.sign_in.records import SECOND_PROOF_FAILURES
from cluster.state.tokens import (
    code_search,
    deleted_tokens,
    device_trust,
    ended_secrets,
    restorable_tokens,
    revoked_secrets,
    skipped_codes,
    token_ids,
    used_codes,
)
from cluster.state.tokens.commands import (
    TOKEN_ID_RANDOM_BYTES,
    AddToken,
    AddUsedToken,
    ConfirmToken,
    DeleteToken,
    DisableImportedToken,
    DisableToken,
    EnableToken,
    EraseToken,
    ResyncToken,
    ReviveToken,
)
from cluster.state.tokens.records import PASSKEYS, SERIAL_NUMBERS, TOKENS, AddedBy, Token, TokenStatus, TokenType
from cluster.state.users import deleted_users
from cluster.state.users.records import USERS, existing_user
from factors.lockout import Guess
from factors.otp import STEP_NONE, Verdict, step_at
from factors.passcode import PasscodeTooLong, normalise


@handles(AddToken)
def add_token(transaction: Transaction, command: AddToken, context: Context) -> Result:
    """Enroll a token under a generated id."""
    return _enroll(transaction, command, context)


@handles(AddUsedToken)
def add_used_token(transaction: Transaction, command: AddUsedToken, context: Context) -> Result:
    """Enroll a token that was used elsewhere. Steps up to the last used one are not accepted."""
    check_last_use(command, context)
    return _enroll(transaction, command, context)


@handles(ReviveToken)
def revive_token(transaction: Transaction, command: ReviveToken, context: Context) -> Result:
    """Enroll a token whose secret may have been revoked."""
    if command.type is TokenType.TOTP:
        check_last_use(command, context)
    return _enroll(transaction, command, context)


def check_last_use(command: AddUsedToken, context: Context) -> None:
    """Raise Refused if the token would accept no code for a long time, or is not a TOTP token."""
    if command.type is not TokenType.TOTP:
        raise Refused(Code.INVALID_ARGUMENT, "last_step")
    now_step = step_at(context.now_ms, max(command.period_s, 1))
    reach = context.rules.resync_positions
    if not STEP_NONE <= command.last_step <= now_step + reach:
        raise Refused(Code.INVALID_ARGUMENT, "last_step")
    if abs(command.drift_steps) > reach:
        raise Refused(Code.INVALID_ARGUMENT, "drift_steps")


def _enroll(transaction: Transaction, command: AddToken, context: Context) -> Result:
    token_id, token = new_token(transaction, command, context)
    restorable_tokens.erase_secret(transaction, token)
    give_to_user(transaction, command.user_id, token_id, token, context)
    revoked_secrets.check(transaction, token, context, revives=isinstance(command, ReviveToken))
    if command.secret:
        revoked_secrets.check_owned(transaction, command.user_id, revives=isinstance(command, ReviveToken))
    return context.user_result("token_added", command.user_id, token_id)


def new_token(transaction: Transaction, command: AddToken, context: Context) -> tuple[str, Token]:
    """Build the id and the unassigned token that a command describes. Writes nothing."""
    secret = command.secret or context.generated[TOKEN_ID_RANDOM_BYTES:]
    if wrong := code_search.find_invalid_parameter(command, secret):
        raise Refused(Code.INVALID_ARGUMENT, wrong)
    if len(context.generated) < TOKEN_ID_RANDOM_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    token_id = b32encode(context.generated[:TOKEN_ID_RANDOM_BYTES]).decode("ascii").lower()
    if token_ids.is_taken(transaction, token_id, context):
        raise Refused(Code.ALREADY_EXISTS, "token_id")
    used = command if isinstance(command, AddUsedToken) else None
    token = Token(
        user_id="",
        type=command.type,
        status=TokenStatus.PENDING if command.pending else TokenStatus.ACTIVE,
        algorithm=command.algorithm,
        digits=command.digits,
        period_s=command.period_s,
        secret=secret,
        created_ms=context.now_ms,
        counter=command.counter,
        last_step=used.last_step if used else STEP_NONE,
        drift_steps=used.drift_steps if used else 0,
    )
    token = replace(token, created_ms=deleted_tokens.date_for(transaction, token, context))
    return token_id, used_codes.refuse_used(transaction, token, context)


def give_to_user(
    transaction: Transaction,
    user_id: str,
    token_id: str,
    token: Token,
    context: Context,
    added_by: AddedBy | None = None,
) -> None:
    """Assign a token to the user, and write it. Without `added_by`, the command's client is recorded as its origin."""
    user = existing_user(transaction, user_id)
    for other_id in user.token_ids:
        # Two tokens with the same secret would accept one code twice.
        if used_codes.is_same_secret(existing_token(transaction, other_id), token, context.command_version):
            raise Refused(Code.ALREADY_EXISTS, "secret")
    if len(user.token_ids) >= context.rules.tokens_per_user_max:
        raise Refused(Code.FAILED_PRECONDITION, "tokens_per_user")
    deleted_users.release_secret(transaction, token, context)
    added_by = device_trust.origin_of_device(context) if added_by is None else added_by
    transaction.write(TOKENS, token_id.encode(), replace(token, user_id=user_id, added_by=added_by, approved=False))
    transaction.write(USERS, user_id.encode(), replace(user, token_ids=(*user.token_ids, token_id)))


def take_from_user(transaction: Transaction, token_id: str, token: Token) -> None:
    """Remove a token from its user's list, if it has a user. The caller writes or deletes the token itself."""
    if token.user_id:
        user = existing_user(transaction, token.user_id)
        remaining_ids = tuple(each for each in user.token_ids if each != token_id)
        had_token = user.had_token or (token.status is not TokenStatus.PENDING and _keeps_later_fields(transaction))
        transaction.write(USERS, token.user_id.encode(), replace(user, token_ids=remaining_ids, had_token=had_token))


def put_into_stock(transaction: Transaction, token_id: str, token: Token, context: Context) -> None:
    """Write a token with a serial number as unassigned. The caller removes it from its user's list."""
    used_codes.note_unassigned(transaction, token, context)
    transaction.write(TOKENS, token_id.encode(), replace(token, user_id=""))


def _keeps_later_fields(transaction: Transaction) -> bool:
    """Whether all nodes know the fields of command version 6. Until then every node must write the same record."""
    identity = transaction.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has one"
    return identity.command_version >= features.LATER_TOKEN_FIELDS


@handles(ConfirmToken)
def confirm_token(transaction: Transaction, command: ConfirmToken, context: Context) -> Result:
    """Activate a pending token with a code, which is then used up."""
    token = existing_token(transaction, command.token_id)
    if token.status is not TokenStatus.PENDING:
        raise Refused(Code.FAILED_PRECONDITION, "token_status")
    code = _normalize_code(command.code, "code")
    _check_lock(transaction, token, context)
    outcome = code_search.search(token, code, context.now_ms, context.rules)
    if outcome.verdict is not Verdict.ACCEPTED:
        if context.command_version >= features.COUNTED_GUESSES and skipped_codes.is_skipped(token, code, context):
            raise Refused(Code.FAILED_PRECONDITION, "skipped_code")
        return _reject_guess(transaction, token, "code", context)
    _accept_guess(transaction, token, context)
    confirmed = replace(code_search.use_code(token, outcome.position, context.now_ms), status=TokenStatus.ACTIVE)
    transaction.write(TOKENS, command.token_id.encode(), confirmed)
    return context.user_result("token_confirmed", token.user_id, command.token_id)


@handles(ResyncToken)
def resync_token(transaction: Transaction, command: ResyncToken, context: Context) -> Result:
    """Find a token's counter or drift with two consecutive codes, which are then used up."""
    token = existing_token(transaction, command.token_id)
    if token.status is TokenStatus.PENDING or not token.type.has_codes:
        raise Refused(Code.FAILED_PRECONDITION, "token_status")
    pair = (_normalize_code(command.first_code, "first_code"), _normalize_code(command.second_code, "second_code"))
    _check_lock(transaction, token, context)
    resynchronized = code_search.resynchronize_token(token, pair, context.now_ms, context.rules)
    if resynchronized is None:
        is_skipped = skipped_codes.find_pair(token, pair, context.now_ms, context.rules) is not None
        if is_skipped and context.command_version >= features.COUNTED_GUESSES:
            raise Refused(Code.FAILED_PRECONDITION, "skipped_codes")
        return _reject_guess(transaction, token, "first_code", context)
    _accept_guess(transaction, token, context)
    if context.command_version >= features.RESYNC_TIMES:
        resynchronized = replace(resynchronized, resynchronized_ms=context.now_ms)
    transaction.write(TOKENS, command.token_id.encode(), resynchronized)
    used_codes.note_resynchronized(transaction, token, resynchronized, context)
    return context.user_result("token_resynchronised", token.user_id, command.token_id)


def _counts_guesses(token: Token, context: Context) -> bool:
    """Whether wrong codes for this token count as failures. A token in stock has no lockout, and admits nobody."""
    return bool(token.user_id) and context.command_version >= features.BLIND_ANSWERS


def _check_lock(transaction: Transaction, token: Token, context: Context) -> None:
    is_locked = attempts.refuses_guesses(transaction, token.user_id.encode(), SECOND_PROOF_FAILURES, context.now_ms)
    if is_locked and _counts_guesses(token, context):
        raise Refused(Code.FAILED_PRECONDITION, "codes_locked")


def _reject_guess(transaction: Transaction, token: Token, field: str, context: Context) -> Result:
    """Refuse a wrong code, and count it as a wrong second proof.

    It doesn't count as a failed sign-in, because a drifted token has often locked its user's sign-ins already.
    """
    if not _counts_guesses(token, context):
        raise Refused(Code.FAILED_PRECONDITION, field)
    lock_events = count_failure(transaction, token.user_id, SECOND_PROOF_FAILURES, Guess(), context)
    return Result(Code.FAILED_PRECONDITION, field=field, events=lock_events)  # raising it would undo the count


def _accept_guess(transaction: Transaction, token: Token, context: Context) -> None:
    if _counts_guesses(token, context):
        transaction.delete(SECOND_PROOF_FAILURES, token.user_id.encode())
        long_locks.restart_streak(transaction, token.user_id.encode(), SECOND_PROOF_FAILURES)


@handles(EnableToken)
def enable_token(transaction: Transaction, command: EnableToken, context: Context) -> Result:
    token = _set_status(transaction, command.token_id, TokenStatus.ACTIVE)
    revoked_secrets.unmark(transaction, token)  # a reported loss may have disabled it
    return context.user_result("token_enabled", token.user_id, command.token_id)


@handles(DisableToken)
def disable_token(transaction: Transaction, command: DisableToken, context: Context) -> Result:
    token = _set_status(transaction, command.token_id, TokenStatus.DISABLED)
    return context.user_result("token_disabled", token.user_id, command.token_id)


@handles(DisableImportedToken)
def disable_imported_token(transaction: Transaction, command: DisableImportedToken, context: Context) -> Result:
    token = existing_token(transaction, command.token_id)
    if token.status is TokenStatus.DISABLED or ended_secrets.was_disabled_by_import(
        transaction, command.token_id, token
    ):
        return Result(Code.OK)
    if not token.type.has_codes:
        raise Refused(Code.FAILED_PRECONDITION, "token_status")
    if token.status is TokenStatus.PENDING:  # enabling it would skip its confirmation
        return delete_token(transaction, DeleteToken(command.token_id), context)
    ended_secrets.note_disabled_by_import(transaction, command.token_id, token)
    return disable_token(transaction, command, context)


@handles(DeleteToken)
def delete_token(transaction: Transaction, command: DeleteToken, context: Context) -> Result:
    token = existing_token(transaction, command.token_id)
    # Staff remove a device in the console because it is lost. The console of an earlier release can't say so.
    if isinstance(command, EraseToken) or context.person is not None or Role.OWNER in context.roles:
        revoke_token(transaction, command.token_id, token, context)
    else:
        delete_restorably(transaction, command.token_id, token, context)
    result = context.user_result("token_deleted", token.user_id, command.token_id)
    alert = () if token.status is TokenStatus.PENDING else deleted_users.count_token(transaction, context)
    return replace(result, events=(*result.events, *alert))


@handles(EraseToken)
def erase_token(transaction: Transaction, command: EraseToken, context: Context) -> Result:
    """Delete a token for good, or make its earlier deletion final."""
    kept = restorable_tokens.find(transaction, command.token_id)
    if kept is None:
        return delete_token(transaction, command, context)
    restorable_tokens.erase_secret(transaction, kept.token)
    revoked_secrets.mark(transaction, kept.token, context)
    if context.command_version >= features.UNIQUE_TOKEN_IDS and token_ids.is_taken(transaction, kept.token_id, context):
        # Several passkeys have got this ID at command version 14.
        restorable_tokens.erase_id(transaction, kept.token_id)
        if transaction.read_packed(TOKENS, kept.token_id.encode()) is not None:
            return delete_token(transaction, command, context)
    # The name of a deleted user may belong to somebody else by now.
    user_id = kept.token.user_id if restorable_tokens.has_its_user(transaction, kept) else ""
    return context.user_result("token_erased", user_id, command.token_id)


def delete_restorably(transaction: Transaction, token_id: str, token: Token, context: Context) -> None:
    """Delete a token, and keep it if it may ever return."""
    deleted_tokens.remember(transaction, token, context)
    if not revoked_secrets.is_marked(transaction, token):
        restorable_tokens.keep(transaction, token_id, token, context)
    _delete_records(transaction, token_id, token)


def revoke_token(transaction: Transaction, token_id: str, token: Token, context: Context) -> None:
    """Delete a token for good, so that its secret never returns."""
    deleted_tokens.remember(transaction, token, context)
    revoked_secrets.mark(transaction, token, context)
    remove_token(transaction, token_id, token)


def remove_token(transaction: Transaction, token_id: str, token: Token) -> None:
    """Delete a token without keeping it. No deleted token with the same secret can be restored afterward."""
    restorable_tokens.erase_secret(transaction, token)
    _delete_records(transaction, token_id, token)


def _delete_records(transaction: Transaction, token_id: str, token: Token) -> None:
    take_from_user(transaction, token_id, token)
    forget_token(transaction, token_id)
    if token.serial:
        transaction.delete(SERIAL_NUMBERS, serial_key(token.serial))


def forget_token(transaction: Transaction, token_id: str) -> None:
    for table in (TOKENS, PASSKEYS, APP_DEVICES):
        transaction.delete(table, token_id.encode())


def _set_status(transaction: Transaction, token_id: str, status: TokenStatus) -> Token:
    """Enable or disable a token. A pending token can only be confirmed by a code."""
    token = existing_token(transaction, token_id)
    if token.status is TokenStatus.PENDING:
        raise Refused(Code.FAILED_PRECONDITION, "token_status")
    transaction.write(TOKENS, token_id.encode(), replace(token, status=status))
    return token


def existing_token(transaction: Transaction, token_id: str) -> Token:
    token = transaction.read(TOKENS, token_id.encode())
    if token is None:
        raise Refused(Code.NOT_FOUND, "token_id")
    return token


def _normalize_code(code: str, field: str) -> str:
    try:
        return normalise(code)
    except PasscodeTooLong:
        raise Refused(Code.INVALID_ARGUMENT, field) from None
