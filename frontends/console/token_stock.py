"""The stock of hardware tokens that no user has yet."""

from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.typed_values import typed_serial
from frontends.console.notices import REFUSED, notice_for
from frontends.console.pages import Console, Staff, address, not_for_auditors, requires_session
from frontends.console.remedies import USER
from frontends.web.forms import form_of
from watchword import errors
from watchword.v1.administration_pb2 import TOKEN_STATE_DISABLED, ListTokensResponse

TOKENS: Final = "/console/tokens"
SHOWN: Final = 50


@dataclass(frozen=True, slots=True)
class TokenStock:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(TOKENS, self.console_tokens),
            *self.console.route(f"{TOKENS}/assign", self.console_assign_form, self.console_token_assigned),
        )

    @requires_session
    async def console_tokens(self, request: Request, staff: Staff) -> Response:
        """List the stock, or find any token by its serial number."""
        serial = typed_serial(request.query_params.get("serial", ""))
        page = request.query_params.get("page", "")
        try:
            if serial:
                found = ListTokensResponse(tokens=[await staff.client.find_token(serial)])
            else:
                found = await staff.client.list_unassigned_tokens(page_size=SHOWN, page_token=page)
        except errors.NotFound, errors.InvalidArgument:
            found = ListTokensResponse()
        following = address(TOKENS, page=found.next_page_token) if found.next_page_token else ""
        return self.console.page(
            "tokens", staff, tokens=found.tokens, serial=serial, following=following, disabled=TOKEN_STATE_DISABLED
        )

    @requires_session
    @not_for_auditors
    async def console_assign_form(self, request: Request, staff: Staff) -> Response:
        return self.console.page("assign-token", staff, serial=request.query_params.get("serial", ""))

    @requires_session
    async def console_token_assigned(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        serial = form.get("serial", "")
        user = form.get("user", "").strip()
        try:
            await staff.client.assign_token(serial, user, request_id=self.console.request_id(form, serial, user))
        except errors.WatchwordError as error:
            if not notice_for(error):
                raise
            refused = staff.with_refusal(form, REFUSED.get(error.reason, "no_user"), "user")
            return self.console.page("assign-token", refused, serial=serial)
        return self.console.go(address(USER, user=user), staff.visit.but(next="", notice="device_given"))
