"""Tokens with a serial number, which can be added without a user and assigned later.

A serial number belongs to one token only. The number and the record of used codes stay with the token when it is
reassigned.
"""

from hmac import compare_digest

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.names import SERIAL_NUMBER, serial_key
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.tokens import ended_secrets, restorable_tokens, revoked_secrets, used_codes
from cluster.state.tokens.commands import (
    AddNumberedToken,
    AssignToken,
    ImportClassifiedToken,
    ImportToken,
    PutClassifiedToken,
    PutToken,
    UnassignToken,
    is_from_import,
)
from cluster.state.tokens.lifecycle import check_last_use, give_to_user, new_token, put_into_stock, take_from_user
from cluster.state.tokens.records import COUNTER_MAX, NUMBERED_TOKENS_MAX, SERIAL_NUMBERS, TOKENS, Token, TokenType
from cluster.state.users import deleted_users, protected_users
from cluster.state.users.records import USERS


@handles(PutToken, ImportToken, AddNumberedToken, PutClassifiedToken, ImportClassifiedToken)
def put_token(transaction: Transaction, command: PutToken, context: Context) -> Result:
    """Add a token, or its missing serial number, kind, user or progress. The result has events only for changes."""
    if command.type is TokenType.TOTP:
        check_last_use(command, context)
    is_identified = SERIAL_NUMBER.fullmatch(command.serial) if command.serial else command.user_id
    if not is_identified:
        raise Refused(Code.INVALID_ARGUMENT, "serial")
    stored = _find_stored_token(transaction, command)
    token_id, token = stored or new_token(transaction, command, context)
    if context.command_version >= features.ENDED_BY_STAFF and is_from_import(command):
        _check_not_ended(transaction, command, token, context, is_new=stored is None)
    if stored is None:
        revoked_secrets.check(transaction, token, context, revives=_revives(command, context))
        if command.secret:
            revoked_secrets.check_owned(transaction, command.user_id, revives=_revives(command, context))
        restorable_tokens.erase_secret(transaction, token)
    updates: list[Event] = []
    if stored and (advanced := _advance(transaction, command, token, context)) != token:
        token = advanced
        transaction.write(TOKENS, token_id.encode(), token)
        updates.append(context.change_event("token_resynchronised", token.serial, token.user_id, token_id))
    if isinstance(command, PutClassifiedToken) and command.serial and command.hardware not in (None, token.hardware):
        token = replace(token, hardware=command.hardware)
        if stored:
            transaction.write(TOKENS, token_id.encode(), token)
            kind = "hardware" if token.hardware else "app"
            updates.append(context.change_event("token_classified", kind, token.user_id, token_id))

    # Whether the token already has what the command asks for. An empty field asks for nothing.
    is_numbered = bool(token.serial) or not command.serial
    is_assigned = token.user_id == command.user_id or not command.user_id
    if stored and is_numbered and is_assigned:
        return Result(Code.OK, value=token_id, events=tuple(updates))
    if token.user_id and not is_assigned:
        raise Refused(Code.FAILED_PRECONDITION, "token_assigned")
    if not is_numbered:
        if transaction.count(SERIAL_NUMBERS) >= NUMBERED_TOKENS_MAX:
            raise Refused(Code.FAILED_PRECONDITION, "numbered_tokens_max")
        token = replace(token, serial=command.serial)
        transaction.write(SERIAL_NUMBERS, serial_key(command.serial), token_id)
    if is_assigned:
        deleted_users.release_secret(transaction, token, context)
        transaction.write(TOKENS, token_id.encode(), token)
    else:
        _assign(transaction, command.user_id, token_id, token, context)
    if stored is None:
        kind = "token_added"
    elif is_assigned:
        kind = "token_numbered"
    else:
        kind = "token_assigned"
    event = context.change_event(kind, command.serial, command.user_id or token.user_id, token_id)
    return Result(Code.OK, value=token_id, events=(event, *updates))


def _check_not_ended(
    transaction: Transaction, command: PutToken, token: Token, context: Context, *, is_new: bool
) -> None:
    """Refuse a row that would bring back a secret or an assignment: see `users.ended_by_staff`."""
    if _revives(command, context):
        return
    if is_new:
        ended_secrets.check_new_token(transaction, token)
    if command.user_id not in ("", token.user_id):
        ended_secrets.check_assignment(transaction, token, command.user_id)


