"""Reads a table of people or tokens: finds its separator and header, and says what it understood.

The table is a text file (see `source` and `encodings`) or an Excel workbook. Rows have Watchword's column
names, and the line where each begins.
"""

import csv
import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import islice
from operator import itemgetter
from typing import Final

from connectors.imports.errors import ColumnsNeeded, FileRefused, Problem
from connectors.imports.tables.cells import plain
from connectors.imports.tables.encodings import name_of
from connectors.imports.tables.heading_groups import groups_of, with_groups
from connectors.imports.tables.headings import Headings, quoted
from connectors.imports.tables.other_sheets import OtherSheets
from connectors.imports.tables.printed import EXPORT, as_csv, is_printed
from connectors.imports.tables.rows import RULE, Cells, Row, RowReader, unwrapped
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.workbooks import COMMENTED, Workbook
from watchword.errors import InvalidArgument

DELIMITERS: Final = ",;\t|"
SEPARATORS: Final = {"comma": ",", "semicolon": ";", "tab": "\t", "pipe": "|", "space": " "}
_GROUPING_COMMAS: Final = re.compile(r"(?<![^\t;])\d{1,3}(?:,\d{3})+(?=[\t;\r\n]|\Z)")
HEADER_ROWS: Final = 30  # the header is among these, which are not empty
HEAD_LINES: Final = 200

UNFINISHED: Final = "the last line has no end, so the file may be cut or unfinished"
CUT: Final = f"{UNFINISHED}, and its last cell is unlike others; if it is right, add a line break"
NOT_LIKE: Final = (0, 0)
NO_TABLES: Final = (
    (re.compile("<"), "a web page or XML", "open it in Excel, and save it as .xlsx"),
    (re.compile(r"[\[{]\s*[\[{\"]"), "JSON", "export it as CSV"),
    (
        re.compile(r"(?:version: *1\s+)?dn::? ", re.IGNORECASE),
        "LDIF",
        "export it as CSV, or use the directory connector",
    ),
    (re.compile(r"ID;P|TABLE\s+0,1\s"), "an old exchange format (SYLK or DIF)", "save it as CSV or .xlsx"),
    (
        re.compile(r"(?:[^<>;\n]{0,200}<[^<>\s]+@[^<>\s]+>[;,]\s*){2}"),
        "a mail's list of recipients",
        "write each address alone on a line, below the heading user",
    ),
    (re.compile("BEGIN:VCARD", re.I), "a list of contacts (vCard)", "export it as CSV"),
    (re.compile(r"-\[ \w+ 1 \]|\*{9,} 1\. row"), "a list with one value on each line", EXPORT),
    (
        re.compile(r"(?:\w+ +: .*\s+){2}"),
        "a list with one value on each line",
        "export it with PowerShell's Export-Csv",
    ),
)
_IN_WIDTHS: Final = re.compile(r"\s*-{3,}(?:\s+-{3,})+\s*")  # below the headings, as PowerShell and SQL Server show it
_NAMED_VALUE: Final = re.compile(r"\s*([^\W\d][\w .]{0,40})[:=] ?\S")
# A spreadsheet that expects semicolons had each row in one cell, and has added empty ones.
_PADDED: Final = re.compile(r"[^;]*;+\s*")
_SPACED: Final = re.compile(r"^[^,;|\t]*\S {2,}\S")
# An address or a number, which no heading has. A date is none.
_PERSONAL: Final = re.compile(r"\S@\S|(?<![\d./-])(?!\d\d?[./-]\d\d?[./-]\d{4}\b|\d{4}-\d\d-\d\d\b)(?:\d[\s()/.-]*){7}")
_VALUE: Final = re.compile(rf"{_PERSONAL.pattern}|[A-Za-z0-9+/=]{{16}}")  # or a secret
_JOINED_WORDS: Final = re.compile(r"[a-z]*(?:[A-Z][a-z]+)*")  # as in PrimarySmtpAddress
_SEPARATOR_LINE: Final = re.compile(r'"?sep=(.)"?\s*$', re.IGNORECASE)

WithoutHeader = Callable[[Sequence[Cells]], Sequence[str]]


@dataclass(frozen=True, slots=True)
class Layout:
    """What an operator says about a file. What is empty or 0 is found out.

    `separator`: one of `SEPARATORS`, or a character. `header_line`: counted from 1. `sheet`: of a workbook.
    """

    separator: str = ""
    header_line: int = 0
    sheet: str = ""


