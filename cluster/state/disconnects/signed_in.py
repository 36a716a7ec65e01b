"""Keeps the names under which users have signed in to the applications that take disconnects."""

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import services_of
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.disconnects.commands import RecordSignedIn, RecordWithoutSession
from cluster.state.disconnects.records import (
    DISCONNECTS,
    MESSAGE_PLACES_MAX,
    NAME_BYTES_MAX,
    NAMES_MAX,
    PLACE_BYTES_MAX,
    PLACES_MAX,
    SIGNED_IN,
    SIGNED_IN_MAX,
    Progress,
    SignedIn,
    UserSignedIn,
    holder_term,
    name_term,
    passing_term,
    read_signed_in,
    write_signed_in,
)
from cluster.state.rules import memberships, permitted
from cluster.state.rules.records import NO_MEMBER
from cluster.state.users import claims
from cluster.state.users.records import USERS


def has_left(reads: Reads, application: str, key: bytes, now_ms: int) -> bool:
    """Whether the user is certainly in none of the permitted groups. The members of a deleted group are uncertain."""
    return permitted.exclusion_of(reads, application, key.decode(), now_ms) is NO_MEMBER


def is_permitted(reads: Reads, application: str, key: bytes, now_ms: int) -> bool:
    """Whether the permitted groups certainly admit the user."""
    return permitted.exclusion_of(reads, application, key.decode(), now_ms) is None


def is_shared(transaction: Transaction, key: bytes, one: SignedIn) -> bool:
    """Whether a disconnect by this name could end another user's session."""
    term = holder_term(one.application, one.name)
    if one.is_passed_on or transaction.count_before(SIGNED_IN, term) > 1:
        return True
    others = (each for each in transaction.find_before(SIGNED_IN, term) if each != key)
    # This command may have renamed it.
    return any(transaction.read_packed(SIGNED_IN, each) is not None for each in others)


def is_incomplete(own: UserSignedIn, one: SignedIn) -> bool:
    """Whether a limit may have dropped one of the user's names or places at this application."""
    names = sum(each.application == one.application for each in own.signed_in)
    return one.may_lack_places or names >= NAMES_MAX or len(own.signed_in) >= SIGNED_IN_MAX


def standing_index(reads: Reads, key: bytes, application: str) -> bytes:
    return next(
        (e.standing for e in read_signed_in(reads, key).signed_in if e.application == application and e.standing), b""
    )


def is_callers(application: str, context: Context) -> bool:
    """A service of the site has only its own applications, and any other front end has none of the site's."""
    if services := services_of(context.client_short):
        return any(application in context.applications.get(each, ()) for each in services)
    return not any(application in each for each in context.applications.values())


def check_application(application: str) -> None:
    if not memberships.is_name(application) or "\0" in application:
        raise Refused(Code.INVALID_ARGUMENT, "application")


@handles(RecordSignedIn, RecordWithoutSession)
def record_signed_in(transaction: Transaction, command: RecordSignedIn, context: Context) -> Result:
    """Nothing is written if the user has signed in like this before, so most sign-ins need no log entry for it."""
    check_application(application := command.application)
    if not 0 < len(command.name) <= NAME_BYTES_MAX or len(command.place) > PLACE_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "name")
    key = command.user_id.encode()
    admitted = Result(Code.OK, value=command.ANSWER.encode(1))
    if not is_callers(application, context):
        return admitted
    is_user = transaction.read_packed(USERS, key) is not None  # an application may admit unknown names
    is_out = not claims.is_active(transaction, command.user_id, context.now_ms)
    if is_user and (is_out or has_left(transaction, application, key, context.now_ms)):
        return Result(Code.OK, value=command.ANSWER.encode(0))
    if context.command_version >= features.EXACT_DISCONNECTS:
        if isinstance(command, RecordWithoutSession):
            command = replace(command, place=standing_index(transaction, key, application) or command.place)
            admitted = Result(Code.OK, value=command.ANSWER.encode(command.RECORDED))
        _spare(transaction, key, command)
        _pass_on(transaction, key, command)
    else:
        _take_name(transaction, key, name_term(application, command.name))
    if is_user:
        _add(transaction, key, command, context)
    return admitted


def _spare(transaction: Transaction, key: bytes, command: RecordSignedIn) -> None:
    """Keep waiting messages from ending this sign-in. They go on elsewhere, and for the user's other spellings."""
    for place in transaction.find(DISCONNECTS, holder_term(command.application, command.name)):
        late = transaction.read(DISCONNECTS, place)
        if late is None or command.place in late.spared:
            continue
        own = (each for each in read_signed_in(transaction, key).signed_in if each.application == command.application)
        if late.name != command.name and any(each.name == late.name and not each.is_passed_on for each in own):
            continue
        spared = (*late.spared, command.place)
        if (late.is_incomplete or set(late.places) - set(spared)) and len(spared) <= MESSAGE_PLACES_MAX:
            transaction.write(DISCONNECTS, place, replace(late, spared=spared))
        else:
            transaction.delete(DISCONNECTS, place)


