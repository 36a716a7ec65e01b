"""Recognizes passcodes, and extracts the old PIN from one during a PIN change.

A passcode is a PIN and a code in one field, and only the cluster knows the length of a user's codes. The user types the
next code without the PIN, so its length shows where the PIN ends.
"""

import re

from watchword.keyboards import in_ascii

# Spaces, hyphens, and the characters that phones and email programs replace them with. The cluster ignores them too.
IGNORED = dict.fromkeys(map(ord, " \t\r\n-\u00a0\u2002\u2003\u2009\u202f\u2010\u2011\u2012\u2013"))
CODE_DIGITS = (6, 8)
LETTERED_LENGTH = 8  # of recovery codes and bypass codes, which contain a letter
PIN_LENGTH_MAX = 16

# A PIN, then the code of a token (some YubiKeys type their identifier before it), a recovery code or a bypass.
_LETTER = r"[^\W\d_]"  # in any keyboard layout
_IDENTIFIER = rf"{_LETTER}{{2}}[0-9]{{10}}|{_LETTER}{{4}}[0-9]{{8}}|(?i:[b-lnrt-v]{{12}})|[^\W\0-\x7f]{{12}}"
_PASSCODE = re.compile(rf"[0-9]{{0,16}}((?:{_IDENTIFIER})?[0-9]{{6,8}}|[0-9A-TV-Za-tv-z]{{8}})")


def without_separators(typed: str) -> str:
    """Remove spaces and hyphens."""
    return typed.translate(IGNORED)


def may_be_passcode(typed: str) -> bool:
    """Whether the text has the form of a passcode. Users and programs also send words, PINs and empty strings."""
    return _PASSCODE.fullmatch(without_separators(in_ascii(typed))) is not None


def old_pin_of(passcode: str, next_code: str) -> str:
    """The PIN at the beginning of an accepted passcode; empty if it has none."""
    text = without_separators(passcode)
    following = without_separators(next_code)
    if not text[-LETTERED_LENGTH:].isdigit():
        return text[:-LETTERED_LENGTH]
    length = len(following) if following.isdigit() and len(following) in CODE_DIGITS else CODE_DIGITS[0]
    return text[:-length]
