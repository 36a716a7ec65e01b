"""Restores a deleted token. DESIGN.md says what this rests on, and what never returns."""

from enum import StrEnum

from cluster.state.app.records import APP_DEVICES
from cluster.state.break_in.records import open_break_in
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import serial_key
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.sessions import revocation
from cluster.state.settings.records import SETTINGS
from cluster.state.tokens import lifecycle, restorable_tokens, used_codes
from cluster.state.tokens.commands import RestoreToken
from cluster.state.tokens.records import NUMBERED_TOKENS_MAX, PASSKEYS, SERIAL_NUMBERS, TOKENS, TokenStatus, TokenType
from cluster.state.users import protected_users
from cluster.state.users.records import RESTORABLE_TOKENS, USERS, RestorableToken


class RestoreObstacle(StrEnum):
    """Why a deleted token can't be restored now. The gRPC API has the same words."""

    BREAK_IN = "break_in"
    USER_DELETED = "user_deleted"
    SERIAL_TAKEN = "serial_taken"
    ID_TAKEN = "id_taken"
    PASSKEY_DOMAIN = "passkey_domain"
    TOO_MANY_TOKENS = "too_many_tokens"
    # These two don't stop an operator who has chosen the token by its ID.
    STAFF = "staff"
    ENROLLED_AGAIN = "enrolled_again"


@handles(RestoreToken)
def restore_token(transaction: Transaction, command: RestoreToken, context: Context) -> Result:
    """Restore a deleted token.

    NOT_FOUND: `deleted_token`. FAILED_PRECONDITION: `not_restorable`, `numbered_tokens_max`.
    """
    kept = restorable_tokens.find(transaction, command.token_id)
    if kept is None or kept.deleted_ms != command.deleted_ms:
        raise Refused(Code.NOT_FOUND, "deleted_token")
    if context.now_ms >= restorable_tokens.restorable_until_ms(transaction, kept):
        raise Refused(Code.NOT_FOUND, "deleted_token")
    obstacle = obstacle_to(transaction, kept, is_chosen_by_id=command.is_chosen_by_id)
    if obstacle is RestoreObstacle.ID_TAKEN and context.command_version < features.UNIQUE_TOKEN_IDS:
        obstacle = None
    if obstacle:
        raise Refused(Code.FAILED_PRECONDITION, "not_restorable")

    transaction.delete(RESTORABLE_TOKENS, restorable_tokens.key_of(kept))
    _put_back(transaction, kept, context)
    token = kept.token
    withheld: tuple[Event, ...] = ()
    if token.user_id and token.status is TokenStatus.ACTIVE:
        withheld = revocation.end_enrollment(transaction, token.user_id, context)
    restored = context.change_event("token_restored", token.serial, token.user_id, kept.token_id)
    return Result(Code.OK, value=kept.token_id, events=(restored, *withheld))


def obstacle_to(reads: Reads, kept: RestorableToken, *, is_chosen_by_id: bool) -> RestoreObstacle | None:
    """Why the token can't be restored now, or None. The preview and the command both ask this."""
    token = kept.token
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    if open_break_in(reads) is not None:
        return RestoreObstacle.BREAK_IN
    if token.serial and reads.read_packed(SERIAL_NUMBERS, serial_key(token.serial)) is not None:
        return RestoreObstacle.SERIAL_TAKEN
    if not token.user_id:
        return None
    user = reads.read(USERS, token.user_id.encode())
    if user is None or not restorable_tokens.has_its_user(reads, kept):
        return RestoreObstacle.USER_DELETED
    if token.type is TokenType.PASSKEY and token.domain != settings.passkey_domain:
        return RestoreObstacle.PASSKEY_DOMAIN
    if len(user.token_ids) >= settings.tokens_per_user_max:
        return RestoreObstacle.TOO_MANY_TOKENS
    if not is_chosen_by_id and (reason := _reason_to_choose_by_id(reads, kept)):
        return reason
    # This comes last, since command version 14 knows only the others.
    return RestoreObstacle.ID_TAKEN if reads.read_packed(TOKENS, kept.token_id.encode()) is not None else None


def _reason_to_choose_by_id(reads: Reads, kept: RestorableToken) -> RestoreObstacle | None:
    if protected_users.is_protected(reads, kept.token.user_id):
        return RestoreObstacle.STAFF
    return RestoreObstacle.ENROLLED_AGAIN if _has_enrolled_again(reads, kept) else None


def _has_enrolled_again(reads: Reads, kept: RestorableToken) -> bool:
    """Whether the user has a method that is newer than the deletion. The old device may have been given away since."""
    user_id = kept.token.user_id
    if restorable_tokens.has_phone(reads, user_id) and not kept.had_phone:
        return True
    return not restorable_tokens.confirmed_token_ids(reads, user_id) <= set(kept.known_token_ids)


def _put_back(transaction: Transaction, kept: RestorableToken, context: Context) -> None:
    """Add the token as any other is added, but with its own ID, origin and date."""
    key = kept.token_id.encode()
    token = used_codes.bring_back(transaction, kept.token, kept.deleted_ms, context)
    if token.serial:
        if transaction.count(SERIAL_NUMBERS) >= NUMBERED_TOKENS_MAX:
            raise Refused(Code.FAILED_PRECONDITION, "numbered_tokens_max")
        transaction.write(SERIAL_NUMBERS, serial_key(token.serial), kept.token_id)
    if token.user_id:
        lifecycle.give_to_user(transaction, token.user_id, kept.token_id, token, context, token.added_by)
    else:
        transaction.write(TOKENS, key, token)
    if token.type is TokenType.PASSKEY:
        transaction.write(PASSKEYS, key, True)
    if kept.app is not None:
        transaction.write(APP_DEVICES, key, kept.app)
