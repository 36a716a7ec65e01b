"""Phone numbers whose parts are in several columns: the country, the number, and the extension."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Final, Self

import phonenumbers

from connectors.countries import country_code
from connectors.exponents import ROUNDED
from connectors.imports.tables.cells import WITH_DECIMALS, unformatted
from connectors.imports.tables.headings import folded
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.phones import e164, phone_number
from watchword.v1.people_pb2 import Person

# Columns that aren't used, but say that a number isn't whole, or of which country it is.
_AREA_CODE: Final = re.compile(r"vorwahl|ddd|areacode|indicatif|prefisso|kierunkowy|netnummer")
COUNTRY: Final = frozenset(
    map(folded, ("c", "co", "country", "country or region", "country/region", "usage location", "land"))
) | {"ländercode", "pays", "paese", "país", "kraj"}
_COUNTRY_CODE: Final = re.compile("countrycode|dial(?:l?ing)?code|callingcode|landcode")
NUMBER_OF_COUNTRY: Final = "countryCode"  # in Active Directory, where 40 is Austria (ISO 3166), and not Romania's +40
_MOBILE: Final = re.compile(r"mobil|cell|celul|handy|portable|móvil|komór|gsm|mobiel|natel|\bcep\b", re.IGNORECASE)
_CALLED_MOBILE: Final = re.compile(rf"{_MOBILE.pattern}|iphone|\bios\b|android", re.IGNORECASE)
_OF_NO_OFFICE: Final = re.compile(rf"{_MOBILE.pattern}|home|priv|personal|domic|casa|thuis", re.IGNORECASE)
_NUMBERS_MIN: Final = 4  # by which a column's kind is known
_BEFORE_EXTENSION: Final = re.compile(r"(?:x|#|extn?)[\s.:]*", re.IGNORECASE)
_ABROAD: Final = re.compile(r"[\s'(\[]*(?:\+|00)")
_ROUND: Final = re.compile(r"[1-9]\d{5,}000")
_AMOUNT: Final = re.compile(r"([1-9]\d{8,})(?:[.,]0+)?")
_EXTENSION_DIGITS_MAX: Final = 6
_LABEL: Final = re.compile(r"\((?:mobile?|cell|handy|landline|telephone|work|office)\)$", re.IGNORECASE)
_CODE: Final = re.compile(r"(?:\+|00)?([1-9]\d{0,2})(?:[.,]0)?")
# What a column beside the number calls it: "Fax", "Work Fax" or "BusinessFax". Halifax is a city.
_NO_PHONE: Final = re.compile(
    r"(?!kein|ohne|no |without)(?:[^\W\d]+[ ,_-]+)?(?:tele|work|home|business|other)?"
    r"(?:fax|faks|факс|pager)(?:[ ,_-]+[^\W\d]+)?",
    re.IGNORECASE,
)


# What people write for a person without a phone.
_NONE: Final = re.compile(
    r"[^\w+]*|0+|(?:keine?|k\.? ?a|n\.? ?v|n\.? ?a|none|tb[acd]|pending|folgt"
    r"|no|not|nil|unknown|unbekannt|fehlt|aucun|pas|sans|sin"
    r"|ningun[oa]?|nessuno?|non|senza|geen|nvt|brak|nie ma|nincs|žádný|nemá|není|ingen|inget|ei|yok|sem|não"
    r"|nu|nema|нет|немає|няма)"
    r"\b\D*",
    re.IGNORECASE,
)


def without_label(cell: str) -> str:
    """A number without what programs write around it: Workday "(Mobile)", and csvde a backslash before the +."""
    cell = cell[1:] if cell.startswith("\\+") else cell
    return _LABEL.sub("", cell).rstrip() if cell.endswith(")") else cell


def is_no_phone(cell: str) -> bool:
    return bool(_NONE.fullmatch(cell))


@dataclass(frozen=True, slots=True)
class PhoneColumns:
    """Which parts of numbers a table has. `apart`: why numbers without a `+` can't be read."""

    apart: str = ""
    parts: frozenset[str] = frozenset()  # the columns with parts of numbers
    elsewhere: frozenset[str] = frozenset()  # the columns of mobile and private numbers, which have no extensions
    kinds: Mapping[str, Sequence[int]] = field(default_factory=dict)  # the places of columns that may say what it is
    mobile: Sequence[str] = ()  # the columns of mobile numbers
    countries: Sequence[int] = ()  # the places of columns with the person's country, which are not used otherwise
    home: str = ""  # the country of numbers that don't say it
    area: int | None = None  # the place of the only column with area codes, if there is one column of numbers
    national: frozenset[str] = frozenset()  # the columns whose numbers have lost their first 0
    labels: Mapping[str, int] = field(default_factory=dict)  # the places of columns that call most numbers mobile
    bare: "Mapping[str, _BareDigits]" = field(default_factory=dict)

    @classmethod
    def of(cls, table: Table, country: str, *, ignore_others: bool) -> Self:
        named = dict(zip(table.columns, table.headings, strict=True))
        for part in [name for name in named if name.endswith(PARTS[1:]) and _has_others(table, name)]:
            del named[part]  # in French, "Poste" is an extension or a job
        apart = "" if ignore_others else _apart([*map(folded, table.unused)])
        kinds = {
            name: [
                place
                for place, other in enumerate(table.headings)
                if table.columns[place] in ("", "user") and _digits(other) == _digits(heading)
            ]
            for name, heading in named.items()
            if name.endswith("phone")
        }
        mobile = [
            name
            for name in ("phone", "backup_phone")
            if name in named and (_MOBILE.search(named[name]) or _are_mobile(table, name, country))
        ]
        if named.get("country_code") == NUMBER_OF_COUNTRY and any(
            row.cells["country_code"].isdecimal() for row in table.first_rows()
        ):
            return cls("" if ignore_others else _OTHER_COUNTRY, kinds=kinds, mobile=mobile)
        elsewhere = (name for name in ("phone", "backup_phone") if _OF_NO_OFFICE.search(named.get(name, "")))
        countries = [
            place
            for place, heading in enumerate(table.headings)
            if not table.columns[place] and folded(heading) in COUNTRY
        ]
        parts = frozenset(name for name in named if name.endswith(PARTS))
        areas = [place for place, heading in enumerate(table.headings) if _is_area_code(table.columns[place], heading)]
        area = areas[0] if len(areas) == 1 and len({"phone", "backup_phone"} & named.keys()) == 1 else None
        national = frozenset(
            name for name in ("phone", "backup_phone") if name in named and _lost_zeros(table, name, country)
        )
        labels = {
            name: place
            for name, places in kinds.items()
            for place in places
            if abs(place - table.columns.index(name)) == 1 and _calls_most_mobile(table, place)
        }
        bare = {name: _BareDigits(table, name) for name in kinds if area is None}
        return cls(apart, parts, frozenset(elsewhere), kinds, mobile, countries, country, area, national, labels, bare)

    def unused_places(self, table: Table) -> list[int]:
        """The columns that are of no use, also those with parts of numbers, such as extensions beside mobile ones."""
        joined = {
            name.removesuffix("phone") + part
            for name in {"phone", "backup_phone"}.intersection(table.columns)
            for part in (("country_code",) if name in self.elsewhere else ("country_code", "extension"))
        }
        used = {self.area, *self.countries} if self.apart and self.kinds else {self.area}
        return [
            place
            for place, name in enumerate(table.columns)
            if (name.endswith(PARTS) and name not in joined & self.parts) or (not name and place not in used)
        ]

    def number(self, name: str, row: Row, country: str) -> str:
        """The number in the column `name`, with its other parts. Raises ValueError."""
        cells = row.cells
        number = measure[1] if (measure := WITH_DECIMALS.fullmatch(cells[name])) else without_label(cells[name])
        if ROUNDED.fullmatch(number):
            raise ValueError(
                "a spreadsheet seems to have rounded it; export the list again or, if it is right, write a +"
            )
        if any(_NO_PHONE.fullmatch(row.all_cells[place].strip()) for place in self.kinds[name]):
            raise ValueError("another column calls this a fax or pager; remove it, or write a phone's number")
        if self.area is not None and (area := row.all_cells[self.area].strip()) and not _ABROAD.match(number):
            return _joined(area, number, country)
        is_national = name in self.national or (name in self.mobile and _is_mobile_only_here(number, country))
        if is_national and number[:1] in "123456789":
            number = _with_zero(number, country)
        if not self.parts:
            if self.apart and not _ABROAD.match(number):
                country = self._country_of(row, number, country)
            return phone_number(number, country)
        names = [name.removesuffix("phone") + part for part in PARTS]
        code, extension, direct_dial = (cells[part] if part in self.parts else "" for part in names)
        if not _ABROAD.match(number):
            if found := _CODE.fullmatch(code):
                number = f"+{found[1]} {number}"
            elif found_country := country_code(code):
                country = found_country
            elif code:
                raise ValueError(self.apart or _OTHER_COUNTRY)
            elif self.apart:
                country = self._country_of(row, number, country)
        if name in self.elsewhere or extension.strip("0-") == direct_dial.strip("0-") == "":
            return phone_number(number, country)
        if direct_dial and (whole := e164(number, country)) and _is_mobile(whole):
            return whole
        if direct_dial and number.endswith(f"-{direct_dial.removeprefix('-')}"):  # that column only repeats them
            return phone_number(number, country)
        if direct_dial:
            raise ValueError("another column has its last digits; write the whole number here, and empty that one")
        return phone_number(f"{number} x{unformatted(_BEFORE_EXTENSION.sub('', extension))}", country)

    def _country_of(self, row: Row, number: str, country: str) -> str:
        """The country of a number without a `+`: the person's, if there is such a number. Raises ValueError."""
        found = {country_code(cell) for place in self.countries if (cell := row.all_cells[place].strip())}
        if not self.countries or self.apart != _OTHER_COUNTRY or len(found) > 1 or "" in found:
            raise ValueError(self.apart)
        here = next(iter(found), country)
        return country if country != here and country and e164(number, here) is None else here

    def _has_country(self, name: str, row: Row) -> bool:
        """Whether another cell of the row says the country of a number."""
        code = name.removesuffix("phone") + "country_code"
        is_of_person = self.apart and any(row.all_cells[place].strip() for place in self.countries)
        return bool(is_of_person or (code in self.parts and row.cells[code]))

    def doubts(self, row: Row, person: Person) -> Iterator[str]:
        """Whether a number may be of another country, or another one than people's mobile number."""
        for name, place in self.labels.items():
            label = row.all_cells[place].strip()
            if getattr(person, name) and label and not _CALLED_MOBILE.search(label):
                yield f"{name}: {_OTHER_LABEL}"
        for name, bare in self.bare.items():
            if bare.may_be_foreign(row.cells[name], getattr(person, name)) and not self._has_country(name, row):
                yield f"{name}: {_LOST_PLUS}"
            if bare.may_be_rounded(row.cells[name]):
                yield f"{name}: a spreadsheet seems to have rounded these numbers; if so, export the list again"
        for name in self.mobile:
            number = getattr(person, name)
            if number and not _ABROAD.match(row.cells[name]) and _is_landline(number):
                yield f"{name}: {_LANDLINE}"
        for name in ("phone", "backup_phone") if self.countries and self.home else ():
            number = getattr(person, name)
            if number and not _ABROAD.match(row.cells[name]) and e164(row.cells[name], self.home) not in (None, number):
                yield f"{name}: {_PERSONS_COUNTRY}"


