"""Finds numbers without a `+` of people who work abroad. A number of one country is often valid in another one, too."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import lru_cache
from typing import Final

import phonenumbers

from connectors.countries import country_code
from connectors.imports.people.cities import WITH_CITIES, country_of_city
from connectors.imports.people.phone_columns import COUNTRY
from connectors.imports.tables.code_pages import COUNTRIES_OF_ALL
from connectors.imports.tables.heading_words import NAME_HEADING
from connectors.imports.tables.headings import folded, quoted
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.phones import e164
from watchword.v1.people_pb2 import Person

_PLACE: Final = re.compile(
    r"locat|office|\bsite\b|city|branch|region|standort|\bort\b|stadt|niederlass|ville|sede|ciudad|cidade|vestiging",
    re.I,
)
_ORIGIN: Final = re.compile(r"nation|citizen|staats|birth|geburt|passport", re.IGNORECASE)
_PARTS: Final = re.compile(r"[,;/()=]| [-–] |\b(?:office|büro|bureau|kontor|standort|site|hq)\b", re.IGNORECASE)
_CODE_LETTERS_MAX: Final = 3  # IT and HR are departments, too
_NAME_CHARACTERS_MAX: Final = 200
_DIGIT: Final = re.compile(r"\d")
_DIGITS: Final = re.compile(r"\d+")
_PREFIX_CHARACTERS: Final = 5  # these tell mobile numbers from others; the rest is left out, so that few are looked up
_ASK: Final = "write these with +, or add a column Country"
_ABROAD: Final = re.compile(r"[\s'(\[]*(?:\+|00)([\d ()./-]{4})")


class Places:
    """What says where people work: addresses, names of countries and cities, and colleagues' numbers with a `+`."""

    def __init__(self, table: Table) -> None:
        self._headings = _columns_of_places(table)
        self._others = {
            place: quoted(heading)
            for place, heading in enumerate(table.headings)
            if not table.columns[place]
            and folded(heading) not in COUNTRY
            and (place in self._headings or not (NAME_HEADING.search(heading) or _ORIGIN.search(heading)))
        }
        self._has_countries = _has_countries(table)
        self._sheet = table.source.sheet
        forms = Counter(
            _grouping(cell) for row in table.first_rows() if (cell := row.cells.get("phone")) and not _code_of(cell)
        )
        self._grouping = next(
            (form for form, count in forms.items() if 3 * count >= 2 * forms.total() and count > 2), ()
        )
        self._codes: defaultdict[tuple[int, str], set[int]] = defaultdict(set)
        for row in table.first_rows() if self._headings else ():
            for place in self._headings:
                if (code := _code_of(row.cells["phone"])) and (name := row.all_cells[place].strip()):
                    self._codes[place, name].add(code)

    def about(self, row: Row, person: Person, title: str) -> Iterator[str]:
        """`title`: of the section that the row is in."""
        if not person.phone or (cell := row.cells["phone"]).startswith("+") or _code_of(cell):
            return
        for place, heading in self._headings.items():
            if self._codes.get((place, row.all_cells[place].strip()), set()) - {_code_of(person.phone)}:
                yield f"phone: others with the same {heading} have numbers of another country; write these with +"
                return
        for country, what in () if self._has_countries else self._countries(row, person, title):
            is_other = country and phonenumbers.country_code_for_region(country) not in (0, _code_of(person.phone))
            if is_other and _number_in(country, cell) not in (None, person.phone):
                yield f"phone: these may be numbers of {country}, as {what} says; if so, {_ASK}"
                return

    def _countries(self, row: Row, person: Person, title: str) -> Iterator[tuple[str, str]]:
        """The countries that the person may be in, each with what says so."""
        for place, heading in self._others.items():
            cell = row.all_cells[place].strip()
            yield country_at(cell, may_be_code=place in self._headings), heading
        if self._grouping and _grouping(cell := row.cells["phone"]) != self._grouping:
            yield (
                _country_that_writes(
                    cell[:_PREFIX_CHARACTERS] + _DIGIT.sub("2", cell[_PREFIX_CHARACTERS:]), _code_of(person.phone)
                ),
                "the way they are written",
            )
        yield country_at(title), "the title above"
        yield country_at(self._sheet), "the sheet's name"
        for address in (person.mail, row.cells["user"]):
            ending = address.rpartition("@")[2].rpartition(".")[2].upper() if "@" in address else ""
            yield "" if ending in COUNTRIES_OF_ALL else "GB" if ending == "UK" else ending, "the address"


