"""Keeps a streak of failures beside each of a user's three lockouts, so that guessing comes to an end.

A long lock refuses only what can be guessed: short codes and PINs. Everything else asks only the ordinary lockout.
"""

from typing import Final

from cluster.state.core.context import Context, Reads
from cluster.state.core.store import SINGLE, Table, Transaction
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import SETTINGS, OathPin
from cluster.state.sign_in.records import MAIN_FAILURES, STREAK_EPOCH, STREAKS, Failures, Streaks
from cluster.state.users.records import NOBODY, USER_DETAILS
from factors.lockout import Guess, Streak, extend_streak, without_pins

_NO_STREAK: Final = Streak()


def streaks_of(reads: Reads, key: bytes) -> dict[str, Streak]:
    stored = reads.read(STREAKS, key)
    return dict(stored.by_lockout) if stored is not None and stored.epoch == _epoch(reads) else {}


def streak_of(reads: Reads, key: bytes, counted: Table[Failures] = MAIN_FAILURES) -> Streak:
    return streaks_of(reads, key).get(counted.name, _NO_STREAK)


def refused_methods(reads: Reads, key: bytes, now_ms: int) -> frozenset[Proof]:
    """The methods that a long lock keeps from this user after the password."""
    if not streak_of(reads, key).is_locked(now_ms, after_password=True):
        return frozenset()
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    if settings.oath_pin == OathPin.REQUIRED or (reads.read(USER_DETAILS, key) or NOBODY).pin_mode:
        return frozenset({Proof.CODE, Proof.TEXT_MESSAGE, Proof.PHONE_CALL, Proof.APP})
    return frozenset({Proof.CODE, Proof.TEXT_MESSAGE})


def count(transaction: Transaction, key: bytes, counted: Table[Failures], guess: Guess, context: Context) -> bool:
    """Add a failure to the streak. Returns whether a long lock begins with it."""
    if not context.rules.long_locks:
        return False
    before = streak_of(transaction, key, counted)
    after = extend_streak(before, guess, context.now_ms, context.rules.lockout)
    _write(transaction, key, counted, after)
    return after != before and after.is_locked(context.now_ms, after_password=guess.after_password)


def restart(transaction: Transaction, key: bytes, counted: Table[Failures]) -> None:
    _write(transaction, key, counted, _NO_STREAK)


def take_back_pins(transaction: Transaction, key: bytes, counted: Table[Failures]) -> None:
    _write(transaction, key, counted, without_pins(streak_of(transaction, key, counted)))


def replace_fingerprint(transaction: Transaction, key: bytes, counted: Table[Failures], old: bytes, new: bytes) -> None:
    if (streak := streak_of(transaction, key, counted)).has(old):
        guesses = tuple(each._replace(passcode=new) if each.passcode == old else each for each in streak.guesses)
        _write(transaction, key, counted, streak._replace(guesses=guesses))


def end_all(transaction: Transaction) -> None:
    """End the streaks of all users, who are too many to write in one command."""
    transaction.write(STREAK_EPOCH, SINGLE, _epoch(transaction) + 1)


def _epoch(reads: Reads) -> int:
    return reads.read(STREAK_EPOCH, SINGLE) or 0


def _write(transaction: Transaction, key: bytes, counted: Table[Failures], streak: Streak) -> None:
    if not streak.guesses and transaction.packed(STREAKS, key) is None:
        return
    streaks = streaks_of(transaction, key) | {counted.name: streak}
    if kept := tuple(sorted((name, each) for name, each in streaks.items() if each.guesses)):
        transaction.write(STREAKS, key, Streaks(_epoch(transaction), kept))
    else:
        transaction.delete(STREAKS, key)
