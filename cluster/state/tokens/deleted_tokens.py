"""Remembers deleted OATH tokens, so that an import can warn before it adds one of them again.

Only a hash of the secret is kept, which names neither a user nor a serial number. Its record is True, or the stamp
of the open break-in if the token was added after its new keys. For any later break-in, that secret is exposed too.
"""

from hashlib import sha256
from typing import Final

from cluster.state.break_in import exposure
from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import Transaction
from cluster.state.tokens import used_codes
from cluster.state.tokens.records import DELETED_TOKENS, Token, TokenStatus

REMEMBERED_MAX: Final = 1_000_000  # later deletions are not remembered
KEY_BYTES: Final = 16


def remember(transaction: Transaction, token: Token, context: Context) -> None:
    """Record a token that is being deleted. Passkeys and unconfirmed tokens are in no file, so they are skipped."""
    if (
        context.command_version < features.DELETED_TOKENS
        or not token.type.has_codes
        or token.status is TokenStatus.PENDING
    ):
        return
    if transaction.count(DELETED_TOKENS) < REMEMBERED_MAX:
        break_in = exposure.open_break_in(transaction)
        record = True if break_in is None or exposure.is_old(break_in, token.created_ms) else break_in.stamp
        transaction.write(DELETED_TOKENS, key_of(token.secret), record)
        used_codes.note(transaction, token, context)


def was_deleted(reads: Reads, secret: bytes) -> bool:
    """Whether a token with this secret was ever deleted."""
    return reads.packed(DELETED_TOKENS, key_of(secret)) is not None


def date_for(reads: Reads, secret: bytes, now_ms: int) -> int:
    """The creation time for a new token. A secret from before a break-in stays exposed when it is imported again."""
    break_in, record = exposure.open_break_in(reads), reads.read(DELETED_TOKENS, key_of(secret))
    return min(now_ms, break_in.stamp) if break_in and record not in {None, break_in.stamp} else now_ms


def key_of(secret: bytes) -> bytes:
    return sha256(b"watchword deleted token\0" + secret).digest()[:KEY_BYTES]
