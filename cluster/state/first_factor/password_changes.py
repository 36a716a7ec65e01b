"""Decides whether an expired directory password may be changed, and records what the directory has answered.

A directory counts a change with a wrong old password toward its lockout, and the repetition of a successful change is
one. So each change needs a try, a user has one change at a time, and a repeated form gets the first one's outcome.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.browsers import rechecking
from cluster.state.browsers.commands import RecheckSignIn
from cluster.state.browsers.records import BROWSERS, Browsers
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import ACCEPTANCES, RESULT_OK, Code, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.first_factor import allowance
from cluster.state.first_factor.commands import BeginPasswordChange, FinishPasswordChange
from cluster.state.first_factor.records import (
    CHANGE_ID_BYTES,
    PASSWORD_CHANGES,
    BegunChange,
    PasswordChange,
    PasswordChanges,
    Source,
)
from cluster.state.mail import outbox
from cluster.state.rules.records import METHODS
from cluster.state.sessions import sessions
from cluster.state.sessions.records import SESSION_MS, Proof
from cluster.state.sign_in.records import ADDRESS_BYTES_MAX, APPLICATION_BYTES_MAX, ATTEMPTS
from cluster.state.staff.records import WAITING_CHANGES
from cluster.state.users import resolver
from cluster.state.users.records import NOBODY, SOURCE_ID_CHARACTERS_MAX, USER_DETAILS

CHANGES_KEPT: Final = 4
PENDING_MS: Final = 60_000  # after this time, a change without an outcome no longer holds up the next one


@handles(BeginPasswordChange)
def begin_password_change(transaction: Transaction, command: BeginPasswordChange, context: Context) -> Result:
    """FAILED_PRECONDITION: `session_over`."""
    if len(command.change_id) != CHANGE_ID_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "change_id")
    if not 0 < len(command.directory_id) <= SOURCE_ID_CHARACTERS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "directory_id")
    if len(command.application.encode()) > APPLICATION_BYTES_MAX or len(command.address.encode()) > ADDRESS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client")
    return Result(Code.OK, value=command.ANSWER.encode(_begin(transaction, command, context)))


def _begin(transaction: Transaction, command: BeginPasswordChange, context: Context) -> PasswordChange:
    method, proved_ms = _second_factor(transaction, command, context)
    if method is Proof.NONE or not _is_own_account(transaction, command):
        return PasswordChange.NOT_ALLOWED
    own = transaction.read(PASSWORD_CHANGES, key := command.user_id.encode()) or PasswordChanges()
    for change in own.latest:
        is_pending = change.state is PasswordChange.PENDING
        if is_pending and change.at_ms <= context.now_ms < change.at_ms + PENDING_MS:
            return PasswordChange.PENDING
        if change.change_id == command.change_id and change.state is not PasswordChange.NOT_SENT:
            return PasswordChange.UNKNOWN if is_pending else change.state
    if proved_ms <= own.changed_ms <= context.now_ms:  # one second factor earns one change
        return PasswordChange.NOT_ALLOWED
    holder = allowance.holder_of(transaction, command.user_id, command.directory_id)
    if not allowance.reserve(
        transaction, holder, Source.PASSKEY if method is Proof.PASSKEY else Source.FAMILIAR, context
    ):
        return PasswordChange.NO_TRIES_LEFT
    request = allowance.request_digest(context.request_id, context)
    begun = BegunChange(
        command.change_id, request, command.directory_id, context.now_ms, command.application, command.address
    )
    transaction.write(PASSWORD_CHANGES, key, replace(own, latest=(*own.latest, begun)[-CHANGES_KEPT:]))
    return PasswordChange.SEND


def _second_factor(transaction: Transaction, command: BeginPasswordChange, context: Context) -> tuple[Proof, int]:
    """The proof that stands, and its time. A link that the user has requested rests on nothing but the password."""
    if command.session and Role.PORTAL in context.roles:
        session = sessions.session_of(transaction, command.session, context.now_ms, for_pin=True)
        if session.user_id == command.user_id and not (session.proof is Proof.LINK and session.self_enrolled):
            return session.proof, session.until_ms - SESSION_MS
    elif command.method in METHODS and Role.FRONTEND in context.roles:
        asked = RecheckSignIn(command.user_id, command.method, command.proved_ms, command.application, command.address)
        if rechecking.recheck_sign_in(transaction, asked, context).reason is Reason.ACCEPTED:
            # A form that is sent again is checked again, so `proved_ms` may be later than the factor itself.
            attempts = transaction.read(ATTEMPTS, command.user_id.encode()) or ()
            times = (e.at_ms for e in attempts if e.reason in ACCEPTANCES and e.application == command.application)
            return command.method, min(command.proved_ms, max(times, default=command.proved_ms))
    return Proof.NONE, 0


def _is_own_account(reads: Reads, command: BeginPasswordChange) -> bool:
    """A user who is not synchronized has the account of the same name, as at RADIUS and in the portal."""
    key = command.user_id.encode()
    if bound := resolver.bound_account(reads, command.user_id):
        return bound == command.directory_id
    waiting = reads.read(WAITING_CHANGES, key)
    is_taken = any(reads.find(USER_DETAILS, command.directory_id.encode()))
    return not (is_taken or resolver.is_local(reads, key) or (waiting is not None and waiting.renamed))


@handles(FinishPasswordChange)
def finish_password_change(transaction: Transaction, command: FinishPasswordChange, context: Context) -> Result:
    """It also succeeds if there is no such change, or it has an outcome already."""
    user_id = command.user_id
    key = command.user_id.encode()
    outcome = command.outcome
    if not outcome.is_outcome:
        raise Refused(Code.INVALID_ARGUMENT, "outcome")
    own = transaction.read(PASSWORD_CHANGES, key)
    request = allowance.request_digest(command.begun, context)
    begun = next((each for each in own.latest if each.request == request), None) if own else None
    if own is None or begun is None or begun.state is not PasswordChange.PENDING:
        return RESULT_OK
    if outcome not in {PasswordChange.WRONG_PASSWORD, PasswordChange.UNKNOWN}:
        holder = allowance.holder_of(transaction, user_id, begun.directory_id)
        allowance.release(transaction, holder, command.begun, context, accepted=outcome is PasswordChange.ACCEPTED)
    latest = tuple(replace(each, state=outcome) if each is begun else each for each in own.latest)
    is_changed = outcome in {PasswordChange.ACCEPTED, PasswordChange.CHANGED}
    transaction.write(PASSWORD_CHANGES, key, PasswordChanges(latest, context.now_ms if is_changed else own.changed_ms))
    if not is_changed:
        return RESULT_OK
    transaction.write(BROWSERS, key, Browsers(spent_ms=context.now_ms))  # a revocation would end this sign-in too
    event = replace(context.event("password_changed", user_id), application=begun.application, address=begun.address)
    told = outbox.notify_of(transaction, user_id, transaction.read(USER_DETAILS, key) or NOBODY, "password", context)
    return Result(Code.OK, events=(event, *told))
