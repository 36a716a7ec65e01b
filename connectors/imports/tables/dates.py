"""Reads the dates in columns that are not used, as spreadsheets and other programs write them."""

import re
from datetime import UTC, date, datetime, timedelta
from functools import lru_cache
from typing import Final

NO_DATE: Final = "0000-00-00"  # MySQL's
_ISO: Final = re.compile(r"(\d{4})[-./] ?(\d\d?)(?:[-./] ?(\d\d?)\.?)?(?:[ T].*)?")
_LOCAL: Final = re.compile(r"(\d\d?)([-./]) ?(\d\d?)\2 ?(\d{4}|\d\d)\.?(?:[ T].*)?")
_MONTH: Final = re.compile(r"(\d\d?)[-./](\d{4})")
_NAMED: Final = re.compile(r"(\d\d?)\.?[- ]([^\W\d_]{3,})\.?[- ](\d{4}|\d\d)(?:[ T].*)?")
_MONTH_FIRST: Final = re.compile(r"^(?:[^\W\d_]+,? )?([^\W\d_]{3,})\.? (\d\d?)(?:st|nd|rd|th)?,? (\d{4})")
_COMPACT: Final = re.compile(r"(19\d\d|20\d\d|9999)(\d\d)(\d\d)")
_FILE_TIME: Final = re.compile(r"1[23]\d{16}")  # Active Directory counts tenths of microseconds since 1601
_MONTHS: Final = (
    *(
        "jan ene gen sty led",
        "feb fev fév lut úno",
        "mar mär mrz maa bře",
        "apr abr avr kwi dub",
        "may mai maj mei mag kvě",
    ),
    *(
        "jun jui cze giu čer",
        "jul juil lip lug lig",
        "aug aoû ago sie srp",
        "sep set wrz zář",
        "oct okt out ott paź říj",
    ),
    *("nov lis noi", "dec dez dic dés déc gru pro"),
)
_DAYS_MAX: Final = 31
_LAST: Final = str(_DAYS_MAX)
_BUDDHIST: Final = 543  # years more than in the Gregorian calendar, in Thailand
_BUDDHIST_MIN: Final = 2400
_NEVER: Final = 9999
_LAST_CENTURY: Final = 68  # as in POSIX: 69 is 1969


@lru_cache(maxsize=1_000)
def dates_in(text: str) -> tuple[date, ...]:
    """The date that a cell has; two if its day may be its month; none if it is something else."""
    if found := _ISO.fullmatch(text):
        parts = [(found[1], found[2], found[3] or _LAST)]
    elif found := _LOCAL.fullmatch(text):
        parts = [(found[4], found[3], found[1])]
        if found[2] != ".":
            parts.append((found[4], found[1], found[3]))
    elif found := _MONTH.fullmatch(text):
        parts = [(found[2], found[1], _LAST)]
    elif found := _COMPACT.fullmatch(text):
        parts = [(found[1], found[2], found[3])]
    elif found := _NAMED.fullmatch(_MONTH_FIRST.sub(r"\2 \1 \3", text)):
        name = found[2].casefold()
        parts = [(found[3], str(month), found[1]) for month, names in enumerate(_MONTHS, 1) if _is_one(name, names)][
            -1:
        ]
    elif _FILE_TIME.fullmatch(text):
        return ((datetime(1601, 1, 1, tzinfo=UTC) + timedelta(microseconds=int(text) // 10)).date(),)
    else:
        return ()
    return tuple(each for year, month, day in parts if (each := _date(int(year), int(month), int(day))))


def _is_one(name: str, beginnings: str) -> bool:
    return name.startswith(tuple(beginnings.split()))


def _date(year: int, month: int, day: int) -> date | None:
    """The last day of the month, if it has fewer."""
    if _BUDDHIST_MIN < year < _NEVER:
        year -= _BUDDHIST
    if year < 100:
        year += 1900 if year > _LAST_CENTURY else 2000
    try:
        first = date(year, month, 1)
    except ValueError:
        return None
    if not 1 <= day <= _DAYS_MAX:
        return None
    last = (first.replace(day=28) + timedelta(days=4)).replace(day=1) - timedelta(days=1) if year < 9999 else first
    return min(first + timedelta(days=day - 1), last)
