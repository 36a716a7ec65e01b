"""Finds addresses and numbers that seem to lack their ends, although they are valid."""

from collections import Counter
from collections.abc import Iterator
from typing import Final

from connectors.imports.tables.rows import Row
from connectors.imports.tables.table import Table

SHORT_DOMAIN: Final = "mail: the domain is only the beginning of that of most others; is the address complete?"
SHORT_NUMBER: Final = "the file ends with a number that is shorter than all like it; is it complete?"
_ALIKE_DIGITS: Final = 4  # at their beginning: numbers of one network mostly have one length


class CutCells:
    """Compares rows with the first ones of their table."""

    def __init__(self, table: Table) -> None:
        rows = table.first_rows()
        domains = Counter(filter(None, map(_domain, rows)))
        self._domain = next((domain for domain, count in domains.items() if 2 * count > domains.total()), "")
        self._column = table.columns[-1] if table.columns[-1] in ("phone", "backup_phone") else ""
        self._numbers = {row.line: self._digits(row) for row in rows} if self._column else {}

    def about(self, row: Row, *, is_last: bool) -> Iterator[str]:
        """`is_last`: a file that was cut may have got a last line end later, from an editor."""
        if (domain := _domain(row)) not in ("", self._domain) and self._domain.startswith(domain):
            yield SHORT_DOMAIN
        if is_last and self._column and (digits := self._digits(row)):
            start = digits[:_ALIKE_DIGITS]
            alike = [other for line, other in self._numbers.items() if line != row.line and other.startswith(start)]
            if alike and len(digits) < min(map(len, alike)):
                yield f"{self._column}: {SHORT_NUMBER}"

    def _digits(self, row: Row) -> str:
        return "".join(filter(str.isdecimal, row.cells[self._column]))


def _domain(row: Row) -> str:
    return row.cells.get("mail", "").partition("@")[2].lower()
