"""The records and tables of sign-ins. The rules in `core.records` apply."""

import re
from collections.abc import Iterable
from typing import Final, cast

from cluster.state.core.fates import Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.owned_names import is_owned_key
from cluster.state.core.records import Record
from cluster.state.core.store import DISCARDED, ERASED, ERASED_IF_LOST, KEPT, RESTORED, Table
from factors import pin as pins
from factors.lockout import Streak

APPLICATION_BYTES_MAX: Final = 128
ADDRESS_BYTES_MAX: Final = 64
ATTEMPTS_KEPT: Final = 10
PAGE_FACTORS_KEPT: Final = 4
REFUSALS_KEPT: Final = 10
LOGON_NAMES_KEPT: Final = 4  # of a user
REPORTED_NAMES_MAX: Final = 64  # in one command
REPORTED_REFUSALS_MAX: Final = 64  # in one command
REPEATS_MAX: Final = 1_000_000  # of one refusal
CAUSE: Final = re.compile("[a-z0-9_]{0,40}")
BYPASS_SECONDS_MIN: Final = 10
BYPASS_SECONDS_MAX: Final = 24 * 3600
BYPASS_REASON_BYTES_MAX: Final = 256


class Failures(Record, frozen=True):
    """A user's failed attempts and lock (see factors.lockout). A user without either has no record."""

    failures_ms: tuple[int, ...]
    locked_until_ms: int
    passcodes: tuple[bytes, ...] = ()  # since command version 6
    after_password: int = 0  # these two since command version 13
    spares_passwords: bool | None = None


class Streaks(Record, frozen=True):
    """A user's streaks, by the name of each lockout's table. They count only while `epoch` is that of STREAK_EPOCH."""

    epoch: int
    by_lockout: tuple[tuple[str, Streak], ...]

    @classmethod
    def from_streaks(cls, epoch: int, streaks: Iterable[tuple[str, Streak]]) -> Streaks:
        """Build the record. A streak's last field is left out while it has its default, as before version 13."""
        by_lockout = []
        for name, streak in streaks:
            stored = streak if streak.spares_passwords else cast("Streak", streak[:-1])
            by_lockout.append((name, stored))
        return cls(epoch, tuple(by_lockout))


class Attempt(Record, frozen=True):
    """One of a user's recent sign-in attempts.

    `client` is the identity of the calling certificate. Identities of this cluster are stored without their prefix
    `watchword://CLUSTER/`; `clients.reads.full_client` restores it. Other records store identities in the same form.
    """

    at_ms: int
    reason: int
    token_id: str
    client: str
    application: str
    address: str
    note: str = ""  # the reason of the bypass that was used, or the course of a call


class Refusal(Record, frozen=True):
    """Refusals that are counted together. The note has the exact cause, if the reason is more general."""

    latest: Attempt
    times: int


class UserRefusals(Record, frozen=True):
    """A user's latest refusals, oldest first, and the reason of each event that they have caused in `hour`."""

    kept: tuple[Refusal, ...] = ()
    hour: int = 0
    logged: tuple[int, ...] = ()
    accepted_ms: int = 0  # see `refusals.note_sign_in`


class Spraying(Record, frozen=True):
    """Recent minutes, each with the number of users who have it in WRONG_PASSWORDS, and the time of the last alert."""

    minutes: tuple[tuple[int, int], ...] = ()
    alerted_ms: int = 0


class PinHash(Record, frozen=True):
    """Argon2id of a PIN. The salt is random, so no two hashes share one, and it serves as the PIN's version."""

    salt: bytes
    hash: bytes
    memory_kib: int
    passes: int
    lanes: int

    @property
    def cost(self) -> pins.Cost:
        return pins.Cost(self.memory_kib, self.passes, self.lanes)


class Pin(Record, frozen=True):
    """A user's PIN, and earlier ones, newest first.

    At least one earlier PIN is kept: a repeated request that was decided with it must be recognized
    (development/decisions.md).
    """

    current: PinHash
    changed_ms: int
    must_change: bool = False
    earlier: tuple[PinHash, ...] = ()
    imported: bool = False  # since command version 7: it comes from another server, and has not been used here yet

    @property
    def version(self) -> bytes:
        return self.current.salt


class RecoveryCodes(Record, frozen=True):
    """A user's unused recovery codes, as fingerprints (factors.recovery)."""

    salt: bytes
    fingerprints: tuple[bytes, ...]
    issued_ms: int


class Bypass(Record, frozen=True):
    """A passcode that works once, until it expires. `issuer` is an identity, stored as in Attempt."""

    salt: bytes
    fingerprint: bytes
    expires_ms: int
    reason: str
    issuer: str
    without_code: bool = False  # it also applies where no code can be typed


def _logon_names(_key: bytes, packed: bytes) -> list[bytes]:
    return [each.encode() for each in LOGON_NAMES.decode(packed)]


def _terms_of_streaks(key: bytes, packed: bytes) -> list[bytes]:
    if is_owned_key(key):  # the warning about long locks is for the site's users
        return []
    return [WAS_LOCKED] if any(each.locked_until_ms for _, each in STREAKS.decode(packed).by_lockout) else []


