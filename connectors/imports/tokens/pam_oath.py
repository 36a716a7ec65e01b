"""Reads `users.oath`, the list of the PAM module pam_oath."""

import re
from collections.abc import Iterable, Iterator
from typing import Final

from connectors.imports.errors import Problem
from connectors.imports.tokens.fates import is_title
from connectors.imports.tokens.found import DIGITS, TYPES, FoundToken, Given

# The type with the time step and the digits; the user, a PIN, the secret; then the last counter and code.
LINE: Final = re.compile(
    r"HOTP(?:/E|/T(\d{1,3}))?(?:/(\d))?\s+(\S+)\s+(\S+)\s+((?:[0-9a-f]{2}){8,})(?:\s+(\d{1,18})(?:\s+(\d+))?[^#]*)?\s*(?:#(.*))?",
    re.IGNORECASE,
)
NO_PIN: Final = ("-", "+")


def tokens_in_users(lines: Iterable[str], given: Given, with_pins: list[int]) -> Iterator[FoundToken | Problem]:
    """The tokens in lines such as `HOTP/T30/6 anna - 31323334…`. `with_pins` gets the lines that have a PIN, too."""
    above = ""  # the comment before this line
    for number, line in enumerate(lines, 1):
        if not line.strip() or line.startswith("#"):
            above = "" if LINE.search(line) else line.strip("# \t\r\n")
            continue
        found = LINE.fullmatch(line.strip())
        if found is None:
            yield Problem(number, "this is no token of pam_oath: write TYPE USER PIN SECRET")
            continue
        step, digits, user, pin, secret, counter, last_code, comment = found.groups()
        if pin not in NO_PIN:
            with_pins.append(number)
        yield FoundToken(
            number,
            bytes.fromhex(secret),
            user,
            type=TYPES["totp" if step else "hotp"],
            digits=int(digits or (len(last_code) if len(last_code or "") in DIGITS else given.digits or 6)),
            period_s=int(step or 0),
            counter=0 if step else int(counter or 0) + bool(last_code),  # it is that of the last code
            remarks=(above, comment or ""),
        )
        above = above if is_title(above) else ""
