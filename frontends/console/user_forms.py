"""Actions on a user that need input first, such as a reason, a code or a serial number."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.typed_values import typed_serial
from frontends.console.application_names import names_of
from frontends.console.devices import device_of
from frontends.console.notices import REFUSED
from frontends.console.pages import (
    Console,
    Staff,
    address,
    for_operators,
    not_for_auditors,
    recently_proved,
    requires_session,
)
from frontends.console.remedies import USER
from frontends.console.user_list import USERS
from frontends.pins import without_separators
from frontends.web.forms import form_of
from frontends.web.languages import said, translated
from watchword import errors
from watchword.names import normalised_name
from watchword.problems import CLOCK_WAS_AHEAD, RECOVERY_HAS_SKIPPED

# The durations offered for a bypass and for a block. These are enough for a helpdesk call.
BYPASS_S: Final = {300: said("5 minutes"), 3_600: said("1 hour"), 28_800: said("8 hours"), 86_400: said("1 day")}
BLOCK_S: Final = {3_600: said("1 hour"), 86_400: said("1 day"), 604_800: said("7 days"), 7_776_000: said("90 days")}


class Field(NamedTuple):
    """A form field. `name` is the name of the call's argument."""

    name: str
    label: str
    hint: str = ""
    is_digits: bool = False


class Asked(NamedTuple):
    """A form that collects input and performs one action. `done` is the notice to show afterward."""

    title: str
    text: str
    fields: tuple[Field, ...]
    button: str
    done: str
    is_for_operators: bool = False


CODE: Final = Field("code", said("Code"), is_digits=True)
FORMS: Final[Mapping[str, Asked]] = {
    "resync": Asked(
        said("Resync the device"),
        said("Ask the user for two consecutive codes from the device."),
        (Field("first", said("First code"), is_digits=True), Field("second", said("Second code"), is_digits=True)),
        said("Resync"),
        "device_in_step",
    ),
    "confirm": Asked(
        said("Confirm the device"),
        said("Ask the user for the code that the device currently shows."),
        (CODE,),
        said("Confirm"),
        "device_confirmed",
    ),
    "give-token": Asked(
        said("Assign a hardware token"),
        said("Enter the serial number of a token that is in stock."),
        (Field("serial", said("Serial number")),),
        said("Assign"),
        "device_given",
    ),
    "remove-device": Asked(
        said("Remove this device?"),
        said("The user can no longer sign in with it. This can’t be undone."),
        (),
        said("Remove"),
        "device_removed",
    ),
    "disable": Asked(
        said("Disable this user?"),
        said("Disabling a user also ends open sessions wherever disconnects are set up."),
        (),
        said("Disable"),
        "disabled",
        is_for_operators=True,
    ),
    "delete": Asked(
        said("Delete this user?"),
        said(
            "The user loses all sign-in methods. A user who is still in the directory is added again, without "
            "devices. To keep such a user out, disable the user instead."
        ),
        (Field("confirmation", said("To confirm, enter the user name")),),
        said("Delete user"),
        "user_deleted",
        is_for_operators=True,
    ),
    "take-token": Asked(
        said("Unassign this token?"),
        said("The user can no longer sign in with it, and it returns to the stock."),
        (),
        said("Unassign"),
        "token_taken_back",
    ),
}
# The notice to show if the cluster rejects the input.
WRONG: Final = {"resync": "codes_differ", "confirm": "code_wrong", "give-token": "no_token"}
_ABOUT_INPUT: Final = frozenset(
    {
        "INVALID_FIELD",
        "INVALID_ARGUMENT",
        "CODE_NOT_ACCEPTED",
        "NO_SUCH_SERIAL_NUMBER",
        "NO_SUCH_TOKEN",
        "TOKEN_ASSIGNED",
    }
)


