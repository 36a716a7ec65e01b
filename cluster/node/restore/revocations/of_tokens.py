"""Finds and repeats the revocations of tokens, passkeys and apps."""

from collections.abc import Iterator
from functools import partial

from msgspec.structs import replace

from cluster.node.restore.revocations.matching import UserMatcher
from cluster.node.restore.revocations.model import UNKNOWN, Kind, Revocation, Target, caller_of
from cluster.state.core.commands import VERSION
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import serial_key
from cluster.state.core.store import Transaction
from cluster.state.tokens import deleted_tokens, lifecycle, restorable_tokens, revoked_secrets, used_codes
from cluster.state.tokens.records import SERIAL_NUMBERS, TOKENS, USED_CODES, Token, TokenStatus
from cluster.state.users import deleted_users
from cluster.state.users.records import DELETED_USERS, USERS, token_id_term

# Finding


def list_token_ids(restored: Reads, name: str) -> list[str]:
    """The devices of the user with this name, and of the deleted users who had it."""
    user = restored.read(USERS, name.encode())
    token_ids = list(user.token_ids) if user else []
    for key in restored.find(DELETED_USERS, name.encode()):
        if deleted := restored.read(DELETED_USERS, key):
            token_ids += [device.token_id for device in deleted.devices]
    return token_ids


def list_revoked_copies(restored: Reads, deletion: Transaction, name: str, token_id: str) -> list[str]:
    """The restored user's tokens with the secret of one that is being deleted for good, under whichever ID."""
    deleted = deletion.without_changes().read(TOKENS, token_id.encode())
    if deleted is None or not revoked_secrets.is_marked(deletion, deleted):
        return []
    tokens = ((each, read_token(restored, each)) for each in list_token_ids(restored, name))
    return [each for each, token in tokens if token and used_codes.is_same_secret(token, deleted, VERSION)]


def read_token(reads: Reads, token_id: str) -> Token | None:
    """The token with this ID, even if it is kept with a deleted user."""
    if token := reads.read(TOKENS, token_id.encode()):
        return token
    for key in reads.find(DELETED_USERS, token_id_term(token_id)):
        deleted = reads.read(DELETED_USERS, key)
        for device in deleted.devices if deleted else ():
            if device.token_id == token_id:
                return device.token
    return None


def find_successor(reads: Reads, token: Token) -> str:
    """The ID under which another state has a token with a serial number, which may have been imported again."""
    token_id = reads.read(SERIAL_NUMBERS, serial_key(token.serial)) if token.serial else None
    other = reads.read(TOKENS, token_id.encode()) if token_id else None
    return token_id if token_id and other and used_codes.is_same_secret(token, other, VERSION) else ""


def compare_token(matcher: UserMatcher, later: Reads, token_id: str) -> Iterator[Revocation]:
    own = read_token(matcher.restored, token_id)
    if own is None:
        return
    is_in_service = matcher.restored.read_packed(TOKENS, token_id.encode()) is not None
    disable = partial(_disable, token_id, is_lost=False) if is_in_service else None
    revoke = partial(Revocation, restrict=disable, user=own.user_id, has_subject=is_in_service)
    later_id = find_successor(later, own) or token_id
    other = read_token(later, later_id)
    if other is None:
        kept = restorable_tokens.find(later, token_id)
        repeat = partial(_delete_token, token_id, is_final=kept is None)
        caller = caller_of(kept.by) if kept else UNKNOWN
        yield revoke(Target(Kind.TOKEN_DELETED, token_id), repeat, version=kept is None, caller=caller)
        if kept is None:
            return
        other = kept.token
    if other.status is TokenStatus.DISABLED:
        is_lost = revoked_secrets.is_marked(later, other) and not revoked_secrets.is_marked(matcher.restored, own)
        if own.status is not TokenStatus.DISABLED or is_lost:
            repeat = partial(_disable, token_id, is_lost=is_lost)
            yield revoke(Target(Kind.TOKEN_DISABLED, token_id), repeat, version=is_lost, is_loss=is_lost)
    if is_in_service and own.user_id and other.serial and not _has_same_user(matcher, later, later_id, own, other):
        yield revoke(Target(Kind.TOKEN_UNASSIGNED, token_id), partial(_unassign, token_id))


def _has_same_user(matcher: UserMatcher, later: Reads, token_id: str, own: Token, other: Token) -> bool:
    """A token that a user's deletion has put into the stock still counts as that user's."""
    if other.user_id:
        match = matcher.match(later, other.user_id)
        return (match.name if match else other.user_id) == own.user_id
    records = (later.read(DELETED_USERS, key) for key in later.find(DELETED_USERS, own.user_id.encode()))
    return any(device.token_id == token_id for deleted in records if deleted for device in deleted.devices)


# Repeating


def _disable(token_id: str, transaction: Transaction, context: Context, *, is_lost: bool) -> None:
    token = read_token(transaction, token_id)
    if token is None:
        return
    if token.status is TokenStatus.PENDING:  # enabling it would skip its confirmation
        _delete_token(token_id, transaction, context, is_final=False)
        return
    _write_token(transaction, token_id, replace(token, status=TokenStatus.DISABLED))
    if is_lost:
        revoked_secrets.mark(transaction, token, context)


def _write_token(transaction: Transaction, token_id: str, token: Token) -> None:
    """Replace what `read_token` has returned."""
    if transaction.read_packed(TOKENS, token_id.encode()) is not None:
        transaction.write(TOKENS, token_id.encode(), token)
        return
    for key in transaction.find(DELETED_USERS, token_id_term(token_id)):
        if deleted := transaction.read(DELETED_USERS, key):
            devices = (replace(each, token=token) if each.token_id == token_id else each for each in deleted.devices)
            transaction.write(DELETED_USERS, key, replace(deleted, devices=tuple(devices)))


def _unassign(token_id: str, transaction: Transaction, context: Context) -> None:
    token = transaction.read(TOKENS, token_id.encode())
    if token is None or not token.user_id:
        return
    if token.serial:
        lifecycle.take_from_user(transaction, token_id, token)
        lifecycle.put_into_stock(transaction, token_id, token, context)
    else:  # it has got its serial number later
        _delete_token(token_id, transaction, context, is_final=False)


def _delete_token(token_id: str, transaction: Transaction, context: Context, *, is_final: bool) -> None:
    """Delete a token. Unlike an operator's deletion, this gives back no codes that the recovery has skipped."""
    kept = restorable_tokens.find(transaction, token_id)
    token = read_token(transaction, token_id) or (kept.token if kept else None)
    if token is None:
        return
    skipped = used_codes.read_record(transaction, token, context.command_version) if token.type.has_codes else None
    if transaction.read_packed(TOKENS, token_id.encode()) is not None:
        if is_final:
            lifecycle.revoke_token(transaction, token_id, token, context)
        else:
            lifecycle.delete_restorably(transaction, token_id, token, context)
    else:
        deleted_tokens.remember(transaction, token, context)
        deleted_users.release_secret(transaction, token, context)
        if is_final:
            restorable_tokens.erase_secret(transaction, token)
            revoked_secrets.mark(transaction, token, context)
    if skipped is not None:
        record = used_codes.read_record(transaction, token, context.command_version)
        if record.claimed < skipped.claimed:
            key = used_codes.list_keys(token, context.command_version)[0]
            transaction.write(USED_CODES, key, replace(record, claimed=skipped.claimed))
