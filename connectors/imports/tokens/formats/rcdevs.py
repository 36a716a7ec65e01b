"""Reads the inventory files of RCDevs (WebADM). They have a token's secret and settings in one cell, in base64."""

import binascii
from base64 import b64decode
from typing import Final

from connectors.imports.tables.cells import serial_number
from connectors.imports.tables.column_map import ColumnMap
from connectors.imports.tables.headings import Headings
from connectors.imports.tables.rows import Row
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import read_table
from connectors.imports.tokens.formats.pskc import user_in
from connectors.imports.tokens.formats.token_table import read_rows
from connectors.imports.tokens.model import (
    ALGORITHMS,
    TYPES,
    UNKNOWN,
    FoundToken,
    TokenDefaults,
    TokenFile,
    TokenMapping,
)
from connectors.messages import worded
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP

_COLUMNS: Final = {"serial": ("reference",), "secret": ("data",), "user": ("dn",)}
HEADINGS: Final = Headings(_COLUMNS, ("serial", "secret"))


def recognizes(file: SourceFile) -> bool:
    return any("TokenKey=" in line for line in file.first_lines())


def read(file: SourceFile, mapping: TokenMapping) -> TokenFile:
    table, _ = ColumnMap(read_table(file, HEADINGS, mapping.layout), HEADINGS).finish(mapping.answers)
    return read_rows(table, mapping, lambda row: _token(row, mapping.defaults))


def _token(row: Row, defaults: TokenDefaults) -> FoundToken:
    """Convert a row of an RCDevs file to a token. Raises ValueError."""
    try:
        fields = {
            name: b64decode(value, validate=True)
            for name, _, value in (each.strip().partition("=") for each in row.cells["secret"].split(","))
        }
        secret = fields["TokenKey"]
        kind = TYPES[fields["TokenType"].decode().lower()]
        state, digits, period = (int(fields.get(name) or 0) for name in ("TokenState", "OTPLength", "TOTPTimeStep"))
    except KeyError, ValueError, binascii.Error:
        raise ValueError(worded("its data is not a readable HOTP or TOTP token; it may be encrypted")) from None
    is_timed = kind == TOKEN_TYPE_TOTP
    return FoundToken(
        row.line,
        secret,
        user_in(row.cells.get("user", "")),
        serial_number(row.cells["serial"]),
        kind,
        ALGORITHMS[defaults.algorithm.lower() or "sha1"],
        digits or int(defaults.digits or 6),
        (period or UNKNOWN) if is_timed else 0,
        0 if is_timed else state,
    )
