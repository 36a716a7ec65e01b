"""Records a user's recent sign-in attempts, and the failures that lock the user out."""

from typing import Final

import msgspec
from msgspec.structs import astuple

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ACCEPTANCES
from cluster.state.core.store import Table, Transaction
from cluster.state.sign_in import spraying
from cluster.state.sign_in.records import (
    ATTEMPTS,
    ATTEMPTS_KEPT,
    FAILED_CONFIRMATIONS,
    FAILURES,
    FAILURES_APART,
    PAGE_FACTORS,
    PAGE_FACTORS_KEPT,
    Attempt,
    Failures,
)
from factors.lockout import CLEAR, Lockout, is_locked, record_failure

_encode: Final = msgspec.msgpack.Encoder().encode
_raw_attempts: Final = msgspec.msgpack.Decoder(list[msgspec.Raw])


def remember(transaction: Transaction, key: bytes, latest: Attempt) -> None:
    """Append an attempt to the user's recent ones, without decoding them."""
    packed = transaction.packed(ATTEMPTS, key)
    earlier = [] if packed is None else _raw_attempts.decode(packed)[-(ATTEMPTS_KEPT - 1) :]
    transaction.write_packed(ATTEMPTS, key, _encode([*earlier, latest]))
    if latest.reason in ACCEPTANCES:
        spraying.clear(transaction, key)


def note_page(transaction: Transaction, key: bytes, latest: Attempt, application: str, context: Context) -> None:
    """Record for which application a sign-in page has made this attempt, if it was accepted."""
    if latest.reason in ACCEPTANCES and context.command_version >= features.OWN_FACTORS:
        factors = (*(transaction.read(PAGE_FACTORS, key) or ()), (latest.at_ms, latest.token_id, application))
        transaction.write(PAGE_FACTORS, key, factors[-PAGE_FACTORS_KEPT:])


def lockout_of(reads: Reads, key: bytes, counted: Table[Failures] = FAILURES) -> Lockout:
    """Return the user's lockout state. `counted` is FAILURES_APART for attempts that need only the user's name."""
    failures = reads.read(counted, key)
    return CLEAR if failures is None else Lockout(*astuple(failures))


def locked_apart_until_ms(reads: Reads, key: bytes, now_ms: int) -> int:
    """Until when the user is locked out of sign-ins without a password, or of second proofs; 0 if of neither."""
    until_ms = max(lockout_of(reads, key, table).locked_until_ms for table in (FAILURES_APART, FAILED_CONFIRMATIONS))
    return until_ms if now_ms < until_ms else 0


def count_failure(transaction: Transaction, key: bytes, context: Context, counted: Table[Failures] = FAILURES) -> bool:
    """Count a failure. Returns whether the user is locked now."""
    after = record_failure(lockout_of(transaction, key, counted), context.now_ms, context.rules.lockout)
    transaction.write(counted, key, Failures(*after))
    return is_locked(after, context.now_ms)
