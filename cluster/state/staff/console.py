"""Console sessions and roles of staff, and the limits on what staff may do in the console.

A staff member signs in through a certificate with the role `console`, and gets a session. Each change is then logged
under the identity `watchword://CLUSTER/person/NAME`. This identity has roles only while the user has an open session,
may sign in, and is not locked out. So a disabled user can change nothing from that log entry on.

A stolen session must not give lasting access. So no command about clients, keys, members, or the secrets of tokens,
PINs and recovery codes has `console=True`; those need a certificate. A bypass lets in a user for whom the staff member
vouches, so it needs a recent proof. Applications and rules decide who gets in, so they need a recent passkey, as
do the changes in `access_changes`.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from cluster.state.break_in import exposure
from cluster.state.browsers import forgetting
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.commands import Command, Passkey
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Reason, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sessions import sessions
from cluster.state.sessions.records import SESSIONS, Proof, Session
from cluster.state.sign_in import attempts, authentication, pins
from cluster.state.sign_in.commands import IssueBypass
from cluster.state.sign_in.proofs import proof_of
from cluster.state.staff import protection as staff_protection
from cluster.state.staff import scopes
from cluster.state.staff.commands import (
    OpenConsoleByCode,
    OpenConsoleByPasskey,
    OpenConsoleByPin,
    SetScopedRole,
    SetUserRole,
    UseSession,
)
from cluster.state.staff.records import (
    IDLE_MS,
    PROOF_MS,
    SESSION_MS,
    STAFF,
    STAFF_MAX,
    STAFF_ROLES,
    USE_NOTED_MS,
    StaffRole,
)
from cluster.state.tokens import device_trust, passkeys
from cluster.state.tokens.records import TOKENS
from cluster.state.users import blocks, protected_users
from cluster.state.users.own_access import access_of, end_link
from cluster.state.users.records import USERS
from factors.passcode import LETTERED

_NOT_SO: Final = Result(Code.OK, Reason.METHOD_NOT_ALLOWED)
PROOFS: Final = frozenset({Proof.CODE, Proof.PASSKEY})


# Signing in


@handles(OpenConsoleByCode)
def open_by_code(transaction: Transaction, command: OpenConsoleByCode, context: Context) -> Result:
    """Open a console session with a code.

    A recovery code or a bypass is refused without being used up, because a helpdesk could have issued it.
    """
    if authentication.is_lettered(command.passcode):
        return _NOT_SO
    result = authentication.verify(transaction, command, context)
    return _open_if_accepted(
        transaction, command.user_id, result, context, confirmed=context.rules.own.console_code_alone
    )


@handles(OpenConsoleByPin)
def open_by_pin(transaction: Transaction, command: OpenConsoleByPin, context: Context) -> Result:
    if any(split.length == LETTERED for split in command.splits):
        return _NOT_SO
    result = pins.verify_pin(transaction, command, context)
    return _open_if_accepted(transaction, command.user_id, result, context, confirmed=True)


@handles(OpenConsoleByPasskey)
def open_by_passkey(transaction: Transaction, command: OpenConsoleByPasskey, context: Context) -> Result:
    result = passkeys.verify_passkey(transaction, command, context)
    token = transaction.read(TOKENS, command.token_id.encode())
    return _open_if_accepted(transaction, "" if token is None else token.user_id, result, context, confirmed=True)


def _open_if_accepted(
    transaction: Transaction, user_id: str, result: Result, context: Context, *, confirmed: bool
) -> Result:
    """Open the session, and return the result with its key. An acceptance without a key means the user has no role.

    METHOD_NOT_ALLOWED with a token id means that the proof was correct, but the device needs an operator's approval.
    """
    key = user_id.encode()
    staff = transaction.read(STAFF, key)
    if result.decision is not Decision.ACCEPT or staff is None:
        return replace(result, value="")
    if proof_of(transaction, result.token_id) not in PROOFS:
        return replace(result, reason=Reason.METHOD_NOT_ALLOWED, value="")
    token = transaction.read(TOKENS, result.token_id.encode())
    if token is not None and not device_trust.opens_console(token, staff):
        return replace(result, reason=Reason.METHOD_NOT_ALLOWED)
    if attempts.has_ordinary_lock(transaction, key, context.now_ms, after_password=True):
        return replace(result, reason=Reason.LOCKED, value="")  # passkey verification ignores lockouts
    proof = proof_of(transaction, result.token_id)
    session, event = sessions.begin(
        transaction, user_id, proof, context, token_id=result.token_id, confirmed=confirmed, in_console=True
    )
    if context.command_version >= features.CONSOLE_ADDRESSES and (opened := transaction.read(SESSIONS, session)):
        address = next((each.address for each in result.events if each.address), "")
        transaction.write(SESSIONS, session, replace(opened, address=address))
    return replace(result, value=OpenConsoleByCode.ANSWER.encode(session), events=(*result.events, event))


def session_of(reads: Reads, key: bytes, now_ms: int) -> Session:
    """Return an open console session. FAILED_PRECONDITION: `session_over`, also if the user is locked out."""
    session = reads.read(SESSIONS, key)
    if session is None or not _is_open(session, now_ms) or role_of(reads, session.user_id, now_ms) is None:
        raise Refused(Code.FAILED_PRECONDITION, "session_over")
    return session


def _is_open(session: Session, now_ms: int) -> bool:
    return session.in_console and now_ms < min(session.until_ms, session.used_ms + IDLE_MS)


@handles(UseSession)
def use_session(transaction: Transaction, command: UseSession, context: Context) -> Result:
    session = session_of(transaction, command.session, context.now_ms)
    transaction.write(SESSIONS, command.session, replace(session, used_ms=context.now_ms))
    return Result(Code.OK)


def is_use_due(session: Session, now_ms: int) -> bool:
    """Whether it is time to record in the log that the session is still in use."""
    return now_ms >= session.used_ms + USE_NOTED_MS


# Roles


@handles(SetUserRole, SetScopedRole)
def set_user_role(transaction: Transaction, command: SetUserRole, context: Context) -> Result:
    """Assign or remove a role. The user has to sign in again."""
    key = command.user_id.encode()
    if command.role is not None and command.role not in STAFF_ROLES:
        raise Refused(Code.INVALID_ARGUMENT, "role")
    if transaction.read_packed(USERS, key) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    before = transaction.read(STAFF, key)
    scope: tuple[str, ...] = ()
    if isinstance(command, SetScopedRole):
        scope = scopes.check_new_scope(transaction, command.scope, [command.role], context.now_ms)
    if (command.role, scope) == ((before.role, before.scope) if before else (None, ())):
        return Result(Code.OK)
    if command.role is None:
        transaction.delete(STAFF, key)
    else:
        if transaction.count(STAFF) >= STAFF_MAX:
            raise Refused(Code.FAILED_PRECONDITION, "staff_max")
        strict = context.command_version >= features.STAFF_PROTECTION if before is None else before.strict
        transaction.write(STAFF, key, StaffRole(command.role, context.now_ms, context.client_short, strict, scope))
    sessions.end_others(transaction, command.user_id)
    forgetting.forget_all(transaction, command.user_id, context)
    end_link(transaction, command.user_id, only_shown=True)  # anyone who saw it could otherwise enroll as staff
    subject = scopes.with_scope(command.role or "none", scope)
    return Result(Code.OK, events=(context.change_event("role_set", subject, command.user_id),))


def role_of(reads: Reads, user_id: str, now_ms: int) -> Role | None:
    """Return the user's role, or None if the user has none, may not sign in, or is locked out by wrong codes.

    Failures that anyone who knows the name can cause do not count here, or an attacker could lock out the helpdesk.
    """
    key = user_id.encode()
    staff = reads.read(STAFF, key)
    user = reads.read(USERS, key)
    if staff is None or user is None or not user.enabled or blocks.is_blocked(reads, key, now_ms):
        return None
    return None if attempts.has_ordinary_lock(reads, key, now_ms, after_password=True) else staff.role


def roles_of(reads: Reads, user_id: str, now_ms: int) -> frozenset[Role]:
    """Return the roles of a console identity. It has none without an open session that is confirmed."""
    role = role_of(reads, user_id, now_ms) if any(confirmed_sessions(reads, user_id, now_ms)) else None
    return frozenset() if role is None else frozenset({role})


def confirmed_sessions(reads: Reads, user_id: str, now_ms: int) -> Iterator[Session]:
    """Yield the user's open console sessions that are confirmed, which normally takes more than a code."""
    for session_key in access_of(reads, user_id).sessions:
        session = reads.read(SESSIONS, session_key)
        if session is not None and session.confirmed and _is_open(session, now_ms):
            yield session


