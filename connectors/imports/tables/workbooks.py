"""Reads Excel workbooks (.xlsx), within limits on their size."""

import posixpath
import re
import warnings
import zlib
from collections import defaultdict
from collections.abc import Generator, Iterable, Iterator
from contextlib import contextmanager
from functools import cached_property
from itertools import repeat
from typing import TYPE_CHECKING, Any, Final
from xml.etree.ElementTree import fromstring
from zipfile import BadZipFile, ZipFile

from connectors.imports.errors import FileRefused
from connectors.imports.tables.source import SourceFile
from connectors.messages import worded

if TYPE_CHECKING:
    from openpyxl import Workbook as Opened

PARTS_MAX: Final = 2_000
UNPACKED_BYTES_MAX: Final = 1 << 30
TEXTS_BYTES_MAX: Final = 256 << 20  # openpyxl keeps all shared strings in memory
# Spreadsheets compress by a factor of 5 to 30. A file that expands much more is built to exhaust time or memory.
EXPANSION_MAX: Final = 100
EXPANDED_BYTES_FREE: Final = 4 << 20  # any file may expand to this size
CELL_CHARACTERS_MAX: Final = 32_767  # Excel's own limit
ROWS_MAX: Final = 1_048_576  # Excel's own limit
COLUMNS_MAX: Final = 256
# What zipfile, the XML parser and openpyxl raise for damaged, encrypted or nonstandard files.
DAMAGED: Final = (
    *(BadZipFile, SyntaxError, zlib.error, EOFError, ValueError, LookupError, TypeError, AttributeError, RuntimeError),
)
MERGED_MAX: Final = 100_000
WORKBOOK: Final = "xl/workbook.xml"
LINKS: Final = "xl/_rels/workbook.xml.rels"
LINK_ID: Final = "{http://schemas.openxmlformats.org/officeDocument/2006/relationships}id"
TEXTS: Final = "xl/sharedStrings.xml"
STYLES: Final = "xl/styles.xml"
SHEETS: Final = "xl/worksheets/"
OTHERS: Final = {  # other kinds of ZIP files, by a part that identifies them
    "mimetype": worded("an OpenDocument file"),
    "xl/workbook.bin": worded("a binary Excel file (.xlsb)"),
    WORKBOOK: worded("a Strict Open XML spreadsheet"),
}
PIECE_BYTES: Final = 1 << 20
OVERLAP_BYTES: Final = 1_000  # more than the longest tag that is looked for

STRICT: Final = re.compile(rb"purl\.oclc\.org/ooxml")
STRIKE: Final = re.compile(rb"<(?:\w+:)?strike[ />]")
FORMULA: Final = re.compile(rb"<(?:\w+:)?f[ >/]")
# A formula that a spreadsheet has computed: it has a value, or its result is a string, which may be empty.
VALUE_OF_FORMULA: Final = re.compile(
    rb"(?:</(?:\w+:)?f>|<(?:\w+:)?f(?: [^>]*)?/>)<(?:\w+:)?v>[^<]"
    rb"""|<(?:\w+:)?c\s(?=[^>]*\bt=["']str["'])[^>]*><(?:\w+:)?f[ >/]"""
)
HIDDEN: Final = re.compile(rb"""<(?:\w+:)?row\s(?=[^>]*\bhidden=["'](?:1|true))[^>]*?\br=["'](\d+)""")
HIDDEN_COLUMNS: Final = re.compile(rb"""<(?:\w+:)?col\s(?=[^>]*\bhidden=["'](?:1|true))([^>]*)>""")
ENDS: Final = re.compile(rb"""\b(?:min|max)=["'](\d+)""")
CONTENT: Final = re.compile(rb"<(?:\w+:)?(?:v|is|f)[\s>/]")  # a cell's value, text or formula
ROW: Final = re.compile(rb"<(?:\w+:)?row\b([^>]*)>")
ROW_NUMBER: Final = re.compile(rb"""\sr=["'](\d{1,7})["']""")
MERGED: Final = re.compile(rb"""<(?:\w+:)?mergeCell\s[^>]*?ref=["']([A-Z]+)(\d+):[A-Z]+(\d+)""")