FOUND_OUT: Final = Layout()


@dataclass(frozen=True, slots=True)
class Source:
    """Where a table is.

    `form`: what it is, for people. `rows`: from a line on, given the number of lines before it. `code_page`: its name,
    if the text isn't UTF-8 or UTF-16. `hidden`, `hidden_columns`: what a person doesn't see in the spreadsheet.
    `marked`: lines that a person has marked there, with the reason why this may matter.
    `sheet`, `others`: of a workbook.
    """

    form: str
    rows: Callable[[int], Iterator[tuple[int, Cells]]]
    head: Sequence[tuple[int, Cells]]
    separator: str = ""
    is_unfinished: bool = False
    hidden: Collection[int] = ()
    hidden_columns: Collection[int] = ()
    marked: Mapping[int, str] = field(default_factory=dict)
    code_page: str = ""
    sheet: str = ""
    others: OtherSheets = field(default_factory=OtherSheets)


@dataclass(frozen=True, slots=True)
class Table:
    """A table that can be read several times.

    `header_line`: 0 if there is no header. `headings`: of each column, in the file's words. `columns`:
    Watchword's names of these; "" for those that are not used.
    """

    source: Source
    header_line: int
    headings: Sequence[str]
    columns: Sequence[str]

    @property
    def is_unfinished(self) -> bool:
        """Whether the last line has no end, although others have one. The file may be cut, or still being written."""
        return self.source.is_unfinished

    @property
    def description(self) -> str:
        """What was understood, for the person who has the file."""
        where = f"header in line {self.header_line}" if self.header_line else "no header"
        return f"{self.source.form}, {where}"

    @property
    def doubts_about_form(self) -> list[str]:
        """What that person should check."""
        found = []
        if self.source.code_page:
            page = self.source.code_page
            found.append(f"read as {page}, since it is not UTF-8; if letters are wrong, name another with --encoding")
        if self.source.marked.get(self.header_line) == COMMENTED:
            found.append(f"line {self.header_line}: {COMMENTED}")
        if self.above:
            found.append(f"what is above the header in line {self.header_line} is left out")
        return found

    @property
    def above(self) -> list[tuple[int, Cells]]:
        """The rows above the header, mostly titles."""
        rows = ((line, cells) for line, cells in self.source.head if line < self.header_line)
        return [(line, cells) for line, cells in rows if not RULE.fullmatch("".join(cells))]

    def has_values(self, row: tuple[int, Cells]) -> bool:
        """Whether a row has values in several columns that are used, as if a person had sorted the header, too."""
        used = [cell for cell, name in zip(row[1], self.columns, strict=False) if name and cell.strip()]
        return len(used) > 1 and any(map(_VALUE.search, used))

    @property
    def unused(self) -> list[str]:
        """The headings of columns that are not used."""
        return [heading for heading, name in zip(self.headings, self.columns, strict=True) if heading and not name]

    def first_rows(self) -> list[Row]:
        """Those of the first rows that can be used."""
        reader = RowReader(self.columns, self.headings, self.source.separator, self.source.hidden)
        found = [reader.read(line, cells) for line, cells in self.source.head if line > self.header_line]
        return [row for row in found if isinstance(row, Row)]

    def rows(self) -> Iterator[Row | Problem]:
        """The rows under the header. Empty ones and repetitions of the header are left out. Raises FileRefused."""
        reader = RowReader(self.columns, self.headings, self.source.separator, self.source.hidden)
        last: tuple[int, Cells] | None = None
        for line, cells in self.source.rows(max(0, self.header_line - 1)):
            if line > self.header_line:
                if last is not None and (row := reader.read(*last)) is not None:
                    yield row
                last = line, cells
        if last is not None and self.is_unfinished and self._ends_early(*last):
            yield Problem(last[0], CUT)
        elif last is not None and (row := reader.read(*last, is_cut=self._may_be_cut(*last))) is not None:
            yield row

    def _ends_early(self, line: int, cells: Cells) -> bool:
        """Whether the last cell has the beginning of the others' domain, or lacks the state that all others have."""
        others = [row.all_cells[-1].strip() for row in self.first_rows() if row.line < line]
        if len(cells) != len(self.columns) or not others:
            return False
        _, at, domain = cells[-1].partition("@")
        domains = {other.partition("@")[2] for other in others}
        if at and self.columns[-1] and domain not in domains:
            return any(other.startswith(domain) for other in domains)
        return self.columns[-1] == "enabled" and not cells[-1] and len(others) > 1 and all(others)

    def _may_be_cut(self, line: int, cells: Cells) -> bool:
        """Of the last row. A list without a header need not have all columns that it may have."""
        widths = (len(other) for number, other in self.source.head if number < line and len(other) > 1)
        return self.is_unfinished and bool(self.header_line or len(cells) < min(widths, default=0))


