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
from frontends.console.groups import LOCAL, source_label, spelling_of
from frontends.console.pages import Console, Staff
from frontends.console.visit import ConsoleVisit
from frontends.web.languages import said, translated
from watchword import errors
from watchword.v1.console_pb2 import FindPeopleRequest
from watchword.v1.groups_pb2 import (
    GROUP_STATE_AMBIGUOUS,
    GROUP_STATE_GONE,
    GROUP_STATE_MISSING,
    GroupSummary,
    ListGroupsRequest,
)

SHOWN: Final = 30
MEMBERS: Final = said("Members: %(number)s")
RENAMED: Final = said("Now named %(name)s")
MORE: Final = said("Type to find more.")
NONE: Final = said("No matches. The name is used as you type it.")
NO_GROUP: Final = said("No groups found.")

OF_EXISTING: Final = ("groups", "groups")  # their forms refuse other names

Choices = list[tuple[str, str]]  # each value with its description


async def _groups(staff: Staff, text: str, *, source: str = "") -> Choices:
    """Groups with exactly this name come first, or thousands that contain it could hide them."""
    typed_source, colon, name = text.partition(":")
    if colon and not source and (typed_source == LOCAL or typed_source.partition("-")[0] == "directory"):
        text = name.strip()
        within = typed_source
    else:
        within = source
    request = partial(ListGroupsRequest, source=within, page_size=SHOWN + 1, with_unused=True)
    found = await staff.client.list_groups(request(text=text))
    exact = (await staff.client.list_groups(request(name=text))).groups if text and found.next_page_token else []
    unusable = () if source else (GROUP_STATE_MISSING, GROUP_STATE_GONE, GROUP_STATE_AMBIGUOUS)
    ordered = sorted((*exact, *found.groups), key=lambda each: each.name.casefold() != text.casefold())
    choices = {
        each.name if source else spelling_of(each): _describe_group(each)
        for each in ordered
        if each.state not in unusable
    }
    return list(choices.items())


def _describe_group(group: GroupSummary) -> str:
    details = [source_label(group.source)]
    if group.new_name:
        details.append(translated(RENAMED) % {"name": group.new_name})
    if group.HasField("members"):
        details.append(translated(MEMBERS) % {"number": group.members})
    return " · ".join(details)


async def _users(staff: Staff, text: str) -> Choices:
    found = await staff.client.find_people(FindPeopleRequest(text=typed_search(text), page_size=SHOWN + 1))
    return [(each.user_id, each.display_name or each.mail) for each in found.people]


async def _applications(staff: Staff, text: str) -> Choices:
    found = (each for each in sorted((await labels_of(staff)).items()) if text.casefold() in " ".join(each).casefold())
    return [(label, "" if label == key else key) for key, label in found]


KINDS: Final[Mapping[str, Callable[[Staff, str], Awaitable[Choices]]]] = {
    "groups": _groups,
    "local-groups": partial(_groups, source=LOCAL),
    "users": _users,
    "applications": _applications,
}


@dataclass(frozen=True, slots=True)
class ChoiceLists:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route("/console/choices", self.console_choices)

    async def console_choices(self, request: Request, visit: ConsoleVisit) -> Response:
        """This is not `signed_in`, which would make it the page that opens after the next sign-in."""
        if not visit.session or visit.password_due:
            return Response(status_code=403)
        if (listed := KINDS.get(kind := request.query_params.get("kind", ""))) is None:
            return Response(status_code=404)
        try:
            found = await listed(self.console.staff(request, visit), request.query_params.get("text", "").strip())
        except errors.WatchwordError:
            return Response(status_code=503)
        note = (
            translated(MORE)
            if found[SHOWN:]
            else ""
            if found
            else translated(NO_GROUP if kind in OF_EXISTING else NONE)
        )
        choices = [{"value": value, "detail": detail} for value, detail in found[:SHOWN]]
        return JSONResponse({"choices": choices, "note": note})
