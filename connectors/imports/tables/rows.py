"""Reads the rows below a table's header: leaves out what is no row, and names what is wrong with others."""

import csv
import re
from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.cells import EMPTY, cell_error, is_empty, plain
from connectors.imports.tables.printed import ROW_COUNT

REPLACED: Final = "\ufffd"
_ERRORS_BEGIN: Final = ("=", "#", "Err:", "Loading...", " ")
# Below the header or the last row, as database programs print it; and what old programs write behind the last one.
RULE: Final = re.compile(r"[-=_+*`\s]{3,}|`{3}\w*|[\s\0\x1a\ufeff]*")
_NOT_COPIED: Final = re.compile(r"[^\0\s]\0{4}")
_FAILURE: Final = re.compile(
    r"ORA-\d{5}:|Msg \d+, ?Level|ERROR(?::| \d{4} \()|Traceback \(most|(?:PHP )?Fatal error:|Exception in thread"
)
_BROKEN_OFF: Final = "this is a program's error message, so the export seems to have broken off; repeat it"
_NUL_BYTES: Final = "it ends in NUL bytes, as where a file wasn't copied completely; take the file again"
_OF_ROWS: Final = re.compile(r"\+\d|\d{6}|\w@\w|\b[A-Z][a-z]{0,3}\.\Z")  # a number, an address, or an end like Ltd.
_SPECIAL: Final = re.compile(r"[^\n -~]|[\"'#=]|Err:|_x0|Loading\.")  # what may have to be corrected

Cells = list[str]


class Row(NamedTuple):
    """`cells`: by Watchword's names. `all_cells`: those of the file."""

    line: int
    cells: Mapping[str, str]
    all_cells: Sequence[str]


class RowReader:
    """Reads the rows of one table.

    `columns`: Watchword's names of them; "" for those that are not used. `headings`: in the file's words; none if it
    has no header. `hidden`: the lines that a person doesn't see in the spreadsheet.
    """

    def __init__(
        self, columns: Sequence[str], headings: Sequence[str], separator: str = "", hidden: Collection[int] = ()
    ) -> None:
        self._columns = columns
        self._headings = [heading.casefold() for heading in headings]
        self._words = frozenset(self._headings) - {""}
        self._used = [(name, place) for place, name in enumerate(columns) if name]
        self._unnamed = [place for place, name in enumerate(columns) if not name and not headings[place]]
        self._separator = separator
        self._hidden = hidden

    def read(self, line: int, cells: Cells, *, is_cut: bool = False) -> Row | Problem | None:
        """The row; None if it is empty, or no row. `is_cut`: its line has no end, although others have one.

        Raises FileRefused if another table begins here.
        """
        text = "\n".join(cells)
        if (
            len(cells) != len(self._columns)
            or len(cells) == 1
            or line in self._hidden
            or not text.lstrip()[:1].isalnum()
            or cells[0].casefold() in self._words
            or _SPECIAL.search(text)
            or any(cells[place] for place in self._unnamed)
            or text.count("\n") >= len(cells)
        ):
            return self._corrected(line, cells, is_cut=is_cut)
        found = [(name, cells[place].strip()) for name, place in self._used]  # most rows are as simple as this
        return Row(line, {name: "" if cell in EMPTY else cell for name, cell in found}, cells)

    def _corrected(self, line: int, cells: Cells, *, is_cut: bool) -> Row | Problem | None:
        width = len(self._columns)
        if len(cells) == 1 < width:
            cells = unwrapped(cells, self._separator)
        if RULE.fullmatch(text := "".join(cells)) or ROW_COUNT.fullmatch(
            " ".join(cells) if self._separator == " " else text
        ):
            return None
        if _FAILURE.match(text) or _NOT_COPIED.search(text):
            return Problem(line, _BROKEN_OFF if _FAILURE.match(text) else _NUL_BYTES)
        if len(cells) != width:
            if any(map(str.strip, cells[width:])):
                if not self._words:
                    return Problem(line, "the row has more cells than others; put each form of list into its own file")
                how = (
                    "quote separators, add a heading, or put a line break between two rows"
                    if self._separator
                    else "remove what is beside the table, or give it a heading"
                )
                return Problem(line, f"the row has {len(cells)} cells, and the header has {width}; {how}")
            if len(cells) < width and is_cut:
                return Problem(
                    line, "the last line has no end and lacks cells: the file is cut, or still being written"
                )
            cells = (cells + [""] * width)[:width]
        if self._repeats_header(line, cells):
            return Problem(line, "the header is repeated here; remove this line") if width == 1 else None
        if wrong := "this row is hidden: show or delete it" if line in self._hidden else self._wrong(cells):
            return Problem(line, wrong)
        found = [(name, plain(cells[place])) for name, place in self._used]
        return Row(line, {name: "" if is_empty(cell) else cell for name, cell in found}, cells)

    def _repeats_header(self, line: int, cells: Cells) -> bool:
        """Raises FileRefused if there is another header."""
        if not self._words or plain(cells[0]).casefold() not in self._words:
            return False
        here = [plain(cell).casefold() for cell in cells]
        if here != self._headings and len(self._words) > 1 and {*here} - {""} == self._words:
            raise FileRefused(
                f"line {line} is a header with another order of columns", advice="put that table into another file"
            )
        return here == self._headings

    def _wrong(self, cells: Cells) -> str:
        """Why the row can't be used; "" if it can."""
        if self._has_rows_within(cells):
            return "a cell has further rows in it: a quotation mark is too many there, or missing"
        for name, place in self._used:
            cell = cells[place]
            if REPLACED in cell:
                return (
                    f"{name}: some bytes are not in the encoding of the other rows; type them again, and save as UTF-8"
                )
            if (not cell.isascii() or cell.startswith(_ERRORS_BEGIN)) and (error := cell_error(cell)):
                return f"{name}: {error}"
        for place in self._unnamed:
            if cells[place].strip() and not (place == 0 and cells[place].strip().isdecimal()):  # numbers of rows
                return f"cell {place + 1} has a value, but its column has no heading; write one, or say --header-line"
        return ""

    def _has_rows_within(self, cells: Cells) -> bool:
        """Whether a cell goes on in further lines that look like rows. In texts, a space follows a comma."""
        lines = (line for cell in cells if "\n" in cell for line in cell.splitlines()[1:])
        separator, count = self._separator, len(self._columns) - 1
        return (
            bool(separator)
            and count > 0
            and any(line.count(separator) - line.count(f"{separator} ") == count for line in lines)
        )


def unwrapped(cells: Cells, separator: str) -> Cells:
    """The cells of a row that a spreadsheet had in a single cell."""
    if len(cells) != 1 or not separator or separator not in cells[0]:
        return cells
    if cells[0].endswith(".") and f"{separator} " in cells[0] and not _OF_ROWS.search(cells[0]):  # a sentence
        return cells
    rows = list(csv.reader(cells[0].splitlines(keepends=True), delimiter=separator, skipinitialspace=True))
    return rows[0] if len(rows) == 1 else cells
