"""Sessions of single sign-on that are kept through a history of `access_history`, as sign-in pages open and use them.

A session admits its user exactly where a new code would, until it ends. After that, it admits nobody, whatever is
restored, reverted or repeated. What has ended is noted here; the cluster is asked only for its decisions.
"""

import secrets
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field

from tests.support.rules.organization import Organization
from tests.support.services.site import CSR, leaf_of
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.v1 import browsers_pb2 as browsers
from watchword.v1.administration_pb2 import ROLE_FRONTEND, ROLE_SESSIONS, USER_STATE_ENABLED, User
from watchword.v1.authentication_pb2 import PROOF_CODE

LIFETIME_S = 4 * 3600
ENDED_KEPT = 4


@dataclass(eq=False)
class KeptSession:
    """`ended` says why it admits nobody."""

    name: str
    permanent_id: str
    account: str
    until_ms: int
    ended: str = ""
    secret: bytes = field(default_factory=lambda: secrets.token_bytes(32))


class SessionHistory:
    """A user has one standing session at most. `seen` counts the admissions, and the refusals by their causes."""

    def __init__(self, org: Organization, seen: Counter[str]) -> None:
        self._org, self._seen = org, seen
        self._standing: dict[str, KeptSession] = {}
        self._ended: list[KeptSession] = []

    async def start(self) -> None:
        added = await self._org.operator.add_client("pages", [ROLE_FRONTEND, ROLE_SESSIONS], CSR)
        self._pages = self._org.client(leaf_of(added))

    @property
    def names(self) -> list[str]:
        return sorted(self._standing)

    async def open(self, user: User, application: str, code: str) -> None:
        name, org = user.user_id, self._org
        if name in self._standing or not user.source.id:
            return
        await self._pages.verify(name, code, application=application, access=_sign_in(name, application).access)
        until_ms = org.node.now_ms + LIFETIME_S * 1000
        session = KeptSession(name, await org.frontend.get_permanent_id(name), user.source.id, until_ms)
        opening = browsers.SingleSignOn(new_secret=session.secret, password_ms=1)
        if await self._finish(session, application, browsers.FIRST_PROOF_PASSWORD, opening):
            self._standing[name] = session

    def end(self, cause: str, name: str = "") -> None:
        """Without a name, everybody's sessions end."""
        for each in [each for each in self._standing if name in {"", each}]:
            self._standing[each].ended = cause
            self._ended = [*self._ended, self._standing.pop(each)][-ENDED_KEPT:]

    async def sign_out(self, name: str) -> None:
        sign_in = _sign_in(name, "shop")
        await self._org.frontend.end_web_session(sign_in, self._standing[name].secret, browsers.END_CAUSE_SIGNED_OUT)
        self.end("signed out", name)

    async def check(self, users: Mapping[str, User], by_code: Mapping[str, Collection[str]], tried: list[str]) -> None:
        """`by_code` has the applications that accept each user's code."""
        for name, session in [*self._standing.items()]:
            if (user := users.get(name)) is None or user.source.id != session.account:
                self.end("renamed or deleted", name)
            elif user.state != USER_STATE_ENABLED:
                self.end("disabled", name)
            elif self._org.node.now_ms >= session.until_ms:
                self.end("expired", name)
        for session in self._ended:
            for name in (each for each, user in users.items() if user.source.id == session.account):
                for application in [each for each in tried if each in by_code[name]][:1]:
                    is_admitted = await self._use(session, name, application)
                    assert not is_admitted, f"{name} got in without a form: {session.ended}"
                    self._seen[f"session: {session.ended}"] += 1
        for name, session in self._standing.items():
            for application in tried:
                is_admitted = await self._use(session, name, application)
                assert is_admitted <= (application in by_code[name]), f"{name} got in without a form: {application}"
                assert is_admitted >= (application in by_code[name]), f"{name}'s session doesn't count at {application}"
                self._seen["session: admitted" if is_admitted else "session: refused by rules"] += 1

    async def _use(self, session: KeptSession, name: str, application: str) -> bool:
        session.name, session.permanent_id = name, await self._org.frontend.get_permanent_id(name)
        using = browsers.SingleSignOn(secret=session.secret, by_session=True)
        return await self._finish(session, application, browsers.FIRST_PROOF_SESSION, using)

    async def _finish(self, session: KeptSession, application: str, first: int, own: browsers.SingleSignOn) -> bool:
        own.lifetime_seconds = LIFETIME_S
        request = browsers.FinishSignInRequest(
            method=PROOF_CODE,
            sign_in_id=secrets.token_bytes(8),
            first=first,
            permanent_id=session.permanent_id,
            directory_id=session.account,
            account_check=browsers.ACCOUNT_CHECK_PASSED,
            single_sign_on=own,
        )
        return not (await self._pages.finish_sign_in(_sign_in(session.name, application), request)).cause


def _sign_in(name: str, application: str) -> SignInDescription:
    return SignInDescription(
        name, AccessContext(application, password_checked=True, page_methods=("CODE", "PASSKEY")), application
    )
