"""User search, and bulk actions with a confirmation page and a result page.

The list of users is sealed into the confirmation form, so that exactly those users are changed, whatever happens in the
meantime.
"""

import asyncio
from dataclasses import dataclass
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.typed_values import typed_search
from frontends.console.pages import Console, Staff, address, signed_in
from frontends.console.remedies import USER
from frontends.console.user_page import CHANGES, is_explained, similar
from frontends.console.words import STATES
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword import errors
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
    "disable": (said("Disable"), said("Disable these users? They will no longer be able to sign in.")),
}
OUTCOMES: Final = {
    "unlock": said("Users unlocked: %(number)s"),
    "send-link": said("Links sent: %(number)s"),
    "enable": said("Users enabled: %(number)s"),
    "disable": said("Users disabled: %(number)s"),
}
FAILURES: Final = {
    "HAS_FACTOR": said("already has a sign-in method"),
    "NO_MAIL_ADDRESS": said("has no email address"),
    "USER_DISABLED": said("is disabled"),
    "NO_SUCH_USER": said("no longer exists"),
    **dict.fromkeys(
        ("NOT_ALLOWED", "PROTECTED_USER", "PROTECTION_PENDING", "OUTSIDE_SCOPE"), said("your role does not allow it")
    ),
}
NOT_DONE: Final = said("the servers did not respond; try again")


class Chosen(msgspec.Struct, frozen=True, array_like=True):
    """A bulk action and its users, sealed into the confirmation form."""

    action: str
    users: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class UserListPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(USERS, self.console_people),
            self.console.form(f"{USERS}/several", self.console_several),
            self.console.form(f"{USERS}/done", self.console_several_done),
        )

    @signed_in
    async def console_people(self, request: Request, staff: Staff) -> Response:
        """Search for users. A single match or an exact name redirects to that user's page."""
        query = request.query_params
        wanted = request_of(query.get("text", ""), query.get("group", ""), query.get("state", ""))
        wanted.page_token = query.get("page", "")
        problem = ""
        try:
            found = await staff.client.find_people(wanted)
        except errors.InvalidArgument:
            found, problem = console.FindPeopleResponse(), "not_found"
        given = {name for name, value in query.items() if value}
        # This page's own form also sends its empty fields, and redirects only if there is exactly one match.
        if given == {"text"} and (query.keys() == given or found.total == 1) and (only := meant(wanted.text, found)):
            others = found.total - 1
            return self.console.go(address(USER, user=only, others=others), staff.visit.but(next=""))
        if given == {"text"} and not found.total and await is_explained(staff.client, wanted.text):
            return self.console.go(address(USER, user=wanted.text), staff.visit.but(next=""))
        following = address(USERS, **{**query, "page": found.next_page_token}) if found.next_page_token else ""
        return self.console.page(
            "users",
            staff,
            found=found,
            text=wanted.text,
            group=wanted.group,
            state=wanted.states[0] if wanted.states else 0,
            following=following,
            states=STATES,
            never=console.PERSON_STATE_NEVER_SIGNED_IN,
            barred=BARRED,
            together=TOGETHER,
            tick=TICK,
            not_found=problem,
            similar=await similar(staff.client, wanted.text) if wanted.text and not found.total else [],
        )

    @signed_in
    async def console_several(self, request: Request, staff: Staff) -> Response:
        """Show the affected users for confirmation. Nothing is changed yet."""
        form = await form_of(request)
        action = form.get("do", "")
        if action not in TOGETHER:
            return self.console.back(staff.visit, "")
        if "all" in form:
            users, total = await self._all(staff, form)
        else:
            users = [name.removeprefix(TICK) for name in form if name.startswith(TICK)]
            total = len(users)
        if not users:
            return self.console.back(staff.visit, "nobody_chosen")
        label, question = TOGETHER[action]
        sealed = self.console.site.forms.seal("console people", Chosen(action, tuple(users)), VALID_S)
        return self.console.page(
            "several", staff, users=users, total=total, label=label, question=question, chosen=sealed
        )

    async def _all(self, staff: Staff, form: dict[str, str]) -> tuple[list[str], int]:
        """Return as many matching users as fit in one form, and the total number of matches."""
        wanted = request_of(form.get("text", ""), form.get("group", ""), form.get("state", ""))
        wanted.page_size = TOGETHER_MAX
        found = await staff.client.find_people(wanted)
        users: list[str] = []
        characters = 0
        for each in found.people:
            characters += len(each.user_id.encode()) + 3
            if characters > NAMES_CHARACTERS_MAX:
                break
            users.append(each.user_id)
        return users, found.total

    @signed_in
    async def console_several_done(self, request: Request, staff: Staff) -> Response:
        """Apply the action and show the result without a redirect. Resubmitting the form is idempotent."""
        form = await form_of(request)
        chosen = self.console.site.forms.open("console people", form.get("chosen", ""), Chosen)
        if chosen is None:
            return self.console.back(staff.visit, "list_over")
        change, _ = CHANGES[chosen.action]
        free = asyncio.Semaphore(AT_ONCE)

        async def changed(user: str) -> str:
            """Change one user, and return the reason for a failure or an empty string."""
            async with free:
                try:
                    await change(staff.client, user, "", self.console.request_id(form, chosen.action, user))
                except errors.WatchwordError as error:
                    if error.reason in {"SESSION_OVER", "PASSWORD_NEEDED"}:
                        raise
                    return FAILURES.get(error.reason, NOT_DONE)
            return ""

        outcomes = await asyncio.gather(*map(changed, chosen.users))
        failed = [(user, why) for user, why in zip(chosen.users, outcomes, strict=True) if why]
        return self.console.page(
            "several-done",
            staff,
            label=TOGETHER[chosen.action][0],
            outcome=OUTCOMES[chosen.action],
            changed=len(outcomes) - len(failed),
            failed=failed,
        )


def meant(text: str, found: console.FindPeopleResponse) -> str:
    """Return the only match or the exact match, or an empty string if there is neither."""
    names = [each.user_id for each in found.people]
    if text and found.total == 1:
        return names[0]
    return next((name for name in names if name.casefold() == text.casefold()), "")


def request_of(text: str, group: str, state: str) -> console.FindPeopleRequest:
    """Build the search request. `state` is a PersonState number from the page's drop-down list."""
    wanted = console.FindPeopleRequest(text=typed_search(text.strip()), group=group, page_size=SHOWN)
    if state.isdecimal() and int(state[:3]) in STATES:
        wanted.states.append(console.PersonState.ValueType(int(state[:3])))
    return wanted
