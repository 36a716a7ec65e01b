"""The sheets of a workbook beside the one that is imported. They may say who has left, or which tokens are lost."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from connectors.imports.tables.headings import quoted
from connectors.imports.tables.workbooks import Workbook

ROWS_MAX: Final = 20_000  # of each sheet; nobody keeps longer lists by hand
SHEETS_MAX: Final = 20


class OtherSheets:
    """`names`: of those that are not empty."""

    def __init__(self, workbook: Workbook | None = None, names: Sequence[str] = ()) -> None:
        self._workbook = workbook
        self.names = names

    def rows(self, name: str) -> Iterator[list[str]]:
        """The filled cells of a sheet's first rows. Raises FileRefused."""
        if self._workbook is not None and name in self.names[:SHEETS_MAX]:
            for _, cells in islice(self._workbook.rows(name), ROWS_MAX):
                if filled := [*filter(None, map(str.strip, cells))]:
                    yield filled

    def notes(self, but: str = "") -> list[str]:
        """`but`: a sheet that is read for something else."""
        names = [quoted(name) for name in self.names if name != but]
        names += [f"{quoted(name)} (hidden)" for name in (self._workbook.hidden_names if self._workbook else ())]
        return [f"sheets that are not imported: {', '.join(names)}"] if names else []
