"""Recognises the lists of makers and servers that have no header, by the forms of their cells."""

import re
from collections.abc import Sequence
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.cells import plain
from connectors.imports.tokens.secrets import SEED

LOG_START: Final = "LOGGING START"  # of Yubico's program
COMMENT: Final = re.compile(f"#|{LOG_START}")
# The columns with the forms of their cells.
_SERIAL: Final = ("serial", r"(?=.*\d)(?![0-9a-fA-F]{32,}$)[\w./:+-]{1,64}|\d{1,3}(?:[,' \u00a0\u202f]\d{3})+")
_SECRET: Final = ("secret", r"(?![+\d ()/-]{0,19}$)[A-Za-z0-9+/= :-]{16,}")  # and no phone number
_TYPE: Final = ("type", r"(?i:hotp|hmac|totp|motp|ocra|tan)")
_DIGITS: Final = ("digits", r"\d?")
_MOVING: Final = ("interval_or_event", r"\d*(?:[.,]0)?")
_USER: Final = ("user", ".*")
_OTHER: Final = ("ignored", ".*")
_PRIVATE_ID: Final = "[0-9a-fA-F]{12}"  # of Yubico OTP
_SLOT_USE: Final = ("slot_use", r"OATH-HOTP|Yubico OTP|Static Password.*|Challenge-Response.*")
# Each list with the number of columns that its rows have at least.
_LISTS: Final = (
    # Azure MFA Server, Feitian, Token2, Duo
    ((_SERIAL, _SECRET, _MOVING), 2),
    # privacyIDEA and LinOTP; those that begin with "# version: 2"; and what privacyIDEA's janitor exports
    ((_SERIAL, _SECRET, _TYPE, _DIGITS, _MOVING, ("algorithm", r"(?i)(?:sha(?:1|256|512))?")), 3),
    ((_USER, _OTHER, _OTHER, _SERIAL, _SECRET, _TYPE, _DIGITS, _MOVING), 5),
    ((_USER, _SERIAL, _SECRET, _TYPE, _DIGITS, _MOVING), 4),
    # Microsoft Entra ID
    ((("user", r"\S+@\S+"), _SERIAL, _SECRET, ("interval", "30|60")), 4),
    # multiOTP
    ((_SERIAL, _OTHER, _TYPE, _SECRET, _DIGITS, _MOVING), 6),
    # The two forms in which Yubico's program writes what it programmed
    ((_SERIAL, _OTHER, ("slot_counter", rf"\d{{1,7}}|{_PRIVATE_ID}|"), _SECRET, _OTHER, _OTHER, _OTHER), 5),
    (
        (
            *(_SLOT_USE, _OTHER, _OTHER, ("public_id", r"[a-z0-9]*"), _OTHER, _SECRET),
            *(*5 * (_OTHER,), _DIGITS, ("counter", r"\d*"), *5 * (_OTHER,)),
        ),
        13,
    ),
)
_YUBICO_OTP: Final = (_SERIAL, ("ignored", _PRIVATE_ID), ("secret", "[0-9a-fA-F]{32}"))  # as Duo wants it
_TEXT: Final = re.compile(r"(?![0-9a-fA-F]{12,}$).*[^\W\d].*|")  # a number may be a counter, or a key
_MODHEX: Final = str.maketrans("cbdefghijklnrtuv", "0123456789abcdef")
_MAKER_CHARACTERS: Final = 4


def columns_without_header(rows: Sequence[Sequence[str]]) -> Sequence[str]:
    """The columns of a known list; empty if it is none. Some rows may be wrong. Raises FileRefused."""
    filled = [  # what stands alone in a row is a title
        [*map(plain, row)] for row in rows if any(map(str.strip, row[1:])) and not COMMENT.match(row[0])
    ]
    for columns, least in _LISTS:
        if 2 * sum(_fits(cells, columns, least) for cells in filled) >= max(1, len(filled)):
            return [name for name, _ in columns]
    if filled and all(_fits(cells, _YUBICO_OTP, len(_YUBICO_OTP)) for cells in filled):
        raise no_oath_keys()
    return _with_texts(filled) if filled else ()


def _with_texts(rows: Sequence[list[str]]) -> Sequence[str]:
    """The columns of a known list that has further columns of text, whose names are "". All rows must fit."""
    found: Sequence[str] = ()
    for columns, least in _LISTS:
        names = [name for name, _ in columns]
        for width in range(max(least, len(found) + 1), len(columns) + 1):
            if all(
                _fits(cells[:width], columns, least)
                and SEED.fullmatch(cells[names.index("secret")])
                and all(map(_TEXT.fullmatch, cells[width:]))
                for cells in rows
            ):
                found = names[:width]
    return [*found, *[""] * (max(map(len, rows)) - len(found))] if found else ()


def no_oath_keys() -> FileRefused:
    return FileRefused("these are keys of Yubico OTP, and no OATH tokens", advice="program them with OATH-HOTP")


def serial_of_yubikey(identifier: str) -> str:
    """The number in the identifier that a YubiKey types, behind that of its maker. The log has it in modhex."""
    number = identifier if identifier.isdecimal() else identifier[_MAKER_CHARACTERS:].translate(_MODHEX)
    return number.lstrip("0") if number.isdecimal() else identifier


def _fits(cells: list[str], columns: Sequence[tuple[str, str]], least: int) -> bool:
    while cells and not cells[-1]:
        del cells[-1]
    return least <= len(cells) <= len(columns) and all(
        re.fullmatch(form, cell) for (_, form), cell in zip(columns, cells, strict=False)
    )
