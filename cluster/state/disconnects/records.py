"""The records and the tables of disconnects. The rules in `core.records` apply."""

from collections.abc import Iterable
from enum import IntEnum
from typing import Final

from msgspec.structs import replace

from cluster.state.core.context import Reads
from cluster.state.core.fates import Fate, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.store import DISCARDED, KEPT, Table, Transaction
from cluster.state.site.records import TURN

NAME_BYTES_MAX: Final = 256
PLACE_BYTES_MAX: Final = 16
# Beyond each of the next three limits, a new item replaces the oldest. The last two count each client's records apart.
PLACES_MAX: Final = 5  # for one name
NAMES_MAX: Final = 4  # for one user at one application
SIGNED_IN_MAX: Final = 256  # for one user
MESSAGE_PLACES_MAX: Final = 16  # for the `places` of one message, and also for its `spared` ones
FINISHED_MAX: Final = 256  # in one command
OF_SITE: Final = TURN  # no connector can have this lease


class Progress(IntEnum):
    """How far a disconnect has come. The numbers match the gRPC API."""

    NONE = 0  # the user may stay
    HELD = 1
    QUEUED = 2
    ENDED = 3
    NOTHING_OPEN = 4  # the gateway has found nothing, which doesn't prove that nothing is open
    REFUSED = 5
    NO_ANSWER = 6
    PARTLY_ENDED = 12
    SHARED_NAME = 13


DONE: Final = frozenset({Progress.ENDED, Progress.PARTLY_ENDED, Progress.NOTHING_OPEN})
ANSWERS: Final = DONE | {Progress.REFUSED, Progress.NO_ANSWER}


class SignedIn(Record, frozen=True):
    """A name under which a user has signed in to an application. Nobody tells us whether that is still open.

    - `places`: the IP addresses of the gateways, or the indexes of the sessions of single sign-on.
    - `hold`: the key in HOLDS, while it is HELD.
    - `is_renamed`: the user was renamed since, so the name may pass to another user.
    - `clients`: those that have recorded it. An empty name stands for the site's service, or for release 0.6.0.
    - `is_passed_on`: another user has signed in with the name since the rename or the disconnect.
    - `was_full`: `places` has been full, so one may have been dropped.
    - `standing`: the session index (`sid`) that the user's sign-ins without a session share. It moves to `places` when
      its logout is sent.
    - `is_departure`: as in its latest Disconnect.
    """

    application: str
    name: bytes
    places: tuple[bytes, ...] = ()
    progress: Progress = Progress.NONE
    changed_ms: int = 0
    hold: str = ""
    is_renamed: bool = False
    clients: tuple[str, ...] = ("",)
    is_passed_on: bool = False
    was_full: bool = False
    standing: bytes = b""
    is_departure: bool = False

    @property
    def may_lack_places(self) -> bool:
        return self.was_full or len(self.places) >= PLACES_MAX

    @property
    def may_pass_on(self) -> bool:
        return not self.is_passed_on and (self.is_renamed or self.progress in {Progress.QUEUED, *ANSWERS})


class UserSignedIn(Record, frozen=True):
    """`revoked_ms` is when the user was last to be disconnected from all applications."""

    signed_in: tuple[SignedIn, ...] = ()
    revoked_ms: int = 0


class Disconnect(Record, frozen=True):
    """A message in the queue. Its key has the application, and then the time at which it is due.

    A sign-out concerns only its one place. `taken_by` is the ID of the request that began the current attempt.

    - `is_incomplete`: a limit may have dropped a name or a place.
    - `spared`: the places where the name has signed in again since. They are not asked.
    - `is_withheld`: the name is also another user's, so the message only becomes an event.
    - `is_departure`: its only cause is that the user has left the permitted groups, so a return cancels it.
    """

    application: str
    name: bytes
    places: tuple[bytes, ...]
    user_id: str
    created_ms: int
    is_sign_out: bool = False
    is_repetition: bool = False
    attempts: int = 0
    taken_by: str = ""
    is_incomplete: bool = False
    spared: tuple[bytes, ...] = ()
    is_withheld: bool = False
    is_departure: bool = False


