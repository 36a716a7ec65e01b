"""Reads a table that has an `otpauth://` URI in each row, such as the export of a password manager."""

import re
from contextlib import suppress
from dataclasses import replace
from itertools import islice
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.cells import serial_number
from connectors.imports.tables.column_map import ColumnMap
from connectors.imports.tables.headings import Headings
from connectors.imports.tables.rows import Row
from connectors.imports.tables.source import FIRST_LINES, SourceFile
from connectors.imports.tables.table import read_table
from connectors.imports.tables.workbooks import Workbook
from connectors.imports.tokens.formats import token_table
from connectors.imports.tokens.formats.otpauth_uris import SCHEME, notes_on, token_in_cell
from connectors.imports.tokens.formats.token_table import identifier, integer, type_of
from connectors.imports.tokens.lost_tokens import is_nobody
from connectors.imports.tokens.mapping import COLUMNS
from connectors.imports.tokens.mentions import find_mentioned_settings
from connectors.imports.tokens.model import SETTINGS, FoundToken, TokenDefaults, TokenFile, TokenMapping, settings_of
from connectors.imports.tokens.secrets import FORMS, base32
from connectors.messages import by_place, worded
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP

_PRIVACYIDEA_SERIAL: Final = re.compile(r"(?:[HT]OTP|OATH)[0-9A-F]{8}")  # the label in its URIs


def recognizes(file: SourceFile) -> bool:
    if not file.is_zip:
        return any(f"{SCHEME}://" in line for line in file.first_lines())
    book = Workbook(file)
    rows = (cells for name in book.names[:1] for _, cells in book.rows(name))
    return any(f"{SCHEME}://" in " ".join(cells) for cells in islice(rows, FIRST_LINES)) and not token_table.recognizes(
        file
    )


def read(file: SourceFile, mapping: TokenMapping) -> TokenFile:
    headings = Headings({name: COLUMNS[name] for name in ("user", "serial", "counter", *SETTINGS)}, (), mapping.columns)
    # Password managers write "login" into every row, so the header cannot be found by its words.
    layout = replace(mapping.layout, header_line=mapping.layout.header_line or 1)
    places: set[int] = set()
    with suppress(FileRefused):
        table = ColumnMap(read_table(file, headings, layout), headings).finish(mapping.answers)[0]
        places = {place for row in table.first_rows() for place, cell in enumerate(row.all_cells) if SCHEME in cell}
    if len(places) != 1 or any(SCHEME in heading for heading in table.headings):
        raise FileRefused(
            worded("%(name)s has %(scheme)s:// URIs, and other text on their lines", name=file.name, scheme=SCHEME),
            advice=worded("save the URIs alone, one on each line, or write user or serial above the other columns"),
        )
    table = replace(table, columns=["secret" if place in places else name for place, name in enumerate(table.columns)])
    issuers: set[str] = set()
    found = token_table.read_rows(table, mapping, lambda row: _token(row, mapping.defaults, issuers))
    if "user" not in table.columns and table.unused:
        found.notes.append(
            by_place(
                "the names in the URIs are used as users; if a column has the users, add --column user=HEADING",
                on_pages=worded(
                    "the names in the URIs are used as users; if a column has the users, give it the heading “user”"
                ),
            )
        )
    found.notes += notes_on(found.found, issuers)
    return found


def _token(row: Row, defaults: TokenDefaults, issuers: set[str]) -> FoundToken:
    """The row's user takes precedence over the URI's. Other cells may add to the URI, but not contradict it."""
    cells = row.cells
    stated = {name: str(integer(name, cell)) for name in ("interval", "digits") if (cell := cells.get(name))}
    if cell := cells.get("algorithm"):
        stated["algorithm"] = find_mentioned_settings(cell).get("algorithm", cell)
    if kind := type_of(cells.get("type", "")):
        stated["type"] = "totp" if kind == TOKEN_TYPE_TOTP else "hotp"
    uri = cells["secret"]
    if cells.get("user") and base32(uri) and not FORMS["hex"](uri):  # password managers also keep bare secrets
        uri = f"{SCHEME}://totp/-?secret={uri.replace(' ', '')}"
    token = token_in_cell(row.line, uri, replace(defaults, **stated), issuers)
    for name, used in settings_of(token).items():
        if used not in ("", stated.get(name, used)):
            raise ValueError(
                worded(
                    "its URI gives %(name)s %(used)s, and a column gives another value; correct one of them",
                    name=name,
                    used=used,
                )
            )
    # The URI has the initial counter.
    token = replace(token, counter=max(token.counter, integer("counter", cells.get("counter") or "0")))
    serial = identifier(worded("serial number"), cells.get("serial", ""), serial_number)
    if (
        "serial" not in cells
        and cells.get("user", token.user) != token.user
        and _PRIVACYIDEA_SERIAL.fullmatch(token.user)
    ):
        serial = token.user
    is_in_stock = is_nobody(cells["user"]) if "user" in cells else token.user == serial
    return replace(
        token, user="" if is_in_stock else identifier("user", cells.get("user") or token.user), serial=serial
    )
