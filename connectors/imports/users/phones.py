"""Reads a user's phone numbers, whose country, area code and extension may be in other columns."""

import re
from collections.abc import Iterable
from typing import Final

import phonenumbers

from connectors.countries import country_code
from connectors.exponents import ROUNDED
from connectors.imports.tables.cells import WITH_DECIMALS, undo_formatting
from connectors.imports.tables.headings import fold_heading
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.users.fields import PHONES
from connectors.imports.vocabulary import CELL_WORDS, USER_HEADINGS, any_of, user_words
from connectors.messages import by_place, worded
from connectors.phones import e164, phone_number

PARTS: Final = ("country_code", "extension", "direct_dial")  # those of the backup phone begin with backup_
_COUNTRY_HEADINGS: Final = frozenset(map(fold_heading, USER_HEADINGS["fallbacks"]["country"]))
_ISO_COUNTRY_HEADING: Final = "countryCode"  # in Active Directory, 40 is Austria (ISO 3166), not Romania's +40
_names_area_code, _names_country_code, _names_mobile = map(user_words, ("area_code", "country_code", "mobile"))
_has_no_extension: Final = user_words("mobile", "private")

_SAMPLE_MIN: Final = 4  # numbers that are needed to judge a column
_EXTENSION_DIGITS_MAX: Final = 6
_BEFORE_EXTENSION: Final = re.compile(r"(?:x|#|extn?)[\s.:]*", re.IGNORECASE)
# An extension with pauses or special keys, as Azure MFA Server allows. "12,0" is a number that a spreadsheet formatted.
_DIALED_KEYS: Final = re.compile(r"(?!#?[0-9]+(?:,00?)?$)(?=.*[0-9])[0-9,*#@]{2,16}")
_INTERNATIONAL: Final = re.compile(r"[\s'(\[]*(?:\+|00)")
_AMOUNT: Final = re.compile(r"([1-9]\d{8,})(?:[.,]0+)?")
_LABEL: Final = re.compile(r"\((?:mobile?|cell|handy|landline|telephone|work|office)\)$", re.IGNORECASE)
_CALLING_CODE: Final = re.compile(r"(?:\+|00)?([1-9]\d{0,2})(?:[.,]0)?")
# The type of a number in an export of contacts, such as "Work Fax". It must not match Halifax.
_FAX: Final = re.compile(
    r"(?!kein|ohne|no |without)(?:[^\W\d]+[ ,_-]+)?(?:tele|work|home|business|other)?"
    r"(?:fax|faks|факс|pager)(?:[ ,_-]+[^\W\d]+)?",
    re.IGNORECASE,
)
_NO_PHONE: Final = re.compile(rf"[^\w+]*|0+|{any_of(CELL_WORDS['phones']['none'])}\b\D*", re.IGNORECASE)
_AREA_CODE_APART: Final = worded("its area code is in another column; join them, or write the whole number with +")
_COUNTRY_UNCLEAR: Final = by_place(
    "the file has a column for countries, so this number may not belong to the country of --country; write it with "
    "+, or use --column country_code=HEADING or --ignore-columns",
    on_pages=worded(
        "the file has a column for countries, so this number may not belong to the country that you entered; write "
        "it with +"
    ),
)


def without_label(cell: str) -> str:
    """Remove what programs add to a number: Workday appends "(Mobile)", and csvde escapes the +."""
    cell = cell[1:] if cell.startswith("\\+") else cell
    return _LABEL.sub("", cell).rstrip() if cell.endswith(")") else cell


def is_no_phone(cell: str) -> bool:
    """Whether a cell says that the user has no phone."""
    return bool(_NO_PHONE.fullmatch(cell))


def is_mobile(number: str | None) -> bool:
    """Whether a number in E.164 format is, or may be, a mobile number."""
    return _type_of(number) in (phonenumbers.PhoneNumberType.MOBILE, phonenumbers.PhoneNumberType.FIXED_LINE_OR_MOBILE)


