"""Summarizes the columns that are not imported, so that the operator sees what only a person can interpret."""

import re
from collections import Counter
from collections.abc import Collection
from typing import Final

from connectors.imports.line_lists import lines_in_words
from connectors.imports.tables.headings import names_other_party, quote_heading
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.vocabulary import user_words
from connectors.messages import joined, labeled, worded

VALUES_MAX: Final = 8  # a column with more distinct values is listed by its heading only
LINES_MAX: Final = 3  # a value that occurs more often is shown with its count instead of its lines
CHARACTERS_MAX: Final = 30
_is_confidential: Final = user_words("confidential")
# What may be an email address, a phone number, a password or a secret.
_PRIVATE: Final = re.compile(r"@|\d{3}.*\d{3}|\d{5}|[^\W\d_]\d|\d[^\W\d_]|\w{16}|[:=]")


class UnusedColumns:
    """Counts the values of unused columns. Call `add` for each imported row."""

    def __init__(self, table: Table, also_used: Collection[int] = ()) -> None:
        self._headings = {place: table.headings[place] for place in table.unused if place not in also_used}
        self._counts = {
            place: Counter[str]()
            for place, heading in self._headings.items()
            if not (_is_confidential(heading) or names_other_party(heading))
        }
        self._lines: dict[tuple[int, str], list[int]] = {}
        self._rows = 0

    def add(self, row: Row) -> None:
        self._rows += 1
        for place, counts in [*self._counts.items()]:
            if not (value := row.all_cells[place].strip()):
                continue
            if value not in counts and (len(counts) == VALUES_MAX or _PRIVATE.search(value)):
                del self._counts[place]
                continue
            counts[value] += 1
            if counts[value] <= LINES_MAX:
                self._lines.setdefault((place, value), []).append(row.line)

    def notes(self) -> list[str]:
        """Return a note such as `columns that are not imported: "Status" (A: 80; X: line 12), "Name"`, or none."""
        described = joined(
            ", ", (joined("", (quote_heading(each), self._values(place))) for place, each in self._headings.items())
        )
        return [worded("columns that are not imported: %(described)s", described=described)] if described else []

    def _values(self, place: int) -> str:
        counts = self._counts.get(place)
        if not counts or len(counts) == self._rows:  # a different value in each row may be a name or a password
            return ""
        values = (
            labeled(
                quote_heading(value[:CHARACTERS_MAX])[1:-1],
                lines_in_words(self._lines[place, value]) if count <= LINES_MAX else f"{count:,}",
            )
            for value, count in counts.most_common()
        )
        return joined("", (" (", joined("; ", values), ")"))
