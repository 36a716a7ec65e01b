"""Reads a table's rows as tuples."""

from pathlib import Path

from connectors.imports.tables.rows import Row
from connectors.imports.tables.source import SourceFile
from connectors.imports.tables.table import Layout
from connectors.imports.users.mapping import UserMapping, read_users

FOUND = Layout()


def read(path: Path, data: bytes, layout: Layout = FOUND, *, encoding: str = "") -> list[tuple[str, ...] | str]:
    path.write_bytes(data)
    with SourceFile(path, encoding) as source:
        table = read_users(source, UserMapping(layout=layout)).table
        found = list(table.rows())
        assert found == list(table.rows()), "the second reading"
    return [tuple(row.cells.values()) if isinstance(row, Row) else row.what for row in found]
