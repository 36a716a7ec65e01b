"""Finds phone numbers in columns that are not used: a person's only one, or a later one than is taken."""

import re
from collections.abc import Iterator
from typing import Final

from connectors.imports.people.columns import PHONE_WORDS
from connectors.imports.tables.dates import dates_in
from connectors.imports.tables.heading_words import CHANGE_HEADING, HARMLESS_HEADING, REMARK_HEADING
from connectors.imports.tables.headings import OF_OTHERS, quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table

_HEADING: Final = re.compile(
    rf"phone|mobi|handy|cel(?:l|u)|(?<!ho)t[eé]l(?!l)|móvil|portable|gsm|natel|{PHONE_WORDS}", re.I
)
_OWN: Final = re.compile("recover|secondary", re.IGNORECASE)  # not the usual number, but the person's
_DATE: Final = re.compile(r"\b(?:\d\d?[./-]\d\d?[./-]\d{4}|\d{4}[/-]\d\d[/-]\d\d)(?!\d)")
_WHOLE: Final = re.compile(r"[+(]*(?:\d[\s()/.-]{0,3}){8,14}")
_NUMBER: Final = re.compile(r"(?:\d[\s()/.-]{0,3}){7}")


class UnusedPhones:
    def __init__(self, table: Table) -> None:
        name = "backup_phone" if "phone" in table.columns else "phone"
        self._notes = {
            place: f"no number is taken, although {quoted(heading)} has one; to take these, say --column {name}=HEADING"
            for place, heading in enumerate(table.headings)
            if not table.columns[place] and _HEADING.search(heading) and not OF_OTHERS.search(_OWN.sub("", heading))
        }
        rows = [] if "phone" in table.columns else table.first_rows()
        for place, heading in enumerate(table.headings):  # in any language
            cells = {row.all_cells[place].strip() for row in rows}
            is_open = heading and not (
                table.columns[place] or OF_OTHERS.search(heading) or HARMLESS_HEADING.search(heading)
            )
            if is_open and 2 * sum(bool(_WHOLE.fullmatch(cell)) and not dates_in(cell) for cell in cells) > len(rows):
                how = "if so, say --column phone=HEADING"
                self._notes.setdefault(place, f"no number is taken, although {quoted(heading)} may have one; {how}")
        self._later = {
            place: (f"{quoted(heading)} is not used, and may have a later number or address than is taken", is_change)
            for place, heading in enumerate(table.headings)
            if not table.columns[place]
            and ((is_change := bool(CHANGE_HEADING.search(heading))) or REMARK_HEADING.search(heading))
        }

    def later(self, row: Row) -> Iterator[str]:
        """What a person should look at."""
        for place, (doubt, is_change) in self._later.items():
            cell = _DATE.sub("", row.all_cells[place])
            if _NUMBER.search(cell) or (is_change and "@" in cell):
                yield doubt

    def about(self, row: Row) -> Iterator[str]:
        """What to say if the person gets no number."""
        if self._notes and not _NUMBER.search(row.cells.get("phone", "") + row.cells.get("backup_phone", "")):
            yield from (note for place, note in self._notes.items() if _NUMBER.search(row.all_cells[place]))
