"""Counts a wrong code or PIN. Every handler that examines one comes here, so that none escapes a limit."""

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.owned_names import is_owned
from cluster.state.core.results import Event
from cluster.state.core.store import Table, Transaction
from cluster.state.mail import lockouts as notices
from cluster.state.sign_in import attempts, long_locks
from cluster.state.sign_in.records import Failures
from factors.lockout import Guess, record_failure, with_password_exemption


def count_failure(
    transaction: Transaction,
    user_id: str,
    lockout_table: Table[Failures],
    guess: Guess,
    context: Context,
    *,
    is_possible: bool = True,
) -> tuple[Event, ...]:
    """Count a failure toward one lockout. If a lock begins, notify the user and return its event.

    `is_possible` is False for a text that could be neither a short code nor a PIN. It leads to no long lock.
    """
    key = user_id.encode()
    before = attempts.lockout_of(transaction, key, lockout_table)
    after = record_failure(before, context.now_ms, context.rules.lockout, guess.passcode)
    # Without long locks, nothing else would limit the further guesses that a sparing lock allows.
    if context.rules.long_locks and context.command_version >= features.SPARING_LOCKS:
        after = with_password_exemption(before, after, context.rules.lockout, after_password=guess.after_password)
    transaction.write(lockout_table, key, Failures(*after))
    extends_streak = is_possible or context.command_version < features.POSSIBLE_GUESSES
    is_long = extends_streak and long_locks.add_guess(transaction, key, lockout_table, guess, context)
    is_ordinary = attempts.has_ordinary_lock(
        transaction, key, context.now_ms, lockout_table, after_password=guess.after_password
    )
    if not (is_long or is_ordinary or after.locked_until_ms > before.locked_until_ms):
        return ()
    is_told = guess.after_password or context.command_version >= features.ALL_LOCK_NOTICES
    if is_long or (is_ordinary and is_told):
        notices.notify_of_lock(transaction, user_id, context, after_password=guess.after_password)
    return (context.event("owned_user_locked" if is_owned(user_id) else "user_locked", user_id),)


def has_failures(reads: Reads, key: bytes, lockout_table: Table[Failures]) -> bool:
    if reads.read_packed(lockout_table, key) is not None:
        return True
    return bool(long_locks.streak_of(reads, key, lockout_table).guesses)


def replace_fingerprint(
    transaction: Transaction, key: bytes, lockout_table: Table[Failures], old: bytes, new: bytes
) -> None:
    """Remember a counted passcode under another fingerprint. The counts stay as they are."""
    lockout = attempts.lockout_of(transaction, key, lockout_table)
    if old in lockout.passcodes:
        passcodes = tuple(new if each == old else each for each in lockout.passcodes)
        transaction.write(lockout_table, key, Failures(*lockout._replace(passcodes=passcodes)))
    long_locks.replace_fingerprint(transaction, key, lockout_table, old, new)
