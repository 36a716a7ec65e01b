"""User search, and bulk actions with a confirmation page and a result page.

The list of users is sealed into the confirmation form, so that exactly those users are changed, whatever happens in the
meantime.
"""

import asyncio
from dataclasses import dataclass
from itertools import accumulate
from typing import Any, Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from cluster.state.users.fields import GROUP_BYTES_MAX
from connectors.typed_values import typed_search
from frontends.console.pages import Console, Staff, address, requires_session
from frontends.console.remedies import USER
from frontends.console.user_page import CHANGES, is_explained, similar
from frontends.console.words import STATES
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword import errors
from watchword.names import is_visible
from watchword.v1 import console_pb2 as console

USERS: Final = "/console/people"
SHOWN: Final = 50  # each user has a checkbox, and a form has at most 64 fields
TOGETHER_MAX: Final = 500
NAMES_CHARACTERS_MAX: Final = 30_000  # a form may have 64 KiB
AT_ONCE: Final = 8
VALID_S: Final = 3600
TICK: Final = "+"  # the prefix of a checkbox's field name

# States in which a user cannot sign in with any method.
BARRED: Final = frozenset({console.PERSON_STATE_LOCKED, console.PERSON_STATE_DISABLED, console.PERSON_STATE_BLOCKED})
# The bulk actions, each with its label and its confirmation question.
TOGETHER: Final = {
    "unlock": (said("Unlock"), said("Unlock these users?")),
    "send-link": (
        said("Send a setup link"),
        said("Email these users a link to enroll, or to choose a missing PIN?"),
    ),
    "enable": (said("Enable"), said("Enable these users?")),
    "disable": (
        said("Disable"),
        said("Disable these users? They can no longer sign in, and open sessions end wherever disconnects are set up."),
    ),
    "join": (said("Add to group"), said("Add these users to the group?")),
    "leave": (said("Remove from group"), said("Remove these users from the group?")),
}
OF_GROUPS: Final = ("join", "leave")
OUTCOMES: Final = {
    "join": said("Users added to the group: %(number)s"),
    "leave": said("Users removed from the group: %(number)s"),
    "unlock": said("Users unlocked: %(number)s"),
    "send-link": said("Links sent: %(number)s"),
    "enable": said("Users enabled: %(number)s"),
    "disable": said("Users disabled: %(number)s"),
}
FAILURES: Final = {
    "HAS_FACTOR": said("already has a sign-in method"),
    "ADDRESS_UNREVIEWED": said("has an email address that awaits a review"),
    "NO_MAIL_ADDRESS": said("has no email address"),
    "USER_DISABLED": said("is disabled"),
    "NO_SUCH_USER": said("does not exist"),
    "NOT_IN_GROUP": said("is not in this local group"),
    "GROUP_MANAGED": said("gets this group from the directory or an import folder"),
    "LIMIT_REACHED": said("a limit has been reached"),
    "INVALID_ARGUMENT": said("is not a valid user name"),
    **dict.fromkeys(
        ("NOT_ALLOWED", "PROTECTED_USER", "PROTECTION_PENDING", "OUTSIDE_SCOPE"), said("your role does not allow it")
    ),
}
NOT_DONE: Final = said("the nodes did not respond; try again")


class Chosen(msgspec.Struct, frozen=True, array_like=True):
    """A bulk action and its users, sealed into the confirmation form."""

    action: str
    users: tuple[str, ...]
    group: str = ""


