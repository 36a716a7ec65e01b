"""Decides what a session may change, from the settings and the proof with which it was opened."""

from typing import Final, Literal

from msgspec.structs import replace

from cluster.state.app.records import APP_DEVICES
from cluster.state.break_in import exposure
from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import Code, Event, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.mail import outbox
from cluster.state.sessions import sessions
from cluster.state.sessions.records import DEVICE_NAME_BYTES_MAX, SESSIONS, Proof, Session
from cluster.state.settings.records import OwnRules
from cluster.state.sign_in import working_factors
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users.own_access import end_link
from cluster.state.users.records import NOBODY, USER_DETAILS

Right = Literal["devices", "recovery_codes", "pin", "phones", "method"]
# A user who enrolls with a link needs these rights, regardless of the self-service settings.
_OF_ENROLLMENT: Final = frozenset({"devices", "recovery_codes", "pin"})


def needs_second_proof(session: Session, rules: OwnRules) -> bool:
    """Whether the session may change nothing yet, because it rests on a single proof: see `second_proof`.

    The setting `self_code_alone` never applies to a bypass. Otherwise a helpdesk could issue one, and add its own
    phone to another user's account.
    """
    return is_single(session) and (session.proof is Proof.BYPASS or not rules.code_alone)


def is_single(session: Session) -> bool:
    """Whether the session rests on one proof. A session from an emailed link needs no other."""
    return not (session.confirmed or session.for_pin or session.proof is Proof.LINK)


def is_allowed(session: Session, right: Right, rules: OwnRules) -> bool:
    """Whether the settings allow the user to make this kind of change."""
    if session.for_pin:
        return right == "pin"
    return getattr(rules, right) or (session.proof is Proof.LINK and rules.enrolment and right in _OF_ENROLLMENT)


def check(reads: Reads, key: bytes, right: Right | None, context: Context) -> Session:
    """The session, if it allows this.

    FAILED_PRECONDITION: `session_over`, `proof_exposed`, `password_needed` or `not_by_oneself`.
    """
    session = sessions.session_of(reads, key, context.now_ms, for_pin=right == "pin")
    if exposure.is_exposed(reads, session):
        raise Refused(Code.FAILED_PRECONDITION, "proof_exposed")
    if needs_second_proof(session, context.rules.own):
        raise Refused(Code.FAILED_PRECONDITION, "password_needed")
    if right is not None and not is_allowed(session, right, context.rules.own):
        raise Refused(Code.FAILED_PRECONDITION, "not_by_oneself")
    return session


def device_name(name: str) -> str:
    if len(name.encode()) > DEVICE_NAME_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "name")
    return name


def finish_adding_device(
    transaction: Transaction, user_id: str, token_id: str, kind: str, context: Context, session: bytes
) -> Result:
    """Finish adding a working device: invalidate the emailed link, notify the user, and return the result."""
    end_link(transaction, user_id)
    device = ("added", *describe_device(transaction, token_id))
    told = tell(transaction, user_id, "device", context, device) if announces(transaction, session, context) else ()
    events = (context.event(kind, user_id, token_id), *told)
    return Result(Code.OK, Reason.ACCEPTED, token_id, events=events)


def announces(transaction: Transaction, key: bytes, context: Context) -> bool:
    """Whether a method that this session adds now gets a notice. Of the methods of an enrollment, only the first does.

    That notice is not delayed. Removals, and whatever another session adds, always get their own.
    """
    if is_announced(transaction, key):
        return False
    session = transaction.read(SESSIONS, key)
    if session is not None and session.proof is Proof.LINK and context.command_version >= features.ONE_NOTICE_PER_LINK:
        is_sent = bool(context.rules.own.notices) and not outbox.is_full(transaction, session.user_id)
        transaction.write(SESSIONS, key, replace(session, announced=is_sent))
    return True


def is_announced(reads: Reads, key: bytes) -> bool:
    """Whether the session is an enrollment of which the user has been notified."""
    session = reads.read(SESSIONS, key)
    return session is not None and session.announced


def describe_device(reads: Reads, token_id: str) -> tuple[str, str]:
    """Return the kind and the name of a device, for an email about it."""
    token = reads.read(TOKENS, token_id.encode())
    assert token is not None, "the caller has just read or written it"
    if token.type is TokenType.PASSKEY:
        return "passkey" if reads.read_packed(APP_DEVICES, token_id.encode()) is None else "app", token.name
    return "authenticator" if token.is_hardware is False else "hardware", token.name or token.serial


def tell(
    transaction: Transaction, user_id: str, changed: str, context: Context, device: tuple[str, ...] = ()
) -> tuple[Event, ...]:
    """Notify the user of a change by email, unless the settings turn that off."""
    if not context.rules.own.notices:
        return ()
    details = transaction.read(USER_DETAILS, user_id.encode()) or NOBODY
    return outbox.notify_of(transaction, user_id, details, changed, context, device)


def keep_a_factor(transaction: Transaction, user_id: str, context: Context, *, but: str = "") -> None:
    """Check that the user can still sign in without the device `but`. FAILED_PRECONDITION: `last_way`."""
    if not working_factors.has_any(transaction, user_id.encode(), context.now_ms, but=but):
        raise Refused(Code.FAILED_PRECONDITION, "last_way")
