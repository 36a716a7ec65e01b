"""Decodes the export of Google Authenticator: the `otpauth-migration://` URIs in its QR codes."""

import binascii
from base64 import b64decode
from collections.abc import Callable, Iterator
from typing import Final

from google.protobuf.empty_pb2 import Empty
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from connectors.imports.errors import Problem
from connectors.imports.tokens.model import ALGORITHMS, FoundToken
from connectors.messages import worded
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP

# Each QR code holds one protocol buffer. These are its field numbers:
_TOKEN = 1
_CODES = 3
_INDEX = 4
_EXPORT = 5
_SECRET, _NAME, _ISSUER, _ALGORITHM, _DIGITS, _TYPE, _COUNTER = range(1, 8)
_ALGORITHMS: Final = {0: ALGORITHMS["sha1"], 1: ALGORITHMS["sha1"], 2: ALGORITHMS["sha256"], 3: ALGORITHMS["sha512"]}
_DIGIT_COUNTS: Final = {0: 6, 1: 6, 2: 8}
_TYPES: Final = {0: TOKEN_TYPE_TOTP, 1: TOKEN_TYPE_HOTP, 2: TOKEN_TYPE_TOTP}
Field = tuple[int, int | bytes]
UserIn = Callable[[str, str], str]  # returns the username, given a label and an issuer


class Exports:
    """Reads the exports in a file, and keeps track of which of their QR codes are missing."""

    def __init__(self) -> None:
        self._codes: dict[object, tuple[int, int, set[object]]] = {}  # by export: line, number of codes, those found

    def read(self, line: int, data: str, user_in: UserIn) -> Iterator[FoundToken | Problem]:
        """Yield the tokens in the `data` parameter of a URI. Raises ValueError."""
        try:
            payload = _fields(b64decode(data, validate=True))
            found = [dict(_fields(value)) for number, value in payload if number == _TOKEN and isinstance(value, bytes)]
        except DecodeError, binascii.Error:
            found = []
        if not found:
            raise ValueError(worded("this export of Google Authenticator is damaged; scan its QR code again"))
        about = dict(payload)
        codes = about.get(_CODES, 1)
        known = self._codes.setdefault(about.get(_EXPORT, 0), (line, codes if isinstance(codes, int) else 1, set()))
        known[2].add(about.get(_INDEX, 0))
        for token_fields in found:
            try:
                yield _read_exported_token(line, token_fields, user_in)
            except KeyError, UnicodeDecodeError:
                yield Problem(line, worded("its codes are of an unsupported kind"))

    def report_missing_codes(self) -> Iterator[Problem]:
        for line, codes, found in self._codes.values():
            if len(found) < codes:
                yield Problem(
                    line,
                    worded(
                        "the export has %(codes)s QR codes, and the file only %(found)s; add the others",
                        codes=codes,
                        found=len(found),
                    ),
                )


def _read_exported_token(line: int, fields: dict[int, int | bytes], user_in: UserIn) -> FoundToken:
    secret = fields[_SECRET]
    name = fields[_NAME]
    issuer = fields.get(_ISSUER)
    counter = fields.get(_COUNTER, 0)
    if not (isinstance(secret, bytes) and isinstance(name, bytes) and isinstance(counter, int)):
        raise KeyError(line)
    kind = _TYPES[fields.get(_TYPE, 0)]  # type: ignore[index]  # bytes raise KeyError, like an unknown number
    return FoundToken(
        line,
        secret,
        user_in(name.decode(), issuer.decode() if isinstance(issuer, bytes) else ""),
        "",
        kind,
        _ALGORITHMS[fields.get(_ALGORITHM, 0)],  # type: ignore[index]  # bytes raise KeyError, like an unknown number
        _DIGIT_COUNTS[fields.get(_DIGITS, 0)],  # type: ignore[index]  # bytes raise KeyError, like an unknown number
        30 if kind == TOKEN_TYPE_TOTP else 0,
        counter,
    )


def _fields(packed: bytes) -> list[Field]:
    """The integer and bytes fields of a protocol buffer. Google publishes no schema for it. Raises DecodeError."""
    unknown = UnknownFieldSet(Empty.FromString(packed))
    fields = [(unknown[place].field_number, unknown[place].data) for place in range(len(unknown))]
    if not all(isinstance(value, int | bytes) for _, value in fields):
        raise DecodeError("it has a group")
    return fields
