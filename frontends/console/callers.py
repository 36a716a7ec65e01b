"""What the helpdesk does when a user calls: verify the caller, and deal with a lost phone."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.devices import device_of, may_be_hardware
from frontends.console.pages import Console, Staff, address, not_for_auditors, requires_session
from frontends.console.remedies import USER
from frontends.console.words import REASONS
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword import errors
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1.administration_pb2 import TOKEN_STATE_ACTIVE, GetUserResponse

VERIFY: Final = f"{USER}/verify"
LOST: Final = f"{USER}/lost"
PHONES: Final = {"phone": said("Phone"), "backup_phone": said("Backup phone")}
FORMER_PHONE: Final = said("Former number, which still gets calls and text messages")
LOOK_S: Final = 0.1  # the page asks again by itself
# The notice after a lost phone, by the reason why no setup link could be sent.
NO_LINK: Final = {"HAS_FACTOR": "lost_has_factor", "NO_MAIL_ADDRESS": "lost_no_mail"}


def usable_phones(found: GetUserResponse) -> Mapping[str, str]:
    """Return the user's numbers that were not reported lost, by their field."""
    numbers = {field: getattr(found.user.person, field) for field in PHONES}
    return {
        field: each
        for field, each in numbers.items()
        if each and each.partition("x")[0] not in found.user.barred_phones
    }


class ListedPhone(NamedTuple):
    """A number on the form for a lost phone. A directory's new number `is_waiting` until its delay ends."""

    number: str
    label: str
    is_waiting: bool = False


def list_phones(found: GetUserResponse) -> dict[str, ListedPhone]:
    """Return the numbers that get codes now or after a delay, by the name under which `report_lost` keeps them."""
    in_effect = found.user.phone_delay.phones
    phones = {}
    for field, number in usable_phones(found).items():
        is_waiting = found.user.HasField("phone_delay") and number not in in_effect
        phones[field] = ListedPhone(number, PHONES[field], is_waiting)
    for number in in_effect:
        if number not in usable_phones(found).values():
            phones[number] = ListedPhone(number, FORMER_PHONE)
    return phones


@dataclass(frozen=True, slots=True)
class CallerPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(VERIFY, self.console_verify_caller, self.console_caller_challenged),
            *self.console.route(f"{VERIFY}/approval", self.console_caller_approval),
            *self.console.route(f"{VERIFY}/word", self.console_verify_caller, self.console_caller_word),
            *self.console.route(LOST, self.console_lost_phone, self.console_phone_reported),
        )

    @requires_session
    @not_for_auditors
    async def console_verify_caller(self, request: Request, staff: Staff) -> Response:
        return await self._choice(staff, request.query_params.get("user", ""))

    async def _choice(self, staff: Staff, user: str, reason: str = "") -> Response:
        found = await staff.client.get_user(user)
        are_apps = {each.HasField("app") for each in found.tokens if each.state == TOKEN_STATE_ACTIVE}
        has = {"has_app": True in are_apps, "has_device": False in are_apps, "has_phone": bool(usable_phones(found))}
        return self.console.page("verify", staff, user=user, why=_words(reason), **has)

    @requires_session
    async def console_caller_challenged(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        user = form.get("user", "")
        method = "APP" if form.get("method") == "app" else "TEXT_MESSAGE"
        if form.get("method") == "word":
            check = await staff.client.begin_caller_check(user, request_id=self.console.request_id(form, user, "word"))
            return self.console.page("verify-word", staff, user=user, portal=check.portal_url, checked=None)
        begun = await staff.client.verify_caller(user, method, request_id=self.console.request_id(form, user, method))
        if not begun.is_open:
            return await self._choice(staff, user, begun.reason)
        if method == "APP":
            waiting = address(f"{VERIFY}/approval", user=user, challenge=begun.challenge_id)
            return self.console.go(waiting, staff.visit.but(next=""))
        return self.console.page("verify-text", staff, user=user, challenge=begun)

    @requires_session
    async def console_caller_word(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        user = form.get("user", "")
        word = form.get("word", "")
        request_id = self.console.request_id(form, user, word)
        checked = await staff.client.finish_caller_check(user, word, request_id=request_id)
        return self.console.page("verify-word", staff, user=user, checked=checked)

    @requires_session
    async def console_caller_approval(self, request: Request, staff: Staff) -> Response:
        user = request.query_params.get("user", "")
        found = None
        with suppress(errors.InvalidArgument):
            found = await staff.client.await_(request.query_params.get("challenge", ""), timeout_s=LOOK_S)
        if found is None:
            return await self._choice(staff, user, "EXPIRED")
        return self.console.page("verify-approval", staff, user=user, challenge=found, why=_words(found.reason))

    @requires_session
    @not_for_auditors
    async def console_lost_phone(self, request: Request, staff: Staff) -> Response:
        found = await staff.client.get_user(request.query_params.get("user", ""))
        return self.console.page(
            "lost",
            staff,
            user=found.user.user_id,
            mail=found.user.person.mail,
            devices={each.token_id: device_of(each) for each in found.tokens if not each.hardware},
            of_unknown_kind=[each.token_id for each in found.tokens if may_be_hardware(each) and not each.hardware],
            hardware=[device_of(each) for each in found.tokens if each.hardware and each.state == TOKEN_STATE_ACTIVE],
            phones=list_phones(found),
        )

    @requires_session
    async def console_phone_reported(self, request: Request, staff: Staff) -> Response:
        """Keep only what the page has shown without a check mark. The phone's finder may have added a device since."""
        form = await form_of(request)
        user = form.get("user", "")
        found = await staff.client.get_user(user)
        present = {*(each.token_id for each in found.tokens), *PHONES, *list_phones(found)}
        keep = [
            each for each in form.get("shown", "").split() if each in present and form.get(f"lost-{each}", "no") == "no"
        ]
        await staff.client.report_lost(user, keep=keep, request_id=self.console.request_id(form, "lost", user))
        # Until the cluster has command version 15, the report leaves alone what the form has promised to disable.
        for token in (await staff.client.get_user(user)).tokens:
            if token.state == TOKEN_STATE_ACTIVE and not token.hardware and token.token_id not in keep:
                request_id = self.console.request_id(form, "lost", token.token_id)
                await staff.client.disable_token(token.token_id, request_id=request_id)
        notice = "lost_done"
        if "link" in form:
            try:
                await staff.client.send_enrolment(user, request_id=self.console.request_id(form, "link", user))
                notice = "lost_link_sent"
            except errors.FailedPrecondition as error:
                notice = NO_LINK.get(error.reason, "lost_no_link")
        return self.console.go(address(USER, user=user), staff.visit.but(next="", notice=notice))


def _words(reason: str) -> str:
    """Return the label of a reason that the client library has given by name."""
    return REASONS.get(dict(authentication.Reason.items()).get(f"REASON_{reason}", 0), "")