class DisconnectHold(Record, frozen=True):
    """The users whom a change has taken out of an application's permitted groups. The key is its ID.

    It collects them until the change is complete. If they are too many, it `is_waiting` for an approval.

    - `lease`: that of the directory, or OF_SITE for all other changes.
    - `revision`: of the site file that has changed these groups, until a later one changes them again.
    - `changed_ms`: for OF_SITE, when it last got a user.
    """

    lease: str
    application: str
    since_ms: int
    is_waiting: bool = False
    revision: int = 0
    changed_ms: int = 0


def name_term(application: str, name: bytes) -> bytes:
    return b"n" + application.encode() + b"\0" + name


def holder_term(application: str, name: bytes) -> bytes:
    """Many gateways ignore the case of a name."""
    return b"u" + name_term(application, name.lower())


def passing_term(application: str, name: bytes) -> bytes:
    return b"p" + holder_term(application, name)


def hold_term(hold: str) -> bytes:
    return b"h" + hold.encode()


def taken_term(request_id: str) -> bytes:
    return b"t" + request_id.encode()


def _terms_of_user(_key: bytes, packed: bytes) -> set[bytes]:
    own = SIGNED_IN.decode(packed).signed_in
    renamed = {name_term(each.application, each.name) for each in own if each.is_renamed}
    holders = {holder_term(each.application, each.name) for each in own if not each.is_passed_on}
    passing = {passing_term(each.application, each.name) for each in own if each.may_pass_on}
    return renamed | holders | passing | {hold_term(each.hold) for each in own if each.hold}


def _terms_of_message(_key: bytes, packed: bytes) -> list[bytes]:
    message = DISCONNECTS.decode(packed)
    terms = () if message.is_sign_out or message.is_withheld else (name_term, holder_term)
    named = [each(message.application, message.name) for each in terms]
    return [*named, taken_term(message.taken_by)] if message.taken_by else named


SIGNED_IN: Final[Table[UserSignedIn]] = Table(
    "signed_in",
    UserSignedIn,
    later_inner_fields=5,
    of_user=DISCARDED,
    revoked=KEPT,
    in_order=True,
    terms=_terms_of_user,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.COUNTS,
)
# After a restore, their users may have regained access.
DISCONNECTS: Final[Table[Disconnect]] = Table(
    "disconnects",
    Disconnect,
    later_fields=4,
    in_order=True,
    terms=_terms_of_message,
    restore=Restore.EMPTIED,
    break_in=Fate.ENDED,
    differences=Unlisted.ENDED,
)
# A restore keeps them, or the next sweep would disconnect their users without an approval.
HOLDS: Final = Table(
    "disconnect_holds",
    DisconnectHold,
    later_fields=2,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.REPORTED,
)
# By application: when the present period of `disconnects_max` began, and how many users it has let through.
RELEASED: Final = Table(
    "released_disconnects", tuple[int, int], restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.COUNTS
)
# By application: the next user to compare with its permitted groups.
SWEEPS: Final = Table(
    "disconnect_sweeps", bytes, restore=Restore.EMPTIED, break_in=Fate.ENDED, differences=Unlisted.ENDED
)


def read_signed_in(reads: Reads, key: bytes) -> UserSignedIn:
    return reads.read(SIGNED_IN, key) or UserSignedIn()


def write_signed_in(transaction: Transaction, key: bytes, signed_in: Iterable[SignedIn]) -> None:
    transaction.write(SIGNED_IN, key, replace(read_signed_in(transaction, key), signed_in=tuple(signed_in)))


def mark_renamed(transaction: Transaction, key: bytes) -> None:
    """The old names stay, since what is open has them. They pass on when another user signs in with them."""
    if own := read_signed_in(transaction, key).signed_in:
        write_signed_in(transaction, key, (replace(each, is_renamed=True) for each in own))
