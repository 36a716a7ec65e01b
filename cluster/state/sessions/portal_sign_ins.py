"""Signs users in to a portal with a code, a call, a passkey or an emailed link, and then with the directory password.

Anyone on the internet can make such attempts, so their failures are counted separately from those at the VPN. A portal
asks for the directory password only after another proof, and after the cluster has counted the attempt, because
directories lock accounts.
"""

from hashlib import blake2b
from typing import Final

from msgspec.structs import replace

from cluster.state.challenges import challenges
from cluster.state.challenges.records import (
    ACCEPTANCE_TOLD_MS,
    CHALLENGES,
    PORTAL_APPLICATION,
    USER_CHALLENGES,
    Challenge,
)
from cluster.state.core import expiring, features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Reason, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.first_factor import allowance
from cluster.state.first_factor.records import Source
from cluster.state.rules import enforcement
from cluster.state.sessions import links, sessions
from cluster.state.sessions.commands import (
    CloseSession,
    CountAccountPassword,
    CountPassword,
    OpenByCall,
    OpenByCode,
    OpenByLink,
    OpenByPasskey,
    OpenByPin,
    OpenForPin,
    PasswordStep,
)
from cluster.state.sessions.records import PASSWORD_TRIES, SESSIONS, Proof, Session
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in import authentication, failure_budget, pins, refusals, working_factors
from cluster.state.sign_in.proofs import proof_of
from cluster.state.staff import console as staff_console
from cluster.state.staff.records import WAITING_CHANGES
from cluster.state.tokens import account_links, device_trust, passkeys, provenance
from cluster.state.tokens.passkeys import spend_challenge
from cluster.state.tokens.records import TOKENS
from cluster.state.users import resolver
from cluster.state.users.own_access import access_of, write_access
from cluster.state.users.records import Method

_REFUSED: Final = Result(Code.OK, Reason.EXPIRED)
_REQUEST_BYTES: Final = 8


@handles(OpenByCode)
def open_by_code(transaction: Transaction, command: OpenByCode, context: Context) -> Result:
    result = authentication.verify(transaction, command, context)
    return _open_if_accepted(transaction, command.user_id, result, context, confirmed=False)


@handles(OpenByPin)
def open_by_pin(transaction: Transaction, command: OpenByPin, context: Context) -> Result:
    result = pins.verify_pin(transaction, command, context)
    return _open_if_accepted(transaction, command.user_id, result, context, confirmed=True)


@handles(OpenByPasskey)
def open_by_passkey(transaction: Transaction, command: OpenByPasskey, context: Context) -> Result:
    result = passkeys.verify_passkey(transaction, command, context)
    token = transaction.read(TOKENS, command.token_id.encode())
    if token is None or result.decision is not Decision.ACCEPT:
        return replace(result, value="")
    confirmed = device_trust.counts_as_two(token)
    is_earlier = context.command_version >= features.DEVICE_TRUST and confirmed and not device_trust.is_trusted(token)
    result = _open_if_accepted(
        transaction, token.user_id, result, context, confirmed=confirmed, by_earlier_passkey=is_earlier
    )
    key = command.ANSWER.value_of(result)
    session = sessions.session_of(transaction, key, context.now_ms)
    if token.unvouched and not token.approved:
        session = replace(session, by_unvouched_passkey=True)
    if context.command_version >= features.LINKED_PASSKEYS:
        session = replace(session, passkey=command.token_id)
    transaction.write(SESSIONS, key, session)
    return result


@handles(OpenByCall)
def open_by_call(transaction: Transaction, command: OpenByCall, context: Context) -> Result:
    """Open one session for an accepted challenge, within the time in which `Await` reports the acceptance.

    The acceptance is one proof. The session is confirmed only if the cluster has also checked the user's PIN.
    """
    challenge = transaction.read(CHALLENGES, command.challenge_id)
    if challenge is None or not challenge.user_id or challenge.client != context.client_short:
        return _REFUSED
    has_second_proofs = context.command_version >= features.SECOND_PROOFS
    if has_second_proofs and not _is_for_portal(transaction, command.challenge_id, challenge):
        return _REFUSED
    until_ms = challenge.ended_ms + ACCEPTANCE_TOLD_MS
    if Reason(challenge.reason) is not Reason.ACCEPTED or context.now_ms >= until_ms:
        return _REFUSED
    if challenges.objection(transaction, challenge, context) is not Reason.NONE:
        return _REFUSED
    link = links.usable_for_pin(transaction, command.link, command.browser, challenge.user_id, context)
    if challenge.for_pin != (link is not None):
        return _REFUSED
    answered = expiring.key_of(expiring.minute_after(until_ms) + command.challenge_id)
    if not spend_challenge(transaction, answered, context):
        return _REFUSED
    accepted = Result(Code.OK, Reason.ACCEPTED, challenge.token_id)
    proof = Proof.APP if challenge.method is Method.APP else Proof.PHONE_CALL
    if link is not None:
        links.hold(transaction, command.link, link, command.browser)
        return _open_if_accepted(
            transaction, challenge.user_id, accepted, context, confirmed=False, proof=proof, for_pin=True
        )
    confirmed = challenge.pin or not challenge.apart
    return _open_if_accepted(transaction, challenge.user_id, accepted, context, confirmed=confirmed, proof=proof)


