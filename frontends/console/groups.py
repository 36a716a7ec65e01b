"""The pages of groups, with their members, rules and enrollment progress. Bulk actions change the members."""

import asyncio
from dataclasses import dataclass
from typing import Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import rule_texts
from frontends.console.application_names import labels_of
from frontends.console.pages import Console, Staff, address, for_operators, requires_session
from frontends.console.rules import WORDS
from frontends.console.user_list import USERS, list_values, request_of
from frontends.web.languages import said, translated
from watchword import errors
from watchword.v1 import groups_pb2 as groups
from watchword.v1.console_pb2 import PERSON_STATE_NO_FACTOR
from watchword.v1.groups_pb2 import ListGroupsRequest

GROUPS: Final = "/console/groups"
GROUP: Final = "/console/group"
LOCAL: Final = "local"
SOURCES: Final = {LOCAL: said("Local"), "directory": said("Directory")}


class State(NamedTuple):
    label: str
    explanation: str = ""
    is_bad: bool = False


STATES: Final = {
    groups.GROUP_STATE_READY: State(said("Ready")),
    groups.GROUP_STATE_UNREAD: State(
        said("Not read yet"), said("The members are unknown, because the group has not been read from the directory.")
    ),
    groups.GROUP_STATE_MISSING: State(
        said("Doesn’t exist"), said("No group has this name. Correct it where it is used, or create the group."), True
    ),
    groups.GROUP_STATE_EMPTY: State(said("Empty")),
    groups.GROUP_STATE_GONE: State(
        said("Deleted"),
        said(
            "The directory no longer has this group. It grants nothing, and still restricts and protects its last"
            " members. Stop using it, or run “watchword group rebind SOURCE:NAME” if it was created again."
        ),
        True,
    ),
    groups.GROUP_STATE_UNUSED: State(
        said("Not in use"),
        said("Watchword reads the members once a rule, an application or a helpdesk limit names it."),
    ),
}


def source_label(source: str) -> str:
    return translated(SOURCES[source]) if source in SOURCES else source


def spelling_of(group: groups.GroupSummary) -> str:
    return f"{group.source}:{group.name}" if group.source else group.name


@dataclass(frozen=True, slots=True)
class GroupPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(GROUPS, self.console_groups),
            *self.console.route(GROUP, self.console_group),
            *self.console.route(f"{GROUP}/add", self.console_members_form),
        )

    @requires_session
    async def console_groups(self, request: Request, staff: Staff) -> Response:
        text, page = (request.query_params.get(each, "").strip() for each in ("text", "page"))
        try:
            found = await staff.client.list_groups(
                ListGroupsRequest(text=text, page_token=page, with_unused=bool(text))
            )
        except errors.InvalidArgument:
            return self.console.back(staff.visit.but(next=GROUPS), "check_input")
        following = address(GROUPS, text=text, page=found.next_page_token) if found.next_page_token else ""
        return self.console.page(
            "groups",
            staff,
            groups=found.groups,
            text=text,
            following=following,
            source_label=source_label,
            states=STATES,
        )

    @requires_session
    async def console_group(self, request: Request, staff: Staff) -> Response:
        name = request.query_params.get("name", "")
        source = request.query_params.get("source", LOCAL)
        wanted = request_of("", name, "", source)
        wanted.page_token = request.query_params.get("page", "")
        try:
            named = await staff.client.list_groups(ListGroupsRequest(name=name, source=source, with_unused=True))
            found = await staff.client.find_people(wanted)
        except errors.InvalidArgument:
            return self.console.back(staff.visit.but(next=GROUPS), "check_input")
        group = next((each for each in named.groups if each.source == source), None)
        if group is None or not name:
            return self.console.go(GROUPS, staff.visit.but(next="", notice="no_such_group"))
        wanted.group = group.name
        rules = await asyncio.to_thread(rule_texts.rules_in, (await staff.client.get_rules()).file)
        token = found.next_page_token
        return self.console.page(
            "group",
            staff,
            summary=group,
            shown_state=STATES.get(group.state),
            spelling=spelling_of(group),
            rules=[(number, each) for number, each in enumerate(rules, 1) if each["name"] in group.rules],
            words=WORDS,
            labels=await labels_of(staff),
            source_label=source_label,
            unenrolled=address(USERS, group=group.name, source=source, state=PERSON_STATE_NO_FACTOR),
            following=address(GROUP, name=name, source=source, page=token) if token else "",
            **list_values(wanted, found),
        )

    @requires_session
    @for_operators
    async def console_members_form(self, request: Request, staff: Staff) -> Response:
        query = request.query_params
        return self.console.page(
            "group-add", staff, name=query.get("name", ""), user=query.get("user", ""), leaves=False
        )
