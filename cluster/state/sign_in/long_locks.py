"""Keeps a streak of failures beside each of a user's lockouts, so that guessing comes to an end.

A long lock refuses only what can be guessed: short codes and PINs. Everything else asks only the ordinary lockout.
"""

from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.store import SINGLE, Table, Transaction
from cluster.state.sign_in.records import MAIN_FAILURES, STREAK_EPOCH, STREAKS, Failures, Streaks
from factors.lockout import Guess, Streak, extend_streak, without_pins

_NO_STREAK: Final = Streak()


def streaks_of(reads: Reads, key: bytes) -> dict[str, Streak]:
    """Return the user's streaks, by the name of each lockout's table."""
    stored = reads.read(STREAKS, key)
    return dict(stored.by_lockout) if stored is not None and stored.epoch == _epoch(reads) else {}


def streak_of(reads: Reads, key: bytes, lockout_table: Table[Failures] = MAIN_FAILURES) -> Streak:
    return streaks_of(reads, key).get(lockout_table.name, _NO_STREAK)


def add_guess(
    transaction: Transaction, key: bytes, lockout_table: Table[Failures], guess: Guess, context: Context
) -> bool:
    """Add a failure to the streak. Returns whether a long lock begins with it."""
    if not context.rules.long_locks:
        return False
    before = streak_of(transaction, key, lockout_table)
    after = extend_streak(before, guess, context.now_ms, context.rules.lockout)
    _write_streak(transaction, key, lockout_table, _record_cause(transaction, after))
    return after != before and after.is_locked(context.now_ms, after_password=guess.after_password)


def restart_streak(transaction: Transaction, key: bytes, lockout_table: Table[Failures]) -> None:
    _write_streak(transaction, key, lockout_table, _NO_STREAK)


def take_back_pins(transaction: Transaction, key: bytes, lockout_table: Table[Failures]) -> None:
    """Remove the wrong PINs from the streak, after a correct one. Whom its lock spares stays the same."""
    streak = _record_cause(transaction, streak_of(transaction, key, lockout_table))
    _write_streak(transaction, key, lockout_table, without_pins(streak))


def _record_cause(reads: Reads, streak: Streak) -> Streak:
    is_recorded = streak.locked_until_ms and command_version_of(reads) >= features.SPARING_LOCKS
    return streak.with_password_exemption() if is_recorded else streak


def replace_fingerprint(
    transaction: Transaction, key: bytes, lockout_table: Table[Failures], old: bytes, new: bytes
) -> None:
    streak = streak_of(transaction, key, lockout_table)
    if streak.has_passcode(old):
        guesses = tuple(each._replace(passcode=new) if each.passcode == old else each for each in streak.guesses)
        _write_streak(transaction, key, lockout_table, streak._replace(guesses=guesses))


def end_all(transaction: Transaction) -> None:
    """End the streaks of all users, who are too many to write in one command."""
    transaction.write(STREAK_EPOCH, SINGLE, _epoch(transaction) + 1)


def _epoch(reads: Reads) -> int:
    return reads.read(STREAK_EPOCH, SINGLE) or 0


def _write_streak(transaction: Transaction, key: bytes, lockout_table: Table[Failures], streak: Streak) -> None:
    if not streak.guesses and transaction.read_packed(STREAKS, key) is None:
        return
    streaks = streaks_of(transaction, key) | {lockout_table.name: streak}
    kept = tuple(sorted((name, each) for name, each in streaks.items() if each.guesses))
    if kept:
        transaction.write(STREAKS, key, Streaks.from_streaks(_epoch(transaction), kept))
    else:
        transaction.delete(STREAKS, key)
