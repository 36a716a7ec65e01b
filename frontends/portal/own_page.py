"""The user's account page, and the forms on it."""

from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.pins import without_separators
from frontends.portal.notices import PIN_NOTICES
from frontends.portal.pages import Portal, requires_session
from frontends.portal.visit import PortalVisit
from frontends.web import languages, method_labels
from frontends.web.form_pages import RefusedForm, language_set
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword import errors
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import people_pb2 as people
from watchword.v1 import self_service_pb2 as self_service

PROOFS: Final = {**method_labels.PROOFS, authentication.PROOF_BYPASS: said("Bypass code")}
METHODS: Final = {**method_labels.METHODS, people.METHOD_OATH_TOKEN: said("Authenticator app or hardware token")}
PLACES: Final = {"first": self_service.PHONE_PLACE_FIRST, "backup": self_service.PHONE_PLACE_BACKUP}
CODES_LOW: Final = 3


@dataclass(frozen=True, slots=True)
class OwnPage:
    portal: Portal

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.portal.route("/me", self.portal_me),
            *self.portal.route("/pin", self.portal_pin, self.portal_pin_sent),
            *self.portal.route("/device", self.portal_rename, self.portal_device),
            *self.portal.route("/remove", self.portal_remove),
            self.portal.form("/settings", self.portal_settings),
            self.portal.form("/browser", self.portal_forget_browser),
            *self.portal.route("/not-me", self.portal_ask_not_me, self.portal_not_me),
        )

    @requires_session
    async def portal_me(self, request: Request, visit: PortalVisit) -> Response:
        own = await self.portal.cluster.get_self(visit.session)
        known = languages.first_supported_language([own.language])
        if known and known != languages.current() and languages.COOKIE not in request.cookies:
            return language_set(self.portal.go("/me", visit), known)
        return self.portal.show(
            "me",
            visit,
            own=own,
            stored_language=known or "",
            advice=self.portal.advice(own, visit),
            needs_first_pin=self.portal.needs_first_pin(own, visit),
            codes_low=0 < own.recovery_codes <= CODES_LOW,
            proofs=PROOFS,
            methods=METHODS,
            # A VPN can't use a passkey. If it is the default already, saving the form must not change that.
            defaults=[each for each in own.methods if each != people.METHOD_PASSKEY or each == own.method],
        )

    @requires_session
    async def portal_rename(self, request: Request, visit: PortalVisit) -> Response:
        device = _device_in(request, await self.portal.cluster.get_self(visit.session))
        return self.portal.show("rename", visit, device=device) if device else self.portal.go("/me", visit)

    @requires_session
    async def portal_remove(self, request: Request, visit: PortalVisit) -> Response:
        """Ask for confirmation before a device or a phone is removed."""
        own = await self.portal.cluster.get_self(visit.session)
        place = request.query_params.get("phone", "")
        if device := _device_in(request, own):
            return self.portal.show("sure", visit, device=device, action="/device", field="remove", value="1")
        if phone := {"first": own.phone, "backup": own.backup_phone}.get(place):
            return self.portal.show(
                "sure", visit, device=None, phone=phone, action="/settings", field="without_phone", value=place
            )
        return self.portal.go("/me", visit)

    @requires_session
    async def portal_device(self, request: Request, visit: PortalVisit) -> Response:
        """Renames or removes a device."""
        form = await form_of(request)
        token_id = form.get("token_id", "")
        name = form.get("name", "").strip()
        if "remove" in form:
            await self.portal.cluster.remove_device(visit.session, token_id, request_id=self.portal.request_id(form))
            return self.portal.go("/me", visit.but(notice="removed"))
        try:
            await self.portal.cluster.rename_device(
                visit.session, token_id, name, request_id=self.portal.request_id(form, token_id, name)
            )
        except errors.InvalidArgument:
            own = await self.portal.cluster.get_self(visit.session)
            if (device := next((each for each in own.devices if each.token_id == token_id), None)) is None:
                raise
            refused = RefusedForm(form, "name")
            return self.portal.show("rename", visit.but(notice="name_refused"), device=device, refused=refused)
        return self.portal.go("/me", visit.but(notice="renamed"))

    @requires_session
    async def portal_settings(self, request: Request, visit: PortalVisit) -> Response:
        """Changes the language or the preferred method, or removes a phone."""
        form = await form_of(request)
        changed = {name: value for name, value in form.items() if value != form.get(f"{name}_before")}
        language = languages.first_supported_language([changed.get("language", "")])
        method = changed.get("method", "")
        without = PLACES.get(form.get("without_phone", ""), self_service.PHONE_PLACE_UNSPECIFIED)
        await self.portal.cluster.set_own_person(
            visit.session,
            language=language or None,
            method=people.Method.Name(int(method)).removeprefix("METHOD_")  # type: ignore[arg-type]
            if method in map(str, METHODS)
            else "",
            without_phone=without,
            request_id=self.portal.request_id(form, language, method, str(without)),
        )
        answer = self.portal.go("/me", visit.but(notice="removed" if without else "saved"))
        return language_set(answer, language) if language else answer

    @requires_session
    async def portal_forget_browser(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        browser_id = form.get("browser_id", "")
        try:
            await self.portal.cluster.forget_own_browser(
                visit.session, browser_id, request_id=self.portal.request_id(form, browser_id)
            )
        except errors.InvalidArgument:
            return self.portal.go("/me", visit)
        return self.portal.go("/me", visit.but(notice="session_ended" if "is_session" in form else "browser_forgotten"))

    @requires_session
    async def portal_ask_not_me(self, request: Request, visit: PortalVisit) -> Response:
        own = await self.portal.cluster.get_self(visit.session)
        sign_in = next((each for each in own.sign_ins if str(each.at_ms) == request.query_params.get("at_ms")), None)
        if sign_in is None:
            return self.portal.go("/me", visit.but(notice="gone"))
        return self.portal.show("not-me", visit, sign_in=sign_in)

    @requires_session
    async def portal_not_me(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        at_ms = form.get("at_ms", "")
        if at_ms.isdecimal() and len(at_ms) < 16:  # milliseconds until the year 33,658
            await self.portal.cluster.report_sign_in(
                visit.session, int(at_ms), request_id=self.portal.request_id(form, at_ms)
            )
        return self.portal.go("/me", visit.but(notice="reported"))

    @requires_session
    async def portal_pin(self, _: Request, visit: PortalVisit) -> Response:
        own = await self.portal.cluster.get_self(visit.session)
        return self.portal.show("pin", visit, own=own)

    @requires_session
    async def portal_pin_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        old, new, again = (without_separators(form.get(name, "")) for name in ("old_pin", "new_pin", "new_pin_again"))
        if new != again:
            return self.portal.go("/pin", visit.but(notice="pins_differ"))
        try:
            outcome = await self.portal.cluster.set_own_pin(
                visit.session, old, new, request_id=self.portal.request_id(form, old, new)
            )
        except errors.InvalidArgument:
            return self.portal.go("/pin", visit.but(notice="pin_no_pin"))
        if outcome != self_service.SetOwnPinResponse.OUTCOME_SET:
            return self.portal.go("/pin", visit.but(notice=PIN_NOTICES.get(outcome, "pin_wrong")))
        if visit.for_pin:
            return self.portal.go("/", PortalVisit(notice="first_pin_set"))
        return self.portal.go("/add/second" if visit.is_new else "/me", visit.but(notice="pin_set"))


def _device_in(request: Request, own: self_service.Self) -> self_service.Device | None:
    return next((each for each in own.devices if each.token_id == request.query_params.get("id")), None)
