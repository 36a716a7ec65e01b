"""The records and tables of challenges and countries. The rules in `core.records` apply."""

from enum import IntEnum
from hashlib import blake2b
from typing import Final

from msgspec.structs import replace

from cluster.state.core.context import Reads
from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import NO_ACCESS, AccessContext, Record
from cluster.state.core.results import PHONE_CALL, TEXT_MESSAGE
from cluster.state.core.store import DISCARDED, ENDED, Table, Transaction
from cluster.state.sessions.records import Proof
from cluster.state.users.records import Method
from factors.challenge import State

CHALLENGES_MAX: Final = 50_000
EARLIER_CHALLENGES_MAX: Final = 10_000  # before features.SHARED_TABLES
KEPT_MS: Final = 11 * 60 * 1000  # from the beginning of a challenge, which lasts 10 minutes at most
ACCEPTANCE_TOLD_MS: Final = 60_000
RESEND_MS: Final = 60_000  # between two text messages with the same code
CONTESTED_MS: Final = 3600 * 1000
HOUR_MS: Final = 3600 * 1000
SESSION_BYTES: Final = 16
RANDOM_BYTES: Final = 32  # drawn by the service for each challenge
DETAIL_CHARACTERS_MAX: Final = 64
COUNTRIES_MAX: Final = 300
CODE_DIGITS: Final = 6  # of a code sent by SMS
PORTAL_APPLICATION: Final = "portal"  # the application name of every sign-in that a portal begins
HELPDESK_APPLICATION: Final = "helpdesk"  # and that of a challenge with which staff verify a caller
# The lease of the connector for each method.
LEASE_OF: Final = {Method.PHONE_CALL: "voice", Method.TEXT_MESSAGE: "texts", Method.APP: "push"}
# The values that replace the token id after an acceptance.
TOKEN_IDS: Final = {Method.PHONE_CALL: PHONE_CALL, Method.TEXT_MESSAGE: TEXT_MESSAGE}
# The names of methods in access rules.
PROOF_OF: Final = {
    Method.OATH_TOKEN: Proof.CODE,
    Method.PASSKEY: Proof.PASSKEY,
    Method.PHONE_CALL: Proof.PHONE_CALL,
    Method.TEXT_MESSAGE: Proof.TEXT_MESSAGE,
    Method.APP: Proof.APP,
}


class Expected(IntEnum):
    """What the user types before #. The numbers match the gRPC API, and of the setting `call_expects`."""

    HASH = 1
    DIGIT = 2
    NUMBER = 3


class Phone(Record, frozen=True):
    number: str  # E.164, an extension after "x"
    country: str


NO_PHONE: Final = Phone("", "")


class Tried(Record, frozen=True):
    """The outcome of one job of a connector."""

    attempt: int
    outcome: int  # a factors.challenge.Outcome
    detail: str = ""


class Challenge(Record, frozen=True):
    """One challenge. The table's key is its id: the minute in which it began (8 bytes), and 16 random bytes.

    So the oldest challenges sort first. `answer` is what the user must type: the SMS code, or a digit or number.
    """

    user_id: str  # empty: an operator tests a phone
    client: str  # an identity, stored as in Attempt
    session: bytes  # a digest
    method: Method
    state: State
    phones: tuple[Phone, ...]  # empty for the app
    epoch: int  # of the connector's lease; 0 if the connector has nothing to do, or for the app
    began_ms: int
    until_ms: int
    expected: Expected = Expected.HASH
    answer: str = ""
    pin: bool = False  # the user must also enter the PIN on the phone
    attempt: int = 1
    tries: int = 0
    sent_ms: int = 0  # when this code was last sent
    language: str = ""
    application: str = ""
    address: str = ""
    ended_ms: int = 0
    reason: int = 0  # a results.Reason, at the end
    tried: tuple[Tried, ...] = ()
    reply: bool = False  # the user may reply to the text message with its code
    device: str = ""  # the token id of the app device that answered
    for_pin: bool = False  # it began with a link instead of a PIN, so it can only be used to set a PIN
    apart: bool = False  # a portal began it without a PIN that the cluster checked, so it has limits of its own
    place: AccessContext = NO_ACCESS  # what access rules match; they are checked again when the user confirms
    on_page: bool = False  # its sign-in ends with FinishSignIn

    @property
    def phone(self) -> Phone:
        """The phone that was called last, or that receives the text message."""
        is_backup = self.method is Method.PHONE_CALL and self.attempt > 1
        return self.phones[-1 if is_backup else 0] if self.phones else NO_PHONE

    @property
    def token_id(self) -> str:
        """The token id that attempts and events record for this challenge."""
        return TOKEN_IDS.get(self.method, self.device)


