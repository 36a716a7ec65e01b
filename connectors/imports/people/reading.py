"""Reads people from a table. Each row becomes one change for the cluster, or a Problem.

The limits are those of the gRPC contract, so the cluster accepts each row that is accepted here.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain, pairwise
from typing import Any, Final

from connectors.imports.errors import FileRefused, LeftOut, Problem, another_header
from connectors.imports.people.column_chooser import ColumnChooser
from connectors.imports.people.columns import ALL_COLUMNS, BESIDE, COLUMNS, is_our_export
from connectors.imports.people.decisions import Decisions
from connectors.imports.people.doubtful_rows import DoubtfulRows
from connectors.imports.people.fields import READERS, UnknownWord, advice_on_words
from connectors.imports.people.leaver_sheets import LeaverSheets
from connectors.imports.people.not_people import is_no_person
from connectors.imports.people.odd_cells import SHORT_NUMBER
from connectors.imports.people.phone_columns import PhoneColumns, is_no_phone
from connectors.imports.people.places import country_at
from connectors.imports.people.unused_columns import check_unused
from connectors.imports.problem_list import Leaver
from connectors.imports.tables.cells import (
    CORRECT,
    GROUPED,
    MARK,
    WITH_DECIMALS,
    MarkedText,
    is_ditto,
    is_empty,
    is_total,
    user_name,
)
from connectors.imports.tables.departure_words import says_left, says_only_away
from connectors.imports.tables.ditto_marks import without_marks
from connectors.imports.tables.headings import Headings, folded, quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import CUT, FOUND_OUT, Layout, Table
from connectors.mail_addresses import MAIL
from watchword.names import is_visible, normalised_name
from watchword.v1 import people_pb2 as people

REMOVED: Final = frozenset("-‐‑‒–—−")  # Word makes a dash of a hyphen
USER_BYTES_MAX: Final = 256
_NUMBER: Final = re.compile(r"[\d.,\s]*")
_COUNT: Final = re.compile(rf"{_NUMBER.pattern}|\d+ [^\W\d]+")  # such as 24 members
_FRACTION: Final = re.compile(r"\d+[.,]\d+")
_REMARK: Final = re.compile(r"(?=.*\s).*\d.*|\S+(?:\s+\S+){2,}")  # several words, such as "Page 1 of 2"
# What Power BI, ServiceNow and others write below an export that has reached their limit.
_INCOMPLETE: Final = re.compile(r"been omitted|truncated|export stopped|limit (?:reached|exceeded)", re.IGNORECASE)
_TITLE_CELLS_MAX: Final = 2
_MANY: Final = 10
_GROUP_DIGITS: Final = 3
_ALSO_NAMES: Final = frozenset(("suma", "sum", "antal", "TRL"))  # and words for a total
_FILL: Final = "if it is a person, fill in another cell"
BELOW_LEAVERS: Final = Leaver("a title above seems to say that these people have left, or may not sign in")
BELOW_AWAY: Final = "a title above seems to say that these people are away"
SECOND_HEADINGS: Final = "a second line of headings; if it is a person, correct the names above it"
_USER_HEADINGS: Final = frozenset(("user", *COLUMNS["user"]))


@dataclass(frozen=True, slots=True)
class Reading:
    """How to read a file.

    `columns`: Watchword's column names, and the file's headers for them. `country`: of phone numbers without a country
    code. `welcome`: send a welcome mail to new people. `disable_leavers`: people who seem to have left may not sign in.
    """

    columns: Mapping[str, str] = field(default_factory=dict)
    ignore_others: bool = False
    country: str = ""
    welcome: bool = False
    layout: Layout = FOUND_OUT
    disable_leavers: bool = False
    decisions: Decisions = field(default_factory=Decisions)


@dataclass(frozen=True, slots=True)
class PersonRow:
    """A valid row, as a change for the cluster. `doubts`: what a person should check."""

    line: int
    change: people.PersonChange
    doubts: Sequence[str] = ()


def headings_of(reading: Reading) -> Headings:
    named = dict(reading.columns)
    if "mail" in named and folded(named["mail"]) == folded(named.get("user", "")):
        del named["mail"]  # see `signs_in_by_mail`
    chooser = ColumnChooser(frozenset(named), reading.country)
    return Headings(ALL_COLUMNS, ("user",), named, reading.ignore_others, chooser)


def signs_in_by_mail(table: Table, reading: Reading) -> bool:
    """Whether the names are the mail addresses, too: the operator or the heading says so, or there is no other column.

    Names with a known heading, such as user principal names, may only look like addresses.
    """
    heading = table.headings[table.columns.index("user")]
    if "mail" in table.columns:
        return False
    if "mail" in folded(heading) or folded(reading.columns.get("mail", "")) == folded(heading) != "":
        return True
    if (known := Headings(COLUMNS).columns([heading])) != ("",):
        return known == ("mail",)
    names = [row.cells["user"] for row in table.first_rows()]
    return 2 * sum(map(bool, map(MAIL.fullmatch, names))) > len(names)


def people_in(
    table: Table, reading: Reading, see: Callable[[Row], None] = lambda _row: None
) -> Iterator[PersonRow | Problem | LeftOut]:
    """The rows in the order of the file. `see` is called with each row that has a person. Raises FileRefused."""
    phones = PhoneColumns.of(table, reading.country, ignore_others=reading.ignore_others)
    usual = _Usual.of(table)
    doubtful = DoubtfulRows(table)
    sheets = LeaverSheets(table)
    letters = _unclear_letters(table)
    has_mail = signs_in_by_mail(table, reading)
    labels = _labels(table)
    headings = headings_of(reading)
    _check_direction(table, headings)
    if not reading.ignore_others:
        check_unused(table, reading.country, has_mail=has_mail)
    rows = reading.decisions.applied(without_marks(table.rows()))
    above: tuple[str, ...] = ()  # what the last title says
    title = " ".join(table.above[-1][1]) if table.above else ""
    for count, (row, following) in enumerate(pairwise(chain(rows, (None,)))):
        if isinstance(row, Problem | LeftOut):
            yield row
        elif row is not None:
            if row.cells["user"].casefold() in _USER_HEADINGS and _is_header(row, headings):
                raise another_header(row.line)
            if usual.are_grouped and GROUPED.fullmatch(name := row.cells["user"]):
                row = row._replace(cells={**row.cells, "user": "".join(filter(str.isdecimal, name))})  # noqa: PLW2901 - as it is meant
            again = SECOND_HEADINGS if count == 0 and _has_headings(row, table) else ""
            if what := again or usual.why_no_person(row, count if following is None else None):
                title = " ".join(row.all_cells) if _filled(row) <= _TITLE_CELLS_MAX else ""
                above = (BELOW_AWAY,) if says_only_away(title) else (BELOW_LEAVERS,) if says_left(title) else ()
                unclear = "" if above or _is_total(row) else title
                yield LeftOut(row.line, f"left out, since this seems to be {what}", unclear)
            elif is_empty(row.all_cells[table.columns.index("user")].strip()):
                yield Problem(row.line, f"user: programs write this for an empty cell; if it is a name, {MARK}")
            elif what := usual.wrong_name(row.cells["user"]):
                yield Problem(row.line, f"user: {what}; {CORRECT}")
            elif row.cells.get("enabled", "").lower() in letters:
                yield Problem(
                    row.line, f"{labels['enabled']}: this letter may stand for anything; {advice_on_words('enabled')}"
                )
            else:
                cells = {**row.cells, "mail": row.cells["user"]} if has_mail else row.cells
                found = person_row(row._replace(cells=cells), reading, phones, labels)
                if isinstance(found, PersonRow):
                    see(row)
                    person = found.change.person
                    if reading.decisions.disables(row.line):
                        person.enabled = False
                    doubts = (
                        *above,
                        *doubtful.about(row, found.change, title, is_last=following is None),
                        *sheets.about(row),
                        *phones.doubts(row, person),
                    )
                    if reading.disable_leavers and any(isinstance(doubt, Leaver) for doubt in doubts):
                        person.enabled = False
                    found = _with_doubts(found, doubts, table)
                elif headings.likeness([*row.cells.values()])[1] > 1:
                    raise another_header(row.line)
                yield found


def _check_direction(table: Table, headings: Headings) -> None:
    """Raises FileRefused if each person has a column."""
    first_column = headings.columns([row.cells["user"] for row in table.first_rows()])
    if len(table.columns) > 1 and sum(map(bool, first_column)) > 1:
        raise FileRefused("the first column has headings", advice="turn the table, so that each person has a row")


def _with_doubts(row: PersonRow, doubts: Sequence[str], table: Table) -> PersonRow | Problem:
    """Two signs that a number is cut are too many."""
    return Problem(row.line, CUT) if table.is_unfinished and SHORT_NUMBER in doubts else replace(row, doubts=doubts)


def _unclear_letters(table: Table) -> frozenset[str]:
    """Those for yes that a column of states may have for something else, such as T for terminated."""
    if "enabled" not in table.columns or any(
        Headings(COLUMNS).columns([table.headings[table.columns.index("enabled")]])
    ):
        return frozenset()
    cells = {row.cells["enabled"].lower() for row in table.first_rows()}
    return frozenset(letter for letter, no in (("t", "f"), ("s", "n"), ("o", "n"), ("x", "")) if no not in cells)


def _labels(table: Table) -> dict[str, str]:
    """Watchword's names of the columns, with the file's headings if these are others."""
    named = zip(table.columns, table.headings, strict=True)
    other = {
        name: f"{name} ({quoted(heading)})" for name, heading in named if heading and folded(heading) != folded(name)
    }
    return {name: other.get(name, name) for name in (*ALL_COLUMNS, *table.columns)}


def _is_header(row: Row, headings: Headings) -> bool:
    cells = [cell for cell in row.all_cells if cell.strip()]
    return len(cells) > 1 and all(headings.columns(cells))


def _has_headings(row: Row, table: Table) -> bool:
    """Whether most cells say the same as the heading above them: SuccessFactors writes names for people, too."""
    cells = [(cell, heading) for cell, heading in zip(row.all_cells, table.headings, strict=True) if cell.strip()]
    return 2 * sum(folded(cell) == folded(heading) for cell, heading in cells) > len(cells) > 1


@dataclass(frozen=True, slots=True)
class _Usual:
    """What the first people in a table have in common.

    `has_spaces`: at least every tenth name has one. `has_others`: values in columns that are not used, such as the last
    name. `digits`: of names that begin with 0; 0 if there is none, or if they differ. `are_grouped`: all are numbers,
    and a spreadsheet has grouped the digits of the long ones, as in 983 and 1.056. `has_capitals`: a name has
    one.
    """

    has_spaces: bool
    has_others: bool
    digits: int
    are_grouped: bool
    has_capitals: bool

    @classmethod
    def of(cls, table: Table) -> "_Usual":
        rows = [row for row in table.first_rows() if _filled(row) > 1]
        others = [[cell for cell, name in zip(row.all_cells, table.columns, strict=True) if not name] for row in rows]
        names = [row.cells["user"] for row in table.first_rows()]
        long = [name for name in names if not (name.isdecimal() and len(name) <= _GROUP_DIGITS)]
        sizes = {
            len(name) for name in names if name[:1] == "0" and name.isdecimal() and not isinstance(name, MarkedText)
        }
        return cls(
            is_our_export(table) or _MANY * sum(" " in row.cells["user"] for row in rows) >= len(rows),
            len(rows) > 1 and all(any(map(str.strip, cells)) for cells in others),
            next(iter(sizes)) if len(sizes) == 1 else 0,
            1 < len(long) < len(names) and all(map(GROUPED.fullmatch, long)),
            len(rows) <= 1 or any(not row.cells["user"].islower() for row in rows if not _is_total(row)),
        )

    def wrong_name(self, name: str) -> str:
        """Why a name is unlike the others; "" if it is not."""
        if isinstance(name, MarkedText):
            return ""
        number = whole[1] if (whole := WITH_DECIMALS.fullmatch(name)) else name
        if self.digits and len(number) < self.digits and number.isdecimal():
            return f"other names have {self.digits} digits, so this one may have lost zeros at its beginning"
        return "the other names have no spaces" if " " in name and not self.has_spaces else ""

    def why_no_person(self, row: Row, count: int | None) -> str:
        """What the row is instead, and what to do if it is a person; "" if it is one.

        `count`: the number of rows above, if it is the last one.
        """
        name = row.cells["user"]
        if _is_total(row):
            return f"a line of totals; if it is a person, {MARK}"
        if _stands_alone(row.cells):
            if count is not None and name == str(count):
                return f"the number of rows; {_FILL}"
            if " " in name and _INCOMPLETE.search(name):
                return "a notice that the list is not complete; export all of it, and import that too"
            if self._is_remark(row):
                return f"a remark, or the title of a section; {_FILL}"
        return ""

    def _is_remark(self, row: Row) -> bool:
        name = row.cells["user"]
        if name.isdecimal() and any(map(is_total, " ".join(row.all_cells).split())):
            return True  # "Sales total", and the number of people there
        if _REMARK.fullmatch(name) or (" " in name and not self.has_spaces):
            return True
        if not self.has_capitals and name != name.lower() and _is_no_name(name):
            return True
        return self.has_others and _filled(row) == 1


def _is_no_name(text: str) -> bool:
    return bool(country_at(text)) or says_left(text) or is_no_person(text, is_whole=True)


def _is_total(row: Row) -> bool:
    """Whether the first cell that is not empty says so, and the others have numbers only."""
    name = row.cells["user"]
    counts = [cell for cell in row.all_cells if cell.strip() and cell != name] if " " in name else []
    if len(counts) == 1 and len(counts[0]) <= _GROUP_DIGITS and is_total(f"{name} {counts[0]}"):  # "Subtotal Madrid", 2
        return True
    if name[-1:].isalpha() and (not is_total(name) or (name in _ALSO_NAMES and _filled(row) == 1)):  # most names
        return False
    first, *others = [name] if name else [cell for cell in row.all_cells if cell.strip()] or [""]
    if others and is_total(f"{first} {others[0]}"):  # "Total staff", and the number in the next cell
        return all(map(_COUNT.fullmatch, others))
    others = others or [cell for key, cell in row.cells.items() if key != "user"]
    return is_total(first) and all(map(_NUMBER.fullmatch, others))


def _filled(row: Row) -> int:
    return sum(map(bool, map(str.strip, row.all_cells)))


def person_row(row: Row, reading: Reading, phones: PhoneColumns, labels: Mapping[str, str]) -> PersonRow | Problem:
    """Check the cells of a row. An empty cell leaves the value as it is in the cluster, `-` removes it.

    `labels`: the columns as errors call them.
    """
    errors = []
    try:
        user = _user(row.cells)
    except ValueError as error:
        user = ""
        errors.append(f"{labels['user']}: {error}")
    given: dict[str, Any] = {}
    for name, cell in row.cells.items():
        if not cell or name in NO_VALUES:
            continue
        try:
            if cell in REMOVED and name in TEXTS and not isinstance(cell, MarkedText):
                given[name] = ""
            elif name in PHONES:
                if not is_no_phone(cell):
                    given[name] = phones.number(name, row, reading.country)
            else:
                given[name] = READERS[name](cell)
        except UnknownWord:
            errors.append(f"{labels[name]}: {advice_on_words(name)}")
        except ValueError as error:
            errors.append(f"{labels[name]}: {error}")
    for disabled in (given.pop("disabled", None), given.pop("account_control", None)):
        if disabled is not None and given.setdefault("enabled", not disabled) is disabled:
            errors.append("enabled: one column says yes, and another one no")
    if len(errors) > 1 and "@" in row.cells.get("phone", ""):
        return Problem(
            row.line, "its cells seem to be shifted; if one has the separator in it, put it in quotation marks"
        )
    if errors:
        return Problem(row.line, "; ".join(errors))
    return PersonRow(
        row.line, people.PersonChange(user_id=user, person=people.Person(**given), welcome=reading.welcome)
    )


def _stands_alone(cells: Mapping[str, str]) -> bool:
    """Whether a row has nothing but a name, although the table has other columns."""
    return len(cells) > 1 and sum(map(bool, cells.values())) == bool(cells["user"])


def _user(cells: Mapping[str, str]) -> str:
    """The user's name, as in each other file. Raises ValueError."""
    name = user_name(cells["user"])
    if not name:
        raise ValueError("there is no name")
    if is_ditto(cells["user"]):
        raise ValueError(f"this stands for the cell above it; write that again or, if it is a name, {MARK}")
    if not is_user_name(name):
        raise ValueError(f"the name has line breaks or invisible characters, or more than {USER_BYTES_MAX} bytes")
    if _FRACTION.fullmatch(name) and not isinstance(cells["user"], MarkedText):
        raise ValueError(f"this is a number with a fraction; {CORRECT}")
    return name


def is_user_name(name: str) -> bool:
    if not name or name in REMOVED or not is_visible(name):
        return False
    if name.isascii():
        return len(name) <= USER_BYTES_MAX
    return max(len(name.encode()), len(normalised_name(name).encode())) <= USER_BYTES_MAX


PHONES: Final = frozenset({"phone", "backup_phone"})
NO_VALUES: Final = frozenset({"user", *BESIDE}) - {"disabled", "account_control"}
TEXTS: Final = frozenset({"phone", "backup_phone", "mail", "language", "group"})