def note_on_places(table: Table, country: str) -> str:
    """For people who work in several places, of which some aren't known here; "" if no number depends on that."""
    rows = table.first_rows()
    for place, heading in () if _has_countries(table) else _columns_of_places(table).items():
        at_home = (row for row in rows if not _code_of(cell := row.cells["phone"]) and e164(cell, country))
        names = (name for row in at_home if (name := row.all_cells[place].strip()) and not _DIGIT.search(name))
        are_several = len({row.all_cells[place].strip() for row in rows} - {""}) > 1
        if (
            are_several
            and not _ORIGIN.search(heading)
            and any(not country_at(name, may_be_code=True) for name in names)
        ):
            return f"phone: numbers without a + are taken as those of {country}; if {heading} has places abroad, {_ASK}"
    return ""


def _columns_of_places(table: Table) -> dict[int, str]:
    """The unused columns that say where people work, with their quoted headings; none in a table without numbers."""
    return {
        place: quoted(heading)
        for place, heading in enumerate(table.headings)
        if not table.columns[place] and "phone" in table.columns and _PLACE.search(heading)
    }


def _has_countries(table: Table) -> bool:
    return "country_code" in table.columns or not COUNTRY.isdisjoint(map(folded, table.unused))


@lru_cache(maxsize=1_000)
def country_at(place: str, *, may_be_code: bool = False) -> str:
    """The country of a place such as `Norge`, `Oslo office` or `Linz, Austria`; "" if it isn't known."""
    for part in reversed(_PARTS.split(place[:_NAME_CHARACTERS_MAX])):
        name = part.strip(" -–:*")
        is_name = (
            len(name) > _CODE_LETTERS_MAX
            or (may_be_code and (len(name) > 1 or f"({name})" in place))
            or name in ("UK", "USA")
        )
        if found := country_of_city(name) or (country_code(name) if is_name and name[:1].isalpha() else ""):
            return found
    words = (
        word for word in place[:_NAME_CHARACTERS_MAX].split()[1:] if len(word) > _CODE_LETTERS_MAX and word.istitle()
    )
    return next(filter(None, map(country_code, words)), "")  # as in Acme Danmark ApS


def _number_in(country: str, cell: str) -> str | None:
    """Also by its digits alone: a spreadsheet's format for phone numbers groups those of all countries alike."""
    return e164(cell, country) or e164("".join(_DIGITS.findall(cell)), country)


def _grouping(number: str) -> tuple[int, ...]:
    return tuple(map(len, _DIGITS.findall(number)))


@lru_cache(maxsize=10_000)
def _country_that_writes(number: str, code: int) -> str:
    """A country that has such a mobile number, and groups its digits so; "" if the one with this code does, too."""
    found = {}
    for country in phonenumbers.region_codes_for_country_code(code)[:1] + WITH_CITIES:
        if (whole := e164(number, country)) and "x" not in whole:
            parsed = phonenumbers.parse(whole)
            written = phonenumbers.format_number(parsed, phonenumbers.PhoneNumberFormat.NATIONAL)
            if _grouping(written) == _grouping(number) and len(_grouping(number)) > 2:
                found[parsed.country_code] = (
                    country if phonenumbers.number_type(parsed) == phonenumbers.PhoneNumberType.MOBILE else ""
                )
    return "" if code in found else next(filter(None, found.values()), "")


def _code_of(number: str) -> int:
    """The country's code that a number begins with; 0 if it has none."""
    found = _ABROAD.match(number)
    digits = "".join(filter(str.isdecimal, found[1])) if found else "0"
    codes = (int(digits[:size] or 0) for size in (1, 2, 3))
    return next((code for code in codes if code in phonenumbers.COUNTRY_CODE_TO_REGION_CODE), 0)
