"""Says what is in the columns that are not used, so that a person sees what only a person can understand."""

import re
from collections.abc import Collection
from typing import Final

from connectors.imports.tables.dates import dates_in
from connectors.imports.tables.heading_words import (
    HARMLESS_HEADING,
    LEAVING_HEADING,
    NAME_HEADING,
    REMARK_HEADING,
    STATE_HEADING,
)
from connectors.imports.tables.headings import OF_OTHERS, quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table

VALUES_MAX: Final = 20  # different ones; a column with more has names, numbers or texts
SHOWN_MAX: Final = 8  # of a column
COLUMNS_MAX: Final = 8  # whose values are shown
LINES_MAX: Final = 3  # of a value; otherwise its number is said
CHARACTERS_MAX: Final = 30
TEXT_CHARACTERS_MAX: Final = 200
_OF_PERSON: Final = re.compile(
    rf"{NAME_HEADING.pattern}|contact|kontakt|mail|phone|tel|mobil|handy|fax|addr|adress|street"
    r"|stra[sß]|birth|geburt|\bid\b|number|nummer|nr\b",
    re.IGNORECASE,
)
# What no message may quote.
_SECRET: Final = re.compile(
    r"pass|pwd|kennw|contras|senha|parol|hasł|heslo|jelsz|şifre|lösen|geheim|secret|token|seed|hash|\bpin\b|\bpuk\b|\botp\b"
    r"|code|key|frage|question|answer|antwort|iban|konto(?!r)|bank|ssn|sozial|steuer|tax|salar|gehalt|lohn",
    re.IGNORECASE,
)
_PRIVATE: Final = re.compile(  # an address, a number, or a password
    r"@|(?:\d[\s()/.-]*){6}|(?=\S*\d)(?=\S*[^\W\d_])\S{8,}"
)

_PRIVATE_WORD: Final = re.compile(r"\S*(?:@|\d{3})\S*|(?=\S*\d)\S{8,}")  # the same, within a text
_DATE: Final = re.compile(r"\d{1,4}([-./])\d{1,2}\1\d{2,4}")


class _Column:
    """The different values of a column, each with its first lines, unless there are too many."""

    def __init__(self, place: int, heading: str) -> None:
        self.place = place
        self.heading = quoted(heading)
        self.lines: dict[str, list[int]] = {}
        self.counts: dict[str, int] = {}
        self.filled = 0
        self.is_open = may_be_shown(heading)

    def add(self, line: int, cell: str) -> None:
        self.filled += 1
        if cell not in self.counts and len(self.counts) == VALUES_MAX:
            self.is_open = False
        elif self.is_open:
            self.counts[cell] = self.counts.get(cell, 0) + 1
            if self.counts[cell] <= LINES_MAX:
                self.lines.setdefault(cell, []).append(line)

    @property
    def rank(self) -> int:
        """Columns that may say who may sign in come first."""
        if any(pattern.search(self.heading) for pattern in (STATE_HEADING, LEAVING_HEADING, REMARK_HEADING)):
            return 0
        return 2 if HARMLESS_HEADING.search(self.heading) else 1

    def values(self, rows: int) -> str:
        """The most frequent ones; "" if they say nothing about the rows."""
        dates = sum(map(bool, map(dates_in, self.counts)))
        if 2 * dates > len(self.counts) > LINES_MAX:
            return f"{self.filled} dates" if self.filled < rows else ""
        if REMARK_HEADING.search(self.heading) and len(self.counts) == VALUES_MAX and self.filled < rows:
            return f"{self.filled} texts"
        frequent = sorted(self.counts, key=lambda value: -self.counts[value])
        more = len(frequent) - SHOWN_MAX
        is_free = (
            2 * len(frequent) > self.filled > SHOWN_MAX
            or len(frequent) == rows > 2  # each has another one
            or any(map(_is_private, frequent))
        )
        if not self.is_open or is_free or (len(frequent) == 1 and self.filled == rows and self.rank):
            return ""
        if more <= 0:
            return ", ".join(map(self._value, frequent))
        # The rare values are those that may say something special.
        first, last = frequent[: SHOWN_MAX // 2], frequent[-SHOWN_MAX // 2 :]
        return ", ".join([*map(self._value, first), f"{more} others", *map(self._value, last)])

    def _value(self, value: str) -> str:
        count = self.counts[value]
        lines = ", ".join(map(str, self.lines[value]))
        where = f"line{'s' if count > 1 else ''} {lines}" if count <= LINES_MAX else f"{count:,}"
        text = "".join(character if character.isprintable() else " " for character in value).removesuffix("T00:00:00")
        return f"{text[:CHARACTERS_MAX]}: {where}"


def may_be_shown(heading: str) -> bool:
    """Whether the cells below a heading have neither secrets nor something of a person, as far as it says."""
    return not any(words.search(heading) for words in (_OF_PERSON, OF_OTHERS, _SECRET))


def without_private(text: str) -> str:
    """A remark or title that may be shown."""
    return _PRIVATE_WORD.sub("…", text[:TEXT_CHARACTERS_MAX])


def _is_private(value: str) -> bool:
    return bool(_PRIVATE.search(_DATE.sub("", value))) and not dates_in(value)


class ColumnSummary:
    """Call `add` for each row. `unused`: the places of unused columns; otherwise those without a name."""

    def __init__(self, table: Table, unused: Collection[int] | None = None) -> None:
        self._columns = [
            _Column(place, heading)
            for place, (heading, name) in enumerate(zip(table.headings, table.columns, strict=True))
            if heading and (not name if unused is None else place in unused)
        ]
        self._rows = 0

    def add(self, row: Row) -> None:
        self._rows += 1
        for column in self._columns:
            if cell := row.all_cells[column.place].strip():
                column.add(row.line, cell)

    def text(self, but: Collection[int] = (), how: str = "used") -> str:
        """The headings, and the values of those columns that have few. "" if all columns are used, or in `but`."""
        unused = [column for column in self._columns if column.place not in but]
        columns = sorted(unused, key=lambda column: column.rank)
        values = {column.place: text for column in columns if (text := column.values(self._rows))}
        first = [column for column in columns if column.place in values][:COLUMNS_MAX]
        others = [column.heading[1:-1] for column in unused if column not in first]
        found = [f"{column.heading} ({values[column.place]})" for column in first] + others
        return f"columns that are not {how}: {', '.join(found)}" if found else ""
