"""Finds unused columns in a list of tokens that may have been needed: further secrets, serial numbers, counters."""

import re
from collections.abc import Collection, Iterator
from datetime import date
from itertools import pairwise
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.dates import dates_in
from connectors.imports.tables.headings import folded, quoted
from connectors.imports.tables.table import Table
from connectors.imports.tokens.column_choice import FORMER, HEADINGS, NO_COUNTER, VALUES, counter_in, places_for
from connectors.imports.tokens.doubts import OTHER_START
from connectors.imports.tokens.fates import EMPTY_CELLS
from connectors.imports.tokens.secrets import FORMS, SEED

DRIFT_LEFT_OUT: Final = (
    "the drift of the tokens' clocks is left out, since it may be seconds or steps; if codes are rejected, "
    "`watchword token resync` helps"
)
NUMERIC_IDENTIFIERS: Final = (
    "these keys seem to type an identifier of digits alone before each code, so that their codes will be rejected; "
    "program them with letters in it, or without one"
)
_HOLDER: Final = re.compile(
    r"(?:current |token.?)?(?:employee|holder|owner|person|assignee|(?:assigned|issued).?to|mitarbeiter"
    r"|ausgegeben an|uitgegeven aan)"
    r"|e-?mail(?: address)?",
    re.IGNORECASE,
)
_ENCRYPTED: Final = re.compile(r"(?<![^\W_])(?:encrypted|verschlüsselt|chiffré|cifra[dt])", re.IGNORECASE)
_DENIED: Final = re.compile(r"(?<![^\W_])(?:no[nt]?|nicht|ohne|sin|un|plain|klartext)(?![^\W_])", re.IGNORECASE)
_IDENTIFIER: Final = re.compile(r"token.?identifier|public.?id|oath.?id", re.IGNORECASE)
_OF_TIME: Final = re.compile("last|time|date|step|phone", re.IGNORECASE)
_LONG_NUMBER: Final = re.compile(r"\d{6}")
_TWELVE_DIGITS: Final = re.compile(r"\d{12}")
_OF_OFFICE: Final = re.compile(
    rf"{FORMER.pattern}|mail|issued|creat|modif|approv|admin|manager|vorgesetz|host|url|domain|realm", re.I
)
_DRIFT: Final = re.compile("drift|offset|skew|time.?shift", re.IGNORECASE)


def check_not_encrypted(heading: str) -> None:
    """Of the secrets. Raises FileRefused."""
    if _ENCRYPTED.search(heading) and not _DENIED.search(heading):
        how = f"ask the maker for plain ones, or for PSKC; if they are plain, say --column secret={quoted(heading)}"
        raise FileRefused(f"the secrets below {quoted(heading)} seem to be encrypted", advice=how)


def notes_on_columns(table: Table) -> Iterator[str]:
    if _has_drift(table):
        yield DRIFT_LEFT_OUT
    for heading in map(quoted, _possible_serials(table)[:1]):
        yield f"the tokens get no serial numbers; if {heading} has them, say --column serial={heading}"


def questions_on_columns(table: Table, guessed: Collection[str]) -> Iterator[str]:
    """`guessed`: the columns that were chosen by their values."""
    if "user" in guessed and not _HOLDER.fullmatch(heading := table.headings[table.columns.index("user")]):
        yield f"the people below {quoted(heading)} get the tokens; if they don't have them now, say --ignore-columns"
    how = "if they are other tokens', put these into rows of their own"
    for heading in _further_secrets(table):
        yield f"{quoted(heading)} has further secrets, which are not imported; {how}"
    if _has_numeric_identifiers(table):
        yield NUMERIC_IDENTIFIERS
    if _has_other_start(table):
        yield f"the column for T0 is not 0 for some tokens, so {OTHER_START}"


def _has_drift(table: Table) -> bool:
    """Whether a drift is left out, which is kept only beside the last step."""
    places = [
        place
        for place, heading in enumerate(table.headings)
        if table.columns[place] == "drift" or _DRIFT.search(heading)
    ]
    return "last_step" not in table.columns and any(
        row.all_cells[place].strip("0.,- ") for row in table.first_rows() for place in places
    )


