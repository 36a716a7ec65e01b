"""Portal sign-in with a passkey, or with a name and a code, followed by the directory password."""

from dataclasses import dataclass
from functools import partial

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.errors import NoDecision
from frontends.password.results import NO_ACCOUNT
from frontends.pins import without_separators
from frontends.portal.pages import APPLICATION, Portal
from frontends.portal.visit import NAME_MAX, PortalVisit
from frontends.web import new_password
from frontends.web.forms import form_of
from frontends.web.site import origin_at, sign_in_address
from watchword import errors
from watchword.first_factor_calls import ChangeProof
from watchword.password_change import PasswordChange
from watchword.v1.authentication_pb2 import DECISION_ACCEPT
from watchword.v1.self_service_pb2 import OpenSessionResponse


@dataclass(frozen=True, slots=True)
class PortalSignIn:
    """The sign-in pages. They respond identically for unknown user names."""

    portal: Portal

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.portal.route("/", self.portal_start, self.portal_name),
            *self.portal.route("/code", self.portal_code, self.portal_code_sent),
            *self.portal.route("/passkey", self.portal_passkey_options, self.portal_passkey_sent),
            *self.portal.route("/password", self.portal_password, self.portal_password_sent),
            *self.portal.route("/password/new", self.portal_new_password, self.portal_new_password_sent),
            self.portal.form("/sign-out", self.portal_sign_out),
        )

    async def portal_start(self, _: Request, visit: PortalVisit) -> Response:
        if visit.session:
            return self.portal.go("/password" if visit.password_due else next_page(visit), visit)
        return self.portal.show("sign-in", visit, has_passkeys=await self.portal.passkey_domain.is_set())

    async def portal_name(self, request: Request, visit: PortalVisit) -> Response:
        user = (await form_of(request)).get("user", "").strip()[:NAME_MAX]
        return (
            self.portal.go("/code", PortalVisit(user=user, rejected=visit.rejected))
            if user
            else self.portal.go("/", PortalVisit(notice="no_user"))
        )

    async def portal_code(self, request: Request, visit: PortalVisit) -> Response:
        if use := request.query_params.get("use"):
            return self.portal.go("/code", visit.but(by_fallback=use == "fallback"))
        return self.portal.show("code", visit, phones=self.portal.phones) if visit.user else self.portal.go("/", visit)

    async def portal_code_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        code = without_separators(form.get("code", "") or form.get("other", ""))
        if not code or not visit.user:
            return self.portal.go("/code", visit.but(notice="no_code"))
        async with self.portal.site.wait_for_admission(request, APPLICATION, visit.user, has_begun=visit.by_text):
            account = await self.portal.passwords.account_of(visit.user) if self.portal.passwords else NO_ACCOUNT
            try:
                opened = await self.portal.cluster.open_session(
                    visit.user,
                    passcode=code,
                    account_name=account.name,
                    directory_id=account.directory_id,
                    **origin_at(APPLICATION, request),
                    request_id=self.portal.request_id(form, visit.user, code),
                )
            except errors.InvalidArgument:  # no passcode at all, or no name: too long, or with control characters
                return self.portal.go("/code", visit.but(notice="try_again"))
        again = "/phone/answer" if visit.by_text else "/code"
        notice = "text_wrong" if visit.by_text else "not_confirmed" if visit.by_fallback else "try_again"
        following = await self.open(opened, has_password=visit.has_password, expired=visit.expired)
        return following or self.portal.go(again, visit.after_refusal(notice))

    async def portal_passkey_options(self, _: Request, _visit: PortalVisit) -> Response:
        """Serve the WebAuthn request options to the page's script."""
        return Response(await self.portal.cluster.begin_passkey(), media_type="application/json")

    async def portal_passkey_sent(self, request: Request, _: PortalVisit) -> Response:
        form = await form_of(request)
        answer = form.get("passkey", "")
        try:
            opened = await self.portal.cluster.open_session(
                passkey=answer,
                **origin_at(APPLICATION, request),
                request_id=self.portal.request_id(form, answer),
            )
        except errors.InvalidArgument:
            return self.portal.go("/", PortalVisit(notice="passkey_failed"))
        return await self.open(opened) or self.portal.go("/", PortalVisit(notice="passkey_failed"))

    async def open(
        self,
        opened: OpenSessionResponse,
        *,
        from_link: PortalVisit | None = None,
        has_password: bool = False,
        for_pin: bool = False,
        expired: str = "",
    ) -> Response | None:
        """Continue with a new session. Returns None if the sign-in was rejected."""
        if opened.decision != DECISION_ACCEPT:
            return None
        self.portal.site.sign_ins.admission.note_accepted(opened.user_id)
        due = self.portal.passwords is not None and not opened.local and (opened.needs_password or not opened.confirmed)
        if due and has_password and not expired and self.portal.passwords is not None:
            due = not await self.portal.passwords.confirm(opened.session)
        visit = PortalVisit(
            session=opened.session, user=opened.user_id, password_due=due, for_pin=for_pin, is_local=opened.local
        )
        if expired:
            return self.portal.go("/password/new", visit.but(password_due=True, expired=expired))
        if from_link is not None:
            visit = visit.but(is_new=True, then=from_link.then, methods=from_link.methods, opened_by=from_link.link)
        return self.portal.go("/password" if due else next_page(visit), visit)

    async def portal_password(self, _: Request, visit: PortalVisit) -> Response:
        return self.portal.show("password", visit) if visit.session else self.portal.go("/", visit)

    async def portal_password_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        if not visit.session or self.portal.passwords is None:
            return self.portal.go("/", visit)
        try:
            refusal = await self.portal.passwords.refusal(
                visit.user, form.get("password", ""), sign_in_address(request), visit.session
            )
        except NoDecision as error:
            self.portal.site.log.warning("no_directory", why=str(error))
            return self.portal.go("/password", visit.but(notice="no_directory"))
        if refusal is not None and refusal.is_changeable:
            return self.portal.go("/password/new", visit.but(expired=refusal.account.directory_id))
        if refusal is not None:
            notice = "password_expired" if refusal.is_expired else "password_wrong"
            return self.portal.go("/password", visit.but(notice=notice))
        visit = visit.but(password_due=False, expired="")
        return self.portal.go(next_page(visit), visit)

    async def portal_new_password(self, _: Request, visit: PortalVisit) -> Response:
        if not (visit.session and visit.expired):
            return self.portal.go("/", visit)
        return self.portal.show("new-password", visit, shown=visit.user)

    async def portal_new_password_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        if not (visit.session and visit.expired) or self.portal.passwords is None:
            return self.portal.go("/", visit)
        entered = new_password.parse_new_password(form, partial(self.portal.request_id, form, visit.session.hex()))
        if entered is None:
            return self.portal.go("/password/new", visit.but(notice="passwords_differ"))
        proof = ChangeProof(visit.expired, session=visit.session)
        outcome = await self.portal.passwords.change(visit.user, sign_in_address(request), proof, entered)
        if outcome in new_password.CORRECTABLE:
            return self.portal.go("/password/new", visit.but(notice=outcome.name))
        if outcome is not PasswordChange.ACCEPTED:
            return self.portal.go("/password", visit.but(expired="", notice=outcome.name))
        return self.portal.go(next_page(visit), visit.but(expired="", password_due=False, notice="password_changed"))

    async def portal_sign_out(self, _: Request, visit: PortalVisit) -> Response:
        if visit.session:
            await self.portal.cluster.close_session(visit.session)
        return self.portal.go("/", PortalVisit(notice="signed_out"))


def next_page(visit: PortalVisit) -> str:
    return "/pin" if visit.for_pin else "/add" if visit.is_new else "/me"
