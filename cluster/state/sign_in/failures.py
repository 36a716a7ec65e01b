"""Counts a wrong code or PIN. Every handler that examines one comes here, so that none escapes a limit."""

from cluster.state.core.context import Context
from cluster.state.core.results import Event
from cluster.state.core.store import Table, Transaction
from cluster.state.mail import lockouts as notices
from cluster.state.sign_in import attempts, long_locks
from cluster.state.sign_in.records import Failures
from factors.lockout import Guess, is_locked, record_failure


def count_failure(
    transaction: Transaction, user_id: str, counted: Table[Failures], guess: Guess, context: Context
) -> tuple[Event, ...]:
    """Count a failure toward one lockout. If a lock begins, notify the user and return its event."""
    key = user_id.encode()
    before = attempts.lockout_of(transaction, key, counted)
    after = record_failure(before, context.now_ms, context.rules.lockout, guess.passcode)
    transaction.write(counted, key, Failures(*after))
    is_long = long_locks.count(transaction, key, counted, guess, context)
    if not (is_long or is_locked(after, context.now_ms)):
        return ()
    if is_long or guess.after_password:  # anyone can cause an ordinary lock without a password
        notices.notify_of_lock(transaction, user_id, context, after_password=guess.after_password)
    return (context.event("user_locked", user_id),)
