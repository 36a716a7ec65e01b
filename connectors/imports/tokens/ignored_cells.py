"""Finds the cells of a recognized column that a token doesn't get, so that the plan doesn't list them as imported."""

from dataclasses import replace
from typing import Final

from connectors.imports.line_lists import LineList
from connectors.imports.tables.headings import quote_heading
from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table
from connectors.imports.tokens.model import FoundToken, has_step_as_counter
from connectors.messages import worded
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP

_EMPTY: Final = ("", "0", "-1")
# All other columns are stored for every token.
_BY_TYPE: Final = ("interval", "counter", "last_step", "drift")


class IgnoredCells:
    """Call `add` for each row of a table that has a valid token."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._columns = [name for name in _BY_TYPE if name in table.columns]
        self._stored: set[str] = set()
        self._ignored: set[str] = set()
        self._notes = LineList()

    def add(self, row: Row, token: FoundToken) -> None:
        for name in self._columns:
            if row.cells.get(name, "") in _EMPTY:
                continue
            if why := _why_ignored(name, token):
                heading = quote_heading(self._table.heading_of(name))
                self._notes.add(row.line, worded("%(heading)s is not imported, %(why)s", heading=heading, why=why))
                self._ignored.add(name)
            else:
                self._stored.add(name)

    def notes(self) -> list[str]:
        return self._notes.texts()

    def without_unstored_columns(self) -> Table:
        """The table, without the columns of which no token gets a value."""
        unstored = self._ignored - self._stored
        return replace(self._table, columns=["" if name in unstored else name for name in self._table.columns])


def _why_ignored(column: str, token: FoundToken) -> str:
    if token.type != TOKEN_TYPE_TOTP:
        return "" if column == "counter" else worded("since these tokens are counter-based")
    if column == "counter" and token.counter and not has_step_as_counter(token):
        return worded("since it is too large for the last time step of a time-based token")
    if column == "drift" and not token.drift_steps:
        return worded("since it is less than a time step, or its heading lacks the unit (steps) or (seconds)")
    return ""
