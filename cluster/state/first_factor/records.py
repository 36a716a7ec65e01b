"""The records and the tables of password tries. The rules in `core.records` apply."""

from enum import IntEnum
from typing import Final

from cluster.state.core.records import Record
from cluster.state.core.store import RESTORED, Table

# The limits of a LockoutPolicy.
WINDOW_MS_MAX: Final = 99_999 * 60_000  # as in Active Directory
EXCEPTIONS_MAX: Final = 1_000


class Source(IntEnum):
    """What is known about the sender of a password. It decides which part of the allowance is open."""

    UNKNOWN = 0
    FAMILIAR = 1  # an IP address from which the user has signed in, a session, or a plug-in
    PASSKEY = 2


class PasswordTry(Record, frozen=True):
    """A bind that the directory may have counted as a failure. `request` is a digest of the client and its request."""

    at_ms: int
    source: Source
    request: bytes


class LockoutPolicy(Record, frozen=True):
    """A domain's policy, as its connector reported it at `at_ms`. people.proto describes the fields."""

    at_ms: int
    threshold: int
    window_ms: int
    exceptions: tuple[str, ...]


LOCKOUT_POLICIES: Final = Table("lockout_policies", LockoutPolicy)  # by the connector's lease
TRIES: Final = Table(
    "password_tries", tuple[PasswordTry, ...], of_user=RESTORED
)  # by `allowance.holder_of`, oldest first