def with_address(reads: Reads, result: Result, context: Context) -> Result:
    """Record a staff member's sign-in IP address in the events of a change that this member made.

    The log names only the user, so the address is left out while sessions from several addresses are open.
    """
    if context.person is None:
        return result
    addresses = {each.address for each in confirmed_sessions(reads, context.person, context.now_ms)}
    if len(addresses) != 1:
        return result
    (address,) = addresses
    return replace(result, events=tuple(replace(each, address=each.address or address) for each in result.events))


# Limits


def has_recent_passkey(session: Session, now_ms: int) -> bool:
    """Whether a passkey has opened this console session within PROOF_MS. Unlike a code, it cannot be phished."""
    return session.proof is Proof.PASSKEY and now_ms - (session.until_ms - SESSION_MS) <= PROOF_MS


def _check_passkey(reads: Reads, context: Context) -> None:
    """The log names only the user. The gate has checked that the call came in this very session."""
    open_ones = () if context.person is None else confirmed_sessions(reads, context.person, context.now_ms)
    if not any(has_recent_passkey(each, context.now_ms) for each in open_ones):
        raise Refused(Code.FAILED_PRECONDITION, "passkey_needed")
    check_passkey_reviewed(reads, context)


def check_passkey_reviewed(reads: Reads, context: Context) -> None:
    """After a break-in, a planted passkey must not undo the site's review. FAILED_PRECONDITION: `proof_exposed`."""
    own = () if context.person is None else confirmed_sessions(reads, context.person, context.now_ms)
    if any(has_recent_passkey(each, context.now_ms) and exposure.is_exposed(reads, each) for each in own):
        raise Refused(Code.FAILED_PRECONDITION, "proof_exposed")


