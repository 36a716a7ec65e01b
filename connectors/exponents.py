"""Whole numbers that a spreadsheet or a program has written with an exponent."""

import re
from typing import Final

_SCIENTIFIC: Final = re.compile(r"([1-9])[.,](\d+)E\+?(\d\d?)", re.IGNORECASE)
EXACT_DIGITS_MAX: Final = 15  # that a spreadsheet keeps of a number
ROUNDED: Final = re.compile(r"[1-9]\d{5}0{5,}")  # what is left of 4,91763E+12 when it is written out


def written_out(text: str) -> str:
    """26009001 for 2.6009001E+07. Other texts stay as they are, also 2.6009E+07, which may have lost digits."""
    if found := _SCIENTIFIC.fullmatch(text):
        digits, length = found[1] + found[2], int(found[3]) + 1
        if length <= min(len(digits), EXACT_DIGITS_MAX) and not digits[length:].strip("0"):
            return digits[:length]
    return text
