"""Reads lists that have only spaces, = or : between serial number and secret. Their titles have these, too."""

import re
from collections.abc import Iterator
from dataclasses import replace
from itertools import dropwhile, islice
from typing import Final

from connectors.imports.tables.headings import Headings
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import FOUND_OUT, Layout, Table, read_table, table_in_lines
from connectors.imports.tokens.headerless import columns_without_header

HEAD_LINES: Final = 20
# Perhaps with a wrong secret.
_ROW: Final = re.compile(r"\s*(?!#)(?:\S+\s+)+?(?:(?=\S*\d)\S{16}|[A-Z]{16})|\s*\d{4}\S*\s+\S+\s*$")
_PAIR: Final = re.compile(r"^([\w.-]{1,64}) ?[=:] ?(?=[A-Za-z0-9]{16,}=*\s*$)")


def table_of_tokens(file: SourceFile, headings: Headings, layout: Layout) -> Table:
    """Of any list of tokens. Raises FileRefused."""
    if file.is_zip or layout != FOUND_OUT or not _has_spaces(file):
        return read_table(file, headings, layout, columns_without_header)

    def lines() -> Iterator[str]:
        for line in _spaced_lines(file):
            words = line.split()
            yield "\t".join(words) + "\n" if _ROW.match(line) or all(headings.columns(words)) else line

    table = table_in_lines(
        lines,
        headings,
        Layout("tab"),
        columns_without_header,
        encoding=file.encoding,
        is_unfinished=not file.has_last_end,
    )
    return replace(table, source=replace(table.source, form=table.source.form.removesuffix("tab") + "space"))


def _spaced_lines(file: SourceFile) -> Iterator[str]:
    return (_PAIR.sub(r"\1 ", line) for line in file.lines())


def _has_spaces(file: SourceFile) -> bool:
    lines = islice(_spaced_lines(file), HEAD_LINES)
    below_titles = dropwhile(lambda line: not columns_without_header([line.split() or [""]]), lines)
    rows = [line for line in below_titles if _ROW.match(line)]
    return bool(rows) and "\t" not in rows[0] and all(columns_without_header([row.split()]) for row in rows)
