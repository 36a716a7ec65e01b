"""Reads `users.oath`, the user file of the PAM module pam_oath."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

from connectors.imports.errors import Problem
from connectors.imports.line_lists import lines_in_words
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.lost_tokens import is_section_comment
from connectors.imports.tokens.model import DIGITS, TYPES, FoundToken, TokenDefaults, TokenFile, TokenMapping
from connectors.messages import worded

# The type with the time step and the digits; the user, a PIN, the secret; then the last counter and code.
LINE: Final = re.compile(
    r"HOTP(?:/E|/T(\d{1,3}))?(?:/(\d))?\s+(\S+)\s+(\S+)\s+((?:[0-9a-f]{2}){8,})(?:\s+(\d{1,18})(?:\s+(\d+))?[^#]*)?\s*(?:#(.*))?",
    re.IGNORECASE,
)
NO_PIN: Final = ("-", "+")


def recognizes(file: SourceFile) -> bool:
    lines = (line.strip() for line in file.first_lines() if line.strip() and not line.startswith("#"))
    return LINE.fullmatch(next(lines, "")) is not None


def read(file: SourceFile, mapping: TokenMapping) -> TokenFile:
    with_pins: list[int] = []
    found = [*_tokens(file.lines(), mapping.defaults, with_pins)]
    notes = (
        [worded("%(lines)s: the PINs of pam_oath are not imported", lines=lines_in_words(with_pins))]
        if with_pins
        else []
    )
    return TokenFile("users.oath of pam_oath", found, notes)


def _tokens(lines: Iterable[str], defaults: TokenDefaults, with_pins: list[int]) -> Iterator[FoundToken | Problem]:
    """Read lines such as `HOTP/T30/6 anna - 31323334…`, and add those with a PIN to `with_pins`."""
    above = ""  # the comment before this line
    for number, line in enumerate(lines, 1):
        if not line.strip() or line.startswith("#"):
            above = "" if LINE.search(line) else line.strip("# \t\r\n")
            continue
        found = LINE.fullmatch(line.strip())
        if found is None:
            yield Problem(number, worded("this is not a pam_oath token; write TYPE USER PIN SECRET"))
            continue
        step, digits, user, pin, secret, counter, last_code, comment = found.groups()
        if pin not in NO_PIN:
            with_pins.append(number)
        yield FoundToken(
            number,
            bytes.fromhex(secret),
            user,
            type=TYPES["totp" if step else "hotp"],
            digits=int(digits or (len(last_code) if len(last_code or "") in DIGITS else defaults.digits or 6)),
            period_s=int(step or 0),
            counter=0 if step else int(counter or 0) + bool(last_code),  # the file has the last one used
            remarks=(above, comment or ""),
        )
        above = above if is_section_comment(above) else ""
