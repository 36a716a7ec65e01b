"""Parses the secret for `token add`, as an operator copies it from a label, an email or a vendor's list.

No message quotes any part of the secret.
"""

import base64
import binascii
import re
from typing import Final, NamedTuple

from watchword.errors import InvalidArgument

_BASE64: Final = re.compile(r"(?=.*[a-z])(?=.*[A-Z])[A-Za-z0-9+/]{22,}={1,2}")
_MOSTLY_HEX: Final = re.compile(r"(?=.*[0189])[-:0-9A-FOILX]{24,}")  # with letters that look like digits
_ALL: Final = "copy all of it, and nothing else"
_LETTERS: Final = re.compile(r"[A-Z2-7]+")
_IMPORT: Final = "write it into a file with its user, for `watchword token import`"


class TypedSecret(NamedTuple):
    """A parsed secret, with warnings for the operator in `notes`."""

    secret: bytes
    notes: list[str]


def typed_secret(text: str, *, is_sha1: bool = True, is_one_line: bool = False) -> TypedSecret:
    """Parse base32, ignoring case, spaces and padding, or hexadecimal that cannot be base32.

    `is_one_line` means that only one line was read, so the secret may be incomplete. Raises InvalidArgument.
    """
    from connectors.imports.tokens.model import SHA2_SECRET_BYTES, USUAL_SECRET_BYTES
    from connectors.imports.tokens.secrets import ENCODED

    written = "".join(text.split())
    letters = written.rstrip("=").upper()
    as_hex = ENCODED["hex"](written)
    if as_hex and not _LETTERS.fullmatch(letters) and len(as_hex) in USUAL_SECRET_BYTES - {10}:  # half of 20 bytes
        secret = as_hex
        notes = ["the secret is taken as hexadecimal digits"]
        is_whole = True
    else:
        secret = _base32(letters, written)
        notes = []
        is_whole = len(secret) in USUAL_SECRET_BYTES
    if not is_whole:
        notes.append(f"the secret has {len(letters)} characters, and most have 32; is a part missing, or too much?")
    elif is_one_line and len(secret) < 20:  # what RFC 4226 recommends
        notes.append(f"one line was read, with {len(letters)} characters; does the secret go on in another?")
    if is_sha1 and len(secret) in SHA2_SECRET_BYTES:
        notes.append("SHA1 is taken, but secrets of this length are mostly for --algorithm SHA256 or SHA512")
    return TypedSecret(secret, notes)


def _base32(letters: str, written: str) -> bytes:
    try:
        return base64.b32decode(letters + "=" * (-len(letters) % 8))
    except binascii.Error, ValueError:
        if letters.startswith("OTPAUTH"):
            advice = f"it is a whole link; {_IMPORT}"
        elif _MOSTLY_HEX.fullmatch(letters):
            advice = f"as hexadecimal, it should have 40 of the signs 0-9 and A-F, or 32 or 64; {_ALL}"
        elif _BASE64.fullmatch(written):
            advice = f"it seems to be base64; {_IMPORT}"
        elif _LETTERS.fullmatch(letters):
            advice = f"it has {len(letters)} characters, and most have 32; {_ALL}"
        else:
            advice = "base32 has the letters A-Z and the digits 2-7"
        raise InvalidArgument("the secret is neither base32 nor hexadecimal", field="secret", advice=advice) from None
