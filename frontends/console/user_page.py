"""The page of one user, which starts with any sign-in problems and the buttons that fix them."""

import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final, NamedTuple

from markupsafe import Markup
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import remedies, sign_in_descriptions, sign_in_problems
from frontends.console.application_names import names_of
from frontends.console.devices import device_of
from frontends.console.notices import REFUSED, WRONG
from frontends.console.pages import Console, Staff, requires_session
from frontends.console.words import DISCONNECTS, FAILED_DISCONNECTS, REASONS, ROLES, STATES, disconnect_text
from frontends.web.forms import form_of
from frontends.web.languages import said, translated
from frontends.web.method_labels import METHODS
from watchword import errors
from watchword.internal_client import InternalClient
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as console
from watchword.v1.disconnects_pb2 import DISCONNECT_RESULT_SENDING
from watchword.v1.identities_pb2 import STANDING_LOCAL, STANDING_UNMATCHED

THE_DEVICE: Final = said("The device")  # without a name, at the beginning of a sentence
# While a setup link is on its way, or devices can be restored, the button that sends a link is not emphasized.
INVITED: Final = frozenset(
    {console.HINDRANCE_KIND_LINK_UNUSED, console.HINDRANCE_KIND_MAIL_WAITS, console.HINDRANCE_KIND_RESTORABLE}
)
SIMILAR_MAX: Final = 10
SEPARATORS: Final = re.compile(r"[\W_]+")
PART_MIN: Final = 3  # characters
PARTS_MAX: Final = 3

Change = Callable[[InternalClient, str, str, str], Awaitable[object]]
# The immediate actions: a call that takes (client, user, token, request ID), and the notice to show afterward.
CHANGES: Final[dict[str, tuple[Change, str]]] = {
    "unlock": (lambda client, user, _, id_: client.unlock_user(user, request_id=id_), "unlocked"),
    "enable": (lambda client, user, _, id_: client.enable_user(user, request_id=id_), "enabled"),
    "disable": (lambda client, user, _, id_: client.disable_user(user, request_id=id_), "disabled"),
    "unblock": (lambda client, user, _, id_: client.unblock_user(user, request_id=id_), "unblocked"),
    "revoke-bypass": (lambda client, user, _, id_: client.revoke_bypass(user, request_id=id_), "bypass_revoked"),
    "release-phones": (
        lambda client, user, one, id_: client.release_phones(user, phones=[one], request_id=id_),
        "phones_released",
    ),
    "end-session": (lambda client, user, one, id_: client.forget_browser(user, one, request_id=id_), "session_ended"),
    "forget-browser": (lambda client, user, one, id_: client.forget_browser(user, one, request_id=id_), "unremembered"),
    "join": (
        lambda client, user, one, id_: client.set_membership(user, one, member=True, request_id=id_),
        "person_changed",
    ),
    "leave": (
        lambda client, user, one, id_: client.set_membership(user, one, member=False, request_id=id_),
        "person_changed",
    ),
    "send-link": (lambda client, user, _, id_: client.send_enrolment(user, request_id=id_), "link_sent"),
    "enable-device": (lambda client, _, token, id_: client.enable_token(token, request_id=id_), "device_enabled"),
    "disable-device": (lambda client, _, token, id_: client.disable_token(token, request_id=id_), "device_disabled"),
}


class Shown(NamedTuple):
    """A sign-in problem as displayed. `needs_operator` means that only an operator has a button to fix it."""

    title: Markup
    text: Markup
    is_total: bool
    buttons: list[remedies.Button]
    needs_operator: bool


