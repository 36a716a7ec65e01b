"""Recognizes the lists of vendors and servers that have no header, by the patterns of their cells."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import dropwhile, permutations, zip_longest
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.cells import plain
from connectors.imports.tables.headings import Headings
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import DETECTED, Layout, Table, read_table, table_in_lines
from connectors.imports.tokens.formats.yubico import LOG_START, not_oath
from connectors.imports.tokens.secrets import SEED
from connectors.messages import worded

COMMENT: Final = re.compile(f"#|{LOG_START}")
# Each column is a field and the pattern of its cells.
_SERIAL: Final = (
    "serial",
    r"(?=.*\d)(?![0-9a-fA-F]{32,}$)[\w./:+-]{1,64}|\d{1,3}(?:[,' \u00a0\u202f]\d{3})+|\d,\d+E\+\d+",
)
_SECRET: Final = ("secret", r"(?![+\d ()/-]{0,19}$)[A-Za-z0-9+/= :-]{16,}")  # but not a phone number
_TYPE: Final = ("type", r"(?i:hotp|hmac|totp|motp|ocra|tan)")
_DIGITS: Final = ("digits", r"\d?")
_MOVING: Final = ("interval_or_event", r"\d*(?:[.,]0)?")
_USER: Final = ("user", ".*")
_OTHER: Final = ("ignored", ".*")
_PRIVATE_ID: Final = "[0-9a-fA-F]{12}"  # of Yubico OTP
_SLOT_USE: Final = ("slot_use", r"OATH-HOTP|Yubico OTP|Static Password.*|Challenge-Response.*")
# The known lists, each with its columns and the number of them that are required.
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
    # The two log formats of the YubiKey Personalization Tool
    ((_SERIAL, _OTHER, ("slot_counter", rf"\d{{1,7}}(?:[.,]0)?|{_PRIVATE_ID}|"), _SECRET, _OTHER, _OTHER, _OTHER), 5),
    (
        (
            *(_SLOT_USE, _OTHER, _OTHER, ("public_id", r"[a-z0-9]*"), _OTHER, _SECRET),
            *(*5 * (_OTHER,), _DIGITS, ("counter", r"\d*"), *5 * (_OTHER,)),
        ),
        13,
    ),
)
# The stricter patterns that identify the columns of a list in an unknown order.
_IN_ANY_ORDER: Final = {
    "serial": r"(?=.*\d{4})[A-Z0-9./:+-]{7,19}",  # others may be counters, users or secrets
    "secret": SEED.pattern,
    "type": _TYPE[1],
    "digits": "[68]",
    "interval_or_event": _MOVING[1],
    "algorithm": r"(?i:sha(?:1|256|512))",
    "user": r"\S+@\S+",
}
_YUBICO_OTP: Final = (_SERIAL, ("ignored", _PRIVATE_ID), ("secret", "[0-9a-fA-F]{32}"))  # Duo's format
# The cell of an extra column must be text or a date, since a number may be a counter or a key.
_TEXT: Final = re.compile(r"(?![0-9a-fA-F]{12,}$).*[^\W\d].*|\d{1,4}([-./])\d\d?\1\d{2,4}|")
# A row that is separated by spaces, even if its secret is invalid; and one in the form SERIAL=SECRET.
_SPACED_ROW: Final = re.compile(r"\s*(?!#)(?:\S+\s+)+?(?:(?=\S*\d)\S{16}|[A-Z]{16})|\s*\d{4}\S*\s+\S+\s*$")
_PAIR: Final = re.compile(r"^([\w.-]{1,64}) ?[=:] ?(?=[A-Za-z0-9]{16,}=*\s*$)")


def find_table(file: SourceFile, headings: Headings, layout: Layout = DETECTED) -> Table:
    """Find a table of tokens, with or without a header. Its separator may also be a space, = or a colon."""
    if layout != DETECTED or not _has_spaces(file):
        return read_table(file, headings, layout, columns_without_header)

    def lines() -> Iterator[str]:
        for line in (_PAIR.sub(r"\1 ", line) for line in file.lines()):
            words = line.split()  # titles have spaces too, and stay whole
            yield "\t".join(words) + "\n" if _SPACED_ROW.match(line) or all(headings.columns(words)) else line

    table = table_in_lines(
        lines,
        headings,
        Layout("tab"),
        columns_without_header,
        is_unfinished=not file.has_last_end,
    )
    return replace(table, source=replace(table.source, form=table.source.form.removesuffix("tab") + "space"))


def _has_spaces(file: SourceFile) -> bool:
    lines = (_PAIR.sub(r"\1 ", line) for line in file.first_lines())
    below_titles = dropwhile(lambda line: not columns_without_header([line.split() or [""]]), lines)
    rows = [line for line in below_titles if _SPACED_ROW.match(line)]
    return bool(rows) and "\t" not in rows[0] and all(columns_without_header([row.split()]) for row in rows)


def columns_without_header(rows: Sequence[Sequence[str]]) -> Sequence[str]:
    """Return the columns of a known list, or none. Up to half of the rows may be wrong. Raises FileRefused."""
    filled = [  # a row with a single cell is a title
        [*map(plain, row)] for row in rows if any(map(str.strip, row[1:])) and not COMMENT.match(row[0])
    ]
    for columns, least in _LISTS:
        if 2 * sum(_fits(cells, columns, least) for cells in filled) >= max(1, len(filled)):
            # A list with unrestricted columns may fit by chance.
            reordered = _guess_column_order(filled) if _OTHER in columns else ()
            return reordered if reordered and _OTHER[0] not in reordered else [name for name, _ in columns]
    if filled and all(_fits(cells, _YUBICO_OTP, len(_YUBICO_OTP)) for cells in filled):
        raise not_oath()
    if not filled:
        return ()
    if all(re.fullmatch(_SLOT_USE[1], "".join(cells[:1])) for cells in filled):
        raise FileRefused(
            worded("this is a log of the YubiKey Personalization Tool, whose rows must have 18 cells"),
            advice=worded("use the original file"),
        )
    first = ["".join(cells[:1]) for cells in filled]
    if _says_nothing(first) and (others := _with_texts([cells[1:] for cells in filled])):
        return (_OTHER[0], *others)
    reordered = _guess_column_order(filled)
    # An email address after the columns of a known list may be the purchaser's.
    return reordered if reordered and "user" not in reordered else _with_texts(filled) or reordered


def _guess_column_order(rows: Sequence[list[str]]) -> Sequence[str]:
    """Return the columns of a rearranged list, if all rows fit exactly one order."""
    everything = [*zip_longest(*rows, fillvalue="")]
    columns = [cells for cells in everything if not _says_nothing(cells)]
    if len(columns) > len(_IN_ANY_ORDER):
        return ()
    fitting = [
        {
            name
            for name, form in _IN_ANY_ORDER.items()
            if all(re.fullmatch(form, cell) for cell in cells) and (name != "serial" or len({*cells}) == len(cells))
        }
        for cells in columns
    ]
    orders = [
        order
        for order in permutations(_IN_ANY_ORDER, len(columns))
        if {"serial", "secret"} <= {*order} and all(map(set.__contains__, fitting, order, strict=True))
    ]
    if len(orders) != 1:
        return ()
    names = iter(orders[0])
    return [_OTHER[0] if _says_nothing(cells) else next(names) for cells in everything]


def _says_nothing(cells: Sequence[str]) -> bool:
    """Whether a column is empty, or only numbers the rows."""
    return not any(cells) or all(cell == str(number) for number, cell in enumerate(cells, 1))


def _with_texts(rows: Sequence[list[str]]) -> Sequence[str]:
    """Return the columns of a known list that is followed by unused columns of text. All rows must fit."""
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


def _fits(cells: list[str], columns: Sequence[tuple[str, str]], least: int) -> bool:
    while cells and not cells[-1]:
        del cells[-1]
    return least <= len(cells) <= len(columns) and all(
        re.fullmatch(form, cell) for (_, form), cell in zip(columns, cells, strict=False)
    )
