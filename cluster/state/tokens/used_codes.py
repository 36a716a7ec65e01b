"""Remembers which codes of a secret were accepted, so that deleting and importing its token reopens none.

Importing a token again is also the cure for a wrong counter, period or clock. So a position counts only if its code was
accepted here, and not if an import or a restore has skipped it. For example, a device whose clock is 100 steps ahead
signs in at step 1,000. After a new import, its corrected clock works at once, and only step 1,100 stays refused.
"""

from collections.abc import Iterable
from hashlib import sha256
from typing import Final

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import Transaction
from cluster.state.tokens.records import USED_CODES, Token, TokenType, UsedCodes
from factors.otp import STEP_NONE, step_at

POSITIONS_MAX: Final = 100  # of one secret
NEAR_STEPS: Final = 1  # a clock that is no further ahead needs no cure
_KEY_BYTES: Final = 16


def last_position(token: Token) -> int:
    """The last counter or step that is used up, apart from those that a restore has skipped."""
    return (token.counter - 1 if token.type is TokenType.HOTP else token.last_step) - token.closed


def note(
    transaction: Transaction, token: Token, context: Context, *, accepted: Iterable[int] = (), imported: int = STEP_NONE
) -> None:
    """Remember what a token has accepted, before it is deleted, or moves on to `accepted` or `imported` positions."""
    if context.command_version < features.USED_CODES:
        return
    known = transaction.read(USED_CODES, key := _key_of(token)) or UsedCodes()
    positions = {*known.positions, *accepted}
    if token.last_used_ms and last_position(token) != known.imported:
        positions.add(last_position(token))
    if positions:
        last = max(positions)
        first = min(last, step_at(context.now_ms, token.period_s)) if token.type is TokenType.TOTP else last
        kept = sorted(each for each in positions if each >= first)[-POSITIONS_MAX:]
        transaction.write(USED_CODES, key, UsedCodes(tuple(kept), imported))


def note_if_ahead(transaction: Transaction, token: Token, position: int, context: Context) -> None:
    """Remember an accepted step of the future. The token itself keeps only the last one."""
    if token.type is TokenType.TOTP and position > step_at(context.now_ms, token.period_s) + NEAR_STEPS:
        note(transaction, token, context, accepted=[position])


def continued(reads: Reads, token: Token, now_ms: int) -> Token:
    """Return a new token with the codes used up that its secret has accepted before."""
    if (known := reads.read(USED_CODES, _key_of(token))) is None:
        return token
    if token.type is TokenType.HOTP:
        return replace(token, counter=max(token.counter, known.positions[-1] + 1))
    now = step_at(now_ms, token.period_s)
    ahead = tuple(each for each in known.positions if each > now + NEAR_STEPS)
    last_step = max(now - 1 if each in ahead else each for each in known.positions)
    return replace(token, last_step=max(token.last_step, last_step), hidden=ahead)


def as_deleted(reads: Reads, token: Token) -> Token:
    """Return an earlier version of a deleted token at the last position that it has accepted."""
    if (known := reads.read(USED_CODES, _key_of(token))) is None:
        return token
    if token.type is TokenType.HOTP:
        return replace(token, counter=known.positions[-1] + 1, closed=0)
    return replace(token, last_step=known.positions[-1], closed=0)


def _key_of(token: Token) -> bytes:
    return sha256(b"watchword used codes\0%d\0%b" % (token.period_s, token.secret)).digest()[:_KEY_BYTES]
