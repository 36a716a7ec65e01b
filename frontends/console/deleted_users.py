"""The list of deleted users, and the form that restores them."""

from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.notices import WRONG
from frontends.console.pages import Console, Staff, requires_session, with_passkey
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword.errors import WatchwordError
from watchword.v1.identities_pb2 import RestoreUserResponse

SHOWN_MAX: Final = 50
TICK: Final = "id-"  # before the permanent ID, in the name of a checkbox
LOST: Final = {
    "devices": said("Some devices could not be restored."),
    "recovery_codes": said("The recovery codes are no longer valid."),
    "bypass": said("The bypass code is no longer valid."),
    "staff_role": said("The console role was not restored."),
    "bound_account": said("The Entra ID account now belongs to another user."),
    "rules": said("The access rules no longer name this user."),
}
REFUSALS: Final = {
    "NO_DELETED_USER": said("This user was already restored or erased."),
    "USER_REPLACED": said("Another user has this name or directory account, or the user has enrolled again."),
    "SIMILAR_USER": WRONG["certificate_needed"],
    "CERTIFICATE_NEEDED": WRONG["certificate_needed"],
}


@dataclass(frozen=True, slots=True)
class DeletedUserPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (*self.console.route("/console/people/deleted", self.console_deleted, self.console_restored),)

    @requires_session
    async def console_deleted(self, request: Request, staff: Staff) -> Response:
        text = request.query_params.get("text", "").strip()
        chosen = request.query_params.get("id", "")
        users = [
            each
            for each in reversed(await staff.client.list_deleted_users())
            if text.casefold() in f"{each.user_id} {each.display_name}".casefold() and chosen in ("", each.permanent_id)
        ]
        return self.console.page(
            "deleted",
            staff,
            users=users[:SHOWN_MAX],
            number=len(users),
            text=text,
            tick=TICK,
            chosen=chosen,
            days=(await staff.client.get_settings()).deleted_users_days,
            has_passkey=self.console.has_passkey(staff.visit),
        )

    @requires_session
    @with_passkey
    async def console_restored(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        chosen = [(field.removeprefix(TICK), user) for field, user in form.items() if field.startswith(TICK)]
        if not chosen:
            return self.console.back(staff.visit, "nobody_chosen")
        rows: list[tuple[str, bool, list[str]]] = []
        for permanent_id, user in chosen[:SHOWN_MAX]:
            request_id = self.console.request_id(form, "restore", permanent_id)
            try:
                answer = await staff.client.restore_user(user, permanent_id=permanent_id, request_id=request_id)
            except WatchwordError as error:
                if error.reason not in REFUSALS:
                    raise
                rows.append((user, False, [REFUSALS[error.reason]]))
            else:
                rows.append((user, True, _remarks(answer)))
        return self.console.page("restored", staff, rows=rows)


def _remarks(answer: RestoreUserResponse) -> list[str]:
    lost = [LOST[each] for each in answer.lost if each in LOST]
    if answer.awaits_directory:
        return [said("The user can sign in once the directory has confirmed the account."), *lost]
    return lost if answer.enabled else [said("Disabled."), *lost]