def _is_landline(number: str | None) -> bool:
    return _type_of(number) == phonenumbers.PhoneNumberType.FIXED_LINE


def _type_of(number: str | None) -> int | None:
    return phonenumbers.number_type(phonenumbers.parse(number.partition("x")[0])) if number else None


class PhoneColumns:
    """Reads the phone numbers of one table. `country` is that of numbers without a country code."""

    def __init__(self, table: Table, country: str, *, ignore_columns: bool) -> None:
        self._country = country
        headings = dict(zip(table.columns, table.headings, strict=True))
        rows = table.first_rows()
        sample = {name: [cell for row in rows if (cell := row.cells[name])] for name in headings if name}
        phones = [name for name in PHONES if name in headings]
        # In French, "Poste" is either an extension or a job title.
        self._parts = {
            name
            for name in headings
            if name.endswith(PARTS) and (name.endswith("country_code") or _are_extensions(sample[name]))
        }
        unused = {place: table.headings[place] for place in table.unused}
        areas = [place for place, heading in unused.items() if _names_area_code(heading)]
        self._area = areas[0] if len(areas) == len(phones) == 1 else None
        self._countries = [place for place, heading in unused.items() if fold_heading(heading) in _COUNTRY_HEADINGS]
        has_countries = self._countries or any(map(_names_country_code, unused.values()))
        if headings.get("country_code") == _ISO_COUNTRY_HEADING and any(map(str.isdecimal, sample["country_code"])):
            self._parts = set()
            self._countries = []
            has_countries = True
        # Why a number without a + cannot simply be read as one of `country`.
        self._obstacle = _AREA_CODE_APART if areas else _COUNTRY_UNCLEAR if has_countries else ""
        self._obstacle = "" if ignore_columns else self._obstacle
        self._without_extension = {name for name in phones if _has_no_extension(headings[name])}
        self._mobile = {name for name in phones if _names_mobile(headings[name]) or _are_mobile(sample[name], country)}
        self._lost_zeros = {name for name in phones if _lost_zeros(sample[name], country)}
        # "Phone 2 - Type" says nothing about "Phone 1 - Value".
        self._types = {
            name: [place for place, heading in unused.items() if _digits(heading) == _digits(headings[name])]
            for name in phones
        }
        self.ignored_parts = {name for name in headings if name.endswith(PARTS) and not self._is_used(name, phones)}

    def _is_used(self, part: str, phones: list[str]) -> bool:
        """Whether the column with this part of a number goes into any number."""
        phone = "backup_phone" if part.startswith("backup_") else "phone"
        is_needless = phone in self._without_extension and not part.endswith("country_code")
        return part in self._parts and phone in phones and not is_needless

    @property
    def also_used(self) -> list[int]:
        """The columns without a field that numbers are completed from."""
        return (
            []
            if not self._types
            else [self._area]
            if self._area is not None
            else self._countries * bool(self._obstacle)
        )

    def number(self, name: str, row: Row) -> str:
        """Return the number of the field `name` in E.164 format. Raises ValueError."""
        cell = row.cells[name]
        country = self._country
        number = whole[1] if (whole := WITH_DECIMALS.fullmatch(cell)) else without_label(cell)
        if ROUNDED.fullmatch(number):
            raise ValueError(
                worded("a spreadsheet seems to have rounded it; export the list again or, if it is right, add a +")
            )
        if any(_FAX.fullmatch(row.all_cells[place].strip()) for place in self._types[name]):
            raise ValueError(
                worded("another column says that this is a fax or pager; remove it, or write a phone number")
            )
        code, extension, direct_dial = self._parts_of(name, row) if self._parts else ("", "", "")
        if not _INTERNATIONAL.match(number):
            if self._area is not None and (area := row.all_cells[self._area].strip()):
                return _with_area_code(area, number, country)
            if number[:1] in "123456789" and (
                name in self._lost_zeros or (name in self._mobile and _is_mobile_only_here(number, country))
            ):
                number = _with_zero(number, country)
            if calling := _CALLING_CODE.fullmatch(code):
                number = f"+{calling[1]} {number}"
            elif code and not (country := country_code(code)):
                raise ValueError(self._obstacle or _COUNTRY_UNCLEAR)
            elif not code and self._obstacle:
                country = self._country_of_user(row, number)
        if name in self._without_extension or extension.strip("0-") == direct_dial.strip("0-") == "":
            return phone_number(number, country)
        if (
            not direct_dial
            and _DIALED_KEYS.fullmatch(extension)
            and "x" not in (plain := phone_number(number, country))
        ):
            return f"{plain}x{extension}"
        if not direct_dial:
            return phone_number(f"{number} x{undo_formatting(_BEFORE_EXTENSION.sub('', extension))}", country)
        if is_mobile(e164(number, country)) or number.endswith(f"-{direct_dial.removeprefix('-')}"):
            return phone_number(number, country)
        raise ValueError(
            worded("another column has its last digits; write the whole number here, and empty that column")
        )

    def _parts_of(self, name: str, row: Row) -> Iterable[str]:
        columns = (name.removesuffix("phone") + part for part in PARTS)
        return (row.cells[column] if column in self._parts else "" for column in columns)

    def _country_of_user(self, row: Row, number: str) -> str:
        """Return the user's country if the number exists there, and otherwise the default. Raises ValueError."""
        found = {country_code(cell) for place in self._countries if (cell := row.all_cells[place].strip())}
        if not self._countries or self._obstacle != _COUNTRY_UNCLEAR or len(found) > 1 or "" in found:
            raise ValueError(self._obstacle)
        own = next(iter(found), self._country)
        return self._country if self._country not in ("", own) and e164(number, own) is None else own


