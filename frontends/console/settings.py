"""The page for the cluster's settings. Changes are previewed before they are applied."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, cast

from google.protobuf.descriptor import FieldDescriptor
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from cluster.state.settings.declarations import DECLARATIONS, OFFERED, Group, Needs, Range, remedy_of
from connectors.durations import milliseconds_in
from frontends.console.merging import Merged, fingerprint, merge
from frontends.console.pages import Console, Staff, requires_session
from frontends.web.forms import form_of
from frontends.web.languages import said, translated
from watchword import errors
from watchword.v1.settings_pb2 import Settings

SETTINGS: Final = "/console/settings"
UNITS: Final = {"d": 86_400_000, "h": 3_600_000, "min": 60_000, "s": 1_000, "ms": 1}
FIELDS: Final[Mapping[str, FieldDescriptor]] = Settings.DESCRIPTOR.fields_by_name
# The values that are chosen from a list, marked for translation.
VALUES: Final = (said("on"), said("off"), said("required"), said("hash"), said("digit"), said("number"))
WRONG_NUMBER: Final = said("Enter a whole number from %(least)s to %(most)s.")
WRONG_DURATION: Final = said("Enter a duration from %(least)s to %(most)s, with a unit such as s, min, h or d.")
WRONG_VALUE: Final = said("This value isn’t allowed. The help describes its format.")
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
        return self._form(staff, found, group, Merged({}, {}))

    def _form(self, staff: Staff, found: Settings, group: Group, entered: Merged[str]) -> Response:
        lines = [line(found, name) for name, each in OFFERED.items() if each.group is group]
        return self.console.page(
            "settings",
            staff.with_refusal(entered.values, "not_saved") if entered.conflicts else staff,
            groups=list(Group),
            group=group,
            lines=lines,
            before=fingerprint({each.name: each.value for each in lines}),
            objections=entered.conflicts,
        )

    def _refuse(self, staff: Staff, found: Settings, entered: Merged[str]) -> Response:
        return self._form(staff, found, OFFERED[next(iter(entered.conflicts))].group, entered)

    @requires_session
    async def console_settings_preview(self, request: Request, staff: Staff) -> Response:
        """Preview the changes without applying them."""
        found = await staff.client.get_settings()
        entered = read_changes(await form_of(request), found)
        if entered.conflicts:
            return self._refuse(staff, found, entered)
        if not entered.values:
            return self.console.back(staff.visit, "nothing_changed")
        changes = [
            Changed(name, DECLARATIONS[name].label, text_of(found, name), after, WARNINGS.get((name, after), ""))
            for name, after in entered.values.items()
        ]
        before = fingerprint({each.name: each.before for each in changes})
        return self.console.page("settings-preview", staff, changes=changes, before=before)

    @requires_session
    async def console_settings_done(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        found = await staff.client.get_settings()
        entered = read_changes(form, found)
        if entered.conflicts:
            return self._refuse(staff, found, entered)
        if not entered.values:
            return self.console.back(staff.visit, "already_saved")
        wanted = Settings(**{name: parse_text(name, text) for name, text in entered.values.items()})
        values = [f"{name}={text}" for name, text in entered.values.items()]
        try:
            await staff.client.set_settings(wanted, request_id=self.console.request_id(form, *values))
        except errors.InvalidArgument as error:
            name = error.field if error.field in entered.values else next(iter(entered.values))
            return self._refuse(staff, found, entered._replace(conflicts={name: translated(WRONG_VALUE)}))
        return self.console.back(staff.visit, "settings_changed")


def read_changes(form: Mapping[str, str], found: Settings) -> Merged[str]:
    """Return the values that the form's author has changed. The `conflicts` include those that are invalid."""
    present = {name: text_of(found, name) for name in OFFERED if name in form}
    typed: dict[str, str] = {}
    invalid = {}
    for name in present:
        try:
            typed[name] = text_of(Settings(**{name: parse_text(name, form[name])}), name)
        except ValueError:
            typed[name] = form[name]
            invalid[name] = _describe_allowed(name)
    merged = merge(form.get("before", fingerprint(present)), typed, present)
    changed = {name: text for name, text in merged.values.items() if text != present[name]}
    return Merged(changed, merged.conflicts | {name: text for name, text in invalid.items() if name in changed})


def _describe_allowed(name: str) -> str:
    allowed = DECLARATIONS[name].allowed
    if not isinstance(allowed, Range) or choices_of(FIELDS[name]):
        return translated(WRONG_VALUE)
    if name.endswith("_ms"):
        return translated(WRONG_DURATION) % {"least": _duration(allowed.least), "most": _duration(allowed.most)}
    return translated(WRONG_NUMBER) % {"least": allowed.least, "most": allowed.most}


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
    return Line(name, declared.label, value, choices, is_fixed, needs_passkey, declared.hint, limits, is_unsafe)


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


def parse_text(name: str, text: str) -> Any:
    """Return the value of the setting `name` for the API. Raises ValueError unless the setting allows it."""
    allowed = DECLARATIONS[name].allowed
    text = text.strip()
    if choices := choices_of(FIELDS[name]):
        if text not in choices:
            raise ValueError(name)
        return choices[text]
    if not isinstance(allowed, Range):
        if not allowed.fits(text):
            raise ValueError(name)
        return text
    number = int(milliseconds_in(text) if name.endswith("_ms") else text)
    if not allowed.least <= number <= allowed.most:
        raise ValueError(name)
    return number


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
