"""Records a user's recent sign-in attempts, and the failures that lock the user out."""

from typing import Final, NamedTuple

import msgspec
from msgspec.structs import astuple

from cluster.state.core import features
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.records import Role
from cluster.state.core.results import ACCEPTANCES
from cluster.state.core.store import SINGLE, Table, Transaction
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import SETTINGS, OathPin
from cluster.state.sign_in import long_locks, spraying
from cluster.state.sign_in.commands import PinCommand, Verify
from cluster.state.sign_in.records import (
    ATTEMPTS,
    ATTEMPTS_KEPT,
    CONSOLE_FAILURES,
    FAILURES_WITHOUT_PASSWORD,
    LOCKOUTS,
    MAIN_FAILURES,
    OTHER_LOCKOUTS,
    PAGE_FACTORS,
    PAGE_FACTORS_KEPT,
    STREAKS,
    Attempt,
    Failures,
)
from cluster.state.staff.commands import OpenConsoleByCode, OpenConsoleByPin
from cluster.state.staff.records import STAFF
from cluster.state.users.records import NOBODY, USER_DETAILS
from factors.lockout import CLEAR, Lockout, is_locked

_encode: Final = msgspec.msgpack.Encoder().encode
_raw_attempts: Final = msgspec.msgpack.Decoder(list[msgspec.Raw])


def remember(transaction: Transaction, key: bytes, latest: Attempt) -> None:
    """Append an attempt to the user's recent ones, without decoding them."""
    packed = transaction.read_packed(ATTEMPTS, key)
    earlier = [] if packed is None else _raw_attempts.decode(packed)[-(ATTEMPTS_KEPT - 1) :]
    transaction.write_packed(ATTEMPTS, key, _encode([*earlier, latest]))
    if latest.reason in ACCEPTANCES:
        spraying.clear_user(transaction, key)


def note_page(transaction: Transaction, key: bytes, latest: Attempt, application: str, context: Context) -> None:
    """Record for which application a sign-in page has made this attempt, if it was accepted."""
    if latest.reason in ACCEPTANCES and context.command_version >= features.OWN_FACTORS:
        earlier = transaction.read(PAGE_FACTORS, key) or ()
        factors = (*earlier, (latest.at_ms, latest.token_id, application))
        transaction.write(PAGE_FACTORS, key, factors[-PAGE_FACTORS_KEPT:])


def lockout_of(reads: Reads, key: bytes, lockout_table: Table[Failures] = MAIN_FAILURES) -> Lockout:
    """Return the user's lockout state. `lockout_table` selects one of the lockouts."""
    failures = reads.read(lockout_table, key)
    return CLEAR if failures is None else Lockout(*astuple(failures))


def has_failures(reads: Reads, key: bytes) -> bool:
    """Whether any failure or lock of the user is stored, even an expired one."""
    return any(reads.read_packed(table, key) is not None for table in (*LOCKOUTS, STREAKS))


def choose_lockout_without_password(reads: Reads, command: Verify | PinCommand) -> Table[Failures]:
    """The lockout of a sign-in that begins without a password.

    Staff have their own at the console, so that a stranger who reaches only the portal can't lock them out of it. Other
    users have none, since it would only allow more guesses.
    """
    is_at_console = isinstance(command, OpenConsoleByCode | OpenConsoleByPin)
    is_staff = is_at_console and reads.read_packed(STAFF, command.user_id.encode()) is not None
    if is_staff and command_version_of(reads) >= features.CONSOLE_LOCKOUT:
        return CONSOLE_FAILURES
    return FAILURES_WITHOUT_PASSWORD


class Lock(NamedTuple):
    """The ends of the locks that apply to a sign-in, or 0. A long lock refuses only short codes and PINs."""

    ordinary_until_ms: int
    long_until_ms: int


def lock_of(
    reads: Reads, key: bytes, now_ms: int, lockout_table: Table[Failures] = MAIN_FAILURES, *, after_password: bool
) -> Lock:
    """Decide which locks apply to a sign-in. Those that a stranger may have caused spare it `after_password`."""
    lockout = lockout_of(reads, key, lockout_table)
    streak = long_locks.streak_of(reads, key, lockout_table)
    is_ordinary = is_locked(lockout, now_ms)
    if is_ordinary and after_password:
        spares_passwords = lockout.spares_passwords
        if spares_passwords is None:  # the lock has not recorded its cause
            spares_passwords = streak.suggests_stranger
        is_ordinary = not spares_passwords
    is_long = streak.is_locked(now_ms, after_password=after_password)
    return Lock(lockout.locked_until_ms if is_ordinary else 0, streak.locked_until_ms if is_long else 0)


def locked_until_ms(reads: Reads, key: bytes, now_ms: int, lockout_table: Table[Failures] = MAIN_FAILURES) -> int:
    """Until when this lockout refuses codes and PINs, with a long lock or an ordinary one; 0 if it doesn't."""
    return max(lock_of(reads, key, now_ms, lockout_table, after_password=False))


def other_lockouts_end_ms(reads: Reads, key: bytes, now_ms: int) -> int:
    """Until when the user is locked out by any lockout besides the main one; 0 if by none."""
    return max(locked_until_ms(reads, key, now_ms, table) for table in OTHER_LOCKOUTS)


def locked_anywhere_until_ms(reads: Reads, key: bytes, now_ms: int) -> int:
    """When the last of the user's locks ends; 0 if there is none."""
    return max(locked_until_ms(reads, key, now_ms), other_lockouts_end_ms(reads, key, now_ms))


def has_ordinary_lock(
    reads: Reads, key: bytes, now_ms: int, lockout_table: Table[Failures] = MAIN_FAILURES, *, after_password: bool
) -> bool:
    return lock_of(reads, key, now_ms, lockout_table, after_password=after_password).ordinary_until_ms > 0


def refuses_guesses(
    reads: Reads, key: bytes, lockout_table: Table[Failures], now_ms: int, *, after_password: bool = False
) -> bool:
    """Whether a short code or a PIN must be refused without being examined."""
    return any(lock_of(reads, key, now_ms, lockout_table, after_password=after_password))


def refused_methods(reads: Reads, key: bytes, now_ms: int) -> frozenset[Proof]:
    """The methods that a long lock keeps from this user after the password."""
    if not lock_of(reads, key, now_ms, after_password=True).long_until_ms:
        return frozenset()
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    if settings.oath_pin == OathPin.REQUIRED or (reads.read(USER_DETAILS, key) or NOBODY).pin_mode:
        return frozenset({Proof.CODE, Proof.TEXT_MESSAGE, Proof.PHONE_CALL, Proof.APP})
    return frozenset({Proof.CODE, Proof.TEXT_MESSAGE})


def lacks_password(context: Context) -> bool:
    """Whether the command comes from a program that has checked no password, so that anyone may have caused it."""
    return Role.PROGRAM in context.roles and not context.access.password
