"""Imports users from an uploaded file, as `watchword user import` does: first the plan, then the change.

The servers keep no state, so the file travels back in the form of the preview.
"""

import asyncio
import base64
import binascii
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.countries import country_code
from connectors.imports.errors import FileRefused, MailWaits, Problem
from connectors.imports.plan import UNCHANGED, Plan
from connectors.imports.proposals import Answers, Proposal, Unconfirmed
from connectors.imports.tables.source import SourceFile
from connectors.imports.users.checkpoint import Checkpoint
from connectors.imports.users.import_run import UserImport
from connectors.imports.users.mapping import UserMapping, read_users
from connectors.imports.users.rows import UserRow
from frontends.console.pages import Console, Staff, for_operators, requires_session
from frontends.console.reports import heading
from frontends.console.user_list import USERS
from frontends.web.forms import read_multipart_fields
from frontends.web.languages import said, translated
from frontends.web.method_labels import METHODS
from watchword.names import normalised_name
from watchword.people_calls import PlannedChange
from watchword.v1.people_pb2 import Person

IMPORT: Final = f"{USERS}/import"
FILE_BYTES_MAX: Final = 512 << 10
USERS_MAX: Final = 2_000  # an import must end before a proxy gives up on the request
SHOWN: Final = 50
EFFECTS: Final = {
    "added": said("added"),
    "changed": said("changed"),
    "unchanged": said("unchanged"),
    "disabled": said("disabled"),
    "disconnected": said("disconnected, if still connected"),
    "enabled again": said("enabled again"),
}
ENCODINGS: Final = {
    "utf-8": said("Unicode (UTF-8)"),
    "cp1252": said("Western European (Windows-1252)"),
    "cp850": said("Western European (DOS)"),
    "mac_roman": said("Western European (Mac)"),
    "cp1250": said("Central European (Windows-1250)"),
    "cp1257": said("Baltic (Windows-1257)"),
    "cp1251": said("Cyrillic (Windows-1251)"),
    "cp1253": said("Greek (Windows-1253)"),
    "cp1254": said("Turkish (Windows-1254)"),
    "cp1255": said("Hebrew (Windows-1255)"),
    "cp1256": said("Arabic (Windows-1256)"),
    "cp932": said("Japanese (Shift JIS)"),
    "cp949": said("Korean (Windows-949)"),
    "gbk": said("Simplified Chinese (GBK)"),
    "big5": said("Traditional Chinese (Big5)"),
    "utf-16-le": said("Unicode (UTF-16)"),
}
_OF_NEW: Final = ("display_name", "mail", "phone", "group")  # the values that the preview shows of a new user
FIELD_CHANGED: Final = said("%(field)s changed")


class TooLarge(Exception):
    """The file has more users than the console imports."""


@dataclass(slots=True)
class Findings:
    """The valid rows with their effects, and the problems of the others."""

    rows: list[tuple[UserRow, PlannedChange]] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)

    def add(self, row: UserRow, planned: PlannedChange) -> None:
        self.rows.append((row, planned))
        if len(self.rows) > USERS_MAX:
            raise TooLarge

    @property
    def changing(self) -> list[tuple[UserRow, PlannedChange]]:
        return [(row, planned) for row, planned in self.rows if planned.effect != UNCHANGED]


class FieldChange(NamedTuple):
    label: str
    old: str
    new: str


