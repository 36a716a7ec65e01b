"""Single sign-on: a full sign-in opens a session, which is a first factor of its own at other applications.

Each use is decided by the rules in effect then. Only the front end can ask the directory about the account.
"""

from hashlib import blake2b
from hmac import compare_digest
from typing import Final

from msgspec.structs import replace

from cluster.state.browsers import forgetting
from cluster.state.browsers.callers import SessionRight, right_at
from cluster.state.browsers.commands import EndCause, EndWebSession, FinishWithSession, FirstProof, UseWebSession
from cluster.state.browsers.records import (
    APPLICATIONS_MAX,
    METHODS,
    WEB_SESSIONS,
    WEB_SESSIONS_MAX,
    WITHOUT_SESSIONS,
    Factor,
    SpentSession,
    WebSession,
    WebSessions,
)
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RESULT_OK, Code, Result
from cluster.state.core.store import Transaction
from cluster.state.disconnects.records import read_signed_in
from cluster.state.rules import devices, enforcement
from cluster.state.rules.records import Rule
from cluster.state.sessions.records import Proof
from cluster.state.sign_in.records import Attempt
from cluster.state.tokens import account_links
from cluster.state.tokens.records import TOKENS
from cluster.state.users import claims, identities, resolver
from cluster.state.users.records import USERS

_REPEAT_MS: Final = 60_000  # for so long, a form that arrives again gets the cookie too


def find(reads: Reads, user_id: str, digest: bytes, now_ms: int) -> WebSession | None:
    """Return the session, unless it has ended, or the user is now bound to another directory account."""
    own = forgetting.web_sessions(reads, user_id, now_ms)
    session = next((each for each in own if compare_digest(each.digest, digest)), None)
    if session is None or session.directory_id != resolver.bound_account(reads, user_id):
        return None
    is_known = session.directory_id or resolver.is_local(reads, user_id.encode())
    return session if is_known and claims.is_active(reads, user_id, now_ms) else None


def find_usable(
    reads: Reads, command: FinishWithSession | UseWebSession, digest: bytes, context: Context
) -> WebSession | None:
    """Return the session if the caller may use it at the command's application."""
    if (session := find(reads, command.user_id, digest, context.now_ms)) is None:
        return None
    right = right_at(reads, enforcement.place_of(command, context.access).key, context)
    return (
        session
        if right is not SessionRight.NONE and session.is_trusted in {None, right is SessionRight.TRUSTED}
        else None
    )


def methods_of(reads: Reads, user_id: str, session: WebSession, rule: Rule | None) -> list[Proof]:
    """The session's second factors that the rule accepts, the latest first."""
    return [
        each.proof
        for each in reversed(session.factors)
        if not enforcement.refusal(rule, each.proof) and devices.counts(reads, rule, user_id.encode(), each.token_id)
    ]


def is_first_factor(reads: Reads, session: WebSession, *, passwordless: bool) -> bool:
    """Without a password, the session counts only where its passkey alone would."""
    if session.has_password:
        return True
    passkey = reads.read(TOKENS, session.factors[0].token_id.encode())
    return (
        (passwordless or not session.directory_id)
        and passkey is not None
        and account_links.replaces_password(reads, passkey)
    )


@handles(UseWebSession)
def use_session(transaction: Transaction, command: UseWebSession, context: Context) -> Result:
    """A cookie that doesn't count is no failure: the user signs in as usual."""
    rule = enforcement.verdict_for(transaction, command, command.user_id, context).rule
    session = find_usable(transaction, command, command.digest, context)
    if session is None or not _names(transaction, command.user_id).issuperset(map(str.casefold, command.hints)):
        return RESULT_OK
    method = next(iter(methods_of(transaction, command.user_id, session, rule)), Proof.NONE)
    return Result(Code.OK, value=command.ANSWER.encode(method))


def _names(reads: Reads, user_id: str) -> set[str]:
    """How an application may refer to this user. An email address that is also a user name means that user."""
    email = claims.email_of(reads, user_id).casefold()
    permanent_id = identities.permanent_id(reads, user_id).hex()
    return {user_id.casefold(), permanent_id, *[email] * (reads.read_packed(USERS, email.encode()) is None)}


def open_session(
    transaction: Transaction, command: FinishWithSession, factor: Attempt | None, application: str, context: Context
) -> None:
    """Open a session if the accepted sign-in was a full one. It takes over from the browser's earlier session."""
    key = command.user_id.encode()
    is_full = command.first in {FirstProof.PASSWORD, FirstProof.PASSKEY} and command.method in METHODS
    own = transaction.read(WEB_SESSIONS, key) or WebSessions()
    if not (command.opens and is_full) or factor is None or factor.at_ms <= own.spent_ms:
        return
    if (right := right_at(transaction, application, context)) is SessionRight.NONE:
        return
    if not command.directory_id and not resolver.is_local(transaction, key):
        return
    if command.directory_id and not _shows_password_changes(transaction, command, application, context):
        return
    earlier = find(transaction, command.user_id, command.session, context.now_ms)
    session = WebSession(
        command.opens,
        earlier.seed if earlier else blake2b(command.opens, person=b"session index", digest_size=16).digest(),
        command.browser_name,
        command.directory_id,
        command.password_ms,
        command.first is FirstProof.PASSWORD,
        (Factor(command.method, factor.token_id),),
        factor.at_ms,
        context.now_ms,
        factor.at_ms + command.lifetime_ms,
        _add_application(earlier.applications if earlier else (), application),
        None if right is SessionRight.UNCHECKED else right is SessionRight.TRUSTED,
    )
    _store(transaction, command.user_id, command.session, session, context)