def check_others(transaction: Transaction, command: Command, context: Context) -> None:
    """Refuse a command about the staff member who issues it, or about other staff (PERMISSION_DENIED: `user_id`).

    Staff cannot change their own account in the console. Only operators can change the account of a user with a role.
    FAILED_PRECONDITION: `session_over`, if the command needs a more recent proof; `passkey_needed`.
    """
    if command.ACCESS.passkey is Passkey.ALWAYS and not context.is_operator_certificate:
        _check_passkey(transaction, context)
    if context.command_version >= features.STAFF_PROTECTION:
        staff_protection.check(transaction, command, context)
    scopes.check(transaction, command, context)
    if context.person is None and (Role.HELPDESK not in context.roles or Role.OPERATOR in context.roles):
        return
    for user_id in staff_protection.list_affected_users(transaction, command):
        is_staff = protected_users.is_staff(transaction, user_id)
        if user_id == context.person or (is_staff and Role.OPERATOR not in context.roles):
            raise Refused(Code.PERMISSION_DENIED, "user_id")
    if context.person is not None and isinstance(command, IssueBypass):
        begun = (each.until_ms - SESSION_MS for each in confirmed_sessions(transaction, context.person, context.now_ms))
        if max(begun, default=0) < context.now_ms - PROOF_MS:
            raise Refused(Code.FAILED_PRECONDITION, "session_over")
