"""The browsers that a history's sign-ins leave behind, and the promises about their sessions of single sign-on.

Safety: a browser gets in without a form only as the user of its full sign-in, at an application with the option, and
only until a sign-out, a revocation, a change of the account, a restore or the end of the application's lifetime.
Access: until then, it does get in.

What stands is noted here, from what the history has done. The cluster is never asked whether a session exists.
"""

import base64
import secrets
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from lxml import etree

from cluster.state.browsers.forgetting import web_sessions
from cluster.state.browsers.records import WEB_SESSIONS_MAX
from tests.support.oidc import flow
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import Company
from tests.support.sign_in.directory import Account
from tests.support.sign_in.paths import SHORTCUTS, claims_of, saml_page
from tests.support.sign_in.servers import APPLICATIONS
from tests.support.web.in_process import OTHER_SITE
from watchword.methods import PASSKEY
from watchword.v1.administration_pb2 import USER_STATE_ENABLED, User

HOUR_S = 3600
LIFETIMES_S = {"oidc-session": 10 * HOUR_S, "oidc-passwordless": 10 * HOUR_S, "saml": 4 * HOUR_S}
TRIED = (*LIFETIMES_S, "oidc", "saml-passwordless")
SLACK_MS = 60_000  # a user may have waited for a new code


def applications_with_sessions() -> dict[str, Any]:
    """What replaces these services in APPLICATIONS."""
    options = {name: {"single_sign_on": True, "session_lifetime_s": each} for name, each in LIFETIMES_S.items()}
    return {
        service: {name: own | options.get(name, {}) for name, own in APPLICATIONS[service].items()}
        for service in ("oidc", "saml")
    }


@dataclass(eq=False)
class KeptBrowser:
    """`ended` says why it has no session. `is_crowded`: the user's further sessions may have displaced it."""

    attempt: Attempt
    name: str
    account: Account | None
    password_changed: str
    signed_in_ms: int
    ended: str
    is_crowded: bool = False

    def __repr__(self) -> str:
        return f"the browser of {self.name} at {self.attempt.address}"


class SessionHistory:
    """`seen` counts the admissions without a form, and the refusals by their causes."""

    def __init__(self, firm: Company) -> None:
        self._firm = firm
        self.browsers: list[KeptBrowser] = []
        self._untried: list[KeptBrowser] = []
        self.seen = Counter[str]()

    def choices(self) -> Iterator[tuple[Any, ...]]:
        standing = self._standing()
        yield 14, self.use, standing[-4:], TRIED
        yield 4, self.use, self.browsers, [*LIFETIMES_S]
        yield 1, self.sign_out, standing
        yield 1, self.end_by_helpdesk, [each.name for each in standing]

    def _standing(self, name: str = "") -> list[KeptBrowser]:
        return [each for each in self.browsers if not each.ended and name in {"", each.name}]

    def keep(self, attempt: Attempt, path: str, name: str, account: Account | None) -> None:
        """Note a sign-in. `name` is empty if it was refused or the user is unmatched. A local user has no `account`."""
        application = SHORTCUTS[path][1] if path in SHORTCUTS else path
        if application not in TRIED:
            return
        has_first = "password" in attempt.given or attempt.method == PASSKEY
        is_full = name and application in LIFETIMES_S and has_first and not (account and account.is_expired)
        own = name, account, account.password_changed if account else "", self._firm.org.node.now_ms
        self.browsers.append(browser := KeptBrowser(attempt, *own, "" if is_full else "no full sign-in"))
        if not is_full:
            self._untried.append(browser)
        elif len(standing := self._standing(name)) > WEB_SESSIONS_MAX:
            for each in standing[:-1]:
                each.is_crowded = True

    def end(self, cause: str, name: str = "") -> None:
        """Without a name, everybody's sessions end."""
        for browser in self._standing(name):
            self._end(browser, cause)

    def _end(self, browser: KeptBrowser, cause: str) -> None:
        browser.ended = cause
        self._untried.append(browser)

    async def follow(self, users: Mapping[str, User], step: int) -> None:
        """Call it after each step. It tries the browsers that have just lost their sessions, and the newest other one.

        Older ones stay unused, so that changes of their accounts come and go unseen.
        """
        for browser in self._standing():
            user = users.get(browser.name)
            if user is None or user.source.id != (browser.account.id if browser.account else ""):
                self._end(browser, "renamed or deleted")
            elif user.state != USER_STATE_ENABLED:
                self._end(browser, "disabled")
        while self._untried:
            await self.use(self._untried.pop(), "oidc-passwordless")
        for browser in self._standing()[-1:]:
            await self.use(browser, TRIED[step % len(TRIED)])

    async def use(self, browser: KeptBrowser, application: str) -> bool:
        age_ms, account = self._firm.org.node.now_ms - browser.signed_in_ms, browser.account
        left_ms = LIFETIMES_S.get(application, 0) * 1000 - age_ms
        is_near_end = application in LIFETIMES_S and abs(left_ms) <= SLACK_MS
        cause = browser.ended or _change_of(browser)
        if application not in LIFETIMES_S:
            cause = "no single sign-on"
        elif left_ms < -SLACK_MS:
            cause = cause or "expired"
            if age_ms > max(LIFETIMES_S.values()) * 1000 + SLACK_MS:
                browser.ended = cause
        elif cause and not browser.ended:
            # The front end has now seen the change, unless the cluster has found the session too old.
            browser.ended, browser.is_crowded = "" if is_near_end else cause, True
        elif account and "password" not in browser.attempt.given and "passwordless" not in application:
            cause = cause or "passkey alone"
        user = await self._admitted(browser, application)
        assert not (user and cause), f"{browser} got in without a form: {cause}"
        assert user in {"", browser.name}, "a session has admitted another user"
        assert user or cause or browser.is_crowded or is_near_end, f"{browser} was kept out of {application}"
        self.seen["admitted" if user else cause] += 1
        return bool(user)

    async def _admitted(self, browser: KeptBrowser, application: str) -> str:
        """The user whom the application gets, if no page stops the browser."""
        if application.startswith("saml"):
            tab = await saml_page(application, browser.attempt)
            response = etree.fromstring(base64.b64decode(tab.value("SAMLResponse")) or b"<none/>")
            return response.findtext(".//{*}NameID", "")
        own = {"client_id": application, "scope": "openid profile", "state": secrets.token_hex(8), "login_hint": ""}
        tab = browser.attempt.tab
        await tab.open("/oidc/authorize", headers=OTHER_SITE, params=flow.Flow(None).question | own)
        return (await claims_of(application, tab, self._firm)).get("preferred_username", "")

    async def sign_out(self, browser: KeptBrowser) -> None:
        """Somebody has copied the cookie, and goes on with it."""
        tab = browser.attempt.tab
        copied = [*tab.cookies.jar]
        await tab.open("/oidc/logout", headers=OTHER_SITE)
        if tab.has(button := "//button[@value='sign-out']"):
            await tab.press(button)
        for each in copied:
            tab.cookies.jar.set_cookie(each)
        self._end(browser, "signed out")

    async def end_by_helpdesk(self, name: str) -> None:
        org = self._firm.org
        for session in web_sessions(org.node.state, name, org.node.now_ms):
            await org.operator.forget_browser(name, session.id)
        self.end("ended by the helpdesk", name)


def _change_of(browser: KeptBrowser) -> str:
    if (account := browser.account) is None:
        return ""
    if account.password_changed != browser.password_changed:
        return "password changed"
    return "account disabled" if not account.enabled else "password expired" if account.is_expired else ""
