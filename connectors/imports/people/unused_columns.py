"""Finds columns that are not used, although people need what is in them."""

import re
from collections.abc import Mapping
from typing import Final
from unicodedata import normalize

from connectors.imports.errors import ColumnsNeeded, FileRefused
from connectors.imports.people.column_choice import are_mobile, country_of
from connectors.imports.people.columns import ALL_COLUMNS, PHONE_WORDS
from connectors.imports.people.phone_columns import without_label
from connectors.imports.people.values import STATE_WORDS
from connectors.imports.tables.heading_words import FEATURE_HEADING, STATE_HEADING
from connectors.imports.tables.headings import OF_OTHERS, Headings, quoted
from connectors.imports.tables.table import Table
from connectors.phones import e164

_LOCK: Final = re.compile(r"(?<![bc])lock(?!(?:ed)?.?out)|blocked|sperr|disab|suspend|deakt|bloq", re.IGNORECASE)
_FLAG: Final = re.compile(r"[01]|[^\W\d]{1,6}")  # yes or no, in any language, or a mark
_ADDRESS: Final = re.compile(r"(?:.*[{;,\s])?(?:SMTP|smtp):.*|[^\s@]+@[^\s@]+\.\w+", re.DOTALL)
_PRIVATE: Final = re.compile(r"priv|personal|home|particular", re.IGNORECASE)
_PHONE: Final = re.compile(
    rf"contact|kontakt|phone|mobil|\bmob\b|handy|cel(?:l|u)|\bcel\b|(?<!ho)tel(?!l)|móvil|\bhp\b|{PHONE_WORDS}",
    re.IGNORECASE,
)
_DIGITS: Final = re.compile(r"[+(]?\d[\d ()/.-]{5,18}\d")
_DIGITS_MIN: Final = 9
_NUMBERS: Final = re.compile(r"n(?:um(?:ber|mer|ero)|úmero|uméro)s?", re.IGNORECASE)
_NATIONAL: Final = re.compile(r"0[1-9]\d{0,4}(?:[ /-]\d{2,}){1,4}")  # as phone numbers are written, and few others
_SAYS: Final[Mapping[str, str]] = {
    "enabled": "say who may sign in",
    "disabled": "say who may not",
    "phone": "have phone numbers",
    "mail": "have mail addresses",
}


def check_unused(table: Table, country: str, *, has_mail: bool = False) -> None:
    """Raises FileRefused if no column is used for something that an unused one seems to have.

    `has_mail`: the users' names are their addresses.
    """
    rows = table.first_rows()
    there = country or country_of(table)
    known = Headings(ALL_COLUMNS)
    used = {*table.columns, "mail"} if has_mail else {*table.columns}
    if not used.isdisjoint(("enabled", "disabled", "account_control")):
        used |= {"enabled", "disabled"}
    last, semicolon, _ = table.headings[-1].partition(";")
    if semicolon and table.source.separator == "," and not table.columns[-1] and any(known.columns([last])):
        raise FileRefused(
            f"a semicolon stands behind the heading {quoted(last)}, and others have commas",
            advice="a spreadsheet had the table in one column; delete the column that was added beside it",
        )
    found: dict[str, str] = {}
    for place, (heading, column) in enumerate(zip(table.headings, table.columns, strict=True)):
        if not column and not OF_OTHERS.search(heading) and not any(known.columns([heading])):
            values = [value for row in rows if (value := row.all_cells[place].strip())]
            if (name := meant(heading, values, country, there)) and name not in used:
                found.setdefault(name, " ".join(heading.split()))
    if found:
        what = ", ".join(f'"{heading}" seems to {_SAYS[name]}' for name, heading in found.items())
        how = " ".join(f'--column {name}="{heading}"' for name, heading in found.items())
        raise ColumnsNeeded(
            f"columns that are needed are not used: {what}",
            advice=f"say {how}, or leave them out with --ignore-columns",
            columns=found,
            rows=[row.all_cells for row in rows],
        )


def meant(heading: str, values: list[str], country: str, there: str = "") -> str:
    """The column that these values are for; "" if they may be anything.

    `there`: the country that the table seems to be of, if the operator doesn't say it. Its landlines look like other
    numbers, such as those of insured people.
    """
    values = [*map(without_label, values)]
    heading = FEATURE_HEADING.sub("", heading)
    if STATE_HEADING.search(heading) and not STATE_WORDS.keys().isdisjoint(map(str.lower, values)):
        return "enabled"
    if _LOCK.search(heading) and values and all(map(_FLAG.fullmatch, values)):
        return "disabled"
    if 2 * sum(map(bool, map(_ADDRESS.fullmatch, values))) > len(values):
        return "" if _PRIVATE.search(heading) else "mail"
    if 3 * len({*values}) < len(values):
        return ""  # such as the number of the office, for everybody
    if _PHONE.search(normalize("NFC", heading)) and 2 * sum(map(bool, map(_DIGITS.fullmatch, values))) > len(values):
        return "phone"
    if values and _NUMBERS.fullmatch(normalize("NFC", heading).strip()) and all(map(_NATIONAL.fullmatch, values)):
        return "phone"
    if there and not country and values and are_mobile(values, there):
        return "phone"
    return "phone" if 2 * sum(_is_number(value, country) for value in values) > len(values) else ""


def _is_number(value: str, country: str) -> bool:
    """Also without the `+` or the 0 that a spreadsheet has removed. Short ones without a 0 may count people."""
    if not value.isdecimal() or value.startswith("0"):
        return e164(value, country) is not None
    return len(value) >= _DIGITS_MIN and any(e164(text, country) for text in (f"+{value}", f"0{value}", value))
