"""Headers of two lines, whose upper one says whose columns these are: `Next of kin` above `Name` and `Mobile`."""

from collections.abc import Sequence
from itertools import accumulate

from connectors.imports.tables.cells import plain
from connectors.imports.tables.headings import OF_OTHERS


def groups_of(head: Sequence[tuple[int, Sequence[str]]], line: int, width: int) -> list[str]:
    """For each column of the header in `line`, what stands above it or above those to its left; "" if nothing does."""
    above = next((cells for number, cells in head if number == line - 1), ())
    cells = [plain(cell) for cell in above[:width]] + [""] * (width - len(above))
    if any(cell.endswith(":") for cell in cells):  # as in "Manager:", with a name beside it
        return [""] * width
    return [*accumulate(cells, _own_or_left)]


def _own_or_left(left: str, cell: str) -> str:
    return cell or left


def with_groups(headings: Sequence[str], groups: Sequence[str]) -> list[str]:
    """The headings, with their group if it is about other people. That of the first column is the table's title."""
    first = next(group for heading, group in zip(headings, groups, strict=True) if heading)
    return [
        f"{group}: {heading}" if heading and group not in (first, heading) and OF_OTHERS.search(group) else heading
        for heading, group in zip(headings, groups, strict=True)
    ]