_PERSONS_COUNTRY: Final = "taken for numbers of the person's country, not of --country; otherwise write them with +"
_LOST_PLUS: Final = "these may also be numbers of another country that have lost their +; if so, write it before them"
_OTHER_LABEL: Final = "the column beside calls most numbers mobile, but not these; are they the right ones?"
_LANDLINE: Final = "landlines in a column of mobile numbers; if they are of another country, write them with +"
PARTS: Final = ("country_code", "extension", "direct_dial")
_APART: Final = "its area code is in another column; join them, or write the whole number with +"
_OTHER_COUNTRY: Final = (
    "the file has a column for countries, so this number may be of another one than --country; "
    "write it with +, or say --column country_code=HEADING or --ignore-columns"
)


def _is_area_code(column: str, heading: str) -> bool:
    return not column and bool(_AREA_CODE.search(folded(heading)))


def _joined(area: str, number: str, country: str) -> str:
    """The number with its area code, unless it has one already. Raises ValueError if it isn't certain."""
    if number.startswith("0") and (whole := e164(number, country)):
        return whole
    found = {e164(text, country) for text in (f"{area} {number}", f"0{area} {number}")} - {None}
    if not found and not country:
        return phone_number(number, country)  # whose error says what to do
    if len(found) != 1:
        raise ValueError(_APART)
    return str(found.pop())


