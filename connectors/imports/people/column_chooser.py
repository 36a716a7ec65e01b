"""Chooses the columns of people whose headings aren't known, or stand twice, by what is in them.

It takes what a careful person would take. If there are several such columns, it takes none.
"""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import Final

from connectors.imports.people.column_choice import LOGIN, NEAR, PRIVATE, are_mobile
from connectors.imports.people.columns import MOBILE_WORDS
from connectors.imports.people.unused_columns import meant
from connectors.imports.people.values import FLAGS, STATE_WORDS
from connectors.imports.tables.code_pages import country_in
from connectors.imports.tables.dates import dates_in
from connectors.imports.tables.departure_words import says_left
from connectors.imports.tables.headings import OF_KIN, OF_OTHERS
from connectors.language_names import LANGUAGES

_MOBILE: Final = re.compile(
    rf"mob|handy|cel|portable|móvil|komór|gsm|natel|\bcep\b|\bhp\b|{MOBILE_WORDS}", re.IGNORECASE
)
_WORK: Final = re.compile(
    r"work|business|office|corpor|company|official|dienst|geschäft|firm|zakelijk|werk", re.IGNORECASE
)
_SIGNS_IN: Final = re.compile(
    r"log.?in|anmeld|network|user|benutz|kürzel|kurzz|kennung|initial|alias|account|konto|staff.?code|short|matric|^uid$",
    re.IGNORECASE,
)
# A record's number, and what people type instead.
_RECORD: Final = re.compile(r"(?:id|number|nr|nummer)$", re.IGNORECASE)
_LOGIN: Final = re.compile(r"log.?[io]n|sign.?in|anmeld", re.IGNORECASE)
# Headings that count if no other column is for users: beside one, they may have the numbers of records.
_ONLY_LOGIN: Final = re.compile(
    r"uid|(?:log.?[io]n|sign.?in)\W?(?:id|name|account)|(?:windows|ad|network|user)\W?(?:log.?[io]n|account|username)",
    re.IGNORECASE,
)
_MAIL: Final = re.compile(r"mail|courriel|correo|posta?\b", re.IGNORECASE)
_TAG: Final = re.compile(r"[A-Za-z]{2}(?:[-_][A-Za-z]{2})?")
_LOCALE: Final = re.compile(
    r"(?:locale|(?:call|message|display|account|user|communication)\W?language)$", re.IGNORECASE
)
_STATES: Final = ("enabled", "disabled", "account_control")