def _revives(command: PutToken, context: Context) -> bool:
    """Whether the command asks to add a revoked secret. Raises Refused for the console, whose session may be stolen."""
    revives = isinstance(command, PutClassifiedToken) and command.revives
    if revives and context.person is not None:
        raise Refused(Code.PERMISSION_DENIED, "certificate_needed")
    return revives


def _advance(transaction: Transaction, command: PutToken, token: Token, context: Context) -> Token:
    """Return a stored token with what an import knows of its later use."""
    has_same_codes = (command.type, command.algorithm, command.digits) == (token.type, token.algorithm, token.digits)
    if not (has_same_codes and is_from_import(command)):
        return token
    if token.type is TokenType.HOTP:
        if token.counter < command.counter <= COUNTER_MAX and context.command_version >= features.ADVANCED_COUNTERS:
            return used_codes.advance_by_import(transaction, token, command.counter, context)
        return token
    if command.period_s != token.period_s or context.command_version < features.IMPORTED_DRIFT:
        return token
    # Clients send the step 0 for a token that has only a drift.
    is_later = command.last_step > max(token.last_step, 0)
    if is_later:
        token = used_codes.advance_by_import(transaction, token, command.last_step + 1, context)
    # A drift that was measured here is better than a file's, unless the token was used elsewhere since.
    if command.drift_steps and (is_later or not (token.last_used_ms or token.resynchronized_ms)):
        token = replace(token, drift_steps=command.drift_steps)
    return token


def _find_stored_token(transaction: Transaction, command: PutToken) -> tuple[str, Token] | None:
    """The token with this serial number, or the user's token with this secret. Raises Refused if they contradict."""
    if command.serial and (numbered := _find_by_serial(transaction, command.serial)):
        _, token_with_serial = numbered
        if not compare_digest(token_with_serial.secret, command.secret):
            raise Refused(Code.ALREADY_EXISTS, "serial")
        return numbered
    user = transaction.read(USERS, command.user_id.encode())
    for token_id in user.token_ids if user else ():
        token = transaction.read(TOKENS, token_id.encode())
        assert token is not None, "a user's token is in the table of tokens"
        if compare_digest(token.secret, command.secret):
            if token.serial and command.serial:
                raise Refused(Code.ALREADY_EXISTS, "secret")
            return token_id, token
    return None


@handles(AssignToken)
def assign_token(transaction: Transaction, command: AssignToken, context: Context) -> Result:
    """Assign a token. A helpdesk may not assign one to itself or an operator, or it could sign in as that user."""
    is_operator = Role.OPERATOR in context.roles
    if not is_operator and protected_users.is_own_or_operator(transaction, command.user_id, context.client):
        raise Refused(Code.PERMISSION_DENIED, "user_id")
    token_id, token = _require_numbered_token(transaction, command.serial)
    if token.user_id == command.user_id:
        return Result(Code.OK, value=token_id)
    if token.user_id:
        raise Refused(Code.FAILED_PRECONDITION, "token_assigned")
    _assign(transaction, command.user_id, token_id, token, context)
    event = context.change_event("token_assigned", token.serial, command.user_id, token_id)
    return Result(Code.OK, value=token_id, events=(event,))


def _assign(transaction: Transaction, user_id: str, token_id: str, token: Token, context: Context) -> None:
    restorable_tokens.erase_secret(transaction, token)
    give_to_user(transaction, user_id, token_id, used_codes.take_from_stock(transaction, token, context), context)


@handles(UnassignToken)
def unassign_token(transaction: Transaction, command: UnassignToken, context: Context) -> Result:
    token_id, token = _require_numbered_token(transaction, command.serial)
    if not token.user_id:
        return Result(Code.OK, value=token_id)
    take_from_user(transaction, token_id, token)
    put_into_stock(transaction, token_id, token, context)
    event = context.change_event("token_unassigned", token.serial, token.user_id, token_id)
    return Result(Code.OK, value=token_id, events=(event,))


def _require_numbered_token(transaction: Transaction, serial: str) -> tuple[str, Token]:
    numbered = _find_by_serial(transaction, serial)
    if numbered is None:
        raise Refused(Code.NOT_FOUND, "serial")
    return numbered


def _find_by_serial(transaction: Transaction, serial: str) -> tuple[str, Token] | None:
    token_id = transaction.read(SERIAL_NUMBERS, serial_key(serial))
    if token_id is None:
        return None
    token = transaction.read(TOKENS, token_id.encode())
    assert token is not None, "a serial number belongs to a token"
    return token_id, token
