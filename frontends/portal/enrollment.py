"""The enrollment flow, from an emailed link to a first sign-in method and a backup method."""

from dataclasses import dataclass
from hmac import compare_digest

import msgspec
import segno
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.pins import without_separators
from frontends.portal.advice import needs_code_first
from frontends.portal.pages import APPLICATION, Portal, requires_session
from frontends.portal.sign_in import PortalSignIn
from frontends.portal.visit import PortalVisit, browser_of, new_browser
from frontends.web import languages
from frontends.web.browsers import is_phone, system_of
from frontends.web.form_pages import language_set
from frontends.web.forms import form_of
from frontends.web.site import origin_at
from watchword import errors
from watchword.methods import BY_API_VALUE, METHODS
from watchword.names import with_token_mark
from watchword.v1 import self_service_pb2 as self_service

Confirmed = self_service.ConfirmDeviceResponse
LINK_MAX = 256
RETURNS = {service: f"/{service}/answer?enrolled" for service in ("entra", "oidc", "saml")}


@dataclass(frozen=True, slots=True)
class Enrollment:
    """The enrollment pages, which signed-in users also use to add another device."""

    portal: Portal
    sign_in: PortalSignIn

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.portal.route("/enrol", self.portal_link, self.portal_link_pressed),
            *self.portal.route("/add", self.portal_add),
            *self.portal.route("/add/app", self.portal_app, self.portal_app_sent),
            *self.portal.route("/add/passkey", self.portal_new_passkey_options, self.portal_new_passkey_sent),
            *self.portal.route("/add/second", self.portal_second),
            *self.portal.route("/recovery-codes", self.portal_codes, self.portal_codes_issued),
            self.portal.form("/done", self.portal_done),
        )

    async def portal_link(self, request: Request, visit: PortalVisit) -> Response:
        """Show the link's page without using up the link, since email scanners open links.

        The secret is first moved from the URL into the cookie.
        """
        if secret := request.query_params.get("t", "")[:LINK_MAX]:
            then = request.query_params.get("then", "")
            methods = request.query_params.get("methods", "").split()
            wanted = tuple(each for each in METHODS if each in methods)
            if await self._is_unfinished(visit, secret):
                return self.portal.go("/add", visit)
            answer = self.portal.go(
                "/enrol", PortalVisit(link=secret, then=then if then in RETURNS else "", methods=wanted)
            )
            if not browser_of(request):
                new_browser(answer)
            return answer
        found = None
        if visit.link and (browser := browser_of(request)):
            link = self_service.Link(secret=visit.link, browser=bytes.fromhex(browser))
            found = await self.portal.cluster.get_link(link)
        if found is None or not found.user_id:
            return self.portal.show("link-over", visit, elsewhere=found is not None and found.in_other_browser)
        own = languages.first_supported_language([found.language])
        if own and languages.COOKIE not in request.cookies and own != languages.current():
            return language_set(self.portal.go("/enrol", visit), own)
        if found.for_pin:
            ways = {METHODS[method].name for value, method in BY_API_VALUE.items() if value in found.methods}
            return self.portal.show("first-pin", visit, user=found.user_id, ways=ways)
        return self.portal.show("enroll", visit, user=found.user_id)

    async def _is_unfinished(self, visit: PortalVisit, secret: str) -> bool:
        """Whether this link's session is still open here. A new one would replace a secret that was already scanned."""
        if visit.has_first or not visit.is_new or not compare_digest(visit.opened_by.encode(), secret.encode()):
            return False
        try:
            await self.portal.cluster.get_self(visit.session)
        except errors.FailedPrecondition:
            return False
        return True

    async def portal_link_pressed(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        browser = browser_of(request)
        if not visit.link or not browser:
            return self.portal.go("/enrol", visit)
        opened = await self.portal.cluster.open_session(
            link=self_service.Link(secret=visit.link, browser=bytes.fromhex(browser)),
            **origin_at(APPLICATION, request),
            request_id=self.portal.request_id(form, visit.link, browser),
        )
        return await self.sign_in.open(opened, from_link=visit) or self.portal.go("/enrol", visit)

    @requires_session
    async def portal_add(self, _: Request, visit: PortalVisit) -> Response:
        own = await self.portal.cluster.get_self(visit.session)
        wanted = visit.methods if visit.methods and not visit.has_first else METHODS
        return self.portal.show(
            "add", visit, own=own, wanted=wanted, code_first="CODE" in wanted and needs_code_first(own)
        )

    @requires_session
    async def portal_app(self, request: Request, visit: PortalVisit) -> Response:
        added = await self.portal.cluster.add_device(visit.session, self_service.DEVICE_TYPE_APP)
        picture = segno.make(added.uri, error="m", micro=False)
        return self.portal.show(
            "app",
            visit,
            token_id=added.token_id,
            uri=added.uri,
            on_phone=is_phone(request.headers.get("user-agent", "")),
            secret=group_in_fours(added.secret, " "),
            qr=picture.svg_data_uri(scale=6, border=4, light="#fff"),
        )

    @requires_session
    async def portal_app_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        code = without_separators(form.get("code", ""))
        if not code:
            return self.portal.go("/add/app", visit.but(notice="no_code"))
        token_id = form.get("token_id", "")
        name = name_of_further_app(await self.portal.cluster.get_self(visit.session), token_id)
        confirmed = await self.portal.cluster.confirm_device(
            visit.session,
            token_id=token_id,
            code=code,
            name=name,
            request_id=self.portal.request_id(form, token_id, code, *filter(None, [name])),
        )
        if confirmed.outcome != Confirmed.OUTCOME_CONFIRMED:
            used = confirmed.outcome == Confirmed.OUTCOME_USED
            return self.portal.go("/add/app", visit.but(notice="code_used" if used else "code_wrong"))
        return await self.redirect_after_device(visit, "further_app_added" if name else "app_added")

    @requires_session
    async def portal_new_passkey_options(self, _: Request, visit: PortalVisit) -> Response:
        """Serve the WebAuthn creation options to the page's script."""
        added = await self.portal.cluster.add_device(visit.session, self_service.DEVICE_TYPE_PASSKEY)
        return Response(added.passkey_options, media_type="application/json")

    @requires_session
    async def portal_new_passkey_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        answer = form.get("passkey", "")
        confirmed = await self.portal.cluster.confirm_device(
            visit.session,
            passkey=answer,
            name=system_of(request.headers.get("user-agent", "")) if is_own_system(answer) else "",
            request_id=self.portal.request_id(form, answer),
        )
        if confirmed.outcome != Confirmed.OUTCOME_CONFIRMED:
            return self.portal.go("/add", visit.but(notice="passkey_not_added"))
        return await self.redirect_after_device(visit, "passkey_added")

    async def redirect_after_device(self, visit: PortalVisit, notice: str) -> Response:
        """Send a new user on to a PIN if one is required, and then to a backup method. Others return to `/me`."""
        if not visit.is_new:
            return self.portal.go("/me", visit.but(notice=notice))
        own = await self.portal.cluster.get_self(visit.session)
        page = "/pin" if self.portal.needs_first_pin(own, visit) else "/add/second"
        return self.portal.go(page, visit.but(notice=notice, has_first=True))

    @requires_session
    async def portal_second(self, _: Request, visit: PortalVisit) -> Response:
        own = await self.portal.cluster.get_self(visit.session)
        return self.portal.show("second", visit, own=own, advice=self.portal.advice(own, visit))

    @requires_session
    async def portal_codes(self, _: Request, visit: PortalVisit) -> Response:
        """Ask for confirmation before the codes are replaced. Codes are shown only in response to the button."""
        if visit.is_new:
            return self.portal.go("/add/second", visit)
        return self.portal.show("sure", visit, device=None, field="", action="/recovery-codes")

    @requires_session
    async def portal_codes_issued(self, request: Request, visit: PortalVisit) -> Response:
        """Issue recovery codes. There is no redirect, so no cookie or URL has them. Reloading shows the same codes."""
        form = await form_of(request)
        codes = await self.portal.cluster.issue_own_recovery_codes(
            visit.session, request_id=self.portal.request_id(form, "codes", visit.session.hex())
        )
        return self.portal.show("recovery-codes", visit, codes=[group_in_fours(each, "-") for each in codes])

    @requires_session
    async def portal_done(self, _: Request, visit: PortalVisit) -> Response:
        if visit.is_new and self.portal.advice(await self.portal.cluster.get_self(visit.session), visit).cannot_return:
            return self.portal.go("/add/second", visit)
        if visit.then:
            await self.portal.cluster.close_session(visit.session)
            return self.portal.go(RETURNS[visit.then], PortalVisit())
        notice = "all_set" if visit.is_new else "saved"
        return self.portal.go("/me", visit.but(is_new=False, has_first=False, notice=notice))


def name_of_further_app(own: self_service.Self, token_id: str) -> str:
    """A name such as "Phone (f4hc)", which tells an authenticator app from the user's others. The first has none."""
    apps = (each for each in own.devices if each.type == self_service.DEVICE_TYPE_APP and not each.HasField("app"))
    if all(each.token_id == token_id for each in apps):
        return ""
    return with_token_mark(languages.translated(languages.said("Phone")), token_id)


def group_in_fours(text: str, between: str) -> str:
    """Split text into groups of four for legibility. Users may omit the separators when they type it."""
    return between.join(text[at : at + 4] for at in range(0, len(text), 4))


class _Passkey(msgspec.Struct, frozen=True):
    attachment: str = msgspec.field(default="", name="authenticatorAttachment")


def is_own_system(answer: str) -> bool:
    """Whether a new passkey is stored by the platform authenticator, rather than by a security key or a phone."""
    try:
        return msgspec.json.decode(answer, type=_Passkey).attachment == "platform"
    except msgspec.DecodeError, UnicodeError:
        return False
