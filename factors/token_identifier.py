"""Removes the public identifier that a YubiKey can type before each code."""

import re
from typing import Final

from factors.passcode import normalise

# Twelve characters, of which two, four or all are ModHex letters (keys with the same position in every Latin keyboard
# layout). With a Greek, Cyrillic, Hebrew or Arabic layout, these keys produce letters of that script.
_LETTERS: Final = "[cbdefghijklnrtuv\u03ac-\u03ce\u0430-\u045f\u05d0-\u05ea\u0621-\u064a]"
_IDENTIFIER: Final = re.compile(
    rf"(?:{_LETTERS}{{2}}[0-9]{{10}}|{_LETTERS}{{4}}[0-9]{{8}}|{_LETTERS}{{12}})(?=(?:[0-9]{{6}}|[0-9]{{8}})\Z)"
)


def without_identifier(typed: str) -> str:
    """What was typed, without a YubiKey's identifier before the code. A PIN before the identifier stays.

    Raises PasscodeTooLong. Text without an identifier stays as it is.
    """
    passcode = normalise(typed).lower()
    match = _IDENTIFIER.search(passcode)
    if match is None:
        return typed
    return passcode[: match.start()] + passcode[match.end() :]
