"""Finds rows whose unused columns say that the person has left, is away, or may not sign in for another reason.

A reader can't know what an unknown heading means. So each cell is compared with the usual one of its column.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from datetime import date
from typing import Final, NamedTuple

from connectors.imports.people.values import FLAGS, STATE_WORDS
from connectors.imports.problem_list import Leaver
from connectors.imports.tables.cells import is_empty
from connectors.imports.tables.dates import dates_in
from connectors.imports.tables.departure_words import CHARACTERS_MAX, says_left, says_only_away
from connectors.imports.tables.heading_words import (
    FEATURE_HEADING,
    HARMLESS_HEADING,
    JOB_HEADING,
    LEAVING_HEADING,
    REMARK_HEADING,
    STATE_HEADING,
)
from connectors.imports.tables.headings import quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table

# What people are who may sign in.
_HARMLESS_VALUE: Final = re.compile(
    r"(?:full|part|half)[ -]?time|permanent|casual|(?:voll|teil)zeit|(?:un)?befristet|minijob|werkstudent\w*"
    r"|cdi|cdd|temps (?:plein|partiel)|tempo (?:pieno|parziale|indeterminato|determinato)|tiempo (?:completo|parcial)"
    r"|indefinido|voltijd|deeltijd|single|married|divorced|widowed|ledig|verheiratet|geschieden|verwitwet|\d+ ?%",
    re.IGNORECASE,
)
_DESCRIPTION: Final = re.compile(r"descri[pcz]\w*|beschreibung|omschrijving", re.IGNORECASE)
_REHIRED: Final = re.compile("re-?hire.?date|wiedereintritt", re.IGNORECASE)
_KIND: Final = re.compile(r"object.?(?:class|categ|type)|(?:recipient|mailbox|account).?type", re.IGNORECASE)
# What has left may be another person.
_OF_ANOTHER: Final = re.compile(
    r"\b(?:who|cover\w*|replac\w*|succe\w*|took over|vertret\w*|vertritt|nachfolge\w*|ersatz|ersetzt"
    r"|rempla\w*|sostitu\w*|sustitu\w*)\b",
    re.IGNORECASE,
)
_STATES_MAX: Final = 3
_YEAR: Final = re.compile(r"(?<![\d#])20[2-4]\d(?!\d)")
_PERIOD: Final = re.compile(r" (?:-|to|bis|au|al|tot|do) | ?[–~] ?")
_LOCKED: Final = re.compile("locked|gesperrt", re.IGNORECASE)
_NEVER: Final = re.compile(r"0|\d{9,}")  # in Active Directory
_REGION: Final = re.compile("[A-Z]{2}")

LEFT: Final = "but seems to say that these people have left, or may not sign in"
AWAY: Final = "but seems to say that these people are away, or will leave"
LATER: Final = "but seems to say when these people leave; disable them then"
SPECIAL: Final = "and says something special here; if these people may not sign in, say --disable-lines"
ENDED: Final = "and has a past date here, unlike in other rows; if these people have left, say --disable-lines"
EMPTY: Final = "and says yes for most people, but nothing here; if these people may not sign in, say --disable-lines"


class _Column(NamedTuple):
    """An unused one. `usual`: the value of most cells, "" if most are empty, None if there is no such value."""

    place: int
    heading: str
    usual: str | None
    is_about_leaving: bool
    common: Collection[str]  # descriptions that several people have, such as their jobs
    is_special: bool  # whether each unusual value with letters may say something of the person's state
    has_ends: bool  # whether some of its dates are still to come, so that the others may be ends
    is_yes: bool  # whether an empty cell may mean no


class StateColumns:
    """`rows`: the first ones. `left_out`: the places of columns that can't say it, such as those of names."""

    def __init__(self, table: Table, rows: Sequence[Row], left_out: Collection[int]) -> None:
        self._today = date.today()  # noqa: DTZ011 - as in the person's calendar
        has_states = not {"enabled", "disabled", "account_control"}.isdisjoint(table.columns)
        self._rehired = [place for place, heading in enumerate(table.headings) if _REHIRED.search(heading)]
        self._columns = []
        for place, heading in enumerate(table.headings):
            if not table.columns[place] and place not in left_out and not FEATURE_HEADING.search(heading):
                cells = [value_in(row, place) for row in rows]
                if place or heading or not all(map(str.isdecimal, cells)):  # not the numbers of rows
                    self._columns.append(_column(place, heading, cells, self._today, has_states=has_states))

    def about(self, row: Row) -> Iterator[str]:
        """What a person should look at."""
        for column in self._columns:
            cell = value_in(row, column.place)
            if doubt := self._doubt(cell, column) if cell else EMPTY * column.is_yes:
                text = f"{quoted(column.heading)} is not used, {doubt}"
                is_back = any(value_in(row, place) for place in self._rehired)
                yield Leaver(text) if doubt == LEFT and not is_back else text

    def _doubt(self, cell: str, column: _Column) -> str:
        dates = dates_in(cell) if column.is_about_leaving else ()
        if dates or (column.is_about_leaving and _NEVER.fullmatch(cell)):
            if not dates or min(dates) >= self._today:
                return LATER if dates and column.usual not in (None, cell) else ""
            return LEFT
        if (column.is_about_leaving and column.usual is not None and cell != column.usual) or (
            says_left(cell) and (" " not in cell or not JOB_HEADING.search(column.heading))
        ):
            if (other := _OF_ANOTHER.search(cell)) and not says_left(cell[: other.start()]):
                return SPECIAL
            if says_only_away(cell) or says_only_away(column.heading):
                return AWAY
            is_later = any(min(dates_in(word), default=date.min) >= self._today for word in cell.split())
            return LATER if is_later or any(int(year) > self._today.year for year in _YEAR.findall(cell)) else LEFT
        if column.has_ends and (ends := _last_dates(cell)):
            return ENDED if max(ends) < self._today else ""
        is_usual = cell == column.usual or cell in column.common or _HARMLESS_VALUE.fullmatch(cell)
        return "" if is_usual or not column.is_special else SPECIAL