@dataclass(frozen=True)
class ColumnChooser:
    """`named`: the columns that the operator has chosen. `country`: of numbers that don't say it."""

    named: Collection[str]
    country: str
    there: str = ""  # where the people in the file seem to be

    def choose(self, headings: Sequence[str], columns: Sequence[str], rows: Sequence[Sequence[str]]) -> tuple[str, ...]:
        """Watchword's names of the columns. `rows`: the first ones below the header."""
        there = self.there or country_in("\n".join(cell for row in rows for cell in row).encode())
        if there != self.there:
            return replace(self, there=there).choose(headings, columns, rows)
        found = [*columns]
        cells = _cells_of(rows, len(headings))
        if "user" not in (*columns, *self.named) and (login := _only_login(headings, cells, len(rows))) is not None:
            found[login] = "user"
        users = [cell for place, name in enumerate(columns) if name == "user" for cell in cells[place]]
        is_mail = any(_MAIL.search(heading) for heading, name in zip(headings, columns, strict=True) if name == "user")
        has_addresses = "user" in self.named and is_mail and 2 * sum("@" in cell for cell in users) > len(users)
        for name in ("phone", "mail"):
            places = [place for place, column in enumerate(columns) if column == name]
            if not places and not (name == "mail" and has_addresses):
                places = [
                    place
                    for place, heading in enumerate(headings)
                    if heading and not columns[place] and self._is_for(name, heading, cells[place])
                ]
            best = self._best(name, places, headings, cells)
            if best is not None:
                found = ["" if column == name else column for column in found]
                found[best] = name
        for place in self._logins_beside(found, headings, cells, len(rows)):
            found[place] = "user"  # so that the operator is asked
        locales = (place for place, heading in enumerate(headings) if not found[place] and _LOCALE.search(heading))
        if "language" not in found and (tags := [place for place in locales if _are_tags(cells[place])]):
            found[tags[0]] = "language"
        if not set(_STATES).intersection(found):
            states = [
                (place, name)
                for place, heading in enumerate(headings)
                if not found[place] and (name := meant(heading, cells[place], self.country)) in _STATES
            ]
            if len(states) == 1 and all(map(_is_understood, cells[states[0][0]])):
                found[states[0][0]] = states[0][1]
        return tuple(found)

    def _logins_beside(
        self, columns: Sequence[str], headings: Sequence[str], cells: Sequence[Sequence[str]], rows: int
    ) -> list[int]:
        """The columns that people may sign in with, if the column for users has the numbers of records."""
        users = [place for place, name in enumerate(columns) if name == "user"]
        if "user" in self.named or not users or not all(_is_record(headings[place], cells[place]) for place in users):
            return []
        return [
            place
            for place, heading in enumerate(headings)
            if not columns[place]
            and _LOGIN.search(heading)
            and len({*cells[place]}) == len(cells[place]) == rows
            and all(map(LOGIN.fullmatch, cells[place]))
        ]

    def user(self, headings: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
        """The heading of the column that people seem to sign in with; "" if there is none."""
        rows = [row for row in rows if sum(map(bool, map(str.strip, row))) > 1] or rows  # without titles and totals
        cells = _cells_of(rows, len(headings))
        own = [
            place for place, each in enumerate(cells) if len({*each}) == len(each) > len(rows) / 2 and headings[place]
        ]
        logins = [
            place
            for place in own
            if 3 * sum(map(bool, map(LOGIN.fullmatch, cells[place])))
            > 2 * len(cells[place])  # a footer may be among them
            and not all(cell.lower() in FLAGS for cell in cells[place])
            and (_SIGNS_IN.search(headings[place]) or _are_in_addresses(cells[place], rows))
        ]
        if len(logins) > 1:
            logins = [place for place in logins if _LOGIN.search(headings[place])]
        mails = [place for place in own if self._is_for("mail", headings[place], cells[place])]
        best = logins[0] if len(logins) == 1 else self._best("mail", mails, headings, cells)
        return "" if best is None else " ".join(headings[best].split())

    def login(self, headings: Sequence[str], columns: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
        """Of several columns for users, the only one with what people type to sign in; "" if that isn't clear.

        If all have the numbers of records or full names, it is another column.
        """
        logins = [
            " ".join(heading.split())
            for heading, column, cells in zip(headings, columns, _cells_of(rows, len(headings)), strict=True)
            if column == "user"
            and not _is_record(heading, cells)
            and len({*cells}) == len(cells) > 0
            and all(map(LOGIN.fullmatch, cells))
        ]
        if not logins:
            others = ["" if column == "user" else heading for heading, column in zip(headings, columns, strict=True)]
            return self.user(others, rows)
        return logins[0] if len(logins) == 1 else ""

    def may_be(self, name: str, cells: Sequence[str]) -> bool:
        """Whether cells under a heading that looks misspelt are for a column; `choose` finds numbers and addresses."""
        filled = [*filter(None, map(str.strip, cells))]
        if name == "language":
            return 2 * len(filled) >= len(cells) > 0 and all(
                cell.lower() in LANGUAGES or _TAG.fullmatch(cell) for cell in filled
            )
        return name not in ("phone", "mail") and bool(filled)

    def _is_for(self, name: str, heading: str, cells: Sequence[str]) -> bool:
        is_others = OF_OTHERS.search(heading) or PRIVATE.search(heading)
        return not is_others and bool(cells) and meant(heading, [*cells], self.country, self.there) == name

    def _best(
        self, name: str, places: Sequence[int], headings: Sequence[str], cells: Sequence[Sequence[str]]
    ) -> int | None:
        """The only one, or the only mobile one, or the only one of the firm."""
        for kin, heading in enumerate(headings):
            # A relative's name.
            if OF_KIN.search(heading) and cells[kin] and not any(map(str.isdecimal, "".join(cells[kin]))):
                places = [place for place in places if not kin < place <= kin + NEAR] or places
        if name == "phone" and len(places) > 1:
            # In some countries, such as the USA, only the heading tells mobile numbers from others.
            mobile = [place for place in places if are_mobile(cells[place], self.country or self.there)]
            called = [place for place in places if _MOBILE.search(headings[place])]
            places = [place for place in called if place in mobile] or called or mobile or places
        if len(places) > 1:
            places = [place for place in places if not PRIVATE.search(headings[place])] or places
        if len(places) > 1:
            places = [place for place in places if _WORK.search(headings[place])]
        return places[0] if len(places) == 1 else None


def _only_login(headings: Sequence[str], cells: Sequence[Sequence[str]], rows: int) -> int | None:
    """The place of the only column whose heading speaks of signing in, if each row has another name there."""
    places = [place for place, heading in enumerate(headings) if _ONLY_LOGIN.fullmatch(heading.replace("_", " "))]
    if len(places) != 1 or any(_LOGIN.search(each) for each in headings if each != headings[places[0]]):
        return None
    names = cells[places[0]]
    are_numbers = 2 * sum(any(map(str.isdecimal, name)) for name in names) > len(names)
    if are_numbers and not _LOGIN.search(headings[places[0]]):
        return None
    return places[0] if len({*names}) == len(names) > rows / 2 and all(map(LOGIN.fullmatch, names)) else None


def _are_tags(cells: Sequence[str]) -> bool:
    return bool(cells) and all(_TAG.fullmatch(cell) and cell[:2].islower() for cell in cells)


def _is_record(heading: str, cells: Sequence[str]) -> bool:
    with_digits = sum(any(map(str.isdecimal, cell)) for cell in cells)
    return 2 * with_digits > len(cells) and bool(_RECORD.search(heading)) and not _LOGIN.search(heading)


def _cells_of(rows: Sequence[Sequence[str]], width: int) -> list[list[str]]:
    return [[cell for row in rows if (cell := "".join(row[place : place + 1]).strip())] for place in range(width)]


def _are_in_addresses(cells: Sequence[str], rows: Sequence[Sequence[str]]) -> bool:
    """Whether most are what stands before the @ of an address, in any column, and not just first or last names."""
    if all(cell.isalpha() and cell.istitle() for cell in cells):
        return False
    local = {cell.partition("@")[0].strip().casefold() for row in rows for cell in row if "@" in cell}
    return 2 * sum("@" not in cell and cell.casefold() in local for cell in cells) > len(cells)


def _is_understood(state: str) -> bool:
    return state.lower() in FLAGS or state.lower() in STATE_WORDS or says_left(state) or bool(dates_in(state))
