"""Console sign-in with a passkey, or with a name and a code. A code alone is followed by the directory password."""

import base64
from dataclasses import dataclass
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.pages import APPLICATION, PASSWORD, SIGN_IN, START, Console, Staff, requires_session
from frontends.console.visit import ConsoleVisit
from frontends.errors import NoDecision
from frontends.password.results import NO_ACCOUNT
from frontends.pins import without_separators
from frontends.web.forms import form_of
from frontends.web.second_factor import TOO_OFTEN_AFTER
from frontends.web.site import origin_at, sign_in_address
from watchword import errors
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, PROOF_PASSKEY
from watchword.v1.console_pb2 import StaffSignInResponse

NAME_MAX: Final = 256  # characters, so that it fits into the cookie


@dataclass(frozen=True, slots=True)
class ConsoleSignIn:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(SIGN_IN, self.console_sign_in, self.console_code_sent),
            *self.console.route("/console/passkey", self.console_passkey_options, self.console_passkey_sent),
            *self.console.route(PASSWORD, self.console_password, self.console_password_sent),
            self.console.form("/console/confirm", self.console_confirm),
            self.console.form("/console/sign-out", self.console_sign_out),
        )

    async def console_sign_in(self, _: Request, visit: ConsoleVisit) -> Response:
        """Show the sign-in page, which signed-in users also use to reauthenticate."""
        try:
            await self.console.client.begin_passkey()  # writes nothing
            has_passkeys = True
        except errors.FailedPrecondition:
            has_passkeys = False
        return self.console.show("sign-in", visit, has_passkeys=has_passkeys)

    async def console_code_sent(self, request: Request, visit: ConsoleVisit) -> Response:
        form = await form_of(request)
        user = form.get("user", "").strip()
        code = without_separators(form.get("code", ""))
        if not user or not code:
            return self.console.go(SIGN_IN, visit.but(notice="no_code"))
        async with self.console.site.wait_for_admission(request, APPLICATION, user):
            account = await self.console.passwords.account_of(user) if self.console.passwords else NO_ACCOUNT
            try:
                opened = await self.console.client.sign_in_staff(
                    user,
                    passcode=code,
                    account_name=account.name,
                    directory_id=account.directory_id,
                    **origin_at(APPLICATION, request),
                    request_id=self.console.request_id(form, user, code),
                )
            except errors.InvalidArgument:  # too long, or with control characters
                return self.console.go(SIGN_IN, visit.but(notice="try_again"))
        rejected = visit.rejected + 1
        visit = visit.but(rejected=rejected, user=visit.user if visit.session else user[:NAME_MAX])
        return await self.open(opened, visit, "too_often" if rejected >= TOO_OFTEN_AFTER else "try_again")

    async def console_passkey_options(self, _: Request, _visit: ConsoleVisit) -> Response:
        """Serve the WebAuthn request options to the page's script."""
        return Response(await self.console.client.begin_passkey(), media_type="application/json")

    async def console_passkey_sent(self, request: Request, visit: ConsoleVisit) -> Response:
        form = await form_of(request)
        answer = form.get("passkey", "")
        if origin_of(answer) != self.console.site.base:  # another origin could relay an assertion
            return self.console.go(SIGN_IN, visit.but(notice="passkey_failed"))
        try:
            opened = await self.console.client.sign_in_staff(
                passkey=answer,
                **origin_at(APPLICATION, request),
                request_id=self.console.request_id(form, answer),
            )
        except errors.InvalidArgument:
            return self.console.go(SIGN_IN, visit.but(notice="passkey_failed"))
        return await self.open(opened, visit, "passkey_failed")

    async def open(self, opened: StaffSignInResponse, visit: ConsoleVisit, problem: str) -> Response:
        """Continue after a sign-in attempt. A new session replaces any earlier one."""
        if opened.decision != DECISION_ACCEPT:
            notice = "no_role" if opened.no_role else "not_approved" if opened.not_approved else problem
            return self.console.go(SIGN_IN, visit.but(notice=notice))
        self.console.site.sign_ins.admission.note_accepted(opened.user_id)
        if visit.session:
            await self.console.client.close_session(visit.session)
        if not opened.confirmed and (self.console.passwords is None or opened.local):
            await self.console.client.close_session(opened.session)
            return self.console.go(SIGN_IN, ConsoleVisit(next=visit.next, notice="code_alone"))
        begun = ConsoleVisit(
            session=opened.session,
            user=opened.user_id,
            role=opened.role,
            password_due=not opened.confirmed,
            proved_s=int(self.console.site.now_s()),
            by_passkey=opened.method == PROOF_PASSKEY,
            access_needs_passkey=opened.access_needs_passkey,
            is_limited=opened.limited,
            next=visit.next,
        )
        return self.console.go(PASSWORD, begun) if begun.password_due else self.redirect_after_sign_in(begun)

    def redirect_after_sign_in(self, visit: ConsoleVisit) -> Response:
        return self.console.go(visit.next or START, visit.but(next="", password_due=False))

    async def console_password(self, _: Request, visit: ConsoleVisit) -> Response:
        return self.console.show("password", visit) if visit.session else self.console.go(SIGN_IN, visit)

    async def console_password_sent(self, request: Request, visit: ConsoleVisit) -> Response:
        form = await form_of(request)
        if not visit.session or self.console.passwords is None:
            return self.console.go(SIGN_IN, visit)
        password = form.get("password", "")
        try:
            refusal = await self.console.passwords.refusal(
                visit.user, password, sign_in_address(request), visit.session
            )
        except NoDecision as error:
            self.console.site.log.warning("no_directory", why=str(error))
            return self.console.go(PASSWORD, visit.but(notice="no_directory"))
        if refusal is None:
            return self.redirect_after_sign_in(visit)
        notice = "account_restricted" if refusal.because == "account_restricted" else "password_wrong"
        return self.console.go(PASSWORD, visit.but(notice="password_expired" if refusal.is_expired else notice))

    @requires_session
    async def console_confirm(self, _: Request, staff: Staff) -> Response:
        """Ask for a passkey, and then return to the page that has offered this."""
        return self.console.go(SIGN_IN, staff.visit.but(notice="passkey_needed"))

    async def console_sign_out(self, _: Request, visit: ConsoleVisit) -> Response:
        if visit.session:
            await self.console.client.close_session(visit.session)
        return self.console.go(SIGN_IN, ConsoleVisit(notice="signed_out"))


class _Response(msgspec.Struct, frozen=True):
    client_data: str = msgspec.field(default="", name="clientDataJSON")


class _Answer(msgspec.Struct, frozen=True):
    response: _Response = _Response()


class _ClientData(msgspec.Struct, frozen=True):
    origin: str = ""


def origin_of(answer: str) -> str:
    """Return the origin in a WebAuthn assertion, or an empty string if the assertion is malformed."""
    try:
        encoded = msgspec.json.decode(answer, type=_Answer).response.client_data
        return msgspec.json.decode(base64.urlsafe_b64decode(f"{encoded}=="), type=_ClientData).origin
    except msgspec.DecodeError, UnicodeError, ValueError:
        return ""