class Workbook:
    """The visible sheets of a workbook. Every method raises FileRefused if it can't be read."""

    def __init__(self, file: SourceFile) -> None:
        self._file = file
        self._merged_cells: dict[str, dict[int, list[tuple[int, int]]]] = {}  # by sheet
        self._last_rows: dict[str, int | None] = {}
        with _refuse_if_damaged(file.name), ZipFile(file.view()) as archive:
            parts = archive.infolist()
            names = {part.filename for part in parts}
            if WORKBOOK not in names or _has(archive, [WORKBOOK], STRICT):
                what = next(
                    (kind for part, kind in OTHERS.items() if part in names), worded("a ZIP archive, not an Excel file")
                )
                raise FileRefused(
                    worded("%(name)s is %(what)s", name=file.name, what=what),
                    advice=worded("save it as Excel workbook (.xlsx) or CSV UTF-8"),
                )
            unpacked = sum(part.file_size for part in parts)
            texts = sum(part.file_size for part in parts if part.filename == TEXTS)
            if len(parts) > PARTS_MAX or unpacked > UNPACKED_BYTES_MAX or texts > TEXTS_BYTES_MAX:
                raise FileRefused(
                    worded("%(name)s is too large for an Excel file", name=file.name),
                    advice=worded("save it as CSV UTF-8"),
                )
            self._check_expansion(unpacked)
            sheets = [name for name in names if name.startswith(SHEETS)]
            self._has_strikes = _has(archive, names & {STYLES}, STRIKE)
            self._lacks_values = _has(archive, sheets, FORMULA) and not _has(archive, sheets, VALUE_OF_FORMULA)

    def _check_expansion(self, size: int) -> None:
        """Raise FileRefused if this many bytes of XML, or characters in cells, are out of proportion to the file."""
        if size > max(EXPANDED_BYTES_FREE, EXPANSION_MAX * self._file.size_bytes):
            raise FileRefused(
                worded(
                    "%(name)s expands to more than %(limit)s times its size", name=self._file.name, limit=EXPANSION_MAX
                ),
                advice=worded("save it as CSV UTF-8"),
            )

    def _check_row(self, number: int, cells: list[str]) -> None:
        """Raise FileRefused if a row is beyond a limit."""
        if number > ROWS_MAX:
            raise FileRefused(
                worded("the sheet has more than %(limit)s rows", limit=format(ROWS_MAX, ",")),
                advice=worded("save it as CSV UTF-8"),
            )
        if any(cells[COLUMNS_MAX:]):
            raise FileRefused(
                worded("line %(number)s has more than %(limit)s columns", number=number, limit=COLUMNS_MAX),
                advice=worded("remove some"),
            )
        if max(map(len, cells), default=0) > CELL_CHARACTERS_MAX:
            raise FileRefused(
                worded(
                    "line %(number)s has a cell with more than %(limit)s characters",
                    number=number,
                    limit=format(CELL_CHARACTERS_MAX, ","),
                ),
                advice=worded("shorten it"),
            )

    @cached_property
    def _values(self) -> Opened:
        return self._open_workbook(data_only=True)

    @cached_property
    def _parts(self) -> dict[str, str]:
        """The archive path of each sheet. In read-only mode, openpyxl does not report what is hidden or merged."""
        with _refuse_if_damaged(self._file.name), ZipFile(self._file.view()) as archive:
            book, links = (fromstring(archive.read(part)) for part in (WORKBOOK, LINKS))  # noqa: S314 - as openpyxl does
            paths = {link.get("Id"): posixpath.join("/xl", link.attrib["Target"]) for link in links}
            return {
                sheet.attrib["name"]: posixpath.normpath(paths[sheet.get(LINK_ID)]).lstrip("/")
                for sheet in book.iterfind(".//{*}sheet")
                if sheet.get(LINK_ID)
            }

    def _open_workbook(self, *, data_only: bool) -> Opened:
        from openpyxl import load_workbook  # noqa: PLC0415 - slow to load

        warnings.filterwarnings("ignore", module="openpyxl")  # about formats that don't matter here
        with _refuse_if_damaged(self._file.name):
            return load_workbook(self._file.view(), read_only=True, data_only=data_only, keep_links=False)

    @property
    def names(self) -> list[str]:
        return [sheet.title for sheet in self._values.worksheets if sheet.sheet_state == "visible"]

    @property
    def hidden_names(self) -> list[str]:
        return [sheet.title for sheet in self._values.worksheets if sheet.title not in self.names]

    def hidden_rows(self, name: str) -> frozenset[int]:
        """Return the rows that are hidden, by hand or by a filter."""
        return frozenset(int(found[1]) for found in self._marks(name, HIDDEN))

    def hidden_columns(self, name: str) -> frozenset[int]:
        """Return the hidden columns, counted from 0."""
        ends = [sorted(map(int, ENDS.findall(found[1]))) for found in self._marks(name, HIDDEN_COLUMNS)]
        return frozenset(column - 1 for first, last in ends for column in range(first, min(last, COLUMNS_MAX) + 1))

    def _find_merged_cells(self, name: str) -> dict[int, list[tuple[int, int]]]:
        """Return the cells that span several rows, as (column, last row) by first row."""
        from openpyxl.utils import column_index_from_string  # noqa: PLC0415 - slow to load

        if name in self._merged_cells:
            return self._merged_cells[name]
        found: defaultdict[int, list[tuple[int, int]]] = defaultdict(list)
        for column, first, last in (mark.groups() for mark in self._marks(name, MERGED)[:MERGED_MAX]):
            if first != last:
                found[int(first)].append((column_index_from_string(column.decode()) - 1, int(last)))
        self._merged_cells[name] = found
        return found

    def _last_row(self, name: str) -> int | None:
        """Return the last row that can have contents, or None if all rows must be read.

        A sheet that is formatted down to its end has a million empty rows, for which openpyxl would need minutes.
        """
        if name not in self._last_rows:
            with _refuse_if_damaged(self._file.name), ZipFile(self._file.view()) as archive:
                self._last_rows[name] = _last_filled_row(archive, self._parts[name])
        if (filled := self._last_rows[name]) is None:
            return None
        return max([filled, *(last for cells in self._find_merged_cells(name).values() for _, last in cells)])

    def _marks(self, name: str, pattern: re.Pattern[bytes]) -> list[re.Match[bytes]]:
        with _refuse_if_damaged(self._file.name), ZipFile(self._file.view()) as archive:
            return list(_find_matches(archive, self._parts[name], pattern))

    def rows(self, name: str, skipped: int = 0) -> Iterator[tuple[int, list[str]]]:
        """Yield the number of each row, and its cells as Excel displays them."""
        from connectors.imports.tables.workbook_cells import text_of  # noqa: PLC0415 - openpyxl is slow to load

        merged = self._find_merged_cells(name)
        characters = 0
        shared: dict[int, tuple[int, str]] = {}  # by column: the last row, and the text of the merged cell
        with _refuse_if_damaged(self._file.name):
            formulas = (
                self._cells(self._open_workbook(data_only=False), name, skipped) if self._lacks_values else repeat(())
            )
            for number, (row, as_typed) in enumerate(
                zip(self._cells(self._values, name, skipped), formulas, strict=False), skipped + 1
            ):
                cells = [text_of(cell, may_be_struck=self._has_strikes) for cell in row]
                for place, cell in enumerate(as_typed):
                    if cell.value is not None and not cells[place]:
                        cells[place] = "="  # a formula that no spreadsheet has computed yet
                self._check_row(number, cells)
                for place, (last, text) in shared.items():
                    if number <= last:
                        cells += [""] * (place + 1 - len(cells))
                        cells[place] = cells[place] or text
                shared |= {place: (last, cells[place]) for place, last in merged.get(number, ()) if place < len(cells)}
                characters += sum(map(len, cells))  # any number of cells can refer to one long shared text
                self._check_expansion(characters)
                yield number, cells
        self._file.check_unchanged()

    def _cells(self, opened: Opened, name: str, skipped: int) -> Iterator[tuple[Any, ...]]:
        sheet = opened[name]
        sheet.reset_dimensions()  # some programs write wrong ones
        return sheet.iter_rows(min_row=skipped + 1, max_row=self._last_row(name))


