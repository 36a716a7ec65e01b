"""Account lockout: too many failures within a period lock a user out temporarily.

Times are integer milliseconds of the log's clock, which never goes backward. Each failure counts for `window_ms` after
it occurred, so the count falls gradually and is never reset all at once.

A program that repeats one passcode, as a VPN client does when it reconnects, causes only one failure. For that purpose
each counted failure is stored with a fingerprint of its passcode. The caller must reject a repeated passcode even if it
has become valid: otherwise an attacker could repeat one guess until it matches.

That limits only the rate of guesses. A `Streak` limits their number: its failures never expire, and its locks double.
With the default policy, wrong codes in a row have these effects:

    failure        5th      10th     15th     20th     25th     ...  85th
    ordinary lock  15 min   15 min   15 min   15 min   15 min        15 min
    long lock                        30 min   1 hour   2 hours       341 days

A word such as `Winter2026!` counts only in the first row, since it could not have been right.
"""

from dataclasses import dataclass
from typing import Final, NamedTuple

LONG_LOCK_FROM: Final = 15  # failures in a row
LONG_LOCK_EVERY: Final = 5


@dataclass(frozen=True, slots=True)
class LockoutPolicy:
    """`failures_max` failures within `window_ms` lock a user for `duration_ms`. Each is at least 1."""

    failures_max: int = 5
    window_ms: int = 24 * 3600 * 1000
    duration_ms: int = 15 * 60 * 1000

    def __post_init__(self) -> None:
        if min(self.failures_max, self.window_ms, self.duration_ms) < 1:
            raise ValueError("all values of a lockout policy must be at least 1")


class Lockout(NamedTuple):
    """The times of failures that may still count, oldest first, and the end of the lock (0: not locked).

    `passcodes`: the fingerprints of their passcodes. The earliest failures may have none, and an unknown one is empty.
    `after_password`: how many of the latest failures in a row have followed the password.
    `spares_passwords`: a stranger may have caused the lock. None if that was not recorded.
    """

    failures_ms: tuple[int, ...] = ()
    locked_until_ms: int = 0
    passcodes: tuple[bytes, ...] = ()
    after_password: int = 0
    spares_passwords: bool | None = None


CLEAR = Lockout()


def is_locked(lockout: Lockout, now_ms: int) -> bool:
    """Whether attempts are refused at that time. At `locked_until_ms` the lock is over."""
    return now_ms < lockout.locked_until_ms


def drop_expired(lockout: Lockout, now_ms: int, policy: LockoutPolicy) -> Lockout:
    """Return the lockout without expired failures and without an expired lock."""
    failures = tuple(failure for failure in lockout.failures_ms if now_ms - failure < policy.window_ms)
    return Lockout(
        failures,
        lockout.locked_until_ms if is_locked(lockout, now_ms) else 0,
        lockout.passcodes[-len(failures) :] if failures else (),
    )


def is_repeated(lockout: Lockout, now_ms: int, policy: LockoutPolicy, passcode: bytes) -> bool:
    """Whether a failure with this passcode counts already. An empty fingerprint is never a repetition."""
    return bool(passcode) and passcode in drop_expired(lockout, now_ms, policy).passcodes


def record_failure(lockout: Lockout, now_ms: int, policy: LockoutPolicy, passcode: bytes = b"") -> Lockout:
    """The lockout after one more failure. If it locks the user, the count starts again at 0."""
    before = drop_expired(lockout, now_ms, policy)
    failures = (*before.failures_ms, now_ms)
    if len(failures) < policy.failures_max:
        passcodes = (*before.passcodes, passcode) if passcode or before.passcodes else ()
        return Lockout(failures, before.locked_until_ms, passcodes)
    return Lockout((), now_ms + policy.duration_ms)


def with_password_exemption(before: Lockout, after: Lockout, policy: LockoutPolicy, *, after_password: bool) -> Lockout:
    """Record in the result of `record_failure` whether its lock spares sign-ins that follow the password.

    A lock stops sign-ins after a password only if all of its failures have followed the password.
    """
    in_a_row = before.after_password + 1 if after_password else 0
    if after.failures_ms:
        return after._replace(after_password=in_a_row, spares_passwords=before.spares_passwords)
    return after._replace(spares_passwords=in_a_row < policy.failures_max)


class Guess(NamedTuple):
    """A failure in a streak. `passcode` is its fingerprint, as in Lockout."""

    passcode: bytes = b""
    is_pin: bool = False
    after_password: bool = False


class Streak(NamedTuple):
    """The failures since the last accepted code, and the end of the latest long lock that they have caused.

    `spares_passwords` keeps a stranger's lock from turning against the user when failures are taken back.
    """

    guesses: tuple[Guess, ...] = ()
    locked_until_ms: int = 0
    spares_passwords: bool = False

    def has_passcode(self, passcode: bytes) -> bool:
        return bool(passcode) and any(guess.passcode == passcode for guess in self.guesses)

    def is_locked(self, now_ms: int, *, after_password: bool = False) -> bool:
        """Whether a long lock applies. A stranger's failures alone don't lock out a user who has given the password."""
        if now_ms >= self.locked_until_ms:
            return False
        return not after_password or not self.with_password_exemption().spares_passwords

    def with_password_exemption(self) -> Streak:
        """Return a copy that records whether users who give the right password are exempt from the long lock.

        The exemption holds until the next failure.
        """
        return self._replace(spares_passwords=self.spares_passwords or not self._suggests_stolen_password)

    @property
    def suggests_stranger(self) -> bool:
        """Whether a stranger may have caused an ordinary lock that doesn't record its cause."""
        return not (all(guess.after_password for guess in self.guesses) or self._suggests_stolen_password)

    @property
    def _suggests_stolen_password(self) -> bool:
        """Whether the failures suggest that the guesser knows the password.

        The last failure must have followed the password, or a stranger could build on the user's old typos.
        """
        count_after_password = sum(guess.after_password for guess in self.guesses)
        return count_after_password >= LONG_LOCK_EVERY and self.guesses[-1].after_password


def extend_streak(streak: Streak, guess: Guess, now_ms: int, policy: LockoutPolicy) -> Streak:
    """The streak after one more failure. The first long lock lasts twice as long as an ordinary one."""
    if streak.has_passcode(guess.passcode) or streak.is_locked(now_ms, after_password=guess.after_password):
        return streak
    guesses = (*streak.guesses, guess)
    earlier_locks, rest = divmod(len(guesses) - LONG_LOCK_FROM, LONG_LOCK_EVERY)
    if earlier_locks < 0 or rest:
        return Streak(guesses, streak.locked_until_ms)
    return Streak(guesses, max(streak.locked_until_ms, now_ms + (policy.duration_ms << (earlier_locks + 1))))


def without_pins(streak: Streak) -> Streak:
    """The streak after a correct PIN, which says nothing about who has guessed codes."""
    return streak._replace(guesses=tuple(guess for guess in streak.guesses if not guess.is_pin))
