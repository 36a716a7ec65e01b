"""Lists and ends remembered browsers and sessions of single sign-on. Each revocation calls `forget_all`."""

from collections.abc import Sequence
from hmac import compare_digest

from msgspec.structs import replace

from cluster.state.browsers.commands import EndCause, ForgetBrowser, ForgetOwnBrowser
from cluster.state.browsers.records import (
    BROWSERS,
    FINISHED,
    RECHECK_WITHIN_MS,
    REMEMBER_WITHIN_MS,
    REVOKED,
    WEB_SESSIONS,
    Browser,
    Browsers,
    SpentSession,
    WebSession,
    WebSessions,
)
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RESULT_OK, Code, Event, Result
from cluster.state.core.store import Transaction
from cluster.state.disconnects import queue
from cluster.state.sessions import sessions
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.users.records import USERS, existing_user


def list_remembered(reads: Reads, user_id: str, now_ms: int) -> tuple[Browser, ...]:
    """The user's browsers that have not expired, oldest first."""
    own = reads.read(BROWSERS, user_id.encode()) or Browsers()
    return tuple(each for each in own.browsers if now_ms < each.until_ms)


def sessions_of(reads: Reads, user_id: str) -> WebSessions:
    return reads.read(WEB_SESSIONS, user_id.encode()) or WebSessions()


def web_sessions(reads: Reads, user_id: str, now_ms: int) -> tuple[WebSession, ...]:
    """The user's sessions that have not expired."""
    return tuple(each for each in sessions_of(reads, user_id).sessions if now_ms < each.until_ms)


def sessions_of_browser(reads: Reads, user_id: str, digest: bytes) -> list[SpentSession]:
    """All sessions that a sign-out with this cookie concerns, including spent and expired ones."""
    return [each for each in sessions_of(reads, user_id).for_sign_out if compare_digest(each.digest, digest)]


def sign_out(transaction: Transaction, user_id: str, ended: Sequence[SpentSession], context: Context) -> None:
    """Queue the logouts of these sessions, and forget them."""
    for session in ended:
        for application in session.applications:
            queue.put_sign_out(transaction, user_id, application, bytes.fromhex(session.index_at(application)), context)
    own = sessions_of(transaction, user_id)
    live = (e for e in own.sessions if e.as_spent not in ended)
    spent = (e for e in own.spent if e not in ended)
    transaction.write(WEB_SESSIONS, user_id.encode(), replace(own, sessions=tuple(live), spent=tuple(spent)))


def sign_out_everywhere(transaction: Transaction, user_id: str, context: Context) -> None:
    """Queue every logout that the user's applications can get."""
    if context.command_version >= features.SPENT_SESSIONS:
        sign_out(transaction, user_id, sessions_of(transaction, user_id).for_sign_out, context)
        queue.put_all_sign_outs(transaction, user_id, context)


def end_session(transaction: Transaction, user_id: str, ended: WebSession, cause: EndCause, context: Context) -> Event:
    """Only a sign-out reaches the session's applications."""
    if cause is EndCause.SIGNED_OUT:
        earlier = (each for each in sessions_of(transaction, user_id).spent if each.digest == ended.digest)
        sign_out(transaction, user_id, (*earlier, ended.as_spent), context)
    left = tuple(each for each in web_sessions(transaction, user_id, context.now_ms) if each.digest != ended.digest)
    _keep_only(transaction, user_id, left, context)
    return context.change_event("web_session_ended", f"{ended.id} {cause.name.lower()}", user_id)


def _keep_only(transaction: Transaction, user_id: str, left: tuple[WebSession, ...], context: Context) -> None:
    own = sessions_of(transaction, user_id).with_only(left, context.command_version)
    transaction.write(WEB_SESSIONS, user_id.encode(), replace(own, spent_ms=context.now_ms))


def forget_all(transaction: Transaction, user_id: str, context: Context) -> None:
    """Forget the user's browsers, and make sure that no sign-in that has just succeeded can add one, or go on."""
    if context.command_version < features.REMEMBERED_BROWSERS:
        return
    key = user_id.encode()
    if transaction.read_packed(WEB_SESSIONS, key) is not None:
        _keep_only(transaction, user_id, (), context)
    ages_ms = [context.now_ms - each.at_ms for each in transaction.read(ATTEMPTS, key) or ()]
    may_be_in_use = transaction.read_packed(FINISHED, key) is not None or any(
        each <= RECHECK_WITHIN_MS for each in ages_ms
    )
    if context.command_version >= features.RECHECKED_SIGN_INS and may_be_in_use:
        transaction.write(REVOKED, key, context.now_ms)
    if any(each < REMEMBER_WITHIN_MS for each in ages_ms):
        transaction.write(BROWSERS, key, Browsers(spent_ms=context.now_ms))
    elif transaction.read_packed(BROWSERS, key) is not None:
        transaction.delete(BROWSERS, key)


def generation(reads: Reads, user_id: str) -> int:
    """A number that changes with each revocation after a finished sign-in, and with each new user of the name."""
    user = reads.read(USERS, key := user_id.encode())
    return reads.read(REVOKED, key) or (user.created_ms if user else -1)


@handles(ForgetBrowser)
def forget_browser(transaction: Transaction, command: ForgetBrowser, context: Context) -> Result:
    """It also succeeds if the browser is not remembered. NOT_FOUND: `user_id`."""
    existing_user(transaction, command.user_id)
    return _forget(transaction, command.user_id, command.browser_id, context)


@handles(ForgetOwnBrowser)
def forget_own_browser(transaction: Transaction, command: ForgetOwnBrowser, context: Context) -> Result:
    session = sessions.session_of(transaction, command.session, context.now_ms)
    return _forget(transaction, session.user_id, command.browser_id, context)


def _forget(transaction: Transaction, user_id: str, browser_id: str, context: Context) -> Result:
    for session in web_sessions(transaction, user_id, context.now_ms):
        if session.id == browser_id:
            return Result(Code.OK, events=(end_session(transaction, user_id, session, EndCause.SIGNED_OUT, context),))
    browsers = list_remembered(transaction, user_id, context.now_ms)
    found = next((each for each in browsers if each.id == browser_id), None)
    if found is None:
        return RESULT_OK
    left = tuple(each for each in browsers if each is not found)
    transaction.write(BROWSERS, user_id.encode(), Browsers(left, context.now_ms))
    return Result(Code.OK, events=(context.change_event("browser_forgotten", f"{found.id} {found.key}", user_id),))