@contextmanager
def _refuse_if_damaged(name: str) -> Generator[None]:
    try:
        yield
    except DAMAGED as error:
        raise FileRefused(
            worded("%(name)s is damaged, or not an Excel file (%(error)s)", name=name, error=type(error).__name__),
            advice=worded("save it again, or as CSV UTF-8"),
        ) from error


def _has(archive: ZipFile, parts: Iterable[str], pattern: re.Pattern[bytes]) -> bool:
    return any(next(_find_matches(archive, part, pattern), None) for part in parts)


def _last_filled_row(archive: ZipFile, part: str) -> int | None:
    """Return the number before that of the first row behind all contents; None if there is no such numbered row."""
    next_row = None
    for piece in _pieces(archive, part):
        contents_end = max((found.end() for found in CONTENT.finditer(piece)), default=0)
        if contents_end or next_row is None:
            next_row = ROW.search(piece, contents_end)
    number = ROW_NUMBER.search(next_row[1]) if next_row else None
    return max(1, int(number[1]) - 1) if number else None


def _find_matches(archive: ZipFile, part: str, pattern: re.Pattern[bytes]) -> Iterator[re.Match[bytes]]:
    """Yield the matches in a part. Those in the overlap of two pieces are yielded twice."""
    for piece in _pieces(archive, part):
        yield from pattern.finditer(piece)


def _pieces(archive: ZipFile, part: str) -> Iterator[bytes]:
    """Yield a part in pieces that overlap."""
    before = b""
    with archive.open(part) as unpacked:
        while piece := unpacked.read(PIECE_BYTES):
            yield before + piece
            before = piece[-OVERLAP_BYTES:]
