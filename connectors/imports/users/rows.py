"""Turns each row of a mapped table into a change for the cluster, an error, or a skipped row such as a total."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import chain, pairwise
from typing import Any, Final

from connectors.countries import country_code
from connectors.imports.errors import Problem, Skipped, another_header
from connectors.imports.tables.cells import CORRECT, GROUPED, MARK, WITH_DECIMALS, MarkedText, is_empty, is_total
from connectors.imports.tables.headings import fold_heading, quote_heading
from connectors.imports.tables.rows import Row
from connectors.imports.users.fields import (
    DASHES,
    PHONES,
    REMOVABLE,
    VALIDATORS,
    UnknownWord,
    advice_on_words,
    username,
)
from connectors.imports.users.full_names import NameColumns
from connectors.imports.users.leavers import Leavers, check_title, says_left
from connectors.imports.users.mapping import COLUMNS, UserTable
from connectors.imports.users.phones import PhoneColumns, is_no_phone
from connectors.messages import joined, labeled, message_of, worded
from watchword.v1.people_pb2 import Person, PersonChange

_NUMBER: Final = re.compile(r"[\d.,\s]*")
_COUNT: Final = re.compile(rf"{_NUMBER.pattern}|\d+ [^\W\d]+")  # such as "24 members"
_REMARK: Final = re.compile(r"(?=.*\s).*\d.*|\S+(?:\s+\S+){2,}")  # several words, such as "Page 1 of 2"
# What Power BI, ServiceNow and others append to an export that has reached their row limit.
_INCOMPLETE: Final = re.compile(r"been omitted|truncated|export stopped|limit (?:reached|exceeded)", re.IGNORECASE)
_ALSO_NAMES: Final = frozenset(("suma", "sum", "antal"))  # words for a total that are also first names
_USER_HEADINGS: Final = frozenset(("user", *COLUMNS["user"]))
_GROUP_DIGITS: Final = 3
_IF_A_USER: Final = worded("if it is a user, fill in another cell")


@dataclass(frozen=True, slots=True)
class UserRow:
    """A valid row. `disabled_by` names the option or column that disables its user, if one does."""

    line: int
    change: PersonChange
    disabled_by: str = ""
    source: Row | None = None


class UserRows:
    """Iterating yields the rows of a table in order, and raises FileRefused if the file cannot be read."""

    def __init__(self, users: UserTable) -> None:
        table = users.table
        mapping = users.mapping
        self._users = users
        self._headings = mapping.headings
        self.phones = PhoneColumns(table, mapping.country, ignore_columns=mapping.ignore_columns)
        self.names = NameColumns(table, ignore_columns=mapping.ignore_columns)
        self.leavers = Leavers(table) if mapping.disable_leavers else None
        self._names = _Usernames(users)
        named = [(name, heading) for name, heading in zip(table.columns, table.headings, strict=True) if name]
        self._labels = {
            name: f"{name} ({quote_heading(text)})" for name, text in named if fold_heading(text) != fold_heading(name)
        }
        self._ambiguous_letters = _ambiguous_letters(users)

    def __iter__(self) -> Iterator[UserRow | Problem | Skipped]:
        rows = self._users.mapping.decisions.apply_to_rows(self._users.table.rows())
        for count, (row, following) in enumerate(pairwise(chain(rows, (None,)))):
            if isinstance(row, Row):
                yield self._read(row, count, is_last=following is None)
            elif row is not None:
                yield row

    def _read(self, row: Row, count: int, *, is_last: bool) -> UserRow | Problem | Skipped:
        """`count` is the number of rows above this one."""
        table = self._users.table
        name = row.cells["user"]
        if name.casefold() in _USER_HEADINGS and self._is_header(row):
            raise another_header(row.line)
        if self._names.are_grouped and GROUPED.fullmatch(name):
            row = row._replace(cells={**row.cells, "user": "".join(filter(str.isdecimal, name))})
        if count == 0 and _repeats_headings(row, table.headings):
            return Skipped(row.line, worded("skipped, since this seems to be a second line of headings"))
        if what := self._names.why_no_user(row, count if is_last else None):
            if self.leavers:
                check_title(f"in line {row.line}, the title", name)
            return Skipped(row.line, worded("skipped, since this seems to be %(what)s", what=what))
        if not name and is_empty(row.all_cells[table.columns.index("user")].strip()):
            return Problem(
                row.line,
                worded("user: this is a placeholder for an empty cell; if it is a name, %(advice)s", advice=MARK),
            )
        if what := self._names.why_wrong(row.cells["user"]):
            return Problem(row.line, labeled("user", joined("; ", (what, CORRECT))))
        found = self._validate_row(row)
        if isinstance(found, Problem) and self._headings.likeness([*row.cells.values()])[1] > 1:
            raise another_header(row.line)
        return found

    def _is_header(self, row: Row) -> bool:
        cells = [*filter(str.strip, row.all_cells)]
        return len(cells) > 1 and all(self._headings.columns(cells))

    def _validate_row(self, row: Row) -> UserRow | Problem:
        cells = {**row.cells, "mail": row.cells["user"]} if self._users.mail_is_user else row.cells
        values: dict[str, Any] = {}
        errors = []
        for name, cell in cells.items():
            try:
                if (value := self._value(name, cell, row)) is not None:
                    values[name] = value
            except ValueError as error:
                what = advice_on_words(name) if isinstance(error, UnknownWord) else message_of(error)
                errors.append(labeled(self._labels.get(name, name), what))
        for disabled in (values.pop("disabled", None), values.pop("account_control", None)):
            if disabled is not None and values.setdefault("enabled", not disabled) is disabled:
                errors.append(worded("enabled: one column says yes, and another says no"))
        if len(errors) > 1 and "@" in cells.get("phone", ""):
            return Problem(row.line, worded("its cells seem to be shifted; quote any cell that contains the separator"))
        if errors:
            return Problem(row.line, joined("; ", errors))
        try:
            disabled_by = self._explain_disabling(row, values.get("enabled"))
        except ValueError as error:
            return Problem(row.line, str(error))
        if disabled_by:
            values["enabled"] = False
        if full_name := self.names.full_name(row):
            values["display_name"] = full_name
        change = PersonChange(user_id=values.pop("user"), person=Person(**values), welcome=self._users.mapping.welcome)
        return UserRow(row.line, change, disabled_by, row)

    def _value(self, name: str, cell: str, row: Row) -> object:
        """Return None if the cell leaves the stored value as it is. Raises ValueError."""
        if name == "user":
            return username(cell)
        if not cell:
            return None
        if cell in DASHES and name in REMOVABLE and not isinstance(cell, MarkedText):
            return ""
        if name in PHONES:
            return None if is_no_phone(cell) else self.phones.number(name, row)
        if name == "enabled" and cell.lower() in self._ambiguous_letters:
            raise UnknownWord
        return VALIDATORS[name](cell) if name in VALIDATORS else None

    def _explain_disabling(self, row: Row, enabled: bool | None) -> str:
        if self._users.mapping.decisions.disables(row.line):
            return "--disable-lines"
        if enabled is False:
            return worded("their status in the file")
        return "--disable-leavers" if self.leavers and self.leavers.has_left(row) else ""


def _ambiguous_letters(users: UserTable) -> frozenset[str]:
    """Return the letters for yes that a status column may use otherwise, such as T for "terminated"."""
    table = users.table
    if "enabled" not in table.columns or fold_heading(table.heading_of("enabled")) in map(
        fold_heading, ("enabled", *COLUMNS["enabled"])
    ):
        return frozenset()
    cells = {row.cells["enabled"].lower() for row in table.first_rows()}
    return frozenset(yes for yes, no in (("t", "f"), ("s", "n"), ("o", "n"), ("x", "")) if no not in cells)


def _repeats_headings(row: Row, headings: Sequence[str]) -> bool:
    """Whether most cells repeat their heading. SuccessFactors writes technical headings, and then readable ones."""
    cells = [(cell, heading) for cell, heading in zip(row.all_cells, headings, strict=True) if cell.strip()]
    return 2 * sum(fold_heading(cell) == fold_heading(heading) for cell, heading in cells) > len(cells) > 1


class _Usernames:
    """What the usernames in the first rows have in common. It tells titles and damaged names from ordinary ones."""

    def __init__(self, users: UserTable) -> None:
        table = users.table
        first = users.table.first_rows()
        names = [row.cells["user"] for row in first]
        rows = [row for row in first if _count_filled_cells(row) > 1]
        long = [name for name in names if not (name.isdecimal() and len(name) <= _GROUP_DIGITS)]
        padded = {len(name) for name in names if name[:1] == "0" and name.isdecimal() and type(name) is str}
        # All names are numbers, and a spreadsheet has added thousands separators, as in 983 and 1.056.
        self.are_grouped = 1 < len(long) < len(names) and all(map(GROUPED.fullmatch, long))
        self._digits = padded.pop() if len(padded) == 1 else 0  # of numbers that are padded with zeros
        self._have_spaces = users.is_our_export or 10 * sum(" " in row.cells["user"] for row in rows) >= len(rows)
        self._have_capitals = len(rows) <= 1 or any(not (row.cells["user"].islower() or _is_total(row)) for row in rows)
        self._have_other_cells = len(rows) > 1 and all(
            any(cell.strip() for cell, name in zip(row.all_cells, table.columns, strict=True) if not name)
            for row in rows
        )

    def why_wrong(self, name: str) -> str:
        if isinstance(name, MarkedText):
            return ""
        number = whole[1] if (whole := WITH_DECIMALS.fullmatch(name)) else name
        if len(number) < self._digits and number.isdecimal():
            return worded(
                "other names have %(digits)s digits, so this one may have lost leading zeros", digits=self._digits
            )
        return worded("the other names have no spaces") if " " in name and not self._have_spaces else ""

    def why_no_user(self, row: Row, count: int | None) -> str:
        """Return what the row is instead of a user, or "". For the last row, `count` is the number of rows above."""
        name = row.cells["user"]
        if _is_total(row):
            return worded("a row of totals; if it is a user, %(advice)s", advice=MARK)
        if len(row.cells) == 1 or sum(map(bool, row.cells.values())) != bool(name):
            return ""
        if count is not None and name == str(count):
            return worded("the number of rows; %(advice)s", advice=_IF_A_USER)
        if " " in name and _INCOMPLETE.search(name):
            return worded("a notice that the list is not complete; export the rest, and import that too")
        is_title = (
            _REMARK.fullmatch(name)
            or (" " in name and not self._have_spaces)
            or (self._have_other_cells and _count_filled_cells(row) == 1)
            or (name.isdecimal() and any(map(is_total, " ".join(row.all_cells).split())))
            or (not self._have_capitals and name != name.lower() and (says_left(name) or _is_country(name)))
        )
        return worded("a remark or the title of a section; %(advice)s", advice=_IF_A_USER) if is_title else ""


def _is_country(name: str) -> bool:
    return len(name) > len("DEU") and bool(country_code(name))  # a code may be a user's initials


def _is_total(row: Row) -> bool:
    """Whether the first non-empty cell has a word for a total, and the others have only numbers."""
    name = row.cells["user"]
    counts = [cell for cell in row.all_cells if cell.strip() and cell != name] if " " in name else []
    if len(counts) == 1 and len(counts[0]) <= _GROUP_DIGITS and is_total(f"{name} {counts[0]}"):  # "Subtotal Madrid", 2
        return True
    # Most names.
    if name[-1:].isalpha() and (not is_total(name) or (name in _ALSO_NAMES and _count_filled_cells(row) == 1)):
        return False
    first, *others = [name] if name else [cell for cell in row.all_cells if cell.strip()] or [""]
    if others and is_total(f"{first} {others[0]}"):  # "Total staff", with the number in the next cell
        return all(map(_COUNT.fullmatch, others))
    others = others or [cell for key, cell in row.cells.items() if key != "user"]
    return is_total(first) and all(map(_NUMBER.fullmatch, others))


def _count_filled_cells(row: Row) -> int:
    return sum(map(bool, map(str.strip, row.all_cells)))