def value_in(row: Row, place: int) -> str:
    """The cell; "" if a program wrote something for nothing."""
    cell = row.all_cells[place].strip()
    return "" if is_empty(cell) else cell


def _column(place: int, heading: str, cells: Sequence[str], today: date, *, has_states: bool) -> _Column:
    heading = " ".join(heading.split())[:CHARACTERS_MAX]
    is_flag = all(cell.lower() in FLAGS for cell in cells if cell)
    usual = _usual_value(cells)
    if usual is None and is_flag:  # as many say yes as no
        is_for_staying = not (LEAVING_HEADING.search(heading) or says_left(heading))
        usual = next((cell for cell in cells if FLAGS.get(cell.lower(), False) is is_for_staying), None)
    is_number = any(map(str.isdecimal, cells)) and not {"0", "1", ""}.issuperset(cells)
    says_yes = usual is not None and not is_number and {**FLAGS, **STATE_WORDS}.get(usual.lower(), False)
    has_some_dates = any(cells) and not all(cells) and all(map(dates_in, filter(None, cells)))
    may_say_state = not _is_harmless(heading) and (says_yes or has_some_dates or _has_exceptions(heading, cells, usual))
    is_special = (may_say_state and not has_states and not (usual and says_left(usual))) or bool(
        usual and _KIND.search(heading)
    )
    marks_leavers = (is_flag or has_some_dates) and not says_yes and says_left(heading)
    return _Column(
        place,
        heading,
        usual,
        is_about_leaving=marks_leavers or bool(LEAVING_HEADING.search(heading)),
        common={cell for cell, count in Counter(cells).items() if count > 1} if _DESCRIPTION.fullmatch(heading) else (),
        is_special=is_special,
        has_ends=not _is_harmless(heading) and any(day > today for cell in cells for day in _last_dates(cell)),
        is_yes=is_special and says_yes,
    )


def _is_remark(heading: str) -> bool:
    return bool(REMARK_HEADING.search(heading) or _DESCRIPTION.fullmatch(heading))


def _is_harmless(heading: str) -> bool:
    is_telling = STATE_HEADING.search(heading) or _LOCKED.search(heading) or _is_remark(heading) or says_left(heading)
    return not is_telling and bool(HARMLESS_HEADING.search(heading))


def _has_exceptions(heading: str, cells: Sequence[str], usual: str | None) -> bool:
    """Whether these are remarks or states. Whatever the heading: few have a text, or all but a few have the same."""
    if _is_remark(heading) or usual is None:
        return _is_remark(heading)
    is_region = all(map(_REGION.fullmatch, filter(None, cells)))  # as in addresses, which have a State, too
    if STATE_HEADING.search(heading) and not is_region:
        return True
    return len({*cells}) <= _STATES_MAX if usual else any(map(str.isalpha, "".join(cells)))


def _last_dates(cell: str) -> tuple[date, ...]:
    """Of a date, or of the end of a period."""
    return dates_in(_PERIOD.split(cell[:CHARACTERS_MAX])[-1])


def _usual_value(cells: Sequence[str]) -> str | None:
    """What at least half of the cells have; "" if at least two thirds are empty; None if there is no such value."""
    value, count = Counter(cells).most_common(1)[0] if cells else ("", 0)
    is_usual = 2 * count >= len(cells) and count > 1 if value else 3 * count >= 2 * len(cells)
    return value if is_usual else None