@dataclass(frozen=True, slots=True)
class UserForms:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(f"{USER}/bypass", self.console_bypass, self.console_bypass_given),
            *self.console.route(f"{USER}/block", self.console_block, self.console_block_sent),
            *self.console.route(f"{USER}/{{asked}}", self.console_ask, self.console_answered),
        )

    @requires_session
    @not_for_auditors
    @recently_proved
    async def console_bypass(self, request: Request, staff: Staff) -> Response:
        return await self._bypass_form(staff, request.query_params.get("user", ""))

    async def _bypass_form(self, staff: Staff, user: str) -> Response:
        return self.console.page("bypass", staff, user=user, times=BYPASS_S, **await _bypass_use(staff, user))

    @requires_session
    @recently_proved
    async def console_bypass_given(self, request: Request, staff: Staff) -> Response:
        """Issue a bypass. There is no redirect, so no cookie or URL has the code. Reloading shows the same code."""
        form = await form_of(request)
        user = form.get("user", "")
        reason = form.get("reason", "").strip()
        if not reason:
            return await self._bypass_form(staff.with_refusal(form, "reason_missing", "reason"), user)
        use = await _bypass_use(staff, user)
        request_id = self.console.request_id(form, "bypass", user)
        try:
            given = await staff.client.issue_bypass(
                user, reason, seconds=parse_duration_s(form, BYPASS_S), request_id=request_id
            )
        except errors.InvalidArgument:
            return await self._bypass_form(staff.with_refusal(form, "reason_refused", "reason"), user)
        code = f"{given.passcode[:4]}-{given.passcode[4:]}"
        return self.console.page(
            "bypass-given", staff, user=user, code=code, until_ms=given.expires_ms, ruled_out=given.refused_at, **use
        )

    @requires_session
    @for_operators
    async def console_block(self, request: Request, staff: Staff) -> Response:
        return self._block_form(staff, request.query_params.get("user", ""))

    def _block_form(self, staff: Staff, user: str) -> Response:
        return self.console.page("block", staff, user=user, times=BLOCK_S)

    @requires_session
    async def console_block_sent(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        user = form.get("user", "")
        reason = form.get("reason", "").strip()
        if not reason:
            return self._block_form(staff.with_refusal(form, "reason_missing", "reason"), user)
        request_id = self.console.request_id(form, "block", user)
        try:
            await staff.client.block_user(user, reason, seconds=parse_duration_s(form, BLOCK_S), request_id=request_id)
        except errors.InvalidArgument:
            return self._block_form(staff.with_refusal(form, "reason_refused", "reason"), user)
        return self.to_user(staff, user, "blocked")

    @requires_session
    @not_for_auditors
    async def console_ask(self, request: Request, staff: Staff) -> Response:
        name = request.path_params["asked"]
        query = request.query_params
        if name not in FORMS:
            return self.console.back(staff.visit.but(next=""), "")
        if FORMS[name].is_for_operators and not staff.is_operator:
            return self.console.back(staff.visit.but(next=""), "not_allowed")
        return await self._ask(staff, name, query.get("user", ""), query.get("token", ""))

    async def _ask(self, staff: Staff, name: str, user: str, token: str) -> Response:
        tokens = (await staff.client.get_user(user)).tokens if token else ()
        device = next((device_of(each) for each in tokens if each.token_id == token), None)
        if token and device is None:
            return self.to_user(staff, user, "device_gone")
        days = (await staff.client.get_settings()).deleted_users_days if name == "delete" and staff.is_operator else 0
        return self.console.page(
            "ask", staff, days=days, asked=FORMS[name], name=name, user=user, token=token, device=device
        )

    @requires_session
    async def console_answered(self, request: Request, staff: Staff) -> Response:
        name = request.path_params["asked"]
        form = await form_of(request)
        user = form.get("user", "")
        token = form.get("token", "")
        client = staff.client
        if name not in FORMS:
            return self.console.back(staff.visit.but(next=""), "")
        typed = {each.name: without_separators(form.get(each.name, "")) for each in FORMS[name].fields}
        request_id = self.console.request_id(form, name, user, token, *typed.values())
        try:
            match name:
                case "resync":
                    if await client.resync_token(token, typed["first"], typed["second"], request_id=request_id):
                        return self.to_user(staff, user, "in_step_but_locked")
                case "confirm":
                    await client.confirm_token(token, typed["code"], request_id=request_id)
                case "give-token":
                    await client.assign_token(typed_serial(form.get("serial", "")), user, request_id=request_id)
                case "disable":
                    await client.disable_user(user, request_id=request_id)
                case "remove-device":
                    await client.delete_token(token, final=True, request_id=request_id)
                case "delete" if normalised_name(form.get("confirmation", "").strip()) != normalised_name(user):
                    return await self._ask(staff.with_refusal(form, "other_name", "confirmation"), name, user, token)
                case "delete":
                    await client.delete_user(user, request_id=request_id)
                    return self.console.go(USERS, staff.visit.but(next="", notice=FORMS[name].done))
                case "take-token":
                    await client.unassign_token(form.get("serial", ""), request_id=request_id)
        except (errors.InvalidArgument, errors.FailedPrecondition, errors.NotFound, errors.AlreadyExists) as error:
            if error.reason == "CODES_LOCKED":
                return self.to_user(staff, user, "codes_locked")
            if CLOCK_WAS_AHEAD in error.message:
                return self.to_user(staff, user, "clock_was_ahead")
            if error.reason not in _ABOUT_INPUT or name not in WRONG:
                raise
            notice = REFUSED.get(error.reason, WRONG[name])
            if RECOVERY_HAS_SKIPPED in error.message:
                notice = "codes_skipped"
            return await self._ask(staff.with_refusal(form, notice, FORMS[name].fields[0].name), name, user, token)
        return self.to_user(staff, user, FORMS[name].done)

    def to_user(self, staff: Staff, user: str, notice: str) -> Response:
        return self.console.go(address(USER, user=user), staff.visit.but(next="", notice=notice))


async def _bypass_use(staff: Staff, user: str) -> dict[str, Any]:
    """The values for bypass-use.html."""
    own = {"portal": translated(said("Portal")), "*": translated(said("All other applications"))}
    found = await staff.client.explain_person(user, with_bypass=True)
    return {"use": found.bypass, "names": own | await names_of(staff)}


def parse_duration_s(form: Mapping[str, str], times: Mapping[int, str]) -> int:
    """Return the selected duration in seconds, or the first choice if the selection is invalid."""
    return next((each for each in times if str(each) == form.get("seconds")), next(iter(times)))
