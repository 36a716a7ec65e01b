"""The records and tables of tokens. The rules in `core.records` apply."""

from enum import IntEnum
from typing import Final, cast

from cluster.state.core.fates import Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import KEPT, RESTORED, Table
from cluster.state.sessions.records import Proofs
from factors.otp import STEP_NONE, Algorithm, Otp

PERIOD_S_MIN: Final = 15
PERIOD_S_MAX: Final = 300
COUNTER_MAX: Final = 2**63 - 1
NUMBERED_TOKENS_MAX: Final = 1_000_000  # tokens with a serial number


class TokenType(IntEnum):
    TOTP = 1
    HOTP = 2
    PASSKEY = 3
    STORE_APP = 4  # see `store_app`

    @property
    def has_codes(self) -> bool:
        return self in _WITH_CODES


_WITH_CODES: Final = frozenset({TokenType.TOTP, TokenType.HOTP})


class TokenStatus(IntEnum):
    """A pending token is enrolled but not confirmed by a code yet, and accepts nothing."""

    PENDING = 1
    ACTIVE = 2
    DISABLED = 3


class AddedBy(IntEnum):
    """How a device came to its user: see `device_trust`. The numbers match the gRPC API."""

    UNKNOWN = 0  # before command version 7, or in a session that rests on such a passkey
    OPERATOR = 1  # with an operator's certificate
    LINK = 2  # with a setup link
    TWO_PROOFS = 3
    ONE_PROOF = 4  # in the portal, while the setting `self_code_alone` was on
    HELPDESK = 5  # by a helpdesk's certificate, or by any staff member in the console
    SELF_ENROLLED = 6  # by a user who enrolled after only a password: see `sessions.self_enrollment`


class Token(Record, frozen=True):
    """A token. `counter` is the next expected counter (HOTP), and `last_step` the last used time step (TOTP).

    `user_id` is empty while the token is unassigned. Such a token has a serial number.
    """

    user_id: str
    type: TokenType
    status: TokenStatus
    algorithm: Algorithm
    digits: int
    period_s: int  # 0 for HOTP
    secret: bytes
    created_ms: int
    counter: int = 0
    last_step: int = STEP_NONE
    drift_steps: int = 0  # how many steps the token's clock is ahead (negative: behind)
    last_used_ms: int = 0
    serial: str = ""  # the number that the vendor printed on it
    closed: int = 0  # how many of the last used-up positions were skipped by a restore, and perhaps never used
    name: str = ""  # what the user calls the device
    # These two apply to a passkey, whose `secret` is its id and public key.
    domain: str = ""
    synced: bool = False  # the user's other devices have it, too
    # Used positions, oldest first: the last ones of MS-CHAPv2, and steps of the future from `used_codes`.
    hidden: tuple[int, ...] = ()
    added_by: AddedBy = AddedBy.UNKNOWN
    approved: bool = False  # by an operator's certificate, for the console and for access rules
    # A passkey that was added with weaker proofs while a rule limited its user to passkeys. Such rules refuse it.
    unvouched: bool = False
    added_with: Proofs = ()  # see `provenance`
    syncable: bool | None = None  # of a passkey: WebAuthn's "backup eligible"; unknown before command version 8
    account: str = ""  # of a passkey: the directory account with whose password it was used; see `account_links`
    # A passkey that was added with a proof that can be phished, since command version 9. An application that accepts
    # only passkeys refuses it.
    phishable: bool = False
    # How many used-up positions before the closed ones were only claimed, since command version 14: see `used_codes`.
    claimed: int = 0
    # Whether a token with a serial number is hardware or an app; None if nobody has said so. Since command version 15.
    hardware: bool | None = None
    resynchronized_ms: int = 0  # wrong codes from before it say nothing about the token

    @property
    def is_hardware(self) -> bool | None:
        """Whether it is a hardware token; None if that is unknown. A token without a serial number is none."""
        return self.hardware if self.serial else False

    @property
    def otp(self) -> Otp:
        return Otp(self.secret, self.algorithm, self.digits)


class UsedCodes(Record, frozen=True):
    """See `used_codes`."""

    positions: tuple[int, ...] = ()  # the last accepted counter or time step, and accepted steps of the future
    imported: int = STEP_NONE  # of command version 13, which lacks `Token.claimed`: the counter that an import claims
    claimed: int = STEP_NONE  # the last position according to data that may be forged, until a token is deleted
    accepted_ms: int = 0  # when the latest of these codes was accepted, since command version 14


class EndedSecret(Record, frozen=True):
    """See `ended_secrets`."""

    is_stopped: bool = False  # its token is disabled, or was deleted without a record in DELETED_TOKENS
    former_holders: tuple[bytes, ...] = ()  # digests
    disabled_by_import: tuple[str, ...] = ()  # token ids


# By token id.
TOKENS: Final = Table(
    "tokens",
    Token,
    later_fields=16,
    restore=Restore.CONVERTED,
    break_in=(Kind.PASSKEYS, Kind.APPS, Kind.HARDWARE),
    differences=Listed(
        "device", ignored=("counter", "last_step", "drift_steps", "last_used_ms", "closed", "claimed", "hidden")
    ),
)
# Token ids, by `names.serial_key`.
SERIAL_NUMBERS: Final = Table(
    "serial_numbers", str, in_order=True, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.DERIVED
)
# By a hash of the secret: see `deleted_tokens`.
DELETED_TOKENS: Final[Table[bool | int]] = Table(
    "deleted_tokens",
    cast("type[bool | int]", bool | int),
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.DERIVED,
)
# By the same hash: see `revoked_secrets`.
REVOKED_SECRETS: Final = Table(
    "revoked_secrets", bool, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.DERIVED
)
# By the same hash.
ENDED_SECRETS: Final = Table(
    "ended_secrets", EndedSecret, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.DERIVED
)
# By a hash of the secret and the period.
USED_CODES: Final = Table(
    "used_codes",
    UsedCodes,
    later_fields=2,
    restore=Restore.CONVERTED,
    break_in=Fate.HARMLESS,
    differences=Unlisted.DERIVED,
)
# The token ids of all passkeys.
PASSKEYS: Final = Table("passkeys", bool, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.DERIVED)
# See `provenance.read_proofs`.
ADDED_WITH: Final = Table(
    "added_with",
    tuple[tuple[str, Proofs], ...],
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.WITH_SITE,
)
