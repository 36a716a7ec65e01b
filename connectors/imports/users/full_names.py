"""Joins first and last names, for tables that have no column for the full name."""

from typing import Final

from connectors.display_names import display_name
from connectors.imports.tables.cells import cell_error, is_empty, plain, plain_text
from connectors.imports.tables.headings import Headings, quote_heading
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.users.fields import DASHES
from connectors.imports.vocabulary import USER_HEADINGS
from connectors.messages import worded

_PARTS: Final = Headings(USER_HEADINGS["name_parts"])


class NameColumns:
    """`also_used` has the positions of both columns, or none. They decide nothing, so no cell is an error."""

    def __init__(self, table: Table, *, ignore_columns: bool) -> None:
        visible = [place for place in table.unused if place not in table.source.hidden_columns]
        found = [[place for place in visible if _PARTS.name(table.headings[place]) == part] for part in _PARTS.known]
        is_clear = not ignore_columns and "display_name" not in table.columns and all(len(each) == 1 for each in found)
        self.also_used = [place for (place,) in found] if is_clear else []
        self._headings = [quote_heading(table.headings[place]) for place in self.also_used]

    def full_name(self, row: Row) -> str:
        cells = (plain(row.all_cells[place]) for place in self.also_used if not cell_error(row.all_cells[place]))
        return display_name(" ".join(plain_text(each) for each in cells if not is_empty(each) and each not in DASHES))

    def notes(self) -> list[str]:
        if not self._headings:
            return []
        first, last = self._headings
        return [worded("full names are joined from %(first)s and %(last)s", first=first, last=last)]
