"""Portal sign-in by phone call, text message or the Watchword app.

The PIN or password is checked first, so that an attacker can't make other users' phones ring.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.errors import NoDecision
from frontends.pins import without_separators
from frontends.portal.pages import APPLICATION, Portal
from frontends.portal.phones import AWAITED_S
from frontends.portal.sign_in import PortalSignIn
from frontends.portal.visit import PortalVisit
from frontends.sign_in.sign_in import ProtocolTurn, Proved, SignIn, SignInApplication, WaitingScreen
from frontends.sign_in.steps import Ask, BeginByPhone, Stage
from frontends.sign_in.tries import RefusalPace
from frontends.web.forms import form_of
from frontends.web.site import origin_at, sign_in_address
from watchword import errors
from watchword.challenge_calls import SESSION_BYTES
from watchword.methods import APP, BY_PHONE, CALL, TEXT

_APPLICATION = SignInApplication(APPLICATION, APPLICATION, BY_PHONE, WaitingScreen.PAGE, needs_factor=True)


@dataclass(frozen=True, slots=True)
class PhoneSignIn:
    """The pages that the option `[portal] phones` enables."""

    portal: Portal
    sign_in: PortalSignIn
    # A password is tried only for users with a phone, which must not show.
    pace: RefusalPace = field(default_factory=RefusalPace)

    def routes(self) -> tuple[Route, ...]:
        if not self.portal.phones:
            return ()
        return (
            *self.portal.route("/phone", self.portal_by_phone, self.portal_by_phone_sent),
            *self.portal.route("/phone/answer", self.portal_answer, self.portal_answered),
        )

    async def portal_by_phone(self, _: Request, visit: PortalVisit) -> Response:
        if not visit.user:
            return self.portal.go("/", visit)
        return self.portal.show("phone-sign-in", visit, by_pin=self._asks_for_pin(visit))

    def _asks_for_pin(self, visit: PortalVisit) -> bool:
        """Whether the PIN is asked for: there is no directory, or the PIN is required in addition to the password."""
        return self.portal.passwords is None or visit.pin_due

    async def portal_by_phone_sent(self, request: Request, visit: PortalVisit) -> Response:
        """Start the challenge. Unknown users and users without a phone get the same response as a wrong password."""
        form = await form_of(request)
        if not visit.user:
            return self.portal.go("/phone", visit)
        async with self.portal.site.wait_for_admission(request, APPLICATION, visit.user, has_begun=visit.pin_due):
            began_s = asyncio.get_running_loop().time()
            if (called := await self._call(request, form, visit)) is not None:
                return self.portal.go("/phone/answer" if called.call else "/phone", called)
            await self.pace.wait(began_s, self.portal.site.sign_ins.admission)
        return self.portal.go("/phone", visit.after_refusal("not_reached", too_often="entry_too_often"))

    async def _call(self, request: Request, form: Mapping[str, str], visit: PortalVisit) -> PortalVisit | None:
        """Start a challenge after a correct PIN or password. Returns None if that is wrong or no challenge starts.

        If the returned visit has no `call`, the password has expired, the user is locked, or the PIN is due.
        """
        secret = form.get("secret", "")
        method = APP if "app" in form else TEXT if "text" in form else CALL
        request_id = self.portal.request_id(form, "phone", visit.user, secret)
        has_password = visit.pin_due
        by_pin = self._asks_for_pin(visit)
        if by_pin and not without_separators(secret):
            return None  # the cluster takes a request without a PIN to mean that a password was checked
        try:
            if self.portal.passwords is not None and not by_pin:
                visit = visit.but(user=(await self.portal.passwords.account_of(visit.user)).name or visit.user)
                refusal = await self.portal.passwords.refusal(visit.user, secret, sign_in_address(request))
                if refusal is not None and not refusal.is_changeable:
                    return visit.but(call="", notice="password_expired") if refusal.is_expired else None
                has_password = True
                visit = visit.but(expired=refusal.account.directory_id if refusal else "")
            sign_in = self._sign_in(request, visit, bytes.fromhex(request_id)[:SESSION_BYTES])
            outcome = await sign_in.submit_step(BeginByPhone(method, without_separators(secret) if by_pin else ""))
        except NoDecision as error:
            self.portal.site.log.warning("no_directory", why=str(error))
            return None
        except errors.InvalidArgument:
            return None
        step = outcome.step
        if not isinstance(step, Ask):
            is_locked = has_password and outcome.challenge.reason == "LOCKED"
            return visit.but(call="", notice="locked", until_ms=outcome.challenge.until_ms) if is_locked else None
        if (begun := step.challenge) is None:
            return visit.but(pin_due=True, call="") if step.stage is Stage.PIN and has_password else None
        return visit.but(
            call=begun.challenge_id,
            by_text=begun.decision == "CHALLENGE",
            by_app=begun.method == APP,
            where=begun.where,
            number=begun.number,
            has_password=has_password,
            pin_due=False,
        )

    def _sign_in(self, request: Request, visit: PortalVisit, session: bytes = b"") -> SignIn:
        """Nothing counts as proved, even after a password: no rule may exempt a user at the portal."""
        shared = self.portal.site.sign_ins
        address = sign_in_address(request)
        return SignIn(shared, visit.user, _APPLICATION, address, Proved.NOTHING, ProtocolTurn(session=session))

    async def portal_answer(self, _: Request, visit: PortalVisit) -> Response:
        if not visit.call:
            return self.portal.go("/phone", visit)
        action = "/code" if visit.by_text else "/phone/answer"  # a code from a text message is verified like any other
        return self.portal.show("phone-test", visit, action=action, back="/phone")

    async def portal_answered(self, request: Request, visit: PortalVisit) -> Response:
        """Wait for the end of the challenge. A script submits this form as soon as the page loads."""
        form = await form_of(request)
        if not visit.call:
            return self.portal.go("/phone", visit)
        if (await self._sign_in(request, visit).poll(visit.call, AWAITED_S)).challenge.is_open:
            return self.portal.go("/phone/answer", visit)
        opened = await self.portal.cluster.open_session(
            challenge_id=visit.call,
            **origin_at(APPLICATION, request),
            request_id=self.portal.request_id(form, visit.call),
        )
        return await self.sign_in.open(
            opened, has_password=visit.has_password, expired=visit.expired
        ) or self.portal.go("/phone", PortalVisit(user=visit.user, notice="no_answer"))
