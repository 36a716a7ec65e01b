"""The records and the tables of password tries. The rules in `core.records` apply."""

from enum import IntEnum
from typing import Final

from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import KEPT, RESTORED, Table

CHANGE_ID_BYTES: Final = 16
# The limits of a LockoutPolicy.
WINDOW_MS_MAX: Final = 99_999 * 60_000  # as in Active Directory
EXCEPTIONS_MAX: Final = 1_000


class Source(IntEnum):
    """What is known about the sender of a password. It decides which part of the allowance is open."""

    UNKNOWN = 0
    FAMILIAR = 1  # an IP address from which the user has signed in, or a session
    PASSKEY = 2
    LOGON = 3  # Windows logon, which has its own count: see `logon_tries`


class PasswordTry(Record, frozen=True):
    """A bind that the directory may have counted as a failure. `request` is a digest of the client and its request."""

    at_ms: int
    source: Source
    request: bytes


class PasswordChange(IntEnum):
    """first_factor.proto describes these states, and has the same numbers."""

    UNSPECIFIED = 0
    NOT_ALLOWED = 1
    SEND = 2
    PENDING = 3
    NO_TRIES_LEFT = 4
    ACCEPTED = 5
    CHANGED = 6
    WRONG_PASSWORD = 7
    AGAINST_POLICY = 8
    REFUSED = 9
    NOT_SENT = 10
    UNKNOWN = 11

    @property
    def is_outcome(self) -> bool:
        return self >= PasswordChange.ACCEPTED


class BegunChange(Record, frozen=True):
    """A password change. `request` is as in PasswordTry."""

    change_id: bytes
    request: bytes
    directory_id: str
    at_ms: int
    application: str
    address: str
    state: PasswordChange = PasswordChange.PENDING


class PasswordChanges(Record, frozen=True):
    """A user's latest changes, oldest first, and when one has last succeeded."""

    latest: tuple[BegunChange, ...] = ()
    changed_ms: int = 0


class LockoutPolicy(Record, frozen=True):
    """A domain's policy, as its connector reported it at `at_ms`. people.proto describes the fields."""

    at_ms: int
    threshold: int
    window_ms: int
    exceptions: tuple[str, ...]


# By the connector's lease.
LOCKOUT_POLICIES: Final = Table(
    "lockout_policies", LockoutPolicy, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.REPORTED
)
# By `allowance.holder_of`, oldest first.
TRIES: Final = Table(
    "password_tries",
    tuple[PasswordTry, ...],
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.EMPTIED_IF_CLOCK_IS_EARLIER,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# Likewise.
LOGON_TRIES: Final = Table(
    "logon_tries",
    tuple[PasswordTry, ...],
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# By user id.
PASSWORD_CHANGES: Final = Table(
    "password_changes", PasswordChanges, of_user=RESTORED, revoked=KEPT, restore=Restore.KEPT, break_in=Fate.HARMLESS
)
