"""Ends a sign-in on a page: decides whether the application may get an acceptance, and records the outcome.

The second factor is checked against the cluster's own records. Only the front end knows what the directory has said.
Each check returns the cause of a refusal, as `sign_in.refusals` names it, or an empty string.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state.browsers import callers, rechecking, remembering, web_sessions
from cluster.state.browsers.commands import AccountCheck, FinishSignIn, FinishWithSession, FirstProof
from cluster.state.browsers.records import FINISHED, FINISHED_KEPT, SIGN_IN_ID_BYTES, WebSession
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import ACCEPTANCES, REMEMBERED_BROWSER, Code, Event, Reason, Refused, Result
from cluster.state.core.rule_index import Verdict
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.core.store import Transaction
from cluster.state.rules import enforcement, requirements
from cluster.state.rules.known_groups import Membership, Purpose, membership
from cluster.state.rules.records import Rule
from cluster.state.rules.requirements import Outcome, Requirement
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import refusals, tallies
from cluster.state.sign_in.records import ATTEMPTS, Attempt
from cluster.state.tokens import account_links
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users import blocks, claims, identities, resolver, standing
from cluster.state.users.records import USERS, email_term

ENDED: Final = "no_longer_valid"
GROUPS_UNKNOWN: Final = "groups_unknown"
NOT_PERMITTED: Final = "not_permitted"
UNSUITABLE: Final = "request_not_met"
ASK_DIRECTORY: Final = "ask_directory"  # no outcome yet: the front end asks, and repeats the command
_TYPED_WITH_PIN: Final = frozenset({Proof.CODE, Proof.RECOVERY_CODE, Proof.BYPASS})
_BY_DIRECTORY: Final = {
    AccountCheck.NOT_ASKED: ASK_DIRECTORY,
    AccountCheck.PASSED: "",
    AccountCheck.DISABLED: "account_disabled",
    AccountCheck.NO_ANSWER: "no_directory",
}


@handles(FinishSignIn, FinishWithSession)
def finish_sign_in(transaction: Transaction, command: FinishSignIn, context: Context) -> Result:
    """A form that arrives again is decided again, but its acceptance is recorded only once."""
    if len(command.sign_in_id) != SIGN_IN_ID_BYTES:
        raise Refused(Code.INVALID_ARGUMENT, "sign_in_id")
    verdict, application, required = requirements.reassess(transaction, command, context)
    cause = (
        _check_second_factor(transaction, command, verdict.rule, required, context)
        or _check_first_factor(transaction, command, context)
        or _check_claims(transaction, command, context)
    )
    if not cause:
        events = _record(transaction, command, verdict, application, context)
        return Result(Code.OK, Reason.ACCEPTED, events=events)
    if cause == ASK_DIRECTORY:
        return Result(Code.OK, value=cause)
    events = refusals.record_refusal(transaction, command.user_id, cause, command.application, command.address, context)
    return Result(Code.OK, refusals.REASON_OF[cause], cause, events=events)


def _check_second_factor(
    reads: Reads, command: FinishSignIn, rule: Rule | None, required: Requirement, context: Context
) -> str:
    """A lockout doesn't undo a factor that was given, since anyone can cause one."""
    key = command.user_id.encode()
    if (user := reads.read(USERS, key)) is None or not is_same_user(reads, command):
        return ENDED
    if not user.enabled or blocks.is_blocked(reads, key, context.now_ms):
        return "blocked" if user.enabled else "disabled"
    if enforcement.refusal(rule) is Reason.NOT_PERMITTED:
        return NOT_PERMITTED
    return "" if _has_second_factor(reads, command, rule, required, user.created_ms, context) else ENDED


def _has_second_factor(
    reads: Reads, command: FinishSignIn, rule: Rule | None, required: Requirement, created_ms: int, context: Context
) -> bool:
    if _is_by_session(command):
        session = _session_of(reads, command, context)
        return session is not None and command.method in web_sessions.methods_of(reads, command.user_id, session, rule)
    if command.method is Proof.NONE:
        return required.outcome is Outcome.ACCEPT
    if command.remembered:
        return remembering.has_browser(reads, command, context)
    if enforcement.refusal(rule, command.method):
        return False
    if command.passkey_id and not ((passkey := _passkey(reads, command)) and enforcement.counts_for(rule, passkey)):
        return False
    return rechecking.is_on_record(reads, command, rule, created_ms, context)


def _is_by_session(command: FinishSignIn) -> bool:
    """Whether the second factor is one that a session holds."""
    return isinstance(command, FinishWithSession) and command.by_session


def _session_of(reads: Reads, command: FinishSignIn, context: Context) -> WebSession | None:
    """The session on which a factor of this sign-in rests, unless it has ended."""
    if not (isinstance(command, FinishWithSession) and command.uses_session):
        return None
    session = web_sessions.find_usable(reads, command, command.session, context)
    return session if session is not None and context.now_ms < session.signed_in_ms + command.lifetime_ms else None


def is_same_user(reads: Reads, command: FinishSignIn) -> bool:
    """Whether the name still has the user who began the sign-in. A first factor and claims both need the ID."""
    is_compared = command.permanent_id or command.first or command.claims is not None
    return not is_compared or identities.permanent_id(reads, command.user_id).hex() == command.permanent_id


