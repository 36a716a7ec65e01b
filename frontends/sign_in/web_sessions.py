"""The calls of single sign-on. A session is a first factor of its own: no password is checked when it is used."""

from collections.abc import Sequence

from frontends.password.account_state import AccountStatus
from frontends.sign_in.browser import BrowserSignIn
from frontends.sign_in.questions import UsedSession
from watchword.v1 import browsers_pb2 as browsers


async def use(
    sign_in: BrowserSignIn, secret: bytes, hints: Sequence[str], *, passwordless: bool
) -> browsers.UseWebSessionResponse:
    """Ask what the session is worth at this application. That admits nobody. Raises WatchwordError."""
    asked = browsers.UseWebSessionRequest(secret=secret, hints=hints, passwordless=passwordless)
    return await sign_in.shared.cluster.use_web_session(sign_in.described, asked)


async def survives(sign_in: BrowserSignIn, session: UsedSession, account: AccountStatus) -> bool:
    """Whether the session counts now. It is ended if its account has changed, and only waits outside the logon hours.

    An earlier time of the password comes from a server that lags, and ends nothing.
    """
    if account.is_enabled and not account.must_change and account.password_ms <= session.password_ms:
        return account.password_ms > 0 and not account.is_outside_hours
    await sign_in.shared.cluster.end_web_session(sign_in.described, session.secret, browsers.END_CAUSE_ACCOUNT_CHANGED)
    return False


async def sign_out(sign_in: BrowserSignIn, secret: bytes, index: str | None = None) -> bool:
    """End the session; with `index`, only if that is its index here. Returns False if it is still open."""
    return await sign_in.shared.cluster.end_web_session(sign_in.described, secret, browsers.END_CAUSE_SIGNED_OUT, index)