# The lockouts of docs/lockouts.md.
MAIN_FAILURES: Final = Table(
    "failures",
    Failures,
    later_fields=3,
    of_user=RESTORED,
    revoked=KEPT,
    in_order=True,
    restore=Restore.CONVERTED,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
FAILURES_WITHOUT_PASSWORD: Final = Table(
    "failures_apart",
    Failures,
    later_fields=3,
    of_user=RESTORED,
    revoked=KEPT,
    in_order=True,
    restore=Restore.CONVERTED,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
SECOND_PROOF_FAILURES: Final = Table(
    "failed_confirmations",
    Failures,
    later_fields=2,
    of_user=RESTORED,
    revoked=KEPT,
    in_order=True,
    restore=Restore.CONVERTED,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
CONSOLE_FAILURES: Final = Table(
    "console_failures",
    Failures,
    of_user=RESTORED,
    revoked=KEPT,
    in_order=True,
    restore=Restore.CONVERTED,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
OTHER_LOCKOUTS: Final = (FAILURES_WITHOUT_PASSWORD, SECOND_PROOF_FAILURES, CONSOLE_FAILURES)
LOCKOUTS: Final = (MAIN_FAILURES, *OTHER_LOCKOUTS)
WAS_LOCKED: Final = b"locked"
# See `long_locks`.
STREAKS: Final[Table[Streaks]] = Table(
    "streaks",
    Streaks,
    of_user=RESTORED,
    revoked=ERASED_IF_LOST,
    terms=_terms_of_streaks,
    in_order=True,
    restore=Restore.CONVERTED,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# At most one record: how often `long_locks` was turned off.
STREAK_EPOCH: Final = Table(
    "streak_epoch", int, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.COUNTS
)
# Failures without a password, by hour and application.
FAILURE_BUDGETS: Final = Table(
    "failure_budgets", int, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.COUNTS
)
BUDGET_SHARES_MAX: Final = 100_000  # the failures of further names always count
# The part of those failures that each name has caused, by the hour and a digest of the application and the name.
BUDGET_SHARES: Final = Table(
    "budget_shares", int, in_order=True, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.COUNTS
)
# See `failure_budget`.
RECENT_ADDRESSES: Final = Table(
    "recent_addresses",
    tuple[bytes, ...],
    of_user=RESTORED,
    revoked=ERASED,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# See `bound_codes`.
BOUND_CODES: Final = Table(
    "bound_codes",
    tuple[bytes, ...],
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# By user id: see `logon_names`.
LOGON_NAMES: Final[Table[tuple[str, ...]]] = Table(
    "logon_names",
    tuple[str, ...],
    of_user=DISCARDED,
    revoked=KEPT,
    terms=_logon_names,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# Oldest first.
ATTEMPTS: Final = Table(
    "attempts",
    list[Attempt],
    of_user=DISCARDED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# The time, the token id and the application's key of the latest factors that sign-in pages have had accepted. An
# Attempt has only the application's display name, which several applications can share.
PAGE_FACTORS: Final = Table(
    "page_factors",
    tuple[tuple[int, str, str], ...],
    of_user=DISCARDED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
REFUSALS: Final = Table(
    "refusals",
    UserRefusals,
    of_user=DISCARDED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# By reason: an hour, and the events left in it.
REFUSAL_EVENTS: Final = Table(
    "refusal_events", tuple[int, int], restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.COUNTS
)
# A minute; see `spraying`.
WRONG_PASSWORDS: Final = Table(
    "wrong_passwords",
    int,
    of_user=DISCARDED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# At most one record.
SPRAYING: Final = Table("spraying", Spraying, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.COUNTS)
PINS: Final = Table(
    "pins",
    Pin,
    later_fields=1,
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.CONVERTED,
    break_in=(Kind.PINS,),
    differences=Listed("PIN of", ignored=("changed_ms", "earlier", "imported")),
)
RECOVERY_CODES: Final = Table(
    "recovery_codes",
    RecoveryCodes,
    of_user=RESTORED,
    revoked=ERASED_IF_LOST,
    restore=Restore.CLOSED,
    break_in=(Kind.RECOVERY_CODES,),
    differences=Listed("recovery codes of"),
)
# Recovery codes and bypasses that a restore closed, by user id.
CLOSED_CODES: Final = Table(
    "closed_codes",
    tuple[RecoveryCodes, ...],
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.CONVERTED,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
BYPASSES: Final = Table(
    "bypasses",
    Bypass,
    later_fields=1,
    of_user=DISCARDED,
    revoked=ERASED_IF_LOST,
    restore=Restore.CLOSED,
    break_in=Fate.ENDED,
)
# Data that front ends have encrypted, by id. After a restore, these sign-ins must start again.
CONTINUATIONS: Final = Table(
    "continuations", bytes, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.ENDED
)
# Of sign-ins, by hour: see `tallies`.
TALLIES: Final = Table(
    "tallies", int, in_order=True, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.COUNTS
)