def _is_for_portal(transaction: Transaction, challenge_id: bytes, challenge: Challenge) -> bool:
    """Whether the user was asked about the portal, and it is still the user's latest challenge.

    After a revocation the user has no latest challenge, so an earlier acceptance opens no session.
    """
    own = transaction.read(USER_CHALLENGES, challenge.user_id.encode())
    return challenge.application == PORTAL_APPLICATION and own is not None and own.latest == challenge_id


@handles(OpenForPin)
def open_for_pin(transaction: Transaction, command: OpenForPin, context: Context) -> Result:
    """Open a session for setting the first PIN.

    A recovery code or a bypass is refused without being used up, because a helpdesk could have issued it.
    """
    link = links.usable_for_pin(transaction, command.link, command.browser, command.user_id, context)
    if link is None or authentication.is_lettered(command.passcode):
        return _REFUSED
    result = authentication.verify_code(transaction, command, context)
    if result.decision is Decision.ACCEPT:
        links.hold(transaction, command.link, link, command.browser)
    return _open_if_accepted(transaction, command.user_id, result, context, confirmed=False, for_pin=True)


@handles(OpenByLink)
def open_by_link(transaction: Transaction, command: OpenByLink, context: Context) -> Result:
    """Open a session with a link. The link then works only in this browser, until a device is confirmed."""
    link = links.find_usable(transaction, command.link, command.browser, context.now_ms)
    if link is None or link.for_pin or not context.rules.own.enrolment:
        return _REFUSED
    verdict = enforcement.verdict_for(transaction, command, link.user_id, context)
    # A link is for users without a method, so the rule's `methods` don't apply.
    if reason := enforcement.refusal(verdict.rule):
        event = replace(context.event("verify", link.user_id), reason=reason, application=PORTAL_APPLICATION)
        return Result(Code.OK, reason, events=enforcement.events_of(replace(event, address=command.address), verdict))
    used = () if link.holder else (context.event("link_used", link.user_id),)
    links.hold(transaction, command.link, link, command.browser)
    failure_budget.note_browser(transaction, link.user_id.encode(), context)
    accepted = Result(Code.OK, Reason.ACCEPTED, events=used)
    return _open_if_accepted(transaction, link.user_id, accepted, context, confirmed=False, proof=Proof.LINK)


def _open_if_accepted(
    transaction: Transaction,
    user_id: str,
    result: Result,
    context: Context,
    *,
    confirmed: bool,
    proof: Proof | None = None,
    for_pin: bool = False,
    by_earlier_passkey: bool = False,
) -> Result:
    """The result of a proof, with the key of the session that it opens if it was accepted."""
    if result.decision is not Decision.ACCEPT:
        return replace(result, value="")
    if proof is None:
        proof = proof_of(transaction, result.token_id)
    key, event = sessions.begin(
        transaction,
        user_id,
        proof,
        context,
        token_id=result.token_id,
        confirmed=confirmed,
        for_pin=for_pin,
        by_earlier_passkey=by_earlier_passkey,
        added_with=provenance.proofs_of(transaction, user_id.encode(), result.token_id),
    )
    return replace(result, value=OpenByCode.ANSWER.encode(key), events=(*result.events, event))


@handles(CloseSession)
def close_session(transaction: Transaction, command: CloseSession, _context: Context) -> Result:
    session = transaction.read(SESSIONS, command.session)
    if session is not None:
        own = access_of(transaction, session.user_id)
        left = tuple(each for each in own.sessions if each != command.session)
        write_access(transaction, session.user_id, replace(own, sessions=left))
        transaction.delete(SESSIONS, command.session)
    return Result(Code.OK)


