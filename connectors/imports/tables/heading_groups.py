"""Headers of two lines, whose upper one says whose columns these are: `Next of kin` above `Name` and `Mobile`."""

import re
from collections.abc import Sequence
from itertools import accumulate
from typing import Final

from connectors.imports.tables.cells import plain
from connectors.imports.tables.headings import OF_OTHERS

_OF_OTHERS: Final = re.compile(rf"(?:^|\s)(?:{OF_OTHERS.pattern})", re.IGNORECASE)
_WORDS_MAX: Final = 3  # more are a part of a title with a comma
_OWN: Final = ("enabled", "disabled", "account_control")


def groups_of(head: Sequence[tuple[int, Sequence[str]]], line: int, width: int) -> list[str]:
    """For each column of the header in `line`, what stands above it or above those to its left; "" if nothing does."""
    above = next((cells for number, cells in head if number == line - 1), ())
    cells = [plain(cell) for cell in above[:width]] + [""] * (width - len(above))
    if any(cell.endswith(":") for cell in cells):  # as in "Manager:", with a name beside it
        return [""] * width
    return [*accumulate(cells, _own_or_left)]


def _own_or_left(left: str, cell: str) -> str:
    return cell or left


def with_groups(headings: Sequence[str], groups: Sequence[str], columns: Sequence[str]) -> list[str]:
    """The headings, with their group if it is about other people. That of the first column is the table's title.

    `columns`: Watchword's names of the headings. Who may sign in is never said of other people.
    """
    first = next(group for heading, group in zip(headings, groups, strict=True) if heading)
    return [
        f"{group}: {heading}"
        if heading and name not in _OWN and group not in (first, heading) and _is_of_others(group)
        else heading
        for heading, group, name in zip(headings, groups, columns, strict=True)
    ]


def _is_of_others(group: str) -> bool:
    return len(group.split()) <= _WORDS_MAX and bool(_OF_OTHERS.search(group))