class SentText(Record, frozen=True):
    """When and where a code was texted, and for which sign-in. It outlasts its challenge, and decides nothing."""

    at_ms: int
    phone: str
    application: str
    address: str


class UserChallenges(Record, frozen=True):
    """The data on which a user's next challenge depends. The table's key is the user id.

    `missed_ms` and `paused_until_ms` are a factors.lockout.Lockout of denied and ignored challenges. An approval
    request counts as ignored from its start until it is answered, so nothing needs to be written when it expires.
    """

    latest: bytes = b""  # the id of the last challenge, which may have been deleted
    missed_ms: tuple[int, ...] = ()
    paused_until_ms: int = 0
    contested_until_ms: int = 0  # until then calls ask for the number on the screen
    accepted_ms: int = 0  # when the user last accepted a call, and where: see `place_of`
    accepted_at: bytes = b""
    last_text: SentText | None = None  # until its code is typed; since command version 14


def place_of(client: str, application: str, address: str) -> bytes:
    """Return a digest of a sign-in's client, application and IP address. `client` is as in Challenge."""
    parts = (client.encode(), application.encode(), address.encode())
    return blake2b(b"".join(len(part).to_bytes(4, "big") + part for part in parts), digest_size=16).digest()


class Reached(Record, frozen=True):
    """One hour's count of calls and text messages for a user, a number or a country, or of challenges with one outcome.

    For an outcome, the count is in `begun`. The table's key is the hour (4 bytes), the kind, and then a digest, a
    country, or a method and an outcome.
    """

    begun: int = 0
    accepted: int = 0
    missed: int = 0  # refused, ignored or not reached
    ms: int = 0  # for an outcome: the total time that these challenges took


class Country(Record, frozen=True):
    """A country that was opened. The table's key is its code (ISO 3166-1)."""

    calls: bool
    texts: bool
    home: bool = False  # a home country has no limit, and never closes automatically
    closed_ms: int = 0  # when it was closed automatically


def _client(_key: bytes, packed: bytes) -> tuple[bytes]:
    return (CHALLENGES.decode(packed).client.encode(),)


# By id. After a restore, these sign-ins must start again, because their codes may have been used.
CHALLENGES: Final[Table[Challenge]] = Table(
    "challenges",
    Challenge,
    later_fields=3,
    terms=_client,
    restore=Restore.EMPTIED,
    break_in=Fate.ENDED,
    differences=Unlisted.ENDED,
)
USER_CHALLENGES: Final = Table(
    "user_challenges",
    UserChallenges,
    later_fields=1,
    of_user=DISCARDED,
    revoked=ENDED,
    restore=Restore.EMPTIED,
    break_in=Fate.ENDED,
    differences=Unlisted.ENDED,
)
# By hour and user, number or country.
REACHED: Final = Table("reached", Reached, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.COUNTS)
# The countries that were opened, by code.
COUNTRIES: Final = Table("countries", Country, restore=Restore.KEPT, break_in=Fate.HARMLESS)


def texted_code(reads: Reads, key: bytes, now_ms: int, *, for_pin: bool = False) -> str:
    """Return the valid code that was sent to the user by SMS, or an empty string. `for_pin` is as in Challenge."""
    own = reads.read(USER_CHALLENGES, key)
    latest = None if own is None else reads.read(CHALLENGES, own.latest)
    if latest is None or latest.state is not State.TEXTED or latest.for_pin != for_pin:
        return ""
    return latest.answer if now_ms < latest.until_ms else ""


def drop_challenge(transaction: Transaction, key: bytes) -> None:
    """Delete the user's last challenge, when the user is deleted or renamed."""
    own = transaction.read(USER_CHALLENGES, key)
    if own is not None and own.latest:
        transaction.delete(CHALLENGES, own.latest)


def end_pause(transaction: Transaction, key: bytes) -> None:
    """End a user's pause, so that calls are possible again. `key` is the encoded user id."""
    own = transaction.read(USER_CHALLENGES, key)
    if own is not None and (own.missed_ms or own.paused_until_ms):
        transaction.write(USER_CHALLENGES, key, replace(own, missed_ms=(), paused_until_ms=0))
