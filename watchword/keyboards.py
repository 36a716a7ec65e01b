"""Converts what the keyboards of other scripts type to the ASCII characters that passcodes have."""

from typing import Final

_FULL_WIDTH: Final = {code: code - 0xFEE0 for code in range(0xFF01, 0xFF5F)}


def in_ascii(text: str) -> str:
    """The text with 0 to 9 for all digits, such as Arabic ones, and without East Asian signs of full width."""
    if text.isascii():
        return text
    return "".join(str(int(each)) if each.isdecimal() else each for each in text.translate(_FULL_WIDTH))