def read_table(
    file: SourceFile,
    headings: Headings,
    layout: Layout = FOUND_OUT,
    without_header: WithoutHeader = lambda _rows: (),
) -> Table:
    """Find out how to read a file.

    `without_header`: the columns of a table without a header, judged by its first rows; empty if it needs a header.

    Raises FileRefused, and InvalidArgument if `layout` is impossible.
    """
    if file.is_zip:
        return _table_of(_sheet(Workbook(file), headings, layout, without_header), headings, layout, without_header)
    table = table_in_lines(
        file.lines, headings, layout, without_header, encoding=file.encoding, is_unfinished=not file.has_last_end
    )
    return replace(table, source=replace(table.source, code_page="")) if file.is_encoding_named else table


def table_in_lines(
    lines: Callable[[], Iterable[str]],
    headings: Headings,
    layout: Layout = FOUND_OUT,
    without_header: WithoutHeader = lambda _rows: (),
    *,
    encoding: str = "utf-8",
    is_unfinished: bool = False,
) -> Table:
    """The table in lines that can be read several times."""
    head = list(islice(lines(), HEAD_LINES))
    start = "".join(head).lstrip("\ufeff").lstrip()
    for form, what, advice in NO_TABLES:
        if form.match(start):
            raise FileRefused(f"this is {what}, and no table", advice=advice)
    if not layout.separator and is_printed(head):
        printed, lines, layout = lines, lambda: as_csv(printed()), replace(layout, separator="pipe")
        head = list(islice(lines(), HEAD_LINES))
    elif not layout.separator and head and "," in head[0] and all(map(_PADDED.fullmatch, filter(str.strip, head))):
        padded, lines = lines, lambda: (line.rstrip("; \r\n") + "\n" for line in padded())
        head = list(islice(lines(), HEAD_LINES))
    separator, word = _separator_of(head, headings, layout)
    source = Source(
        f"{name_of(encoding)}, separator {word}",
        partial(_parsed_again, lines, separator),
        _filled(_parsed(head, separator, strict=False), separator),
        separator,
        is_unfinished,
        code_page="" if encoding.startswith("utf") else name_of(encoding),
    )
    return _table_of(source, headings, layout, without_header)


def _source_of(workbook: Workbook, name: str, headings: Headings, layout: Layout) -> Source:
    """A sheet. It may have the lines of a CSV file in one column, if Excel did not separate them."""

    def lines() -> Iterator[str]:
        return ("".join(cells).replace("\n", " ") + "\n" for _, cells in workbook.rows(name))

    source = Source(
        f"Excel, sheet {name}",
        partial(workbook.rows, name),
        _filled(workbook.rows(name)),
        hidden=workbook.hidden_rows(name),
        hidden_columns=workbook.hidden_columns(name),
        marked=workbook.marked_rows(name),
        sheet=name,
    )
    if _header_in(source.head, headings)[0] != NOT_LIKE or any(
        len([*filter(str.strip, row)]) > 1 for _, row in source.head
    ):
        return source
    head = list(islice(lines(), HEAD_LINES))
    separator, word = _separator_of(head, headings, layout)
    rows = _filled(_parsed(head, separator, strict=False), separator)
    if _header_in(rows, headings)[0] == NOT_LIKE:
        return source
    form = f"{source.form}, separator {word}"
    return replace(source, form=form, rows=partial(_parsed_again, lines, separator), head=rows, separator=separator)


