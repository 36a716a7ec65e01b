"""The page on which an operator confirms a directory's change of a user's phone numbers."""

from dataclasses import dataclass

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.pages import Console, Staff, address, for_operators, requires_session
from frontends.console.remedies import USER
from frontends.web.forms import form_of
from watchword.account_calls import phones_of


@dataclass(frozen=True, slots=True)
class PhoneChangePages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (*self.console.route(f"{USER}/confirm-phones", self.console_phones, self.console_phones_confirmed),)

    @requires_session
    @for_operators
    async def console_phones(self, request: Request, staff: Staff) -> Response:
        found = (await staff.client.get_user(request.query_params.get("user", ""))).user
        if not found.HasField("phone_delay"):
            return self._to_user(staff, found.user_id, "phones_confirmed")
        return self.console.page("confirm-phones", staff, user=found.user_id, found=found, phones=phones_of(found))

    @requires_session
    async def console_phones_confirmed(self, request: Request, staff: Staff) -> Response:
        """The form names the numbers that it has shown, and the cluster refuses it if the user now has others."""
        form = await form_of(request)
        user = form.get("user", "")
        phones = form.get("phones", "").split()
        request_id = self.console.request_id(form, "confirm-phones", user, *phones)
        await staff.client.confirm_phones(user, phones, request_id=request_id)
        return self._to_user(staff, user, "phones_confirmed")

    def _to_user(self, staff: Staff, user: str, notice: str) -> Response:
        return self.console.go(address(USER, user=user), staff.visit.but(next="", notice=notice))
