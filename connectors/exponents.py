"""Restores integers that a spreadsheet or another program has written in scientific notation."""

import re
from typing import Final

_SCIENTIFIC: Final = re.compile(r"([1-9])[.,](\d+)E\+?(\d\d?)", re.IGNORECASE)
EXACT_DIGITS_MAX: Final = 15  # the precision of numbers in a spreadsheet
ROUNDED: Final = re.compile(r"[1-9]\d{5}0{5,}")  # a rounded number such as 4,91763E+12, written out in full


def written_out(text: str) -> str:
    """Convert 2.6009001E+07 to 26009001. Other text is unchanged, including 2.6009E+07, which may have lost digits."""
    if found := _SCIENTIFIC.fullmatch(text):
        digits = found[1] + found[2]
        length = int(found[3]) + 1
        if length <= min(len(digits), EXACT_DIGITS_MAX) and not digits[length:].strip("0"):
            return digits[:length]
    return text
