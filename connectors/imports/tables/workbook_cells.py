"""Converts a workbook's cell to the text that Excel displays."""

import re
from datetime import date
from typing import Any, Final

from connectors.imports.tables.cells import STRUCK_OUT

_ESCAPE: Final = re.compile("_x([0-9A-Fa-f]{4})_")
DIGITS_MAX: Final = 15  # Excel replaces further digits with zeros
# A format has sections for positive and other numbers, which may have conditions of their own.
_SECTION: Final = re.compile(r'((?:"[^"]*"|\\.|\[[^\]]*\]|[^;"\\\[])*)(?:;|$)')
_CONDITION: Final = re.compile(r"\[([<>]=?|=|<>)(\d+)\]")
_NOT_SHOWN: Final = re.compile(r"\[[^\]]*\]|[_*].")  # conditions, colors, locales and padding
# The parts of a format for integers: quoted or escaped text, digit placeholders, and literal characters.
_PART: Final = re.compile(r'"([^"]*)"|\\(.)|([0#])|([-+ ():1-9])')
_FORMAT: Final = re.compile(rf"(?:{_PART.pattern})*")


def text_of(cell: Any, *, may_be_struck: bool) -> str:
    """Looking up a font is slow, so pass `may_be_struck` only if the workbook uses strikethrough at all."""
    value = cell.value
    if value is None:
        return ""
    if may_be_struck and cell.font.strike:
        return STRUCK_OUT
    if isinstance(value, str):
        return _ESCAPE.sub(lambda found: chr(int(found[1], 16)), value) if "_x" in value else value
    if isinstance(value, bool):
        return str(value).upper()
    if isinstance(value, date):
        return value.isoformat()
    if not isinstance(value, int | float) or value != int(value):
        return str(value)
    digits = str(int(value))
    if len(digits) > DIGITS_MAX:
        return f"{value:.14E}"  # as Excel displays it; the field's validator refuses it
    return digits if value < 0 else _apply_number_format(digits, str(cell.number_format))


def _apply_number_format(digits: str, form: str) -> str:
    """Apply a number format, which may turn 45 into P-00045. Thousands separators are omitted."""
    form = _section(int(digits), form)
    if not _FORMAT.fullmatch(form):
        return digits
    shown: list[str] = []
    parts = list(_PART.finditer(form))
    places = sum(bool(part[3]) for part in parts)
    for part in reversed(parts):
        if part[3]:
            places -= 1
            rest = digits[:-1] if places else ""
            shown.append(digits.removeprefix(rest) if digits else part[3].strip("#"))
            digits = rest
        else:
            shown.append(part[1] or part[2] or part[4] or "")
    return "".join(reversed(shown))


def _section(number: int, form: str) -> str:
    """Return the section of a format that applies to the number."""
    if ";" not in form and "[" not in form and "_" not in form:
        return form
    for section in _SECTION.findall(form):
        condition = _CONDITION.search(section)
        if condition is None or _holds(number, condition[1], int(condition[2])):
            return _NOT_SHOWN.sub("", section)
    return "General"


def _holds(number: int, sign: str, other: int) -> bool:
    return {
        "<": number < other,
        "<=": number <= other,
        ">": number > other,
        ">=": number >= other,
        "=": number == other,
        "<>": number != other,
    }[sign]
