"""Reads FreeIPA's tokens, as `ldapsearch -b cn=otp,…` writes them in LDIF (RFC 2849) for the Directory Manager."""

import re
from base64 import b64decode, b64encode
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from typing import Final

from connectors.imports.errors import Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import (
    PERIOD_S,
    TYPES,
    FoundToken,
    RevokedRow,
    TokenFile,
    TokenMapping,
    algorithm_of,
)
from connectors.messages import message_of, worded
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP, TokenType

HEAD_LINES: Final = 100  # comments and the container entry come first
_KEY: Final = "ipatokenotpkey"
_TYPES: Final = {"ipatokentotp": TYPES["totp"], "ipatokenhotp": TYPES["hotp"]}
_OWNER: Final = re.compile(r"uid=([^,+]+)", re.IGNORECASE)
_TIME: Final = "%Y%m%d%H%M%SZ"

_Entry = dict[str, list[str]]


def recognizes(file: SourceFile) -> bool:
    return any(line.lower().startswith("ipatoken") for line in file.first_lines(HEAD_LINES))


def read(file: SourceFile, _mapping: TokenMapping, /) -> TokenFile:
    return TokenFile("LDIF of FreeIPA", [*_tokens(file.lines())])


def _tokens(lines: Iterable[str]) -> Iterator[FoundToken | Problem]:
    """Yield the tokens in LDIF, skipping other entries such as their container."""
    for line, entry in _entries(lines):
        kinds = [_TYPES[name] for each in entry.get("objectclass", ()) if (name := each.lower()) in _TYPES]
        if not entry.get("result", ["0"])[0].startswith("0"):
            yield Problem(line, worded("the search has ended with an error, so tokens may be missing; search again"))
        if kinds:
            try:
                yield _row(line, kinds[0], {name: values[0] for name, values in entry.items()})
            except ValueError as error:
                yield Problem(line, message_of(error))


def _row(line: int, kind: TokenType.ValueType, entry: dict[str, str]) -> FoundToken | RevokedRow:
    token = _token(line, kind, entry)
    now = datetime.now(UTC).strftime(_TIME)
    if entry.get("ipatokendisabled", "").upper() == "TRUE":
        return RevokedRow(line, worded("it is disabled; remove its entry, or enable it"), token)
    if entry.get("ipatokennotafter", "9999") < now:
        return RevokedRow(line, worded("it has expired; remove its entry"), token)
    if entry.get("ipatokennotbefore", "") > now:
        raise ValueError(worded("it is not valid yet; import it when it is"))
    return token


def _token(line: int, kind: TokenType.ValueType, entry: dict[str, str]) -> FoundToken:
    """Convert a FreeIPA entry to a token. Raises ValueError if it cannot be imported."""
    algorithm = algorithm_of(entry.get("ipatokenotpalgorithm", "sha1"))
    if _KEY not in entry:
        raise ValueError(worded("it has no secret; only the Directory Manager can read that, so use ldapsearch -D"))
    if algorithm is None:
        raise ValueError(worded("its algorithm is not one of SHA1, SHA256 and SHA512"))
    try:
        secret = b64decode(entry[_KEY], validate=True)
        digits, step, offset, last_step, counter = (
            int(entry.get(name, default))
            for name, default in (
                ("ipatokenotpdigits", 6),
                ("ipatokentotptimestep", PERIOD_S),
                ("ipatokentotpclockoffset", 0),
                ("ipatokentotpwatermark", 0),
                ("ipatokenhotpcounter", 0),
            )
        )
    except ValueError:
        raise ValueError(worded("its secret or a number can't be read")) from None
    owner = _OWNER.match(entry.get("ipatokenowner", ""))
    serial = entry.get("ipatokenserial") or entry.get("ipatokenuniqueid", "")
    is_timed = kind == TOKEN_TYPE_TOTP
    return FoundToken(
        line,
        secret,
        owner[1].strip() if owner else "",
        serial,
        kind,
        algorithm,
        digits,
        step if is_timed else 0,
        0 if is_timed else counter,
        last_step if is_timed and last_step > 0 else None,
        round(offset / step) if is_timed and step > 0 else 0,
        (entry.get("description", ""),),
        hardware=_is_hardware(entry),
    )


def _is_hardware(entry: dict[str, str]) -> bool | None:
    """Whether a token is hardware. An app has no serial number of its own, or has FreeIPA as its vendor."""
    vendor = entry.get("ipatokenvendor", "")
    if "ipatokenserial" not in entry or vendor.lower() == "freeipa":
        return False
    return True if vendor else None


def _entries(lines: Iterable[str]) -> Iterator[tuple[int, _Entry]]:
    """Yield the first line of each entry, and its values by lowercase attribute name."""
    first = 0
    entry = _Entry()
    for number, text in _unfold_lines(lines):
        name, _, value = text.partition(":")
        if not text or name.lower() == "dn":
            if entry:
                yield first, entry
            first = number
            entry = _Entry()
        if text and not text.startswith("#"):
            entry.setdefault(name.lower(), []).append(_decode_value(name, value))
    if entry:
        yield first, entry


def _decode_value(name: str, value: str) -> str:
    """Decode a value that follows two colons. The secret is binary, so it stays in base64."""
    if not value.startswith(":"):
        return b64encode(value.strip().encode()).decode() if name.lower() == _KEY else value.strip()
    value = value[1:].strip()
    if name.lower() == _KEY:
        return value
    try:
        return b64decode(value, validate=True).decode()
    except ValueError:
        return ""


def _unfold_lines(lines: Iterable[str]) -> Iterator[tuple[int, str]]:
    """Yield lines with their numbers. A line that begins with a space continues the one before."""
    first = 0
    text = ""
    for number, line in enumerate(lines, 1):
        if line.startswith(" "):
            text += line[1:].rstrip("\r\n")
            continue
        if first:
            yield first, text
        first = number
        text = line.strip("\ufeff\r\n")
    if first:
        yield first, text
