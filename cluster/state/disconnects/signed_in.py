"""Keeps the names under which users have signed in to the applications that take disconnects."""

from collections.abc import Iterable

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import services_of
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.disconnects.commands import RecordSignedIn
from cluster.state.disconnects.records import (
    DISCONNECTS,
    NAME_BYTES_MAX,
    NAMES_MAX,
    PLACE_BYTES_MAX,
    PLACES_MAX,
    SIGNED_IN,
    SIGNED_IN_MAX,
    Progress,
    SignedIn,
    UserSignedIn,
    name_term,
)
from cluster.state.rules import memberships, permitted
from cluster.state.users import claims
from cluster.state.users.records import USERS


def of(reads: Reads, key: bytes) -> UserSignedIn:
    return reads.read(SIGNED_IN, key) or UserSignedIn()


def has_left(reads: Reads, application: str, key: bytes, now_ms: int) -> bool:
    """Whether the user is certainly in none of the permitted groups. The members of a deleted group are uncertain."""
    return permitted.exclusion_of(reads, application, key.decode(), now_ms) is permitted.NO_MEMBER


def is_callers(application: str, context: Context) -> bool:
    """A service of the site has only its own applications, and any other front end has none of the site's."""
    if services := services_of(context.client_short):
        return any(application in context.applications.get(each, ()) for each in services)
    return not any(application in each for each in context.applications.values())


def check_application(application: str) -> None:
    if not memberships.is_name(application) or "\0" in application:
        raise Refused(Code.INVALID_ARGUMENT, "application")


@handles(RecordSignedIn)
def record_signed_in(transaction: Transaction, command: RecordSignedIn, context: Context) -> Result:
    """Nothing is written if the user has signed in like this before, so most sign-ins need no log entry for it."""
    check_application(application := command.application)
    if not 0 < len(command.name) <= NAME_BYTES_MAX or len(command.place) > PLACE_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "name")
    key, admitted = command.user_id.encode(), Result(Code.OK, value=command.ANSWER.encode(1))
    if not is_callers(application, context):
        return admitted
    is_user = transaction.packed(USERS, key) is not None  # an application may admit unknown names
    is_out = not claims.is_active(transaction, command.user_id, context.now_ms)
    if is_user and (is_out or has_left(transaction, application, key, context.now_ms)):
        return Result(Code.OK, value=command.ANSWER.encode(0))
    term = name_term(application, command.name)
    for late in transaction.find(DISCONNECTS, term):  # it would end this sign-in
        transaction.delete(DISCONNECTS, late)
    for former in transaction.find(SIGNED_IN, term):
        if former != key:
            own = of(transaction, former)
            _write(transaction, former, (e for e in own.signed_in if name_term(e.application, e.name) != term))
    if is_user:
        _add(transaction, key, command, context)
    return admitted


def _add(transaction: Transaction, key: bytes, command: RecordSignedIn, context: Context) -> None:
    """A client that exceeds a limit gives up its own oldest record, which stays if another client has it too."""
    own, has_shares = of(transaction, key).signed_in, context.command_version >= features.OWN_SIGNED_IN
    client = context.client_short if has_shares and not services_of(context.client_short) else ""
    before = next((each for each in own if (each.application, each.name) == (command.application, command.name)), None)
    places, clients = (before.places, tuple(sorted({*before.clients, client}))) if before else ((), (client,))
    if command.place and command.place not in places:
        places = (*places, command.place)[-PLACES_MAX:]
    if (after := SignedIn(command.application, command.name, places, clients=clients)) == before:
        return
    others = [each for each in own if each is not before]
    share = [e for e in others if not has_shares or (client in e.clients and is_callers(e.application, context))]
    here = [each for each in share if each.application == command.application]
    oldest = here[0] if len(here) >= NAMES_MAX else share[0] if len(share) >= SIGNED_IN_MAX else None
    kept = (replace(e, clients=tuple(c for c in e.clients if c != client)) if e is oldest else e for e in others)
    _write(transaction, key, (*(each for each in kept if each.clients), after))


def _write(transaction: Transaction, key: bytes, signed_in: Iterable[SignedIn]) -> None:
    transaction.write(SIGNED_IN, key, replace(of(transaction, key), signed_in=tuple(signed_in)))


def advance(
    transaction: Transaction, key: bytes, one: SignedIn, progress: Progress, context: Context, hold: str = ""
) -> None:
    """Record the progress of the disconnect for one of a user's names."""
    after = replace(one, progress=progress, changed_ms=context.now_ms if progress else 0, hold=hold)
    _write(transaction, key, (after if each == one else each for each in of(transaction, key).signed_in))


def forget_place(transaction: Transaction, key: bytes, one: SignedIn, place: bytes) -> None:
    """A session that was signed out must not displace an open one."""
    after = replace(one, places=tuple(each for each in one.places if each != place))
    _write(transaction, key, (after if each == one else each for each in of(transaction, key).signed_in))


def follow_rename(transaction: Transaction, key: bytes) -> None:
    """The old names stay, since what is open has them. They are dropped when another user signs in with them."""
    if own := of(transaction, key).signed_in:
        _write(transaction, key, (replace(each, is_renamed=True) for each in own))