@dataclass(frozen=True, slots=True)
class UserListPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(USERS, self.console_people),
            self.console.form(f"{USERS}/several", self.console_several),
            self.console.form(f"{USERS}/done", self.console_several_done),
        )

    @requires_session
    async def console_people(self, request: Request, staff: Staff) -> Response:
        """Search for users. A single match or an exact name redirects to that user's page."""
        query = request.query_params
        wanted = request_of(
            query.get("text", ""), query.get("group", ""), query.get("state", ""), query.get("source", "")
        )
        wanted.page_token = query.get("page", "")
        problem = ""
        try:
            found = await staff.client.find_people(wanted)
        except errors.InvalidArgument:
            found = console.FindPeopleResponse()
            problem = "not_found"
        given = {name for name, value in query.items() if value}
        # This page's own form also sends its empty fields, and redirects only if there is exactly one match.
        if (
            given == {"text"}
            and (query.keys() == given or found.total == 1)
            and (only := find_single_match(wanted.text, found))
        ):
            others = found.total - 1
            return self.console.go(address(USER, user=only, others=others), staff.visit.but(next=""))
        if given == {"text"} and not found.total and await is_explained(staff.client, wanted.text):
            return self.console.go(address(USER, user=wanted.text), staff.visit.but(next=""))
        following = address(USERS, **{**query, "page": found.next_page_token}) if found.next_page_token else ""
        return self.console.page(
            "users",
            staff,
            **list_values(wanted, found),
            following=following,
            not_found=problem,
            similar=await similar(staff.client, wanted.text) if wanted.text and not found.total else [],
        )

    @requires_session
    async def console_several(self, request: Request, staff: Staff) -> Response:
        """Show the affected users for confirmation. Nothing is changed yet."""
        form = await form_of(request)
        action = form.get("do", "")
        if action not in TOGETHER:
            return self.console.back(staff.visit, "")
        group = form.get("target", "").strip() if action in OF_GROUPS else ""
        if action in OF_GROUPS and (
            not 0 < len(group.encode()) <= GROUP_BYTES_MAX or ";" in group or not is_visible(group)
        ):
            return self._refuse_selection(staff, form, "group_name", "target")
        if "all" in form:
            users, total = await self._list_matching_users(staff, form)
        else:
            users = [name.removeprefix(TICK) for name in form if name.startswith(TICK)]
            users += dict.fromkeys(filter(None, map(str.strip, form.get("users", "").splitlines())))
            total = len(users)
            users = _limit_to_one_form(users)
        if not users:
            return self._refuse_selection(staff, form, "nobody_chosen", "users")
        label, question = TOGETHER[action]
        sealed = self.console.site.forms.seal("console people", Chosen(action, tuple(users), group), VALID_S)
        return self.console.page(
            "several", staff, users=users, total=total, label=label, question=question, chosen=sealed, group=group
        )

    def _refuse_selection(self, staff: Staff, form: dict[str, str], notice: str, field: str) -> Response:
        """A selection for a group, whether ticked or typed, comes back in the form for its members."""
        if form["do"] not in OF_GROUPS or ("all" in form and field == "target"):
            return self.console.back(staff.visit, notice)
        ticked = [name.removeprefix(TICK) for name in form if name.startswith(TICK)]
        users = form.get("users", "\n".join(ticked))
        return self.console.page(
            "group-add", staff.with_refusal(form, notice, field), name="", user=users, leaves=form["do"] == "leave"
        )

    async def _list_matching_users(self, staff: Staff, form: dict[str, str]) -> tuple[list[str], int]:
        """Return as many matching users as fit in one form, and the total number of matches."""
        wanted = request_of(form.get("text", ""), form.get("group", ""), form.get("state", ""), form.get("source", ""))
        wanted.page_size = TOGETHER_MAX
        found = await staff.client.find_people(wanted)
        return _limit_to_one_form([each.user_id for each in found.people]), found.total

    @requires_session
    async def console_several_done(self, request: Request, staff: Staff) -> Response:
        """Apply the action and show the result without a redirect. Resubmitting the form is idempotent."""
        form = await form_of(request)
        chosen = self.console.site.forms.open("console people", form.get("chosen", ""), Chosen)
        if chosen is None:
            return self.console.back(staff.visit, "list_over")
        free = asyncio.Semaphore(AT_ONCE)

        async def change_user(user: str) -> str:
            """Change one user, and return the reason for a failure or an empty string."""
            async with free:
                try:
                    await _change(staff, chosen, user, self.console.request_id(form, chosen.action, user))
                except errors.WatchwordError as error:
                    if error.reason in {"SESSION_OVER", "PASSWORD_NEEDED", "PASSKEY_NEEDED", "CLUSTER_VERSION"}:
                        raise
                    return FAILURES.get(error.reason, NOT_DONE)
            return ""

        outcomes = await asyncio.gather(*map(change_user, chosen.users))
        failed = [(user, why) for user, why in zip(chosen.users, outcomes, strict=True) if why]
        return self.console.page(
            "several-done",
            staff,
            label=TOGETHER[chosen.action][0],
            outcome=OUTCOMES[chosen.action],
            changed=len(outcomes) - len(failed),
            failed=failed,
            joined=chosen.group if chosen.action == "join" else "",
        )


def _limit_to_one_form(users: list[str]) -> list[str]:
    """Return as many of the users as fit in one form."""
    sizes = accumulate(len(each.encode()) + 3 for each in users[:TOGETHER_MAX])
    return users[: sum(size <= NAMES_CHARACTERS_MAX for size in sizes)]


async def _change(staff: Staff, chosen: Chosen, user: str, request_id: str) -> None:
    if chosen.action in OF_GROUPS:
        await staff.client.set_membership(user, chosen.group, member=chosen.action == "join", request_id=request_id)
    else:
        await CHANGES[chosen.action][0](staff.client, user, "", request_id)


def list_values(wanted: console.FindPeopleRequest, found: console.FindPeopleResponse) -> dict[str, Any]:
    """The values for `user-table.html`, except the link to the next page."""
    return {
        "found": found,
        "text": wanted.text,
        "group": wanted.group,
        "source": wanted.group_source,
        "state": wanted.states[0] if wanted.states else 0,
        "states": STATES,
        "never": console.PERSON_STATE_NEVER_SIGNED_IN,
        "barred": BARRED,
        "together": TOGETHER,
        "of_groups": OF_GROUPS,
        "tick": TICK,
    }


def find_single_match(text: str, found: console.FindPeopleResponse) -> str:
    """Return the only match or the exact match, or an empty string if there is neither."""
    names = [each.user_id for each in found.people]
    if text and found.total == 1:
        return names[0]
    if text in names:  # the names of a program's users may differ only in case
        return text
    return next((name for name in names if name.casefold() == text.casefold()), "")


def request_of(text: str, group: str, state: str, source: str = "") -> console.FindPeopleRequest:
    """Build the search request. `state` is a PersonState number from the page's drop-down list."""
    wanted = console.FindPeopleRequest(text=typed_search(text.strip()), group=group, page_size=SHOWN)
    wanted.group_source = source if group else ""
    if state.isdecimal() and int(state[:3]) in STATES:
        wanted.states.append(console.PersonState.ValueType(int(state[:3])))
    return wanted
