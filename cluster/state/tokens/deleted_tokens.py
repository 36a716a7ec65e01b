"""Remembers deleted OATH tokens, so that `revoked_secrets` recognizes one that is added again.

Only a hash of the secret is kept, which names neither a user nor a serial number. Its record is True, or the stamp
of the open break-in if the token was added after its new keys. For any later break-in, that secret is exposed too.
"""

from hashlib import sha256
from typing import Final

from cluster.state.break_in.records import is_old, open_break_in
from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import Transaction
from cluster.state.tokens import used_codes
from cluster.state.tokens.records import DELETED_TOKENS, Token, TokenStatus
from factors.otp import Otp

REMEMBERED_MAX: Final = 1_000_000  # later deletions are not remembered
KEY_BYTES: Final = 16


def remember(transaction: Transaction, token: Token, context: Context) -> None:
    """Record a token that is being deleted. Passkeys and unconfirmed tokens are in no file, so they are skipped."""
    if (
        context.command_version < features.DELETED_TOKENS
        or not token.type.has_codes
        or token.status is TokenStatus.PENDING
        or used_codes.is_from_program(token)
    ):
        return
    if transaction.count(DELETED_TOKENS) < REMEMBERED_MAX:
        break_in = open_break_in(transaction)
        record = True if break_in is None or is_old(break_in, token.created_ms) else break_in.stamp
        transaction.write(DELETED_TOKENS, list_keys(token.otp, context.command_version)[0], record)
        used_codes.note_deleted(transaction, token, context)


def was_deleted(reads: Reads, otp: Otp, command_version: int) -> bool:
    """Whether a token with this secret was ever deleted."""
    return any(reads.read_packed(DELETED_TOKENS, key) is not None for key in list_keys(otp, command_version))


def date_for(reads: Reads, token: Token, context: Context) -> int:
    """The creation time for a new token. A secret from before a break-in stays exposed when it is imported again."""
    break_in = open_break_in(reads)
    records = (reads.read(DELETED_TOKENS, key) for key in list_keys(token.otp, context.command_version))
    if break_in and any(record not in {None, break_in.stamp} for record in records):
        return min(context.now_ms, break_in.stamp)
    return context.now_ms


def list_keys(otp: Otp, command_version: int) -> list[bytes]:
    """The keys for all spellings of a secret. New records get the first one."""
    return [key_of(secret) for secret in used_codes.spell_secret(otp, command_version)]


def key_of(secret: bytes) -> bytes:
    return sha256(b"watchword deleted token\0" + secret).digest()[:KEY_BYTES]
