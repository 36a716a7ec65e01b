"""What a list of tokens says beyond doubt in columns that aren't imported, such as that a token is lost or expired."""

import re
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from connectors.imports.people.columns import BESIDE
from connectors.imports.people.columns import COLUMNS as PEOPLE
from connectors.imports.people.values import FLAGS
from connectors.imports.tables.dates import NO_DATE, dates_in
from connectors.imports.tables.headings import folded, quoted
from connectors.imports.tables.table import Table
from connectors.imports.tokens.fates import EMPTY_CELLS, Fate, Verdict, fate_in_cell, fate_in_heading, fate_in_name
from connectors.imports.tokens.headerless import no_oath_keys

NEVER: Final = 9999
_NO: Final = frozenset(word for word, value in FLAGS.items() if not value)
_UNMARKED: Final = _NO | EMPTY_CELLS
_ENABLED: Final = frozenset(map(folded, ("enabled", *PEOPLE["enabled"])))
_DISABLED: Final = tuple(map(folded, BESIDE["disabled"]))
_EXPIRY: Final = re.compile(
    "expir|expd|validu|validt|endof|battery|gültigb|ablauf|batterie|haltbar|scad|caduc|vencim|valida(?:de|té)|vervalt|ważn"
)
_PLANNED: Final = re.compile("due|by$|expect|plan|soll|bis$|prévu|previst")  # a token that is to be returned then
_NOT_YET: Final = re.compile(r"(?:not?|never|still|outstanding|pending|open|noch|nicht|offen|pas|non|nog|niet)\b")
_YEAR: Final = re.compile(r"(20\d\d)|[-/. ](\d\d)(?:$|T)")  # dates are written in many ways, but their year is certain


def is_for_enabled(heading: str) -> bool:
    return folded(heading).removeprefix("is") in _ENABLED


class UnusedTokenColumns:
    """Reads the columns of a table that no import uses."""

    def __init__(self, table: Table) -> None:
        self._headings = table.headings
        self._today = datetime.now(UTC).date()
        headings = enumerate(zip(map(folded, table.headings), table.columns, strict=True))
        places = {place: heading.removeprefix("is") for place, (heading, column) in headings if heading and not column}
        self._places = [*places]
        self._user = table.columns.index("user") if "user" in table.columns else None
        # A server's tokens are confirmed with their first code. In a list of users, it may be the receipt.
        enabled = _ENABLED | {"confirmed"} if "secret" in table.columns else _ENABLED
        self._enabled = {place for place, heading in places.items() if heading in enabled}
        # A store's list may have the day of the delivery below "Date in".
        self._in_and_out = [
            [place for place, heading in places.items() if heading == word] for word in ("datein", "dateout")
        ]
        self._expiries = [place for place, heading in places.items() if _EXPIRY.search(heading)]
        # Below these headings, a cross, a date or anything else but "no" says that it is so.
        self._marked = {
            place: fate
            for place, heading in places.items()
            if place not in self._expiries and not _PLANNED.search(heading)
            if (fate := Fate.OUT_OF_USE if heading.startswith(_DISABLED) else fate_in_heading(table.headings[place]))
        }

    def check(self) -> None:
        """Raises FileRefused if these are no tokens with codes."""
        if any("privateid" in folded(heading) for heading in self._headings):
            raise no_oath_keys()

    def verdict(self, cells: Sequence[str]) -> Verdict | None:
        """What a row says of its token, if its user no longer has it."""
        found = None
        if self._user is not None and (fate := fate_in_name(cells[self._user].strip())):
            return Verdict(fate, "the cell of its user")
        for place in self._places:
            if (cell := cells[place].strip().lower()) and (fate := self._fate(place, cell)):
                if fate is Fate.RETURNED and self._is_delivery(place, cells):
                    continue
                found = Verdict(fate, f"the column {quoted(self._headings[place])}")
                if fate is Fate.OUT_OF_USE:
                    break
        return found

    def _is_delivery(self, place: int, cells: Sequence[str]) -> bool:
        """Whether a token came in before it went out, which it did once."""
        ins, outs = self._in_and_out
        if ins != [place] or len(outs) != 1:
            return False
        came, went = (dates_in(cells[each].strip()) for each in (place, outs[0]))
        return bool(came and went) and max(came) < min(went)

    def _fate(self, place: int, cell: str) -> Fate | None:
        if place in self._enabled and cell in _NO:
            return Fate.OUT_OF_USE
        marked = self._marked.get(place)
        is_denied = cell in _UNMARKED or cell.startswith(NO_DATE) or (marked is Fate.RETURNED and _NOT_YET.match(cell))
        is_planned = marked is Fate.RETURNED and min(dates_in(cell), default=self._today) > self._today
        return fate_in_cell(cell) or (None if is_denied or is_planned else marked)

    def last_year(self, cells: Sequence[str]) -> int:
        """The year in which a token expires; `NEVER` if the list doesn't say it."""
        years = (_YEAR.search(cells[place].strip()) for place in self._expiries)
        return min((int(year[1] or f"20{year[2]}") for year in years if year), default=NEVER)