def _sheet(workbook: Workbook, headings: Headings, layout: Layout, without_header: WithoutHeader) -> Source:
    """The workbook's sheet with a table. Raises FileRefused if several have one."""
    names = [name for name in workbook.names if name.casefold() == layout.sheet.casefold()]
    if layout.sheet.casefold() in map(str.casefold, workbook.hidden_names):
        raise FileRefused(f"the sheet {layout.sheet} is hidden", advice="show it")
    if layout.sheet and not names:
        raise FileRefused(f"there is no sheet {layout.sheet}", advice=f"there are: {', '.join(workbook.names)}")
    sources = {name: _source_of(workbook, name, headings, layout) for name in names or workbook.names}
    likeness = {name: _header_in(source.head, headings)[0] for name, source in sources.items()}
    # A sheet without the needed columns may be a list to choose from.
    best = max(likeness.values(), default=NOT_LIKE)
    least = (1, 0) if best >= (1, 0) else (0, 1 if headings.needed else max(1, best[1]))
    found = [name for name, each in likeness.items() if each >= least] or [
        name for name, source in sources.items() if source.head and _columns(source.head, without_header)
    ]
    if len(found) > 1:
        raise FileRefused(f"there are tables in the sheets {', '.join(found)}", advice="choose one with --sheet")
    filled = [name for name, source in sources.items() if source.head]
    if not filled:
        raise FileRefused("the file is empty", advice="name another file")
    chosen = (found or filled)[0]
    others = [name for name in workbook.names if name != chosen and _filled(workbook.rows(name))]
    return replace(sources[chosen], others=OtherSheets(workbook, others))


def _table_of(source: Source, headings: Headings, layout: Layout, without_header: WithoutHeader) -> Table:
    if not source.head:
        raise FileRefused("the file is empty", advice="name another file")
    likeness, (line, cells) = _header_in(source.head, headings)
    if layout.header_line:
        line, cells = next((each for each in source.head if each[0] == layout.header_line), (0, []))
        if not line:
            raise FileRefused(f"line {layout.header_line} is no header", advice="correct --header-line")
    elif likeness == NOT_LIKE:
        columns = _columns(source.head, without_header)
        if columns:
            first = next(place for place, name in enumerate(columns) if name)
            numbers = [f"no. {place + 1}" if place > first and not name else "" for place, name in enumerate(columns)]
            return Table(source, 0, numbers, columns)
        raise _no_header(source.head, headings)
    cells = [*map(plain, cells)]
    while not cells[-1]:
        del cells[-1]
    cells = with_groups(cells, groups_of(source.head, line, len(cells)), headings.columns(cells))
    below = [row for other, row in source.head if other > line]
    columns = headings.check(line, cells, below)
    for place, (name, heading) in enumerate(zip(columns, cells, strict=True)):
        if name and place in source.hidden_columns:
            raise FileRefused(f'the column "{heading}" is hidden', advice="show it, or delete it")
    table = Table(source, line, cells, columns)
    if not layout.header_line and (values := next(filter(table.has_values, table.above), None)):
        raise FileRefused(
            f"line {values[0]} is above the header in line {line}, and looks like a row of the table",
            advice="move the header to the top or, if that row is none, say --header-line",
        )
    return table


def _columns(head: Sequence[tuple[int, Cells]], without_header: WithoutHeader) -> Sequence[str]:
    """The columns of a table without a header, which may stand to the right of empty ones."""
    rows = [cells for _, cells in head]
    if columns := without_header(rows):
        return columns
    empty = min(next((place for place, cell in enumerate(row) if cell.strip()), 0) for row in rows)
    columns = without_header([row[empty:] for row in rows])
    return ("",) * empty + tuple(columns) if columns else ()


def _header_in(head: Sequence[tuple[int, Cells]], headings: Headings) -> tuple[tuple[int, int], tuple[int, Cells]]:
    """The first of the rows that look most like a header, with its likeness."""
    likely = [
        (headings.likeness(cells), (line, cells)) for line, cells in head if not any(map(_PERSONAL.search, cells))
    ]
    return max(likely, key=itemgetter(0), default=(NOT_LIKE, (0, [])))


