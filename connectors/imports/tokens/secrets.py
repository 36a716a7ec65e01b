"""Decodes secrets as vendors write them: in hexadecimal, base32 or base64, or as plain text like Keycloak."""

import binascii
import re
from base64 import b64decode
from collections.abc import Callable, Collection, Mapping
from string import ascii_lowercase, ascii_uppercase, digits
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.messages import worded

SEED: Final = re.compile(r"(?=.*\d)(?:[0-9A-Fa-f]{32,128}|[A-Z2-7]{16,128}=*)")
_HEX: Final = re.compile(r"(?:0x|\\\\?x)?((?:[0-9A-Fa-f]{2})+)")  # PostgreSQL writes \x before it
_BASE32: Final = re.compile("[A-Za-z2-7]+")
_NO_BASE32: Final = frozenset({1, 3, 6})  # impossible lengths of the last group of eight characters
_OF_KEYCLOAK: Final = re.compile(r'\{ ?"value" ?: ?"(\w+)" ?\}')
_TEXT_SIZES: Final = (20, 32, 64)
_AS_NUMBER: Final = str.maketrans(f"{ascii_uppercase}234567", f"{digits}{ascii_lowercase[:22]}")
# Separators between groups, a leading apostrophe, and Markdown's backticks. A tab or a line break ends the secret.
_GROUPS: Final = re.compile(r"^['`]|`$|[^\S\t-\r]|[:-]")


def base32(text: str) -> bytes | None:
    """Decode a secret (RFC 4648, section 6). Groups and lower case are allowed. Padding is complete, or missing."""
    grouped = text if text.isalnum() else _GROUPS.sub("", text)
    plain = grouped.rstrip("=")
    is_padded = len(grouped) > len(plain)
    if not _BASE32.fullmatch(plain) or len(plain) % 8 in _NO_BASE32 or (is_padded and len(grouped) % 8):
        return None
    bits = len(plain) * 5  # decoding it as an integer is ten times as fast as the base64 module
    return (int(plain.upper().translate(_AS_NUMBER), 32) >> bits % 8).to_bytes(bits // 8, "big")


def _hexadecimal(text: str) -> bytes | None:
    digits = _HEX.fullmatch(_GROUPS.sub("", text))
    return bytes.fromhex(digits[1]) if digits else None


def _base64(text: str) -> bytes | None:
    if text in (text.upper(), text.lower()):
        return None  # base32 with a mistake, such as 0 for O, would be another secret
    try:
        return b64decode(text.replace(" ", ""), validate=True)
    except binascii.Error, ValueError:
        return None


def _text(text: str) -> bytes | None:
    """Keycloak's database wraps the secret in JSON. A secret in capitals there may be base32, and is refused."""
    found = _OF_KEYCLOAK.fullmatch(text)
    if found:
        return None if found[1].isupper() else found[1].encode()
    return None if text.startswith("{") else text.encode()


# The order matters: most hexadecimal and base32 texts are also valid base64.
ENCODED: Final[Mapping[str, Callable[[str], bytes | None]]] = {"hex": _hexadecimal, "base32": base32, "base64": _base64}
FORMS: Final = {**ENCODED, "text": _text}


def form_of(secrets: Collection[str], named: str = "", *, in_doubt: str = "") -> str:
    """Return the encoding of most secrets, unless the operator has `named` one. `in_doubt` is the format's default.

    Raises FileRefused if there is none, or if two are possible, since the wrong one would give other tokens.
    """
    if named:
        return named
    if any(map(_OF_KEYCLOAK.fullmatch, secrets)):
        return "text"
    if 2 * sum(map(_may_be_text, secrets)) > len(secrets) and in_doubt != "base64":
        raise FileRefused(
            worded("its secrets could be base64, or the keys themselves, as Keycloak has them"),
            advice="use --secrets base64 or --secrets text",
        )
    fitting = {form: sum(bool(decode(each)) for each in secrets) for form, decode in ENCODED.items()}
    for form, count in fitting.items():
        if 2 * count > len(secrets):
            if form == "hex" and fitting["base32"] >= count:
                if in_doubt:
                    return in_doubt
                raise FileRefused(
                    worded("its secrets could be hexadecimal digits or base32"),
                    advice="ask the vendor, and use --secrets hex or --secrets base32",
                )
            return form
    best = max(fitting, key=fitting.__getitem__)
    if fitting[best]:
        return best  # the other rows get their own errors
    raise FileRefused(
        worded("its secrets are neither hexadecimal digits nor base32 or base64"),
        advice="check which column has them: --column secret=HEADING",
    )


def _may_be_text(secret: str) -> bool:
    """In base64, a key of a usual length ends with =. Base32 is not written in letters of both cases."""
    is_mixed = secret not in (secret.upper(), secret.lower())
    return is_mixed and secret.isalnum() and len(secret) in _TEXT_SIZES and not _HEX.fullmatch(secret)