def _lost_zeros(table: Table, name: str, country: str) -> bool:
    """Whether a program took the numbers of a column for amounts: most can only be numbers of the country without 0."""
    cells = [cell for row in table.first_rows() if (cell := row.cells[name])]
    if len(cells) < _NUMBERS_MIN or not all(map(_AMOUNT.fullmatch, cells)):
        return False
    if not all(e164(f"0{cell}", country) for cell in cells):
        return False
    return 2 * sum(e164(f"+{cell}", "") is None for cell in cells) >= len(cells)


class _BareDigits:
    """What is usual for the numbers in a column that have neither a + nor a first 0."""

    def __init__(self, table: Table, name: str) -> None:
        found = [amount[1] for row in table.first_rows() if (amount := _AMOUNT.fullmatch(row.cells[name]))]
        (length, count), (_, second), *_ = [*Counter(map(len, found)).most_common(2), (0, 0), (0, 0)]
        self._length = length if count > second else 0
        round_ones = {each for each in found if _ROUND.fullmatch(each)}
        self._are_rounded = len(round_ones) > 1 and 2 * len(round_ones) >= len(found)

    def may_be_rounded(self, cell: str) -> bool:
        """Whether it ends with zeros, like most others."""
        return self._are_rounded and bool((amount := _AMOUNT.fullmatch(cell)) and _ROUND.fullmatch(amount[1]))

    def may_be_foreign(self, cell: str, number: str) -> bool:
        """Whether digits that are taken for `number` are another one with a + before them.

        Very many are a landline somewhere. So that counts only if most numbers in the column are longer or shorter.
        """
        if not (amount := _AMOUNT.fullmatch(cell)) or (abroad := f"+{amount[1]}") == number or not number:
            return False
        if len(amount[1]) == self._length and not _fits_mobile_plan(abroad):  # for speed, too
            return False
        return e164(abroad, "") not in (None, number)


