"""The page that asks for a second proof before the first change: the PIN, a passkey, or a code sent by email."""

from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.pins import without_separators
from frontends.portal.pages import Portal, requires_session
from frontends.portal.visit import PortalVisit
from frontends.web.forms import form_of
from watchword import errors
from watchword.v1 import self_service_pb2 as self_service

PROOFS: Final = {
    self_service.SECOND_PROOF_PIN: "pin",
    self_service.SECOND_PROOF_PASSKEY: "passkey",
    self_service.SECOND_PROOF_EMAIL: "email",
}


@dataclass(frozen=True, slots=True)
class SecondProof:
    """A portal with a directory asks for the password at each sign-in instead."""

    portal: Portal

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.portal.route("/confirm", self.portal_second_proof, self.portal_second_proof_sent),
            self.portal.form("/confirm/email", self.portal_send_code),
        )

    @requires_session
    async def portal_second_proof(self, _: Request, visit: PortalVisit) -> Response:
        own = await self.portal.cluster.get_self(visit.session)
        if own.confirmed:
            return self.portal.go("/me", visit)
        proofs = {name for proof, name in PROOFS.items() if proof in own.second_proofs}
        return self.portal.show("confirm", visit, proofs=proofs)

    @requires_session
    async def portal_send_code(self, request: Request, visit: PortalVisit) -> Response:
        request_id = self.portal.request_id(await form_of(request), "email", visit.session.hex())
        if await self.portal.cluster.mail_confirmation(visit.session, request_id=request_id):
            return self.portal.go("/confirm", visit.but(is_mailed=True, notice="code_mailed"))
        return self.portal.go("/confirm", visit.but(notice="not_mailed"))

    @requires_session
    async def portal_second_proof_sent(self, request: Request, visit: PortalVisit) -> Response:
        form = await form_of(request)
        pin, code = (without_separators(form.get(name, "")) for name in ("pin", "code"))
        request_id = self.portal.request_id(form, visit.session.hex(), pin, code)
        try:
            is_right = await self.portal.cluster.confirm_session(
                visit.session, pin=pin, mailed_code=code, request_id=request_id
            )
        except errors.InvalidArgument:  # empty, too long, or with control characters
            is_right = False
        if not is_right:
            return self.portal.go("/confirm", visit.but(notice="not_confirmed"))
        return self.portal.go("/me", visit.but(is_mailed=False, notice="confirmed"))