@dataclass(frozen=True, slots=True)
class UserPage:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(remedies.USER, self.console_person),
            self.console.form(f"{remedies.USER}/do", self.console_change),
        )

    @requires_session
    async def console_person(self, request: Request, staff: Staff) -> Response:
        user = request.query_params.get("user", "")
        try:
            found = await staff.client.explain_person(user)
        except errors.InvalidArgument:  # too long, or with control characters
            found = console.ExplainPersonResponse(hindrances=[console.Hindrance(kind=console.HINDRANCE_KIND_UNKNOWN)])
        devices = {token.token_id: device_of(token) for token in found.tokens}
        called = {token.token_id: token.name or token.serial for token in found.tokens}
        shown: list[Shown] = []
        offered: list[remedies.Button] = []
        for hindrance in found.hindrances:
            device = called.get(hindrance.token_id) or translated(THE_DEVICE)
            buttons = [
                button for button in remedies.fixes_for(hindrance, found.may, found.user) if button not in offered
            ]
            offered += buttons
            title, text = (
                say(hindrance, staff.clock, device) for say in (sign_in_problems.title_of, sign_in_problems.text_of)
            )
            is_repeated = any((title, text) == earlier[:2] for earlier in shown)
            if buttons or not shown or (text and not is_repeated):
                needs_operator = (
                    not buttons
                    and not staff.is_operator
                    and remedies.is_for_operators(hindrance, found.may, for_staff=bool(found.user.role))
                )
                shown.append(Shown(title, text, hindrance.total, buttons, needs_operator))
        return self.console.page(
            "user",
            staff,
            user=found.user.user_id or user,
            found=found,
            refusal=WRONG[REFUSED.get(found.refusal, "not_allowed")] if found.refusal else "",
            hindrances=shown,
            is_local=found.user.standing == STANDING_LOCAL,
            is_unmatched=found.user.standing == STANDING_UNMATCHED,
            is_invited=any(each.kind in INVITED for each in found.hindrances),
            further=remedies.further(offered, found.may, found.user),
            others=request.query_params.get("others", "")[:9],
            similar=[] if found.HasField("user") else await similar(staff.client, user),
            device_buttons={token.token_id: remedies.buttons_for_device(token, found.may) for token in found.tokens},
            bypass_buttons=remedies.buttons_for_bypass(found.may),
            devices=devices,
            names=await names_of(staff) if found.web_sessions else {},
            described=sign_in_descriptions.describe_attempt,
            disconnect_text=disconnect_text,
            sending=DISCONNECT_RESULT_SENDING,
            sign_out=lambda session: remedies.Button(said("Sign out"), "end-session", token_id=session.browser_id),
            forget=lambda browser: remedies.Button(said("Forget"), "forget-browser", token_id=browser.browser_id),
            deciding=remedies.buttons_for_former_group,
            page_of=remedies.page_of,
            accepted=authentication.DECISION_ACCEPT,
            last=next((each for each in found.attempts if each.decision == authentication.DECISION_ACCEPT), None),
            words={"states": STATES, "reasons": REASONS, "methods": METHODS, "roles": ROLES}
            | {"disconnects": DISCONNECTS, "failed_disconnects": FAILED_DISCONNECTS},
            active=administration.TOKEN_STATE_ACTIVE,
            pending=administration.TOKEN_STATE_PENDING,
        )

    @requires_session
    async def console_change(self, request: Request, staff: Staff) -> Response:
        """Perform an action that needs no further input."""
        form = await form_of(request)
        change, notice = CHANGES.get(form.get("do", ""), (None, ""))
        if change is None:
            return self.console.back(staff.visit, "")
        user = form.get("user", "")
        token = form.get("token", "")
        await change(staff.client, user, token, self.console.request_id(form, form["do"], user, token))
        return self.console.back(staff.visit, notice)


async def is_explained(client: InternalClient, name: str) -> bool:
    """Whether the cluster can explain an unknown name: the account was deleted, or has another domain."""
    try:
        first = (await client.explain_person(name)).hindrances[0]
    except errors.InvalidArgument:
        return False
    return first.kind == console.HINDRANCE_KIND_DELETED or bool(first.detail)


async def similar(client: InternalClient, text: str) -> list[console.FoundPerson]:
    """Suggest users for an unknown name, by searching for the text and then for its longest parts."""
    text = text.partition("@")[0] or text  # many have the same domain
    parts = sorted(filter(lambda part: len(part) >= PART_MIN, SEPARATORS.split(text)), key=len, reverse=True)
    for search_text in dict.fromkeys((text, *parts[:PARTS_MAX])):
        try:
            found = await client.find_people(console.FindPeopleRequest(text=search_text, page_size=SIMILAR_MAX))
        except errors.InvalidArgument, errors.Unavailable, errors.Unexpected:  # the suggestions are optional
            return []
        if found.people:
            return list(found.people)
    return []
