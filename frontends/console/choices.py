"""The lists from which staff pick groups, users and applications. `static/picker.js` asks for them on demand."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from connectors.typed_values import typed_search
from frontends.console.application_names import labels_of
from frontends.console.groups import LOCAL, source_label
from frontends.console.pages import Console, Staff
from frontends.console.visit import Visit
from frontends.web.languages import said, translated
from watchword import errors
from watchword.v1.console_pb2 import FindPeopleRequest
from watchword.v1.groups_pb2 import ListGroupsRequest

SHOWN: Final = 30
MEMBERS: Final = said("Members: %(number)s")
MORE: Final = said("Type to find more.")
NONE: Final = said("No matches. The name is used as you type it.")

Choices = list[tuple[str, str]]  # each value with its description


async def _groups(staff: Staff, text: str, *, source: str = "", with_source: bool = False) -> Choices:
    name = text.split(":", 1)[-1] if with_source else text
    found = await staff.client.list_groups(ListGroupsRequest(text=name, source=source, page_size=SHOWN + 1))
    choices = []
    for each in found.groups:
        members = f" · {translated(MEMBERS) % {'number': each.members}}" if each.HasField("members") else ""
        choices.append(
            (f"{each.source}:{each.name}" if with_source else each.name, source_label(each.source) + members)
        )
    return choices


async def _users(staff: Staff, text: str) -> Choices:
    found = await staff.client.find_people(FindPeopleRequest(text=typed_search(text), page_size=SHOWN + 1))
    return [(each.user_id, each.display_name or each.mail) for each in found.people]


async def _applications(staff: Staff, text: str) -> Choices:
    found = (each for each in sorted((await labels_of(staff)).items()) if text.casefold() in " ".join(each).casefold())
    return [(label, "" if label == key else key) for key, label in found]


KINDS: Final[Mapping[str, Callable[[Staff, str], Awaitable[Choices]]]] = {
    "groups": _groups,
    "local-groups": partial(_groups, source=LOCAL),
    "sourced-groups": partial(_groups, with_source=True),
    "users": _users,
    "applications": _applications,
}


@dataclass(frozen=True, slots=True)
class ChoiceLists:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route("/console/choices", self.console_choices)

    async def console_choices(self, request: Request, visit: Visit) -> Response:
        """This is not `signed_in`, which would make it the page that opens after the next sign-in."""
        if not visit.session or visit.password_due:
            return Response(status_code=403)
        if (listed := KINDS.get(request.query_params.get("kind", ""))) is None:
            return Response(status_code=404)
        try:
            found = await listed(self.console.staff(request, visit), request.query_params.get("text", "").strip())
        except errors.WatchwordError:
            return Response(status_code=503)
        note = translated(MORE) if found[SHOWN:] else "" if found else translated(NONE)
        choices = [{"value": value, "detail": detail} for value, detail in found[:SHOWN]]
        return JSONResponse({"choices": choices, "note": note})
