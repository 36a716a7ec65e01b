"""What an import with --dry-run shows of a file: each row as it was understood."""

from collections.abc import Collection, Sequence
from typing import Any

from connectors.imports.people.columns import COLUMNS
from connectors.imports.people.fields import METHODS
from connectors.imports.people.reading import PersonRow, Reading, signs_in_by_mail
from connectors.imports.tables.table import Table
from tools.output import Output
from tools.progress import Progress
from watchword.names import normalised_name
from watchword.people_calls import Effect

CORE = ("LINE", "USER", "PHONE", "MAIL", "CHANGE")
KEPT = "an empty cell leaves the number or address that a user has; write - to remove it"
ROWS_AT_ONCE = 500  # a large file is shown in parts, so that it isn't in memory
METHOD_NAMES = {number: name for name, number in METHODS.items()}


class ShownRows:
    """Prints the rows that it is given in tables. With --json it keeps them, as `documents`."""

    def __init__(self, output: Output, shown: Progress, columns: Sequence[str], core: Collection[str]) -> None:
        self._output = output
        self._shown = shown
        self._columns = columns
        self._core = core
        self._waiting: list[Sequence[str]] = []
        self._is_begun = False
        self.documents: list[dict[str, Any]] = []

    def add_row(self, cells: Sequence[str], document: dict[str, Any]) -> None:
        if self._output.as_json:
            self.documents.append(document)
            return
        self._waiting.append(cells)
        if len(self._waiting) == ROWS_AT_ONCE:
            self.print_waiting()

    def print_waiting(self) -> None:
        if self._waiting:
            self._shown.clear()
            self._output.table(self._columns, self._waiting, self._core, has_heading=not self._is_begun)
            self._waiting, self._is_begun = [], True


class UnderstoodRows(ShownRows):
    """People, with the columns that the file has."""

    def __init__(self, output: Output, shown: Progress, table: Table, reading: Reading) -> None:
        there = {"enabled" if name in ("disabled", "account_control") else name for name in table.columns}
        there ^= {"user", "mail"} if signs_in_by_mail(table, reading) else {"user"}
        there |= {"enabled"} if reading.disable_leavers or reading.decisions.disabled else set()
        self._fields = [name for name in COLUMNS if name in there]
        columns = ("LINE", "USER", *(name.upper().replace("_", " ") for name in self._fields), "CHANGE")
        super().__init__(output, shown, columns, CORE)
        self.notes: list[str] = []

    def add(self, row: PersonRow, change: Effect) -> None:
        given = {field.name: value for field, value in row.change.person.ListFields()}
        if "method" in given:
            given["method"] = METHOD_NAMES[given["method"]]
        cells = [_cell(given.get(name)) for name in self._fields]
        if change != "added" and any(name in self._fields and name not in given for name in ("phone", "mail")):
            self.notes = [KEPT]
        user = normalised_name(row.change.user_id)  # as the cluster stores it
        self.add_row(
            [str(row.line), user, *cells, change],
            {"line": row.line, "user": user, "change": change, **given},
        )


def _cell(value: str | bool | None) -> str:
    """As in the file: `-` removes a value, and an empty cell leaves it as it is."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    return "" if value is None else value or "-"
