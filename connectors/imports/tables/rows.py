"""Reads the rows below a table's header: cleans their cells, skips decoration, and reports malformed rows."""

import csv
import re
from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.cells import DITTO, EMPTY, cell_error, is_empty, plain
from connectors.imports.tables.database_output import ROW_COUNT
from connectors.messages import by_place, labeled, worded

# A horizontal rule, or the padding that old programs write after the last row.
RULE: Final = re.compile(r"[-=_+*`\s]{3,}|`{3}\w*|[\s\x1a\ufeff]*")
_ERROR_MESSAGE: Final = re.compile(
    r"ORA-\d{5}:|Msg \d+, ?Level|ERROR(?::| \d{4} \()|Traceback \(most|(?:PHP )?Fatal error:|Exception in thread"
)
_NOT_IN_SENTENCES: Final = re.compile(r"\+\d|\d{6}|\w@\w|\b[A-Z][a-z]{0,3}\.\Z")  # a number, an address, or "Ltd."
_NEEDS_CLEANING: Final = re.compile(r"[^\n -~]|[\"'#=]|Err:|_x0|Loading\.")

Cells = list[str]


class Row(NamedTuple):
    """`cells` has the cleaned cells of the used columns, by field. `all_cells` has every cell as it is in the file."""

    line: int
    cells: Mapping[str, str]
    all_cells: Sequence[str]


class RowReader:
    """Reads the rows of one table. `hidden` holds the lines that are hidden in the spreadsheet."""

    def __init__(
        self, columns: Sequence[str], headings: Sequence[str], separator: str = "", hidden: Collection[int] = ()
    ) -> None:
        self._width = len(columns)
        self._headings = [heading.casefold() for heading in headings]
        self._words = frozenset(self._headings) - {""}
        self._used = [(name, place) for place, name in enumerate(columns) if name]
        self._unnamed = [place for place, name in enumerate(columns) if not name and not headings[place]]
        self._separator = separator
        self._hidden = hidden

    def read(self, line: int, cells: Cells, *, may_be_truncated: bool = False) -> Row | Problem | None:
        """Return None for an empty row or decoration. Raises FileRefused if another table begins here."""
        text = "\n".join(cells)
        if (
            len(cells) != self._width
            or len(cells) == 1
            or line in self._hidden
            or not text.lstrip()[:1].isalnum()
            or cells[0].casefold() in self._words
            or _NEEDS_CLEANING.search(text)
            or not DITTO.isdisjoint(cells)
            or any(cells[place] for place in self._unnamed)
            or text.count("\n") >= len(cells)
        ):
            return self._clean_row(line, cells, may_be_truncated=may_be_truncated)
        found = [(name, cells[place].strip()) for name, place in self._used]  # the fast path, for most rows
        return Row(line, {name: "" if cell in EMPTY else cell for name, cell in found}, cells)

    def _clean_row(self, line: int, cells: Cells, *, may_be_truncated: bool) -> Row | Problem | None:
        width = self._width
        if len(cells) == 1 < width:
            cells = split_single_cell(cells, self._separator)
        text = "".join(cells)
        if RULE.fullmatch(text) or ROW_COUNT.fullmatch(" ".join(cells) if self._separator == " " else text):
            return None
        if _ERROR_MESSAGE.match(text):
            return Problem(
                line, worded("this is a program's error message, so the export seems to have failed; repeat it")
            )
        if any(map(str.strip, cells[width:])):
            return Problem(line, self._too_many(len(cells)))
        if len(cells) < width and may_be_truncated:
            return Problem(
                line, worded("the last line has no line break and lacks cells, so the file seems to be truncated")
            )
        cells = (cells + [""] * width)[:width]
        if self._repeats_header(line, cells):
            return Problem(line, worded("the header is repeated here; remove this line")) if width == 1 else None
        if error := worded("this row is hidden; unhide or delete it") if line in self._hidden else self._error(cells):
            return Problem(line, error)
        found = [(name, plain(cells[place])) for name, place in self._used]
        return Row(line, {name: "" if is_empty(cell) else cell for name, cell in found}, cells)

    def _too_many(self, count: int) -> str:
        if not self._words:
            return worded("the row has more cells than others; put each kind of list into its own file")
        how = (
            worded("quote cells that contain the separator")
            if self._separator
            else worded("remove what is beside the table")
        )
        return worded(
            "the row has %(count)s cells, and the header has %(width)s; %(how)s, or add a heading",
            count=count,
            width=self._width,
            how=how,
        )

    def _repeats_header(self, line: int, cells: Cells) -> bool:
        """Raises FileRefused if the row has the same headings in another order."""
        if not self._words or plain(cells[0]).casefold() not in self._words:
            return False
        here = [plain(cell).casefold() for cell in cells]
        if here != self._headings and len(self._words) > 1 and {*here} - {""} == self._words:
            raise FileRefused(
                worded("line %(line)s is a header with another order of columns", line=line),
                advice=worded("put that table into its own file"),
            )
        return here == self._headings

    def _error(self, cells: Cells) -> str:
        if self._contains_rows(cells):
            return worded("a cell contains further rows; look for an extra or a missing quotation mark")
        for name, place in self._used:
            if "\ufffd" in cells[place]:
                return worded(
                    "%(name)s: some bytes are not in the file's encoding; retype them, and save the file as UTF-8",
                    name=name,
                )
            if error := cell_error(cells[place]):
                return labeled(name, error)
        for place in self._unnamed:
            if cells[place].strip() and not (place == 0 and cells[place].strip().isdecimal()):  # row numbers
                return by_place(
                    f"cell {place + 1} has a value, but its column has no heading; add one, or use --header-line",
                    on_pages=worded(
                        "cell %(number)s has a value, but its column has no heading; add one", number=place + 1
                    ),
                )
        return ""

    def _contains_rows(self, cells: Cells) -> bool:
        """Whether a cell continues on lines that look like rows. In ordinary text, a space follows each comma."""
        lines = (line for cell in cells if "\n" in cell for line in cell.splitlines()[1:])
        separator = self._separator
        count = self._width - 1
        return bool(separator and count) and any(
            line.count(separator) - line.count(f"{separator} ") == count for line in lines
        )


def split_single_cell(cells: Cells, separator: str) -> Cells:
    """Split a row that a spreadsheet had in a single cell. A sentence stays whole."""
    if len(cells) != 1 or not separator or separator not in cells[0]:
        return cells
    if cells[0].endswith(".") and f"{separator} " in cells[0] and not _NOT_IN_SENTENCES.search(cells[0]):
        return cells
    rows = list(csv.reader(cells[0].splitlines(keepends=True), delimiter=separator, skipinitialspace=True))
    return rows[0] if len(rows) == 1 else cells