def _is_mobile_only_here(number: str, country: str) -> bool:
    """Whether digits that could be two numbers are a mobile one that has lost its 0, or else a landline abroad."""
    if not (country and number.isdecimal()) or e164(number, country):
        return False
    here, abroad = e164(f"0{number}", country), e164(f"+{number}", "")
    return bool(here and abroad and here[:3] != abroad[:3] and _is_mobile(here) and _is_landline(abroad))


def _with_zero(number: str, country: str) -> str:
    """With the 0 that a program has removed. Where it belongs to the number, as in Italy, some have none."""
    has_prefix = phonenumbers.ndd_prefix_for_region(country, True)
    code = phonenumbers.country_code_for_region(country)
    return number if not has_prefix and e164(f"+{code}{number}", "") else f"0{number}"


def _has_others(table: Table, name: str) -> bool:
    """Whether most cells of a column are something else than a few digits."""
    cells = [cell for row in table.first_rows() if (cell := row.cells[name])]
    sizes = [sum(map(str.isdecimal, cell)) for cell in cells]
    return 2 * sum(not 0 < size <= _EXTENSION_DIGITS_MAX for size in sizes) >= len(sizes) > 0


def _is_mobile(number: str) -> bool:
    return phonenumbers.number_type(phonenumbers.parse(number)) == phonenumbers.PhoneNumberType.MOBILE


def _is_landline(number: str) -> bool:
    number = number.partition("x")[0]
    if _fits_mobile_plan(number):  # for speed
        return False
    return phonenumbers.number_type(phonenumbers.parse(number)) == phonenumbers.PhoneNumberType.FIXED_LINE


def _fits_mobile_plan(number: str) -> bool:
    """By the numbering plan of the largest country with its code."""
    for end in range(2, 5):
        if regions := phonenumbers.COUNTRY_CODE_TO_REGION_CODE.get(int(number[1:end])):
            return bool(_mobile_numbers(regions[0]).fullmatch(number, end))
    return False


@cache
def _mobile_numbers(region: str) -> re.Pattern[str]:
    plan: Any = phonenumbers.PhoneMetadata.metadata_for_region(region, None)
    return re.compile(plan.mobile.national_number_pattern or "-" if plan and plan.mobile else "-")


def _are_mobile(table: Table, name: str, country: str) -> bool:
    """Whether a column has hardly any landlines, by its first numbers."""
    numbers = [number for row in table.first_rows() if (number := e164(row.cells[name], country))]
    return len(numbers) >= _NUMBERS_MIN and 4 * sum(map(_is_landline, numbers)) <= len(numbers)


def _calls_most_mobile(table: Table, place: int) -> bool:
    labels = [label for row in table.first_rows() if (label := row.all_cells[place].strip())]
    return 2 * sum(map(bool, map(_CALLED_MOBILE.search, labels))) > len(labels)


def _digits(heading: str) -> str:
    """Those in "Phone 2 - Type", which says nothing of "Phone 1 - Value"."""
    return "".join(filter(str.isdecimal, heading))


def _apart(unused: list[str]) -> str:
    if any(map(_AREA_CODE.search, unused)):
        return _APART
    return "" if COUNTRY.isdisjoint(unused) and not any(map(_COUNTRY_CODE.search, unused)) else _OTHER_COUNTRY
