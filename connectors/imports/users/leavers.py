"""Implements --disable-leavers: finds the users who have left according to their status, remark or exit date."""

import re
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.headings import quote_heading
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.vocabulary import CELL_WORDS, any_of, user_words

_names_status_or_remark: Final = user_words("status", "remark")
_names_exit_date: Final = user_words("exit_date")
_names_other_status: Final = user_words("other_status", "other_party")
_names_other_date: Final = user_words("other_status", "other_party", "other_date")
_WORDS: Final = CELL_WORDS["leavers"]
_LEFT: Final = re.compile(rf"{any_of(_WORDS['whole'])}[\W\d]*\Z|{any_of(_WORDS['beginning'])}", re.IGNORECASE)
_YEAR: Final = re.compile(r"(?<![\d#])20\d\d(?!\d)")
_DATE: Final = re.compile(r"\d+[./-]\w+[./-]\d+")
_ANY_YEAR: Final = re.compile(r"\d{4}")


def says_left(text: str) -> bool:
    """Whether a text begins with a word for leavers, and does not mention a future year."""
    if not _LEFT.match(text.strip().replace("-", " ")):
        return False
    return all(int(year) <= datetime.now(UTC).year for year in _YEAR.findall(text))


def _is_past(text: str) -> bool:
    """Raises ValueError if the answer depends on the order of day and month, or if the year is abbreviated."""
    today = datetime.now(UTC)
    date = _DATE.search(text)
    year = _YEAR.search(text)
    if year and int(year[0]) != today.year:
        return int(year[0]) < today.year
    if not year and (not date or _ANY_YEAR.search(text)):  # no date, or a placeholder such as 9999-12-31
        return False
    for form in ("%Y-%m-%d", "%d.%m.%Y"):
        with suppress(ValueError):
            return datetime.strptime(date[0] if date else "", form).replace(tzinfo=UTC).date() < today.date()
    raise ValueError(f"--disable-leavers cannot tell whether this date has passed; write it like {today:%Y-%m-%d}")


def check_title(what: str, title: str) -> None:
    """Raise FileRefused if a title is about leavers. Ignoring it would leave those users enabled."""
    if says_left(title):
        raise FileRefused(
            f"{what} {quote_heading(title)} is about leavers, but --disable-leavers looks only at each user's own row",
            advice="mark those users in a status column and remove it, or use --disable-lines instead",
        )


class Leavers:
    """Looks at the status, remark and exit date columns of one table. Raises FileRefused."""

    def __init__(self, table: Table) -> None:
        for sheet in (table.source.sheet, *table.source.other_sheets):
            check_title("the sheet", sheet)
        self._headings = table.headings
        unused = [(place, table.headings[place]) for place in table.unused]
        self._texts = [
            place for place, text in unused if _names_status_or_remark(text) and not _names_other_status(text)
        ]
        self._dates = [place for place, text in unused if _names_exit_date(text) and not _names_other_date(text)]

    def has_left(self, row: Row) -> bool:
        """Whether the row marks a user who has left the organization. Raises ValueError if an exit date is unclear."""
        cells = row.all_cells
        return any(says_left(cells[place]) for place in self._texts) or any(
            _is_past(cells[place]) for place in self._dates
        )

    @property
    def note(self) -> str:
        columns = ", ".join(quote_heading(self._headings[place]) for place in sorted({*self._texts, *self._dates}))
        return (
            f"--disable-leavers looks only at status, remark and exit date columns: {columns or 'this file has none'}"
        )
