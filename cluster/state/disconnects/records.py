"""The records and the tables of disconnects. The rules in `core.records` apply."""

from enum import IntEnum
from typing import Final

from cluster.state.core.records import Record
from cluster.state.core.store import DISCARDED, KEPT, Table

NAME_BYTES_MAX: Final = 256
PLACE_BYTES_MAX: Final = 16
PLACES_MAX: Final = 5  # of one name; one more replaces the oldest
NAMES_MAX: Final = 4  # of one user at one application; likewise
SIGNED_IN_MAX: Final = 256  # of one user; likewise. This and NAMES_MAX apply to each client
FINISHED_MAX: Final = 256  # in one command


class Progress(IntEnum):
    """How far a disconnect has come. The last four are answers, whose numbers match the gRPC API."""

    NONE = 0  # the user may stay
    HELD = 1
    QUEUED = 2
    ENDED = 3
    NOTHING_OPEN = 4
    REFUSED = 5
    NO_ANSWER = 6


DONE: Final = frozenset({Progress.ENDED, Progress.NOTHING_OPEN})
ANSWERS: Final = DONE | {Progress.REFUSED, Progress.NO_ANSWER}


class SignedIn(Record, frozen=True):
    """A name under which a user has signed in to an application. Nobody tells us whether that is still open.

    - `places`: the IP addresses of the gateways, or the indexes of the sessions of single sign-on.
    - `hold`: the key in HOLDS, while it is HELD.
    - `is_renamed`: the user was renamed since, so the name may pass to another user.
    - `clients`: those that have recorded it. An empty name stands for the site's service, or for release 0.6.0.
    """

    application: str
    name: bytes
    places: tuple[bytes, ...] = ()
    progress: Progress = Progress.NONE
    changed_ms: int = 0
    hold: str = ""
    is_renamed: bool = False
    clients: tuple[str, ...] = ("",)


class UserSignedIn(Record, frozen=True):
    """`revoked_ms` is when the user was last to be disconnected from all applications."""

    signed_in: tuple[SignedIn, ...] = ()
    revoked_ms: int = 0


class Disconnect(Record, frozen=True):
    """A message in the queue. Its key has the application, and then the time at which it is due.

    A sign-out concerns only its one place. `taken_by` is the ID of the request that began the current attempt.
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


class DisconnectHold(Record, frozen=True):
    """The users whom a directory has taken out of an application's permitted groups. The key is its ID.

    It collects them until the connector settles it. If they are too many, it `is_waiting` for an approval.
    """

    lease: str
    application: str
    since_ms: int
    is_waiting: bool = False


def name_term(application: str, name: bytes) -> bytes:
    return b"n" + application.encode() + b"\0" + name


def hold_term(hold: str) -> bytes:
    return b"h" + hold.encode()


def taken_term(request_id: str) -> bytes:
    return b"t" + request_id.encode()


def _terms_of_user(_key: bytes, packed: bytes) -> set[bytes]:
    """Most records have no term, so the index stays small."""
    own = SIGNED_IN.decode(packed).signed_in
    renamed = {name_term(each.application, each.name) for each in own if each.is_renamed}
    return renamed | {hold_term(each.hold) for each in own if each.hold}


def _terms_of_message(_key: bytes, packed: bytes) -> list[bytes]:
    message = DISCONNECTS.decode(packed)
    named = [] if message.is_sign_out else [name_term(message.application, message.name)]
    return [*named, taken_term(message.taken_by)] if message.taken_by else named


SIGNED_IN: Final[Table[UserSignedIn]] = Table(
    "signed_in",
    UserSignedIn,
    later_inner_fields=1,
    of_user=DISCARDED,
    revoked=KEPT,
    in_order=True,
    terms=_terms_of_user,
)
DISCONNECTS: Final[Table[Disconnect]] = Table("disconnects", Disconnect, in_order=True, terms=_terms_of_message)
HOLDS: Final = Table("disconnect_holds", DisconnectHold)
SWEEPS: Final = Table("disconnect_sweeps", bytes)  # by application: the next user to compare with its permitted groups