def _shows_password_changes(
    transaction: Transaction, command: FinishWithSession, application: str, context: Context
) -> bool:
    """Whether the directory shows password changes. This is also recorded for the application's and the user's page."""
    key = application.encode()
    is_shown = command.password_ms > 0
    if not is_shown and transaction.count(WITHOUT_SESSIONS) < APPLICATIONS_MAX:
        transaction.write(WITHOUT_SESSIONS, key, context.now_ms)
    elif is_shown and transaction.read_packed(WITHOUT_SESSIONS, key) is not None:
        transaction.delete(WITHOUT_SESSIONS, key)
    own = forgetting.sessions_of(transaction, command.user_id)
    if own.lacks_password_time == is_shown and context.command_version >= features.SPENT_SESSIONS:
        transaction.write(WEB_SESSIONS, command.user_id.encode(), replace(own, lacks_password_time=not is_shown))
    return is_shown


def note_use(
    transaction: Transaction,
    command: FinishWithSession,
    before: WebSession,
    factor: Attempt | None,
    application: str,
    context: Context,
) -> bool:
    """Add the application, and a factor that was missing. Returns whether the session has changed."""
    factors = before.factors
    if factor is not None and command.method in METHODS:
        others = (each for each in factors if each.proof is not command.method)
        factors = (*others, Factor(command.method, factor.token_id))
    has_password = before.has_password or command.first is FirstProof.PASSWORD
    after = replace(
        before,
        has_password=has_password,
        factors=factors,
        applications=_add_application(before.applications, application),
    )
    if after != before:
        _store(transaction, command.user_id, before.digest, after, context)
    return after != before


def session_after_finish(reads: Reads, command: FinishWithSession, now_ms: int) -> WebSession | None:
    """The session that an accepted sign-in has used, or has just opened."""
    if command.uses_session:
        return find(reads, command.user_id, command.session, now_ms)
    opened = find(reads, command.user_id, command.opens, now_ms)
    return opened if opened is not None and now_ms < opened.opened_ms + _REPEAT_MS else None


def _add_application(applications: tuple[str, ...], application: str) -> tuple[str, ...]:
    return applications if application in applications else (*applications, application)[-APPLICATIONS_MAX:]


def _store(transaction: Transaction, user_id: str, replaced: bytes, session: WebSession, context: Context) -> None:
    """The browser's spent sessions follow it to its new cookie."""
    others = (each for each in forgetting.web_sessions(transaction, user_id, context.now_ms) if each.digest != replaced)
    own = forgetting.sessions_of(transaction, user_id).with_only(
        (*others, session)[-WEB_SESSIONS_MAX:], context.command_version
    )
    spent = tuple(replace(each, digest=session.digest) if each.digest == replaced else each for each in own.spent)
    transaction.write(WEB_SESSIONS, user_id.encode(), replace(own, spent=spent))


@handles(EndWebSession)
def end_session(transaction: Transaction, command: EndWebSession, context: Context) -> Result:
    """The answer is 1 if the session stays, because neither the user nor its application has asked for this."""
    own = forgetting.web_sessions(transaction, command.user_id, context.now_ms)
    session = next((each for each in own if compare_digest(each.digest, command.digest)), None)
    user_id = command.user_id
    ended = [session.as_spent] if session else []
    if context.command_version >= features.SPENT_SESSIONS and command.cause is EndCause.SIGNED_OUT:
        user_id, ended = _resolve_cookie(transaction, command)
    reachable = {each.application for each in read_signed_in(transaction, user_id.encode()).signed_in}
    if session is None and all(reachable.isdisjoint(each.applications) for each in ended):
        return Result(Code.OK, value=command.ANSWER.encode(0))
    indexes = (each.index_at(enforcement.place_of(command, context.access).key) for each in ended)
    if command.index is not None and not any(compare_digest(command.index.encode(), each.encode()) for each in indexes):
        return Result(Code.OK, value=command.ANSWER.encode(1))
    if session is None:
        forgetting.sign_out(transaction, user_id, ended, context)
        return Result(Code.OK, value=command.ANSWER.encode(0))
    event = forgetting.end_session(transaction, command.user_id, session, command.cause, context)
    event = replace(event, application=command.application, address=command.address)
    return Result(Code.OK, value=command.ANSWER.encode(0), events=(event,))


def _resolve_cookie(reads: Reads, command: EndWebSession) -> tuple[str, list[SpentSession]]:
    """Find the user and the sessions that a cookie belongs to.

    The user may have been renamed since the cookie was set, so its secret is also tried for former holders of its name.
    """
    for user_id in (command.user_id, *resolver.find_renamed_users(reads, command.user_id)):
        if found := forgetting.sessions_of_browser(reads, user_id, command.digest):
            return user_id, found
    return command.user_id, []
