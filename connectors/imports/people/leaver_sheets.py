"""Finds people whom a workbook or a title calls leavers, although their rows say nothing of it."""

import re
from collections.abc import Iterator, Sequence
from itertools import islice, pairwise
from typing import Final

from connectors.imports.problem_list import Leaver
from connectors.imports.tables.departure_words import says_left
from connectors.imports.tables.heading_words import LEAVING_HEADING, NAME_HEADING
from connectors.imports.tables.headings import quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table

HEAD_ROWS: Final = 3  # of a sheet: its title and its headings
_WORD: Final = re.compile(r"[\w.@'-]+")

_Name = frozenset[str]  # its words, in any order
_ALL: Final = "if it is about those in this list, say --disable-lines with all their lines"


class LeaverSheets:
    """The names in those other sheets of a workbook that seem to be about leavers."""

    def __init__(self, table: Table) -> None:
        self._names = [place for place, heading in enumerate(table.headings) if NAME_HEADING.search(heading)]
        self._sheets: dict[_Name, str] = {}
        self._is_of_leavers = says_left(table.source.sheet)
        others = table.source.others
        for sheet in others.names:
            head = [cell for row in islice(others.rows(sheet), HEAD_ROWS) for cell in row]
            is_of_leavers = any(says_left(text) or LEAVING_HEADING.search(text) for text in (sheet, *head))
            for row in others.rows(sheet):
                if is_of_leavers or any(map(says_left, row)):
                    self._sheets |= dict.fromkeys(_names_in(row), sheet)

    def about(self, row: Row) -> Iterator[str]:
        if self._is_of_leavers:
            yield Leaver("the name of their sheet seems to say that these people have left")
        if self._sheets:
            own = _names_in([row.cells["user"], "", row.cells.get("mail", "")])
            full = (name for name in _names_in([row.all_cells[place] for place in self._names]) if len(name) > 1)
            for sheet in {self._sheets[name] for name in (*own, *full) if name in self._sheets}:
                yield Leaver(f"the sheet {quoted(sheet)} is not imported, but seems to say that these people have left")


def _names_in(cells: Sequence[str]) -> set[_Name]:
    """Each cell, and each two beside each other, which may have a first and a last name."""
    words = [frozenset(_WORD.findall(cell.casefold())) for cell in cells]
    return {*filter(None, words), *(first | second for first, second in pairwise(words) if first and second)}


def about_titles(table: Table) -> Iterator[str]:
    """What the titles above the header say."""
    for line, cells in table.above:
        if says_left(" ".join(cells)):
            yield f"line {line} speaks of people who have left or may not sign in; {_ALL}"
