"""The page for the cluster's settings. Changes are previewed before they are applied."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, cast

from google.protobuf.descriptor import FieldDescriptor
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from cluster.state.settings.declarations import DECLARATIONS, OFFERED, Group, Needs, Range, remedy_of
from frontends.console.pages import Console, Staff, requires_session
from frontends.console.setting_hints import HINTS
from frontends.web.forms import form_of
from frontends.web.languages import said, translated
from watchword import errors
from watchword.v1.settings_pb2 import Settings

SETTINGS: Final = "/console/settings"
UNITS: Final = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1_000, "ms": 1}
DURATION: Final = re.compile(r"([0-9]{1,12}) ?(d|h|min|s|ms)", re.ASCII)
VALUE_MAX: Final = 1_100
FIELDS: Final[Mapping[str, FieldDescriptor]] = Settings.DESCRIPTOR.fields_by_name
# The values that are chosen from a list, marked for translation.
VALUES: Final = (said("on"), said("off"), said("required"), said("hash"), said("digit"), said("number"))
# What an operator should know before a change, by the setting and its new value.
WARNINGS: Final[Mapping[tuple[str, str], str]] = {
    ("oath_pin", "required"): said(
        "Users without a PIN, including you, will no longer be able to sign in. First set your own with "
        "“watchword pin set”. Then filter Users by the status “without a PIN”, and send them a link."
    ),
    ("self_enrolment", "off"): said(
        "Users without a method will no longer get setup links, and must contact the helpdesk."
    ),
    ("self_notices", "off"): said("Users will not notice if someone else adds a device to their account."),
}


class Line(NamedTuple):
    """A setting's row. `choices` is empty for free text. `is_fixed` means that only the command line can change it."""

    name: str
    label: str
    value: str
    choices: tuple[str, ...]
    is_fixed: bool
    needs_passkey: bool
    hint: str
    limits: tuple[str, ...]  # of a number: the least, the most, and the value in new clusters
    is_unsafe: bool


class Changed(NamedTuple):
    name: str
    label: str
    before: str
    after: str
    warning: str


@dataclass(frozen=True, slots=True)
class SettingsPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(SETTINGS, self.console_settings, self.console_settings_preview),
            self.console.form(f"{SETTINGS}/done", self.console_settings_done),
        )

    @requires_session
    async def console_settings(self, request: Request, staff: Staff) -> Response:
        found = await staff.client.get_settings()
        group = Group.__members__.get(request.query_params.get("group", "").upper(), Group.LOCKOUT)
        lines = [line(found, name) for name, each in OFFERED.items() if each.group is group]
        return self.console.page("settings", staff, groups=list(Group), group=group, lines=lines)

    @requires_session
    async def console_settings_preview(self, request: Request, staff: Staff) -> Response:
        """Preview the changes without applying them."""
        form = await form_of(request)
        found = await staff.client.get_settings()
        changes = [
            Changed(name, DECLARATIONS[name].label, before, after, WARNINGS.get((name, after), ""))
            for name in FIELDS
            if name in OFFERED
            if (after := form.get(name, before := text_of(found, name)).strip()[:VALUE_MAX]) != before
        ]
        if not changes:
            return self.console.back(staff.visit, "nothing_changed")
        return self.console.page("settings-preview", staff, changes=changes)

    @requires_session
    async def console_settings_done(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        wanted = Settings()
        try:
            for name in FIELDS.keys() & form.keys():
                set_text(wanted, name, form[name])
            values = [f"{name}={form[name]}" for name in sorted(FIELDS.keys() & form.keys())]
            await staff.client.set_settings(wanted, request_id=self.console.request_id(form, *values))
        except (ValueError, errors.InvalidArgument):
            return self.console.back(staff.visit, "out_of_range")
        return self.console.back(staff.visit, "settings_changed")


def line(found: Settings, name: str) -> Line:
    declared = DECLARATIONS[name]
    choices = tuple(choices_of(FIELDS[name]))
    allowed = declared.allowed
    numbers = (*allowed, int(declared.initial)) if isinstance(allowed, Range) and not choices else ()
    limits = tuple(_duration(each) if name.endswith("_ms") else str(each) for each in numbers)
    is_unsafe = bool(declared.risk) and getattr(found, name) == declared.default
    value = text_of(found, name)
    is_fixed = declared.needs is Needs.CERTIFICATE
    needs_passkey = declared.needs is Needs.PASSKEY
    return Line(name, declared.label, value, choices, is_fixed, needs_passkey, HINTS[name], limits, is_unsafe)


def choices_of(field: FieldDescriptor) -> Mapping[str, int]:
    """Return a setting's choices with their values, or nothing if it takes free text."""
    if field.enum_type is not None:
        return {_choice(field, value.name): value.number for value in field.enum_type.values if value.number}
    return {"on": True, "off": False} if field.type == field.TYPE_BOOL else {}


def text_of(found: Settings, name: str) -> str:
    """Format a setting's value for display: `15 min`, `on`, `required`."""
    field = FIELDS[name]
    value = getattr(found, name)
    if field.enum_type is not None:
        known = field.enum_type.values_by_number.get(value)
        return _choice(field, known.name) if known else str(value)
    if field.type == field.TYPE_BOOL:
        return "on" if value else "off"
    return _duration(value) if name.endswith("_ms") else str(value)


def label_of(name: str) -> str:
    return OFFERED[name].label if name in OFFERED else name


def recorded_text(name: str, recorded: str) -> str:
    """Format a value from the audit trail, where choices are numbers. Raises KeyError or ValueError."""
    field = FIELDS[name]
    if field.type == field.TYPE_STRING:
        return recorded
    if field.enum_type is None:
        value: Any = bool(int(recorded)) if field.type == field.TYPE_BOOL else int(recorded)
    else:  # the contract numbers the choices from 1
        value = int(recorded) - cast("Range", DECLARATIONS[name].allowed).least + 1
    return translated(text_of(Settings(**{name: value}), name))


def _duration(value_ms: int) -> str:
    unit = next(unit for unit, size in UNITS.items() if value_ms % size == 0) if value_ms else "s"
    return f"{value_ms // UNITS[unit]} {unit}"


def set_text(wanted: Settings, name: str, text: str) -> None:
    """Parse `text` into the setting `name` of `wanted`. Raises ValueError if it is invalid."""
    field = FIELDS[name]
    text = text.strip()
    if choices := choices_of(field):
        if text not in choices:
            raise ValueError(name)
        setattr(wanted, name, choices[text])
    elif field.type == field.TYPE_STRING:
        setattr(wanted, name, text)
    elif name.endswith("_ms"):
        if (match := DURATION.fullmatch(text)) is None:
            raise ValueError(name)
        setattr(wanted, name, int(match[1]) * UNITS[match[2]])
    else:
        setattr(wanted, name, int(text[:18]))


def _choice(field: FieldDescriptor, value: str) -> str:
    """OATH_PIN_REQUIRED of `oath_pin` is `required`."""
    return value.removeprefix(f"{field.name.upper()}_").lower()


def risk_of(name: str) -> str:
    """Explain a setting's unsafe value and its remedy. Empty for a setting of a later release."""
    declared = DECLARATIONS.get(name)
    if declared is None or not declared.risk:
        return ""
    text = translated(said("Risk: %(risk)s. To prevent this, run “watchword %(command)s”."))
    return text % {"risk": translated(declared.risk), "command": remedy_of(name)}