def later_dates(table: Table, today: date) -> list[str]:
    """The headings of unused columns whose dates are all past, and after those of a column to their left.

    They may be the days when tokens came back, in any language.
    """
    rows = table.first_rows()
    columns = {
        place: [dates_in(row.all_cells[place].strip()) for row in rows]
        for place, heading in enumerate(table.headings)
        if heading and not table.columns[place]
    }
    columns = {place: dates for place, dates in columns.items() if dates and all(dates)}
    return [
        table.headings[second]
        for first, second in pairwise(columns)
        if all(
            min(one) < max(other) and min(other) <= today
            for one, other in zip(columns[first], columns[second], strict=True)
        )
    ]


def further_counters(table: Table) -> list[int]:
    """The places of unused columns that may have counters."""
    return [
        place
        for place, heading in enumerate(table.headings)
        if not table.columns[place] and HEADINGS["counter"].search(heading) and not NO_COUNTER.search(heading)
    ]


def further_users(table: Table) -> list[str]:
    """The headings of unused columns with names for signing in, mostly others than those of the tokens' users."""
    rows = table.first_rows() if "user" in table.columns else []
    found = []
    for place, heading in enumerate(table.headings):
        pairs = [(cell, row.cells["user"]) for row in rows if (cell := row.all_cells[place].strip())]
        others = {cell for cell, user in pairs if VALUES["user"].fullmatch(cell) and cell.lower() != user.lower()}
        if not (table.columns[place] or _OF_OFFICE.search(heading)) and 2 * len(others) > len(pairs) > 0:
            found.append(heading)
    return found


def _further_secrets(table: Table) -> list[str]:
    """The headings of unused columns with other seeds than are taken."""
    rows = [row for row in table.first_rows() if row.cells["secret"]]
    found = []
    for place, heading in enumerate(table.headings):
        pairs = [(cell, row.cells["secret"]) for row in rows if (cell := row.all_cells[place].strip())]
        if heading and not table.columns[place] and pairs and all(_is_another(*pair) for pair in pairs):
            found.append(heading)
    return found


def _is_another(cell: str, secret: str) -> bool:
    own = {decode(secret) for decode in FORMS.values()} - {None}
    return bool(SEED.fullmatch(cell)) and own.isdisjoint(decode(cell) for decode in FORMS.values())


def further_serials(table: Table) -> list[str]:
    """The headings of unused columns with other serial numbers than are taken, such as those of spare tokens."""
    taken = {row.cells["serial"] for row in table.first_rows()}
    return [
        heading
        for heading, cells in _unused(table)
        if all(map(VALUES["serial"].fullmatch, cells)) and taken.isdisjoint(cells)
        if HEADINGS["serial"].search(heading) or {*map(_series, cells)} <= {*map(_series, taken)}
    ]


def _series(serial: str) -> tuple[int, str]:
    """What the serial numbers in one box have in common."""
    return len(serial), serial[: (len(serial) + 1) // 2]


def _possible_serials(table: Table) -> list[str]:
    """The headings of unused columns that may have serial numbers, if none are taken; the longest ones first."""
    rows = table.first_rows()
    return [
        table.headings[place]
        for place in sorted(places_for("serial", table), key=lambda at: -max(len(row.all_cells[at]) for row in rows))
        if not _OF_TIME.search(table.headings[place])
        if all(_LONG_NUMBER.search(row.all_cells[place]) for row in rows if row.cells["secret"])
    ]


def _has_numeric_identifiers(table: Table) -> bool:
    """Whether YubiKeys type something before their codes that can't be told from a PIN."""
    for name, before in (("public_id", 0), ("slot_counter", 1)):  # in the lists of Yubico's program
        if name in table.columns:
            place = table.columns.index(name) - before
            return any(_TWELVE_DIGITS.fullmatch(row.all_cells[place].strip()) for row in table.first_rows())
    return any(
        _IDENTIFIER.search(heading) and any(map(_TWELVE_DIGITS.fullmatch, cells)) for heading, cells in _unused(table)
    )


def _has_other_start(table: Table) -> bool:
    """Whether the time of some tokens is counted from another moment than the usual one (RFC 6238, section 4.1)."""
    return any(
        folded(heading) in ("t0", "epoch", "timeorigin") and any(map(counter_in, cells))
        for heading, cells in _unused(table)
    )


def _unused(table: Table) -> Iterator[tuple[str, list[str]]]:
    """The headings of unused columns that aren't empty, with their first values."""
    for place, heading in enumerate(table.headings):
        cells = [
            cell for row in table.first_rows() if (cell := row.all_cells[place].strip()).lower() not in EMPTY_CELLS
        ]
        if heading and cells and not table.columns[place]:
            yield heading, cells