def _with_area_code(area: str, number: str, country: str) -> str:
    """Join a number with its area code, unless it already has one. Raises ValueError if the result is ambiguous."""
    if number.startswith("0") and (whole := e164(number, country)):
        return whole
    found = {e164(text, country) for text in (f"{area} {number}", f"0{area} {number}")} - {None}
    if not found and not country:
        return phone_number(number, country)  # its error says what to do
    if len(found) != 1:
        raise ValueError(_AREA_CODE_APART)
    return str(found.pop())


def _lost_zeros(cells: list[str], country: str) -> bool:
    """Whether a program has treated a column as numeric: most cells can only be national numbers without their 0."""
    return (
        len(cells) >= _SAMPLE_MIN
        and all(_AMOUNT.fullmatch(cell) and e164(f"0{cell}", country) for cell in cells)
        and 2 * sum(e164(f"+{cell}", "") is None for cell in cells) >= len(cells)
    )


def _is_mobile_only_here(number: str, country: str) -> bool:
    """Whether ambiguous digits are either a national mobile number without its 0, or a landline abroad."""
    if not (country and number.isdecimal()) or e164(number, country):
        return False
    here = e164(f"0{number}", country)
    abroad = e164(f"+{number}", "")
    is_here = _type_of(here) == phonenumbers.PhoneNumberType.MOBILE
    return bool(here and abroad and here[:3] != abroad[:3] and is_here and _is_landline(abroad))


def _with_zero(number: str, country: str) -> str:
    """Restore the leading 0. Where it is part of the number, as in Italy, mobile numbers have none."""
    has_prefix = phonenumbers.ndd_prefix_for_region(country, True)
    code = phonenumbers.country_code_for_region(country)
    return number if not has_prefix and e164(f"+{code}{number}", "") else f"0{number}"


def _are_extensions(cells: list[str]) -> bool:
    return not cells or 2 * sum(0 < len(_digits(cell)) <= _EXTENSION_DIGITS_MAX for cell in cells) > len(cells)


def _are_mobile(cells: list[str], country: str) -> bool:
    numbers = [number for cell in cells if (number := e164(cell, country))]
    return len(numbers) >= _SAMPLE_MIN and 4 * sum(map(_is_landline, numbers)) <= len(numbers)


def _digits(text: str) -> str:
    return "".join(filter(str.isdecimal, text))