def _pass_on(transaction: Transaction, key: bytes, command: RecordSignedIn) -> None:
    """Users who were renamed or disconnected lose the name. They keep its record, so their receipts say so."""
    term = passing_term(command.application, command.name)
    for former in (each for each in transaction.find(SIGNED_IN, term) if each != key):
        for one in read_signed_in(transaction, former).signed_in:
            if one.may_pass_on and passing_term(one.application, one.name) == term:
                _replace(transaction, former, one, replace(one, is_passed_on=True))


def _take_name(transaction: Transaction, key: bytes, term: bytes) -> None:
    """As release 0.6.0 did, drop the name's waiting messages and the records of renamed users."""
    for late in transaction.find(DISCONNECTS, term):
        transaction.delete(DISCONNECTS, late)
    for former in transaction.find(SIGNED_IN, term):
        if former != key:
            own = read_signed_in(transaction, former)
            write_signed_in(transaction, former, (e for e in own.signed_in if name_term(e.application, e.name) != term))


def _with_sign_in(before: SignedIn, command: RecordSignedIn, *, is_exact: bool) -> SignedIn:
    """Places whose end the application has confirmed are forgotten."""
    places = () if is_exact and before.progress is Progress.ENDED else before.places
    standing = before.standing
    if isinstance(command, RecordWithoutSession):
        standing = command.place
    elif command.place and command.place not in places:
        places = (*places, command.place)
    return SignedIn(
        command.application, command.name, places[-PLACES_MAX:], was_full=before.was_full, standing=standing
    )


def _add(transaction: Transaction, key: bytes, command: RecordSignedIn, context: Context) -> None:
    """A client that exceeds a limit gives up the record that it has used least recently. Other clients keep theirs."""
    own = read_signed_in(transaction, key).signed_in
    has_shares = context.command_version >= features.OWN_SIGNED_IN
    is_exact = context.command_version >= features.EXACT_DISCONNECTS
    client = context.client_short if has_shares and not services_of(context.client_short) else ""
    names = [each for each in own if each.application == command.application]
    before = next((each for each in names if each.name == command.name), SignedIn("", b"", clients=()))
    after = replace(_with_sign_in(before, command, is_exact=is_exact), clients=tuple(sorted({*before.clients, client})))
    if after == before and not (is_exact and len(names) >= NAMES_MAX and before is not names[-1]):
        return
    others = [each for each in own if each is not before]
    share = [e for e in others if not has_shares or (client in e.clients and is_callers(e.application, context))]
    here = [each for each in share if each.application == command.application]
    oldest = here[0] if len(here) >= NAMES_MAX else share[0] if len(share) >= SIGNED_IN_MAX else None
    kept = (replace(e, clients=tuple(c for c in e.clients if c != client)) if e is oldest else e for e in others)
    write_signed_in(transaction, key, (*(each for each in kept if each.clients), after))


def _replace(transaction: Transaction, key: bytes, one: SignedIn, after: SignedIn) -> None:
    """A deleted user has no record to change."""
    if one in (own := read_signed_in(transaction, key).signed_in):
        write_signed_in(transaction, key, (after if each == one else each for each in own))


def advance(
    transaction: Transaction, key: bytes, one: SignedIn, progress: Progress, context: Context, hold: str = ""
) -> None:
    """Record the progress of the disconnect for one of a user's names."""
    _replace(
        transaction, key, one, replace(one, progress=progress, changed_ms=context.now_ms if progress else 0, hold=hold)
    )


def note_cause(transaction: Transaction, key: bytes, one: SignedIn, *, is_departure: bool) -> SignedIn:
    """Record why a name is being disconnected. Returns the record."""
    _replace(transaction, key, one, after := replace(one, is_departure=is_departure))
    return after


def retire_standing(transaction: Transaction, key: bytes, one: SignedIn) -> SignedIn:
    """Make the standing index an ordinary place, so that the next sign-in gets another one. Returns the record."""
    if not one.standing:
        return one
    _replace(transaction, key, one, after := replace(one, places=(*one.places, one.standing), standing=b""))
    return after


def forget_place(transaction: Transaction, key: bytes, one: SignedIn, place: bytes, *, was_full: bool = False) -> None:
    """A session that was signed out must not displace an open one."""
    _replace(transaction, key, one, replace(one, places=tuple(e for e in one.places if e != place), was_full=was_full))