def _check_first_factor(reads: Reads, command: FinishSignIn, context: Context) -> str:
    if command.first is FirstProof.NONE:
        return ""
    account = resolver.bound_account(reads, command.user_id)
    if command.first is FirstProof.PASSWORD:
        return "" if account and account == command.directory_id else ENDED
    if standing.needs_mark(reads, command.user_id):
        return "user_unmatched"
    if command.first is FirstProof.SESSION:
        if account != command.directory_id or not _has_session_first(reads, command, context):
            return ENDED
    elif command.first is FirstProof.PIN:
        if account or not context.rules.pin_required or command.method not in _TYPED_WITH_PIN:
            return "pin_not_sufficient"
    elif account != command.directory_id or (account and not command.passwordless):
        return ENDED
    elif (passkey := _passkey(reads, command)) is None or not account_links.replaces_password(reads, passkey):
        return "passkey_not_sufficient"
    return "" if resolver.is_local(reads, command.user_id.encode()) else _BY_DIRECTORY[command.account_check]


def _has_session_first(reads: Reads, command: FinishSignIn, context: Context) -> bool:
    """Only a session with a password can go with a new second factor, or with an exemption."""
    session = _session_of(reads, command, context)
    if session is None or not (session.has_password or _is_by_session(command)):
        return False
    return web_sessions.is_first_factor(reads, session, passwordless=command.passwordless)


def _check_claims(reads: Reads, command: FinishSignIn, context: Context) -> str:
    """Check the requested claims. An unknown membership is refused, because omitting it would mean "not a member"."""
    if command.unsuitable:
        return UNSUITABLE
    if (wanted := command.claims) is None:
        return ""
    has_signed_in = claims.may_be_read(reads, command.user_id, context.client_short, context.now_ms)
    if not (has_signed_in or _is_by_session(command)):
        return ENDED
    groups = map(SourcedGroup.parse, wanted.groups)
    if Membership.POSSIBLY in (membership(reads, e, command.user_id, context.now_ms, Purpose.CLAIM) for e in groups):
        return GROUPS_UNKNOWN
    email = claims.email_of(reads, command.user_id)
    if wanted.needs_email and not email:
        return "no_email_address"
    return UNSUITABLE if wanted.email and email_term(wanted.email) != email_term(email) else ""


def _passkey(reads: Reads, command: FinishSignIn) -> Token | None:
    """The passkey of this sign-in, if the user has it, and has used it."""
    token = reads.read(TOKENS, command.passkey_id.encode())
    if token is None or command.method is not Proof.PASSKEY or command.remembered or not token.last_used_ms:
        return None
    return (
        token
        if (token.user_id, token.type, token.status) == (command.user_id, TokenType.PASSKEY, TokenStatus.ACTIVE)
        else None
    )


def _record(
    transaction: Transaction, command: FinishSignIn, verdict: Verdict, application: str, context: Context
) -> tuple[Event, ...]:
    """A session's silent use is recorded once for each application, and displaces nothing in the user's history."""
    key = command.user_id.encode()
    factor = _accepted_factor(transaction, command, context)
    is_silent = command.first is FirstProof.SESSION and _is_by_session(command)
    token_id = _token_id(command, factor)
    finished = transaction.read(FINISHED, key) or ()
    if command.sign_in_id in finished:
        return ()
    if isinstance(command, FinishWithSession):
        counts = factor and callers.counts_for_session(transaction, command.user_id, factor, application, context)
        proved = factor if counts else None
        if (session := _session_of(transaction, command, context)) is None:
            web_sessions.open_session(transaction, command, proved, application, context)
        elif not web_sessions.note_use(transaction, command, session, proved, application, context) and is_silent:
            return ()
        elif command.by_session:
            token_id = next(each.token_id for each in session.factors if each.proof is command.method)
    if not is_silent:
        transaction.write(FINISHED, key, (*finished, command.sign_in_id)[-FINISHED_KEPT:])
        refusals.note_sign_in(transaction, key, context.now_ms)
    first = command.first.name.lower() if command.first else ""
    event = context.change_event(tallies.FINISHED, first, command.user_id, token_id)
    event = replace(event, reason=Reason.ACCEPTED, application=command.application, address=command.address)
    events = enforcement.events_of(event, verdict._replace(reported=()))
    is_proved = factor is not None or context.command_version < features.OWN_FACTORS
    if command.first is FirstProof.PASSWORD and _passkey(transaction, command) is not None and is_proved:
        events += account_links.link(transaction, command.passkey_id, command.directory_id, context)
    return events


def _accepted_factor(reads: Reads, command: FinishSignIn, context: Context) -> Attempt | None:
    """The attempt with the second factor, if the user has given one in this sign-in, and it is still listed."""
    if command.remembered or command.method is Proof.NONE or _is_by_session(command):
        return None
    fitting = (
        each
        for each in reversed(reads.read(ATTEMPTS, command.user_id.encode()) or ())
        if each.reason in ACCEPTANCES
        and callers.is_own(each, command, context)
        and rechecking.method_of(reads, each) is command.method
    )
    if context.command_version >= features.OWN_FACTORS:
        return next((each for each in fitting if command.passkey_id in {"", each.token_id}), None)
    factor = next(fitting, None)
    return factor and replace(factor, token_id=command.passkey_id or factor.token_id)


def _token_id(command: FinishSignIn, factor: Attempt | None) -> str:
    """What was accepted as the second factor. It is empty after an exemption, or if the attempt is no longer listed."""
    if command.remembered or command.method is Proof.NONE:
        return REMEMBERED_BROWSER if command.remembered else ""
    return factor.token_id if factor else command.passkey_id
