"""The page on which a helpdesk's caller uses a code or a passkey, and gets a word to read out. It opens no session."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.password.results import NO_ACCOUNT
from frontends.pins import without_separators
from frontends.portal.pages import APPLICATION, Portal
from frontends.portal.visit import PortalVisit
from frontends.web.form_pages import RefusedForm
from frontends.web.forms import form_of
from frontends.web.site import origin_at
from watchword import errors

VERIFY: Final = "/verify"


@dataclass(frozen=True, slots=True)
class CallerProof:
    """All rejections look alike, so the page reveals neither who exists nor who is calling."""

    portal: Portal

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.portal.route(VERIFY, self.portal_verify, self.portal_verify_sent),
            *self.portal.route(f"{VERIFY}/passkey", self.portal_verify_options, self.portal_verify_sent),
        )

    async def portal_verify(self, _: Request, visit: PortalVisit) -> Response:
        return await self._form(visit, {})

    async def _form(self, visit: PortalVisit, entries: Mapping[str, str]) -> Response:
        has_passkeys = await self.portal.passkey_domain.is_set()
        return self.portal.show("verify", visit, has_passkeys=has_passkeys, refused=RefusedForm(entries))

    async def portal_verify_options(self, request: Request, visit: PortalVisit) -> Response:
        """Serve the WebAuthn request options to the page's script. Any other request leads to the page."""
        if request.headers.get("accept") != "application/json":
            return self.portal.go(VERIFY, visit)
        return Response(await self.portal.cluster.begin_passkey(), media_type="application/json")

    async def portal_verify_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        user = form.get("user", "").strip()
        code = without_separators(form.get("code", ""))
        passkey = form.get("passkey", "")
        if not passkey and not (user and code):
            return await self._form(visit.but(notice="no_code" if user else "no_user"), form)
        rejected = visit.but(notice="passkey_failed") if passkey else visit.after_refusal("try_again")
        account = NO_ACCOUNT
        if self.portal.passwords and not passkey:
            async with self.portal.site.wait_for_admission(request, APPLICATION, user):
                account = await self.portal.passwords.account_of(user)
        try:
            proved = await self.portal.cluster.prove_caller(
                user,
                passcode=code,
                passkey=passkey,
                account_name=account.name,
                directory_id=account.directory_id,
                **origin_at(APPLICATION, request),
                request_id=self.portal.request_id(form, VERIFY, user, code, passkey),
            )
        except errors.InvalidArgument:
            return await self._form(rejected, form)
        if not proved.accepted:
            return await self._form(rejected, form)
        if proved.word:
            return self.portal.show("verify-word", visit, word=proved.word)
        return await self._form(visit.but(notice="no_caller_check"), form)
