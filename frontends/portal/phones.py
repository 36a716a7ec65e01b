"""Adds a phone number, which is first verified by a call or a text message."""

from dataclasses import dataclass

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.pins import without_separators
from frontends.portal.enrollment import Enrollment
from frontends.portal.pages import Portal, requires_session
from frontends.portal.visit import PortalVisit
from frontends.web import languages
from frontends.web.form_pages import RefusedForm
from frontends.web.forms import form_of
from watchword import errors
from watchword.v1 import people_pb2 as people

AWAITED_S = 8.0  # below the 15 s timeout of load balancers
LOOK_S = 0.1  # to learn whether a challenge is still open


@dataclass(frozen=True, slots=True)
class Phones:
    portal: Portal
    enrolment: Enrollment

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.portal.route("/add/phone", self.portal_phone, self.portal_phone_sent),
            *self.portal.route("/add/phone/test", self.portal_phone_test, self.portal_phone_tested),
        )

    @requires_session
    async def portal_phone(self, request: Request, visit: PortalVisit) -> Response:
        return await self._form(visit, is_backup=request.query_params.get("place") == "backup")

    async def _form(self, visit: PortalVisit, *, is_backup: bool, refused: RefusedForm | None = None) -> Response:
        own = await self.portal.cluster.get_self(visit.session)
        ways = [
            way
            for way in (people.METHOD_PHONE_CALL, people.METHOD_TEXT_MESSAGE)
            if way in own.phone_methods and not (is_backup and way == people.METHOD_TEXT_MESSAGE)
        ]
        return self.portal.show(
            "phone",
            visit,
            own=own,
            is_backup=is_backup,
            ways=ways,
            replaced=own.backup_phone if is_backup else own.phone,
            refused=refused,
        )

    @requires_session
    async def portal_phone_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        number = form.get("number", "").strip()
        is_backup = form.get("place") == "backup"
        by_text = "text" in form
        refused = RefusedForm(form, "number")
        try:
            begun = await self.portal.cluster.begin_phone(
                visit.session,
                number,
                method="TEXT_MESSAGE" if by_text else "PHONE_CALL",
                backup=is_backup,
                language=languages.current(),
                request_id=self.portal.request_id(form, number, str(by_text)),
            )
        except errors.InvalidArgument:
            return await self._form(visit.but(notice="number_refused"), is_backup=is_backup, refused=refused)
        if not begun.is_open:
            notice = await self._explain_refusal(visit, begun.reason, by_text)
            return await self._form(visit.but(notice=notice), is_backup=is_backup, refused=refused)
        tested = visit.but(call=begun.challenge_id, by_text=by_text, where=begun.where, number=begun.number)
        return self.portal.go("/add/phone/test", tested.but(is_backup=is_backup, replaces_phone="replaces" in form))

    async def _explain_refusal(self, visit: PortalVisit, reason: str, by_text: bool) -> str:
        """Return the notice for a number that was not tried. The cluster refuses a lost one like a closed method."""
        if reason == "COUNTRY_CLOSED":
            return "country_closed"
        if reason != "METHOD_NOT_ALLOWED":
            return "no_answer"
        own = await self.portal.cluster.get_self(visit.session)
        method = people.METHOD_TEXT_MESSAGE if by_text else people.METHOD_PHONE_CALL
        return "number_barred" if method in own.phone_methods else "method_closed"

    @requires_session
    async def portal_phone_test(self, _: Request, visit: PortalVisit) -> Response:
        if not visit.call:
            return self.portal.go("/add/phone", visit)
        return self.portal.show("phone-test", visit, action="/add/phone/test", back=_form_of_number(visit))

    @requires_session
    async def portal_phone_tested(self, request: Request, visit: PortalVisit) -> Response:
        """Verify the number. For a call, a script submits this form immediately, and it waits for the user."""
        form = await form_of(request)
        code = without_separators(form.get("code", "")) if visit.by_text else ""
        if not visit.call:
            return self.portal.go("/add/phone", visit)
        if not visit.by_text:
            awaited = await self.portal.site.sign_ins.cluster.await_(visit.call, timeout_s=AWAITED_S)
            if awaited.is_open:
                return self.portal.go("/add/phone/test", visit)
        ended = visit.but(call="", where="", number="")
        if not await self.portal.cluster.confirm_phone(
            visit.session, visit.call, code=code, request_id=self.portal.request_id(form, visit.call, code)
        ):
            if not visit.by_text:
                return self.portal.go(_form_of_number(visit), ended.but(notice="no_answer"))
            if (await self.portal.site.sign_ins.cluster.await_(visit.call, timeout_s=LOOK_S)).is_open:
                return self.portal.go("/add/phone/test", visit.but(notice="text_wrong"))
            return self.portal.go(_form_of_number(visit), ended.but(notice="text_over"))
        return await self.enrolment.redirect_after_device(
            ended, "phone_replaced" if visit.replaces_phone else "phone_added"
        )


def _form_of_number(visit: PortalVisit) -> str:
    return "/add/phone?place=backup" if visit.is_backup else "/add/phone"