def _no_header(head: Sequence[tuple[int, Cells]], headings: Headings) -> FileRefused:
    if any("pageHeaderEntry" in cells for _, cells in head):
        return FileRefused("this is the layout of Format-Table, without its data", advice="use Select-Object instead")
    if any(cells == ["Length"] for _, cells in head):
        return FileRefused("Export-Csv has written the lengths of texts, and not the texts", advice="use Set-Content")
    if any(_IN_WIDTHS.fullmatch("".join(cells)) for _, cells in head) or all(
        _SPACED.search("".join(row)) for _, row in head
    ):
        return FileRefused(
            "the columns are separated by spaces only",
            advice="use PowerShell's Export-Csv or, if no cell is empty or has a space, say --separator space",
        )
    names = [found[1] for _, cells in head if (found := _NAMED_VALUE.match(" ".join(cells)))]
    if 2 * len(names) > len(head) and len({*names}) < len(names):
        return FileRefused("this is a list with one value on each line", advice="make a table of it, with headings")
    line, cells = max(head, key=lambda each: len([cell for cell in each[1] if cell.strip()]))
    needed = next(iter(headings.needed), next(iter(headings.known)))
    for separator, option, name in ((":", ":", "colons"), (" ", "space", "spaces")) if len(cells) == 1 else ():
        known = {*headings.columns(cells[0].split(separator))} - {""}
        if len(known) > 1 and head[-1][1][0].count(separator) == cells[0].count(separator):
            return FileRefused(f"the columns seem to be separated by {name}", advice=f"say --separator {option}")
    has_values_below = any(_PERSONAL.search(cell) for other, row in head if other > line for cell in row)
    texts = [cell for cell in cells if not (has_values_below and _JOINED_WORDS.fullmatch(cell))]
    if any(map(_VALUE.search, texts)) or all(map(str.isdigit, filter(None, cells))):
        return FileRefused(
            "the file has no header",
            advice=f"write a heading above each column, such as {', '.join([*headings.known][:3])}",
        )
    above = f"line {head[0][0]} is a title; " if line > head[0][0] else ""
    best = headings.chooser.user(cells, [row for other, row in head if other > line]) if headings.chooser else ""
    if best:
        return ColumnsNeeded(
            f"{above}the header seems to be line {line}, and none of its headings is known",
            advice=f"say --column {needed}={quoted(best)}",
            columns={needed: best},
            rows=[row for _, row in head],
        )
    return FileRefused(
        f"{above}the header seems to be line {line}, and none of its headings is known",
        advice=f"name at least one with --column {needed}=HEADING or, if it is no header, write one above it",
    )


def _separator_of(head: Sequence[str], headings: Headings, layout: Layout) -> tuple[str, str]:
    """The separator and its name, as the operator or the file says.

    Otherwise the one with which a row looks most like a header or, if none does, with which most rows have cells.
    """
    given = SEPARATORS.get(layout.separator, layout.separator)
    if given and (len(given) != 1 or given in '"\r\n'):
        raise InvalidArgument(
            f"--separator {layout.separator} is not one character", advice=f"write one of {', '.join(SEPARATORS)}"
        )
    if not given and (named := _SEPARATOR_LINE.match(head[0] if head else "")):
        given = named[1]

    # Beside another separator, the commas of 2,600,135 only group digits.
    lines = [_GROUPING_COMMAS.sub("0", line) if "\t" in line or ";" in line else line for line in head]

    def fit(separator: str) -> tuple[tuple[int, int], int, int]:
        rows = _filled(_parsed(lines, separator, strict=False), separator)
        widths = [len(cells) for _, cells in rows]
        return _header_in(rows, headings)[0], sum(width > 1 for width in widths), max(widths, default=0)

    separator = given or max(DELIMITERS, key=fit)
    return separator, {character: word for word, character in SEPARATORS.items()}.get(separator, separator)


def _filled(rows: Iterable[tuple[int, Cells]], separator: str = "") -> list[tuple[int, Cells]]:
    """The first rows that are not empty."""
    filled = islice((each for each in rows if any(map(str.strip, each[1]))), HEADER_ROWS)
    return [(line, unwrapped(cells, separator)) for line, cells in filled]


def _parsed_again(lines: Callable[[], Iterable[str]], separator: str, skipped: int) -> Iterator[tuple[int, Cells]]:
    return _parsed(lines(), separator, skipped)


def _parsed(
    lines: Iterable[str], separator: str, skipped: int = 0, *, strict: bool = True
) -> Iterator[tuple[int, Cells]]:
    """The line where each row begins, and its cells, without the first lines. Raises FileRefused for wrong quotes."""
    reader = csv.reader(islice(lines, skipped, None), delimiter=separator, strict=strict, skipinitialspace=True)
    line = skipped + 1
    try:
        for cells in reader:
            if line > 1 or not _SEPARATOR_LINE.match(separator.join(cells)):
                yield line, cells
            line = skipped + reader.line_num + 1
    except csv.Error as error:
        if "end of data" in str(error) and line == skipped + reader.line_num:
            raise FileRefused(
                f"line {line}, the last one, ends within quotation marks: the file is cut, or still being written",
                advice="take the whole file, or remove that line",
            ) from error
        raise FileRefused(
            f"line {line} has a quotation mark too many or too few ({error})", advice="correct it there"
        ) from error
