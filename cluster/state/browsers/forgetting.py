"""Lists and ends remembered browsers and sessions of single sign-on. Each revocation calls `forget_all`."""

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
    WebSession,
    WebSessions,
)
from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RESULT_OK, Code, Event, Result
from cluster.state.core.store import Transaction
from cluster.state.core.vocabulary import handles
from cluster.state.disconnects import queue
from cluster.state.sessions import sessions
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.users.records import USERS, existing_user


def remembered(reads: Reads, user_id: str, now_ms: int) -> tuple[Browser, ...]:
    """The user's browsers that have not expired, oldest first."""
    own = reads.read(BROWSERS, user_id.encode()) or Browsers()
    return tuple(each for each in own.browsers if now_ms < each.until_ms)


def web_sessions(reads: Reads, user_id: str, now_ms: int) -> tuple[WebSession, ...]:
    """The user's sessions that have not expired."""
    own = reads.read(WEB_SESSIONS, user_id.encode()) or WebSessions()
    return tuple(each for each in own.sessions if now_ms < each.until_ms)


def end_session(transaction: Transaction, user_id: str, ended: WebSession, cause: EndCause, context: Context) -> Event:
    """Only a sign-out reaches the session's applications."""
    for application in ended.applications if cause is EndCause.SIGNED_OUT else ():
        queue.put_sign_out(transaction, user_id, application, bytes.fromhex(ended.index_at(application)), context)
    left = tuple(each for each in web_sessions(transaction, user_id, context.now_ms) if each.digest != ended.digest)
    transaction.write(WEB_SESSIONS, user_id.encode(), WebSessions(left, context.now_ms))
    return context.change("web_session_ended", f"{ended.id} {cause.name.lower()}", user_id)


def forget_all(transaction: Transaction, user_id: str, context: Context) -> None:
    """Forget the user's browsers, and make sure that no sign-in that has just succeeded can add one, or go on."""
    if context.command_version < features.REMEMBERED_BROWSERS:
        return
    key = user_id.encode()
    if transaction.packed(WEB_SESSIONS, key) is not None:
        transaction.write(WEB_SESSIONS, key, WebSessions(spent_ms=context.now_ms))
    ages_ms = [context.now_ms - each.at_ms for each in transaction.read(ATTEMPTS, key) or ()]
    may_be_in_use = transaction.packed(FINISHED, key) is not None or any(each <= RECHECK_WITHIN_MS for each in ages_ms)
    if context.command_version >= features.RECHECKED_SIGN_INS and may_be_in_use:
        transaction.write(REVOKED, key, context.now_ms)
    if any(each < REMEMBER_WITHIN_MS for each in ages_ms):
        transaction.write(BROWSERS, key, Browsers(spent_ms=context.now_ms))
    elif transaction.packed(BROWSERS, key) is not None:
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
    browsers = remembered(transaction, user_id, context.now_ms)
    found = next((each for each in browsers if each.id == browser_id), None)
    if found is None:
        return RESULT_OK
    left = tuple(each for each in browsers if each is not found)
    transaction.write(BROWSERS, user_id.encode(), Browsers(left, context.now_ms))
    return Result(Code.OK, events=(context.change("browser_forgotten", f"{found.id} {found.key}", user_id),))
