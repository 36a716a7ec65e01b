"""Reads `~/.google_authenticator`: a secret, options that begin with a quotation mark, and scratch codes.

The file does not name its user. So it must be named after the user, or still be in the user's home directory.
"""

import re
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import PERIOD_S, TYPES, FoundToken, TokenFile, TokenMapping, printable
from connectors.imports.tokens.secrets import base32
from connectors.messages import worded

FILE_BYTES_MAX: Final = 64 * 1024
NAME: Final = ".google_authenticator"
_START: Final = re.compile(rb'[A-Za-z2-7]{16,208}=*\r?\n" [A-Z_]{5}')
_HEAD_BYTES: Final = 256


def recognizes(file: SourceFile) -> bool:
    return _START.match(file.view().read(_HEAD_BYTES)) is not None


def read(file: SourceFile, _mapping: TokenMapping, /) -> TokenFile:
    text = file.contents(FILE_BYTES_MAX).decode("ascii", "replace")
    first, *lines = text.splitlines()
    options = {words[1]: words[2:] for words in map(str.split, lines) if len(words) > 1 and words[0] == '"'}
    user = file.path.absolute().parent.name if file.name == NAME else file.name.removesuffix(NAME)
    try:
        token = _token(base32(first) if text.endswith("\n") else None, user, options)
    except ValueError, LookupError:
        raise FileRefused(
            worded("%(name)s is truncated or damaged", name=file.name), advice=worded("copy it again")
        ) from None
    found = TokenFile("file of google-authenticator", [token], labels={1: printable(file.name)})
    if any(map(str.isdecimal, lines)):
        found.notes.append(worded("scratch codes are not imported; issue new ones with `watchword token recovery`"))
    return found


def _token(secret: bytes | None, user: str, options: dict[str, list[str]]) -> FoundToken:
    """Raises ValueError or LookupError."""
    if secret is None:
        raise ValueError("the file is incomplete")
    if "TOTP_AUTH" not in options:
        return FoundToken(1, secret, user, type=TYPES["hotp"], period_s=0, counter=int(options["HOTP_COUNTER"][0]))
    return FoundToken(
        1,
        secret,
        user,
        period_s=int(options.get("STEP_SIZE", [PERIOD_S])[0]),
        last_step=max(map(int, options.get("DISALLOW_REUSE", ())), default=None),  # the steps that were used
        drift_steps=int(options.get("TIME_SKEW", [0])[0]),
    )
