"""The list of unmatched users, and the mark for users who have no directory account."""

from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.pages import Console, Staff, requires_session, with_passkey
from frontends.errors import NoDecision
from frontends.web.forms import form_of
from watchword.v1.identities_pb2 import USER_SELECTION_UNMATCHED

SHOWN_MAX: Final = 500


@dataclass(frozen=True, slots=True)
class LocalUserPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route("/console/directory/unmatched", self.console_unmatched),
            self.console.form("/console/directory/local", self.console_local_set),
        )

    @requires_session
    async def console_unmatched(self, _: Request, staff: Staff) -> Response:
        users = await staff.client.select_users(USER_SELECTION_UNMATCHED)
        return self.console.page("unmatched", staff, users=users[:SHOWN_MAX], number=len(users))

    @requires_session
    @with_passkey
    async def console_local_set(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        user = (await staff.client.get_user(form.get("user", ""))).user.user_id
        local = "remove" not in form
        if local and (notice := await self._objection(user)):
            return self.console.back(staff.visit, notice)
        await staff.client.set_local(
            user, local=local, request_id=self.console.request_id(form, "local", user, str(local))
        )
        return self.console.back(staff.visit, "marked_local" if local else "unmarked_local")

    async def _objection(self, user: str) -> str:
        """A notice, unless the directory has answered that no account has this name."""
        if self.console.passwords is None:
            return "account_unknown"
        try:
            return "has_account" if await self.console.passwords.has_account(user) else ""
        except NoDecision as error:
            self.console.site.log.warning("no_directory", why=str(error))
            return "account_unknown"
