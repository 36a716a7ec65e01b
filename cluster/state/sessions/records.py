"""The records and tables of portal sessions and links. The rules in `core.records` apply."""

from enum import IntEnum
from typing import Final, cast

from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import DISCARDED, ENDED, KEPT, RESTORED, Table

SESSION_MS: Final = 15 * 60 * 1000  # from the proof
SESSIONS_MAX: Final = 100_000
SESSIONS_OF_A_USER_MAX: Final = 8  # one more ends the oldest
LINKS_MAX: Final = 1_000_000
SPENT_MAX: Final = 200_000
PASSWORD_TRIES: Final = 2  # wrong passwords before a pause, up to command version 7
PHONE_TRIES: Final = (
    3  # calls, texts, approvals and confirmation emails that a portal begins for a user, in PHONE_TRIES_MS
)
PHONE_TESTS: Final = 10  # of new numbers, in the same time
PHONE_TRIES_MS: Final = 15 * 60 * 1000
TEXT_TRIES: Final = 3  # wrong codes allowed for one SMS to a new number
DEVICE_NAME_BYTES_MAX: Final = 64
CREDENTIAL_BYTES_MAX: Final = 2_048  # of a passkey: its id, which may have 1,023 bytes, and its public key
BROWSER_BYTES: Final = 16  # a digest
HANDLE_BYTES: Final = 16


class Proof(IntEnum):
    """The kind of proof with which a user was accepted. The numbers match the gRPC API."""

    NONE = 0
    CODE = 1
    PASSKEY = 2
    PHONE_CALL = 3
    TEXT_MESSAGE = 4
    RECOVERY_CODE = 5
    BYPASS = 6
    LINK = 7
    APP = 8


Proofs = tuple[Proof, ...]  # in order, each once


class Session(Record, frozen=True):
    """The session of an authenticated user. `client` is the certificate through which it was opened.

    A console session is opened and used only through certificates with the role `console`: see `staff.console`.
    """

    user_id: str
    client: str  # an identity, stored as in Attempt
    proof: Proof
    until_ms: int
    confirmed: bool = False  # by a second proof, or by a passkey that counts as two: see `second_proof`
    in_console: bool = False
    used_ms: int = 0  # in the console: the time of the user's last activity
    for_pin: bool = False  # it sets the first PIN, and does nothing else
    by_earlier_passkey: bool = False  # it is confirmed only by a passkey of unknown origin
    mailed: bytes = b""  # the digest of the code that was emailed for this session
    by_unvouched_passkey: bool = False  # it was opened with a passkey that rules for passkeys refuse
    self_enrolled: bool = False  # its user is in SELF_ENROLLED
    added_with: Proofs = ()  # of the device that opened it: see `tokens.provenance`
    announced: bool = False  # of a link: the user was notified of its first method, which covers the whole enrollment
    address: str = ""  # in the console: the IP address from which it was opened
    passkey: str = ""  # in a portal: the token id of the passkey that opened it
    account: str = ""  # the directory account whose password was given in it
    stamp: int = 0  # that of the latest break-in, unless the intruder could have given the proof


class Link(Record, frozen=True):
    """An emailed link to the portal, for a user who cannot sign in without it. `for_pin`: only a PIN is missing."""

    user_id: str
    until_ms: int
    holder: bytes = b""  # the digest of the browser in which the button was pressed
    for_pin: bool = False
    shown: bool = False  # to an operator, instead of emailed
    stamp: int = 0  # that of the latest break-in when the link was made


class CallerCheck(Record, frozen=True):
    """A staff member's verification of a caller: see `staff.caller_checks`."""

    by: str  # an identity, stored as in Attempt
    until_ms: int
    word: str = ""  # once the caller has used a device
    failures: int = 0


class OwnAccess(Record, frozen=True):
    """A user's sessions, link and other temporary self-service data. The table's key is the user id."""

    sessions: tuple[bytes, ...] = ()  # their keys, oldest first
    link: bytes = b""
    passwords: tuple[tuple[int, bytes], ...] = ()  # counted attempts: the time, and a digest of the request
    phones_ms: tuple[int, ...] = ()  # when a portal began calls and text messages
    pending: str = ""  # the authenticator app that waits for its first code
    pending_in: bytes = b""  # the session that added it
    tested: bytes = b""  # the challenge that tests a new number
    tested_field: str = ""  # "phone" or "backup_phone"
    activations: tuple[bytes, ...] = ()  # the keys of codes for app devices, oldest first
    password_ms: int = 0  # when the directory password was last right, at the start of a sign-in by phone
    caller_check: CallerCheck | None = None


def _terms_of_session(_key: bytes, packed: bytes) -> tuple[bytes]:
    return (SESSIONS.decode(packed).client.encode(),)


def _terms_of_spent_challenge(_key: bytes, packed: bytes) -> tuple[bytes, ...]:
    return (client.encode(),) if isinstance(client := SPENT.decode(packed), str) else ()


# In portals and the console, by `expiring.key_of`.
SESSIONS: Final[Table[Session]] = Table(
    "sessions",
    Session,
    later_fields=10,
    in_order=True,
    terms=_terms_of_session,
    restore=Restore.EMPTIED,
    break_in=Fate.SIGNED_OUT,
    differences=Unlisted.ENDED,
)
# To the portal, by `expiring.key_of`.
LINKS: Final = Table(
    "links",
    Link,
    later_fields=2,
    in_order=True,
    restore=Restore.EMPTIED,
    break_in=Fate.SIGNED_OUT,
    differences=Unlisted.ENDED,
)
# The challenges that were answered, by `expiring.key_of`. Each has its client, or True before features.SHARED_TABLES.
# A restore drops them, since challenges belong to an incarnation.
SPENT: Final[Table[bool | str]] = Table(
    "spent",
    cast("type[bool | str]", bool | str),
    in_order=True,
    terms=_terms_of_spent_challenge,
    restore=Restore.EMPTIED,
    break_in=Fate.ENDED,
    differences=Unlisted.ENDED,
)
# See `self_enrollment`.
SELF_ENROLLED: Final = Table(
    "self_enrolled", bool, of_user=RESTORED, revoked=KEPT, restore=Restore.KEPT, break_in=Fate.HARMLESS
)
OWN_ACCESS: Final = Table(
    "own_access",
    OwnAccess,
    later_fields=2,
    of_user=DISCARDED,
    revoked=ENDED,
    restore=Restore.EMPTIED,
    break_in=Fate.SIGNED_OUT,
    differences=Unlisted.ENDED,
)
