"""Records a user's recent sign-in attempts, and the failures that lock the user out."""

from typing import Final

import msgspec
from msgspec.structs import astuple

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ACCEPTANCES
from cluster.state.core.store import Table, Transaction
from cluster.state.sign_in import long_locks, spraying
from cluster.state.sign_in.records import (
    ATTEMPTS,
    ATTEMPTS_KEPT,
    FAILURES_WITHOUT_PASSWORD,
    MAIN_FAILURES,
    PAGE_FACTORS,
    PAGE_FACTORS_KEPT,
    SECOND_PROOF_FAILURES,
    Attempt,
    Failures,
)
from factors.lockout import CLEAR, Lockout, is_locked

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


def lockout_of(reads: Reads, key: bytes, counted: Table[Failures] = MAIN_FAILURES) -> Lockout:
    """Return the user's lockout state. `counted` is the table of one of the three lockouts."""
    failures = reads.read(counted, key)
    return CLEAR if failures is None else Lockout(*astuple(failures))


def locked_until_ms(reads: Reads, key: bytes, now_ms: int, counted: Table[Failures] = MAIN_FAILURES) -> int:
    """Until when this lockout refuses codes and PINs, with a long lock or an ordinary one; 0 if it doesn't."""
    lockout, streak = lockout_of(reads, key, counted), long_locks.streak_of(reads, key, counted)
    until_ms = max(lockout.locked_until_ms, streak.locked_until_ms)
    return until_ms if now_ms < until_ms else 0


def locked_apart_until_ms(reads: Reads, key: bytes, now_ms: int) -> int:
    """Until when the user is locked out of sign-ins without a password, or of second proofs; 0 if of neither."""
    return max(
        locked_until_ms(reads, key, now_ms, table) for table in (FAILURES_WITHOUT_PASSWORD, SECOND_PROOF_FAILURES)
    )


def locked_anywhere_until_ms(reads: Reads, key: bytes, now_ms: int) -> int:
    """When the last of the user's locks ends; 0 if there is none."""
    return max(locked_until_ms(reads, key, now_ms), locked_apart_until_ms(reads, key, now_ms))


def has_ordinary_lock(
    reads: Reads, key: bytes, now_ms: int, counted: Table[Failures] = MAIN_FAILURES, *, after_password: bool
) -> bool:
    """Whether the ordinary lock applies. Gateways without a password share their count with sign-ins that check one."""
    if not is_locked(lockout_of(reads, key, counted), now_ms):
        return False
    return not (after_password and long_locks.streak_of(reads, key, counted).spares_passwords)


def refuses_guesses(
    reads: Reads, key: bytes, counted: Table[Failures], now_ms: int, *, after_password: bool = False
) -> bool:
    """Whether a short code or a PIN must be refused without being examined."""
    streak = long_locks.streak_of(reads, key, counted)
    is_short = has_ordinary_lock(reads, key, now_ms, counted, after_password=after_password)
    return is_short or streak.is_locked(now_ms, after_password=after_password)