@dataclass(frozen=True, slots=True)
class ImportPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route(IMPORT, self.console_import, self.console_import_sent)

    @requires_session
    @for_operators
    async def console_import(self, _: Request, staff: Staff) -> Response:
        return self._page(staff)

    def _page(self, staff: Staff, page: str = "import", **values: Any) -> Response:
        shared = {"error": "", "users_max": USERS_MAX, "bytes_max": FILE_BYTES_MAX, "encodings": ENCODINGS}
        return self.console.page(page, staff, **shared | values)

    @requires_session
    async def console_import_sent(self, request: Request, staff: Staff) -> Response:
        await staff.client.plan_people([])  # the cluster checks the session and the role before the file is read
        parts = await read_multipart_fields(request)
        uploaded = parts.pop("file", b"")
        form = {name: value.decode(errors="replace") for name, value in parts.items()}
        staff = staff.with_refusal(form, "")
        try:
            data = uploaded or base64.b64decode(form.get("contents", ""))
            if len(data) > FILE_BYTES_MAX:
                raise TooLarge  # noqa: TRY301
            form["contents"] = base64.b64encode(data).decode()
            with TemporaryDirectory() as folder:
                path = Path(folder, "upload")
                await asyncio.to_thread(path.write_bytes, data)
                return await self._import(staff, path, form)
        except TooLarge:
            return self._page(staff.with_notice("import_too_large"))
        except FileRefused as error:
            return self._page(staff.with_notice("import_refused"), error=error.wording)
        except MailWaits:
            return self._page(staff.with_notice("import_interrupted"))
        except binascii.Error:
            return self._page(staff.with_notice("import_refused"))

    async def _import(self, staff: Staff, path: Path, form: Mapping[str, str]) -> Response:
        """Show the plan, or carry it out if the form confirms exactly this plan."""
        typed_country = form.get("country", "").strip()
        country = country_code(typed_country) or ""
        if typed_country and not country:
            return self._page(staff.with_refusal(form, "no_country", "country"))
        kept = {
            name: value
            for name, value in form.items()
            if name in {"contents", "country", "encoding", "welcome"} or name.startswith("guess-")
        }
        with SourceFile(path, encoding_in(form)) as source:
            mapping = UserMapping(country=country, welcome="welcome" in form)
            try:
                table = await asyncio.to_thread(with_answers, partial(read_users, source, mapping), form)
            except Unconfirmed as error:
                questions = {field_of(each): each.reason for each in error.proposals}
                return self._page(staff, "import-questions", kept=kept, questions=questions)
            found = Findings()
            work = UserImport(source, table, found.problems.append)
            await work.check(staff.client, show=found.add)
            changes = [(row.line, planned.effect, planned.changed_fields) for row, planned in found.rows]
            old_values = [str(planned.old_values) for _, planned in found.changing]
            plan = sha256(repr((work.plan.summary, changes, old_values)).encode()).hexdigest()
            if form.get("plan") != plan:
                if "plan" in form:
                    staff = staff.with_notice("review_again" if work.plan.has_changes else "already_saved")
                return await self._preview(staff, found, work.plan, kept | {"plan": plan})
            found.problems.clear()
            outcome = await work.change(staff.client, Checkpoint.load_or_create(path, plan), None)
        return self._page(staff, "import-done", outcome=outcome, problems=found.problems[:SHOWN])

    async def _preview(self, staff: Staff, found: Findings, plan: Plan, kept: Mapping[str, str]) -> Response:
        deleted = {each.user_id for each in await staff.client.list_deleted_users()}
        added = (row.change.user_id for row, planned in found.rows if planned.effect == "added")
        return self._page(
            staff,
            "import-preview",
            kept=kept,
            shown=SHOWN,
            found=found,
            plan=plan,
            counts=_counts(plan),
            effects=EFFECTS,
            changes_of=_list_field_changes,
            namesakes=[name for name in added if normalised_name(name) in deleted],
        )


def _list_field_changes(row: UserRow, planned: PlannedChange) -> list[FieldChange]:
    """The old and the new value of each field that a row changes, or all values of a new user."""
    person = row.change.person
    if planned.effect == "added":
        return [FieldChange(heading(name), "", getattr(person, name)) for name in _OF_NEW if getattr(person, name)]
    old = planned.old_values or Person()
    return [
        FieldChange(heading(name), _value_of(old, name), _value_of(person, name)) for name in planned.changed_fields
    ]


def _value_of(person: Person, name: str) -> str:
    value = getattr(person, name)
    if isinstance(value, bool):
        return translated(said("yes") if value else said("no"))
    if isinstance(value, str):
        return value
    methods = [value] if isinstance(value, int) else value.methods
    return ", ".join(translated(METHODS[each]) for each in methods if each in METHODS)


def encoding_in(form: Mapping[str, str]) -> str:
    """The encoding that an upload's form has chosen."""
    return form["encoding"] if form.get("encoding") in ENCODINGS else ""


def field_of(proposal: Proposal) -> str:
    return f"guess-{sha256(proposal.reason.encode()).hexdigest()[:16]}"


def with_answers[T](read: Callable[[Answers], T], form: Mapping[str, str]) -> T:
    """Read a file. Raises Unconfirmed with the guesses for which the form has no answer yet."""
    answers: dict[Proposal, bool] = {}
    while True:
        try:
            return read(answers)
        except Unconfirmed as error:
            if unanswered := [each for each in error.proposals if field_of(each) not in form]:
                raise Unconfirmed(unanswered) from None
            answers |= {each: form[field_of(each)] == "yes" for each in error.proposals}


def _counts(plan: Plan) -> list[tuple[str, int]]:
    def label(kind: str) -> str:
        if kind in EFFECTS:
            return translated(EFFECTS[kind])
        return translated(FIELD_CHANGED) % {"field": heading(kind.removesuffix(" changed"))}

    return [(label(kind), count) for kind, count in plan.counts.most_common()]
