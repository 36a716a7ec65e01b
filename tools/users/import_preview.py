"""The table that --dry-run prints: each row of a file as the import has read it."""

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Any

from connectors.imports.tokens.model import FoundToken, settings_of
from connectors.imports.users.fields import FIELDS, METHOD_NAMES, STATUS_COLUMNS
from tools.users.import_dialog import ImportDialog
from watchword.names import normalised_name
from watchword.people_calls import Effect

if TYPE_CHECKING:
    from connectors.imports.users.mapping import UserTable
    from connectors.imports.users.rows import UserRow
    from watchword.v1.people_pb2 import Person

KEPT = "an empty cell keeps the phone number or email address that a user has; write - to remove it"
ROWS_AT_ONCE = 500  # a large file is printed in parts, so that it is not held in memory
REPLACED_IN_DRY_RUN_MAX = 100_000  # these are held until all rows are printed
REPLACED_IN_PLAN_MAX = 10
REPLACED_COLUMNS = ("LINE", "USER", "FIELD", "OLD VALUE", "NEW VALUE")


class Preview:
    """Prints rows as a table. With --json, it collects them in `documents`. Narrow terminals show only `core`."""

    def __init__(self, dialog: ImportDialog, columns: Sequence[str], core: Collection[str]) -> None:
        self._dialog = dialog
        self._columns = columns
        self._core = core
        self._waiting: list[Sequence[str]] = []
        self._is_begun = False
        self.documents: list[dict[str, Any]] = []

    def _add(self, cells: Sequence[str], document: dict[str, Any]) -> None:
        if self._dialog.output.as_json:
            self.documents.append(document)
            return
        self._waiting.append(cells)
        if len(self._waiting) == ROWS_AT_ONCE:
            self.flush()

    def flush(self) -> None:
        if self._waiting:
            self._dialog.clear()
            self._dialog.output.table(self._columns, self._waiting, self._core, has_heading=not self._is_begun)
            self._waiting = []
            self._is_begun = True


class UserPreview(Preview):
    """Shows users, with the fields that the file has."""

    def __init__(self, dialog: ImportDialog, users: UserTable) -> None:
        present = {"enabled" if name in STATUS_COLUMNS else name for name in users.table.columns} - {"user"}
        present |= {"mail"} if users.mail_is_user else set()
        present |= {"enabled"} if users.mapping.disable_leavers or users.mapping.decisions.disabled else set()
        self._fields = [name for name in FIELDS if name in present]
        columns = ("LINE", "USER", *(name.upper().replace("_", " ") for name in self._fields), "CHANGE")
        super().__init__(dialog, columns, ("LINE", "USER", "PHONE", "MAIL", "CHANGE"))
        self.notes: list[str] = []

    def add(self, row: UserRow, change: Effect) -> None:
        values = _values_of(row.change.person)
        if change != "added" and any(name in self._fields and name not in values for name in ("phone", "mail")):
            self.notes = [KEPT]
        user = normalised_name(row.change.user_id)  # as the cluster stores it
        cells = [str(row.line), user, *(_cell(values.get(name)) for name in self._fields), change]
        self._add(cells, {"line": row.line, "user": user, "change": change, **values})


class ReplacedValues:
    """The values that an import of users would replace or remove. It keeps the first ones, and counts the others."""

    def __init__(self, dialog: ImportDialog, *, is_dry_run: bool) -> None:
        self._dialog = dialog
        self._is_dry_run = is_dry_run
        self._left_out = 0
        self.documents: list[dict[str, Any]] = []

    def add(self, row: UserRow, old_values: Person) -> None:
        kept_max = REPLACED_IN_DRY_RUN_MAX if self._is_dry_run else REPLACED_IN_PLAN_MAX
        user = normalised_name(row.change.user_id)
        new_values = _values_of(row.change.person)
        for name, old in _values_of(old_values).items():
            if len(self.documents) < kept_max:
                new = new_values.get(name)
                self.documents.append({"line": row.line, "user": user, "field": name, "old": old, "new": new})
            else:
                self._left_out += 1

    def print(self) -> None:
        output = self._dialog.output
        self._dialog.clear()
        if self.documents and not output.as_json:
            rows = [
                (str(value["line"]), value["user"], value["field"], _cell(value["old"]), _cell(value["new"]))
                for value in self.documents
            ]
            output.answer({}, "")
            output.table(REPLACED_COLUMNS, rows, REPLACED_COLUMNS[1:])
        if self._left_out:
            advice = "" if self._is_dry_run else "; --dry-run shows them"
            output.note(f"further values that would be replaced: {self._left_out:,}{advice}")


def _values_of(person: Person) -> dict[str, Any]:
    values = {field.name: value for field, value in person.ListFields()}
    if "method" in values:
        values["method"] = METHOD_NAMES[values["method"]]
    return values


def _cell(value: str | bool | None) -> str:
    """Format a value as a cell of an import file, where `-` removes a value and an empty cell keeps it."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    return "" if value is None else value or "-"


class TokenPreview(Preview):
    """Shows tokens, without their secrets. `unassigned` counts the new ones that have no user."""

    def __init__(self, dialog: ImportDialog) -> None:
        columns = ("LINE", "SERIAL", "USER", "TYPE", "ALGORITHM", "DIGITS", "PERIOD", "COUNTER", "CHANGE")
        super().__init__(dialog, columns, ("LINE", "SERIAL", "USER", "TYPE", "PERIOD", "CHANGE"))
        self.unassigned = 0

    def count(self, token: FoundToken, change: str) -> None:
        self.unassigned += change == "added" and not token.user

    def add(self, token: FoundToken, change: str) -> None:
        self.count(token, change)
        settings = settings_of(token)
        is_timed = settings["type"] == "totp"
        document = {
            "line": token.line,
            "serial": token.serial or None,
            "user": token.user or None,
            "type": settings["type"],
            "algorithm": settings["algorithm"],
            "digits": token.digits,
            "period": token.period_s if is_timed else None,
            "counter": None if is_timed else token.counter,
            "change": change,
        }
        self._add(["" if value is None else str(value) for value in document.values()], document)
