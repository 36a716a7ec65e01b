"""The flow from an emailed link to a first PIN, for users who have a device or phone.

They verify their identity with that device or phone. The link replaces the PIN that would otherwise come first.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.pins import without_separators
from frontends.portal.pages import APPLICATION, Portal
from frontends.portal.phones import AWAITED_S
from frontends.portal.sign_in import PortalSignIn
from frontends.portal.visit import PortalVisit, browser_of
from frontends.web import languages
from frontends.web.forms import form_of
from frontends.web.site import origin_at
from watchword import errors
from watchword.methods import APP, CALL, METHODS, TEXT
from watchword.v1.self_service_pb2 import Link


@dataclass(frozen=True, slots=True)
class FirstPin:
    """The verification step. The link's own page is `Enrollment.portal_link`."""

    portal: Portal
    sign_in: PortalSignIn

    def routes(self) -> tuple[Route, ...]:
        return self.portal.route("/enrol/confirm", self.portal_confirm, self.portal_confirmed)

    async def portal_confirm(self, _: Request, visit: PortalVisit) -> Response:
        """Show the page for a pending call, text message or app request."""
        if not visit.call:
            return self.portal.go("/enrol", visit)
        return self.portal.show("phone-test", visit, action="/enrol/confirm", back="/enrol")

    async def portal_confirmed(self, request: Request, visit: PortalVisit) -> Response:
        """Handle a code, a button that selects a phone method, or a poll from the waiting page."""
        form = await form_of(request)
        browser = browser_of(request)
        if not visit.link or not browser:
            return self.portal.go("/enrol", visit)
        link = Link(secret=visit.link, browser=bytes.fromhex(browser))
        if way := next((each for each in (CALL, TEXT, APP) if METHODS[each].name in form), ""):
            return await self._reach(request, form, visit, link, way)
        code = without_separators(form.get("code", ""))
        again = "/enrol/confirm" if visit.by_text else "/enrol"
        if not code and (visit.by_text or not visit.call):
            return self.portal.go(again, visit.but(notice="no_code"))
        if not code and (await self.portal.site.sign_ins.cluster.await_(visit.call, timeout_s=AWAITED_S)).is_open:
            return self.portal.go("/enrol/confirm", visit)
        try:
            opened = await self.portal.cluster.open_session(
                passcode=code,
                challenge_id="" if code else visit.call,
                pin_link=link,
                **origin_at(APPLICATION, request),
                request_id=self.portal.request_id(form, visit.link, browser, code or visit.call),
            )
        except errors.InvalidArgument:  # no passcode at all: too long, or with control characters
            return self.portal.go(again, visit.but(notice="try_again"))
        if (answer := await self.sign_in.open(opened, for_pin=True)) is not None:
            return answer
        if visit.by_text:
            return self.portal.go(again, visit.but(notice="text_wrong"))
        return self.portal.go(again, visit.but(call="", notice="try_again" if code else "no_answer"))

    async def _reach(
        self, request: Request, form: Mapping[str, str], visit: PortalVisit, link: Link, way: str
    ) -> Response:
        begun = await self.portal.cluster.begin_by_link(
            link,
            method=way,
            language=languages.current(),
            **origin_at(APPLICATION, request),
            request_id=self.portal.request_id(form, visit.link, way),
        )
        if not begun.is_open:
            return self.portal.go("/enrol", visit.but(call="", notice="no_answer"))
        reached = visit.but(
            call=begun.challenge_id, by_text=way == TEXT, by_app=way == APP, where=begun.where, number=begun.number
        )
        return self.portal.go("/enrol/confirm", reached)
