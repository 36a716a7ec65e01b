"""The forms that add a user, and change a user's details. Suspicious values must be confirmed."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.typed_values import READERS
from frontends.console.merging import describe_conflict
from frontends.console.pages import Console, Staff, address, for_operators, requires_session
from frontends.console.remedies import USER
from frontends.web.forms import form_of
from frontends.web.languages import said, translated
from frontends.web.method_labels import METHODS
from watchword import errors
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import people_pb2 as people

PUT_ID_MAX: Final = 56  # characters; the cluster adds the position of each change


class Objections(NamedTuple):
    """A field's messages: `wrong` for an invalid value, and `doubtful` for a valid but suspicious one."""

    wrong: str
    doubtful: str


_PHONE: Final = Objections(
    said("Enter one complete number, starting with + and the country code. Put x before an extension."),
    said("This number doesn’t seem to exist. If it is correct, save again."),
)
FIELDS: Final = {
    "display_name": Objections("", ""),  # every text can be made into one
    "phone": _PHONE,
    "backup_phone": _PHONE,
    "mail": Objections(
        said("Enter one email address, such as user@example.org."),
        said("This address may be undeliverable. If it is correct, save again."),
    ),
    "group": Objections(
        said("This is not a valid group name."),
        said("This name has unusual characters. Separate groups with semicolons. If it is correct, save again."),
    ),
}


class Entry(NamedTuple):
    """A field's value, and in `before` its value when the form was opened.

    If `is_doubtful`, the value is saved only when the form is submitted again with the same value.
    """

    value: str
    before: str
    objection: str = ""
    is_doubtful: bool = False


def entry_of(name: str, form: Mapping[str, str], stored: str) -> Entry:
    """Parse and validate the form's field `name`. An unchanged value becomes the `stored` one."""
    before = form.get(f"{name}_before", stored)
    text = form.get(name, before).strip()
    if text == before.strip():
        return Entry(stored, stored)
    try:
        typed = READERS[name](text)
    except ValueError:
        return Entry(text, before, FIELDS[name].wrong)
    if stored not in {before, typed.value}:
        return Entry(typed.value, stored, describe_conflict(stored))
    if not typed.is_doubtful:
        return Entry(typed.value, before)
    was_shown = form.get(f"{name}_questioned") == typed.value
    return Entry(typed.value, before, "" if was_shown else FIELDS[name].doubtful, is_doubtful=True)


@dataclass(frozen=True, slots=True)
class UserChange:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(f"{USER}/change", self.console_change_person, self.console_person_changed),
            *self.console.route(f"{USER}/add", self.console_add_person, self.console_person_added),
        )

    @requires_session
    @for_operators
    async def console_add_person(self, _: Request, staff: Staff) -> Response:
        entries = dict.fromkeys(("user", *FIELDS), Entry("", ""))
        return self.console.page("change-user", staff, found=None, entries=entries, welcome=True)

    @requires_session
    async def console_person_added(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        entries = {name: entry_of(name, form, "") for name in FIELDS}
        person = people.Person()
        for name, entry in entries.items():
            if entry.value:
                setattr(person, name, entry.value)
        user = entries["user"] = Entry(form.get("user", "").strip(), "")
        notice = "not_saved"
        welcome = "welcome" in form
        if not any(each.objection for each in entries.values()):
            change = people.PersonChange(
                user_id=user.value, presence=people.PRESENCE_NEW, person=person, welcome=welcome
            )
            request_id = self.console.request_id(form, "add", user.value)[:PUT_ID_MAX]
            (refusal,) = await staff.client.put_people([change], request_id=request_id)
            if refusal is None:
                return self.console.go(address(USER, user=user.value), staff.visit.but(next="", notice="person_added"))
            if isinstance(refusal, errors.AlreadyExists):
                notice = "user_exists"
            elif refusal.reason == "SIMILAR_USER":
                notice = "similar_user"
            elif not isinstance(refusal, errors.InvalidArgument):
                raise refusal
        is_about_name = not any(each.objection for each in entries.values())
        staff = staff.with_refusal(form, notice, "user" if is_about_name else "")
        return self.console.page("change-user", staff, found=None, entries=entries, welcome=welcome)

    @requires_session
    @for_operators
    async def console_change_person(self, request: Request, staff: Staff) -> Response:
        found = (await staff.client.get_user(request.query_params.get("user", ""))).user
        values = {name: str(getattr(found.person, name)) for name in (*FIELDS, "method")}
        return self._form(staff, found, {name: Entry(value, value) for name, value in values.items()})

    @requires_session
    async def console_person_changed(self, request: Request, staff: Staff) -> Response:
        """Only what was changed in the form is saved.

        The other fields still follow the directory. If a colleague removes a lost phone's number while the form is
        open, saving the form does not store that number again.
        """
        form = await form_of(request)
        user = form.get("user", "")
        found = (await staff.client.get_user(user)).user
        entries = {name: entry_of(name, form, getattr(found.person, name)) for name in FIELDS}
        person = people.Person()
        for name, entry in entries.items():
            if entry.value != entry.before:
                setattr(person, name, entry.value)
        method = entries["method"] = Entry(form.get("method", ""), form.get("method_before", str(found.person.method)))
        stored_method = str(found.person.method)
        if len({method.value, method.before, stored_method}) == 3:
            conflict = describe_conflict(translated(METHODS.get(found.person.method, "")))
            entries["method"] = Entry(method.value, stored_method, conflict)
        elif method.value != method.before and method.value in map(str, METHODS):
            person.method = people.Method.ValueType(int(method.value))
        if any(each.objection for each in entries.values()):
            return self._form(staff, found, entries, "not_saved")
        change = people.PersonChange(user_id=user, presence=people.PRESENCE_EXISTING, person=person)
        request_id = self.console.request_id(form, "change", user)[:PUT_ID_MAX]
        (refusal,) = await staff.client.put_people([change], request_id=request_id)
        if isinstance(refusal, errors.InvalidArgument):
            return self._form(staff, found, entries, "not_saved")
        if refusal is not None:
            raise refusal
        notice = "person_changed"
        if found.HasField("phone_delay") and (await staff.client.get_user(user)).user.HasField("phone_delay"):
            notice = "saved_but_delayed" if person.ListFields() else "phones_still_delayed"
        return self.console.go(address(USER, user=user), staff.visit.but(next="", notice=notice))

    def _form(
        self, staff: Staff, found: administration.User, entries: Mapping[str, Entry], notice: str = ""
    ) -> Response:
        """Render the form. After an error it is rendered without a redirect, so that it keeps the input."""
        staff = staff.with_notice(notice or staff.visit.notice)
        return self.console.page(
            "change-user", staff, user=found.user_id, found=found, entries=entries, methods=METHODS
        )