@handles(CountPassword, CountAccountPassword)
def count_password(transaction: Transaction, command: CountPassword, context: Context) -> Result:
    """Count an attempt at the directory password. The reason is ACCEPTED if the directory may be asked.

    RIGHT confirms the session and clears the attempts. NOT_ASKED withdraws the attempt. Before
    `features.PASSWORD_ALLOWANCE`, the attempts are counted in the user's OwnAccess.
    """
    session = _session_of(transaction, command.session, context)
    user_id = command.user_id if session is None else session.user_id
    own = access_of(transaction, user_id)
    waiting = transaction.read(WAITING_CHANGES, user_id.encode())
    if waiting is not None and waiting.renamed:  # the new name's password may be another user's
        return Result(Code.OK, Reason.LIMITED)
    directory_id = command.directory_id if isinstance(command, CountAccountPassword) else ""
    holder = allowance.holder_of(transaction, user_id, directory_id)
    if command.step is PasswordStep.COUNT:
        if _is_other_account(transaction, user_id, directory_id):
            return Result(Code.OK, Reason.LIMITED)
        is_allowed = _reserve_password(transaction, user_id, holder, session, context)
        return Result(Code.OK, Reason.ACCEPTED if is_allowed else Reason.LIMITED)
    begun = _short(command.begun)
    is_right = command.step is PasswordStep.RIGHT
    is_released = allowance.release(transaction, holder, command.begun, context, accepted=is_right)
    if not is_released and all(request != begun for _, request in own.passwords):
        raise Refused(Code.FAILED_PRECONDITION, "password_not_begun")
    left = () if is_right else tuple(each for each in own.passwords if each[1] != begun)
    is_proof = is_right and session is None and context.command_version >= features.SECOND_PROOFS
    password_ms = context.now_ms if is_proof else own.password_ms
    write_access(transaction, user_id, replace(own, passwords=left, password_ms=password_ms))
    if is_right and session is not None:
        if context.command_version >= features.LINKED_PASSKEYS:
            session = replace(session, account=directory_id)
        sessions.confirm(transaction, command.session, session)
        refusals.note_sign_in(transaction, user_id.encode(), context.now_ms)
        return Result(Code.OK, events=account_links.link(transaction, session.passkey, session.account, context))
    return Result(Code.OK)


def _is_other_account(transaction: Transaction, user_id: str, directory_id: str) -> bool:
    """Whether the account has only the user's name. A page without a service account doesn't know its ID."""
    if resolver.is_local(transaction, user_id.encode()):
        return True
    settings = transaction.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    is_compared = bool(directory_id) and not settings.passwords_by_name
    return is_compared and resolver.bound_account(transaction, user_id) not in ("", directory_id)


def _reserve_password(
    transaction: Transaction, user_id: str, holder: str, session: Session | None, context: Context
) -> bool:
    reachable = set(working_factors.working_methods(transaction, user_id.encode(), context.now_ms)) - {
        Method.OATH_TOKEN
    }
    if session is None and not reachable:
        return False
    if context.command_version >= features.PASSWORD_ALLOWANCE:
        if session is None:
            source = allowance.source_of(transaction, user_id, context.access.user_address, context.now_ms)
        else:
            source = Source.PASSKEY if session.proof is Proof.PASSKEY else Source.FAMILIAR
        return allowance.reserve(transaction, holder, source, context)
    own = access_of(transaction, user_id)
    since_ms = context.now_ms - context.rules.own.password_pause_ms
    tries = tuple(each for each in own.passwords if each[0] > since_ms)
    if len(tries) >= PASSWORD_TRIES:
        return False
    tries = (*tries, (context.now_ms, _short(context.request_id)))
    write_access(transaction, user_id, replace(own, passwords=tries))
    return True


def _session_of(transaction: Transaction, key: bytes, context: Context) -> Session | None:
    """Return the session, if a client with these roles may use it. Only a portal may continue without one."""
    if not key and Role.PORTAL in context.roles:
        return None
    found = transaction.read(SESSIONS, key)
    if found is not None and found.in_console and Role.CONSOLE in context.roles:
        return staff_console.session_of(transaction, key, context.now_ms)
    return sessions.session_of(transaction, key, context.now_ms, for_pin=True)


def _short(request_id: str) -> bytes:
    return blake2b(request_id.encode(), digest_size=_REQUEST_BYTES).digest()
