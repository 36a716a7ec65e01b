"""The calls of sign-ins in a browser: SAML, OpenID Connect and Entra ID. `finishing` has those that end one."""

from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from structlog.typing import FilteringBoundLogger

from frontends.password.results import NO_ACCOUNT
from frontends.sign_in.questions import SignInQuestion
from frontends.sign_in.sign_in import (
    ProtocolTurn,
    Proved,
    SharedSignIns,
    SignIn,
    SignInAddress,
    SignInApplication,
    WaitingScreen,
)
from frontends.sign_in.steps import Accept, Choose, Obstacle, Tell, VerifyFactor
from watchword import browser_calls, errors
from watchword.access import AccessContext, Requirement
from watchword.internal_client import InternalClient
from watchword.v1.browsers_pb2 import RequestSetupLinkResponse

_ANY_TURN: Final = ProtocolTurn()


class WebSignIns(SharedSignIns):
    """What the sign-ins of a web program share, and what it may ask about a user before one begins."""

    cluster: InternalClient
    log: FilteringBoundLogger

    def make_sign_in(
        self,
        question: SignInQuestion,
        address: SignInAddress,
        turn: ProtocolTurn = _ANY_TURN,
        offered: frozenset[str] | None = None,
    ) -> BrowserSignIn:
        """The sign-in for one request, with that request's address. `offered` narrows the question's methods."""
        key = question.key or question.application
        methods = frozenset(question.methods) if offered is None else offered
        needs_factor = question.needs_factor or question.has_expired_password
        application = SignInApplication(key, question.application, methods, WaitingScreen.PAGE, needs_factor)
        proved = Proved.NOTHING if question.without_password else Proved.PASSWORD
        return BrowserSignIn(self, question.user, application, address, proved, turn, question)

    async def passkey_options(self) -> str:
        """The WebAuthn request options. Raises FailedPrecondition if the cluster has no domain for passkeys."""
        return await self.cluster.begin_passkey()

    async def permanent_id(self, user: str) -> str:
        return await self.cluster.get_permanent_id(user)

    async def is_active(self, user: str, permanent_id: str, generation: int) -> bool:
        """Whether a user who has signed in earlier still may."""
        return await self.cluster.is_user_active(user, permanent_id, generation)

    async def user_of_account(self, account: str, name: str) -> tuple[str, bool]:
        """Return the user for an Entra ID account (empty if there is none), and whether the account is bound."""
        found = await self.cluster.find_account(account, name)
        return found.user_id, found.bound

    async def bind_account(self, account: str, user: str) -> bool:
        """Bind an Entra ID account to a user. Returns False if the user is already bound to another account."""
        try:
            await self.cluster.bind_account(account, user)
        except errors.FailedPrecondition:
            return False
        return True


@dataclass(frozen=True, slots=True, repr=False)
class BrowserSignIn(SignIn):
    shared: WebSignIns
    question: SignInQuestion

    @property
    def access(self) -> AccessContext:
        has_password = self.proved is Proved.PASSWORD
        return AccessContext(self.application.key, self.address.trusted, has_password, self.question.methods)

    async def assess_requirement(self, *, after_failure: bool) -> Accept | Tell | Choose:
        """Without an answer from the cluster, any method is offered. The rules are enforced when it is used."""
        required = Requirement()
        if self.proved is Proved.PASSWORD:
            try:
                required = await self.assess(NO_ACCOUNT, after_failure=after_failure)
            except errors.WatchwordError as error:
                self.shared.log.warning("no_decision", why=error.reason)
        if required.disabled or required.blocked:
            return Tell(Obstacle.DISABLED if required.disabled else Obstacle.BLOCKED)
        if self.question.has_expired_password or self.question.has_session_first:
            kind = "NO_FACTOR" if required.kind in {"EMAIL_LINK", "ENROLL"} else required.kind
            required = replace(required, kind=kind, remember_ms=0)
        return self.decide(required)

    async def start(self) -> Accept | Tell | Choose:
        """Like `assess_requirement`.

        For a barred user it sends a passcode that is never valid, so that staff see the attempt.
        """
        step = await self.assess_requirement(after_failure=False)
        if isinstance(step, Tell) and step.obstacle in {Obstacle.DISABLED, Obstacle.BLOCKED}:
            with suppress(errors.WatchwordError):
                await self.submit_step(VerifyFactor("-"))
        return step

    async def report_fraud(self) -> bool:
        """Tell staff that someone else knows the user's password. Returns whether that has worked."""
        try:
            await self.shared.cluster.report_fraud(
                self.user, application=self.application.name, address=self.address.recorded
            )
        except errors.WatchwordError as error:
            self.shared.log.warning("fraud_not_reported", why=error.reason)
            return False
        return True

    async def setup_link(self, request_id: str, *, by_email: bool) -> RequestSetupLinkResponse:
        """Get the user a setup link. The cluster checks again that a rule offers it."""
        return await self.shared.cluster.request_setup_link(self.described, by_email=by_email, request_id=request_id)

    async def use_browser(self, secret: bytes) -> browser_calls.Remembered | None:
        """Sign in by a remembered browser's secret. After None, the user is asked as usual."""
        question = self.question
        with suppress(errors.WatchwordError):
            return await self.shared.cluster.use_browser(self.described, secret, question.methods, question.max_age_s)
        return None

    async def remember_browser(self, secret: bytes, method: str, name: str) -> int:
        """Return until when the browser is remembered, or 0. The sign-in succeeds in either case."""
        with suppress(errors.WatchwordError):
            return await self.shared.cluster.remember_browser(self.described, secret, method, name)
        return 0
